//! Tests whether this node's link is fast.
//!
//! A path without a queue does not prove that: the link may be idle, and a router with fair queueing lets small packets overtake a
//! download. But an uplink is hardly ever faster than its downlink, so a burst that leaves quickly shows that the bottleneck is elsewhere.

use iroh::EndpointId;

use super::{
    client::Control,
    request::{ControlRequest, Policy},
};
use crate::{
    base::{
        congestion::slow_time,
        time::{Instant, timeout},
    },
    peers::framing::StreamError,
    wire::v2::replication::{Frame, GetHave},
};

/// It fits into a connection's first congestion window.
const BURST_BYTES: usize = 11_000;

/// A [`GetHave`] for a message that does not exist, followed by bytes that the responder ignores.
struct Burst;

impl ControlRequest for Burst {
    const KIND: u8 = 9;
    const NAME: &str = "burst";
    const POLICY: Policy = Policy { dials: false, ..Policy::DEFAULT };

    fn encode(&self) -> Option<Vec<u8>> {
        let mut bytes = [vec![Self::KIND], GetHave::NOTHING.to_bytes()].concat();
        bytes.resize(BURST_BYTES, 0);
        Some(bytes)
    }

    /// The responder reads it as a [`GetHave`].
    fn decode(_: &[u8]) -> Option<Self> {
        None
    }
}

impl Control {
    /// Sends a burst to a connected peer, unless the node has sent one lately. The link is fast if the peer answers about as soon as it
    /// answers a single packet.
    pub(crate) async fn test_link(&self, peer: EndpointId) {
        let Some(delays) = self.peers.connection_to(&peer).and_then(|it| it.connection.delays()) else { return };
        if !self.peers.own_link().begin_burst() {
            return;
        }

        let began = Instant::now();
        let answer = async { self.call(peer, &Burst, None).await?.first().await };
        let answer = timeout(delays.least + slow_time(BURST_BYTES), answer).await;
        tracing::debug!(target: "dtt::topic", took = ?began.elapsed(), is_in_time = answer.is_ok(), "a burst has ended");
        if matches!(answer, Ok(Err(StreamError::Ended))) {
            self.peers.own_link().note_fast();
            // The failure detector tells the topics if a weak link has recovered.
            self.peers.note_sending();
        }
    }
}
