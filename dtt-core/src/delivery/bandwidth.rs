//! Tests whether this node's link is fast, before the node relies on a neighbor in place of a congested holder.
//!
//! A path without a queue does not prove that: a router with fair queueing lets small packets overtake a download. But an uplink is
//! hardly ever faster than its downlink, so a burst that leaves quickly shows that the bottleneck is elsewhere.

use iroh::EndpointId;

use super::timers;
use crate::{
    base::time::{Instant, timeout},
    peers::{Control, ControlRequest, Policy, StreamError},
    wire::v2::replication::GetHave,
};

/// It fits into a connection's first congestion window.
const BURST_BYTES: usize = 11_000;

/// Request 9 for a message that does not exist, followed by bytes that the responder ignores.
struct Burst;

impl ControlRequest for Burst {
    const KIND: u8 = <GetHave as ControlRequest>::KIND;
    const NAME: &str = "burst";
    const POLICY: Policy = Policy { dials: false, ..Policy::DEFAULT };

    fn encode(&self) -> Option<Vec<u8>> {
        let mut bytes = GetHave::NOTHING.encode()?;
        bytes.resize(BURST_BYTES, 0);
        Some(bytes)
    }

    /// The responder reads it as a [`GetHave`].
    fn decode(_: &[u8]) -> Option<Self> {
        None
    }
}

/// Whether a peer answers a burst about as soon as it answers a single packet.
pub(super) async fn is_fast(control: &Control, peer: EndpointId) -> bool {
    let Some(delays) = control.peers.connection_to(&peer).and_then(|it| it.connection.delays()) else { return false };
    let began = Instant::now();
    let answer = async { control.call(peer, &Burst, None).await?.first().await };
    let answer = timeout(delays.least + timers::BURST_TIME, answer).await;
    tracing::debug!(target: "dtt::topic", took = ?began.elapsed(), is_in_time = answer.is_ok(), "a burst has ended");
    matches!(answer, Ok(Err(StreamError::Ended)))
}
