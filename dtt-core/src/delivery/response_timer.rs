//! Watches over a peer that owes a frame. A dead peer must not hold a round up until its connection times out.

use std::{sync::Arc, time::Duration};

use iroh::EndpointId;

use super::timers::{MAX_TRANSFER_WAIT, PROBE_INTERVAL};
use crate::{
    base::{
        congestion::Congestion,
        overload::stretch,
        silence::ByteProgress,
        time::{Instant, sleep_until},
    },
    peers::{Peers, StreamError},
    stats::Counter,
};

pub(crate) struct ResponseTimer<'a> {
    peers: &'a Peers,
    peer: EndpointId,
    /// How long the peer may send nothing.
    limit: Duration,
    /// Since when the peer owes a frame, and when it is probed next.
    waiting: Option<(Instant, Instant)>,
    /// The bytes of the response, and their count when they last renewed the limit.
    received: Arc<Counter>,
    counted: ByteProgress,
    /// The same for all bytes of the connection, and when the present wait began.
    carried: ByteProgress,
    began: Instant,
}

impl<'a> ResponseTimer<'a> {
    pub(crate) fn new(peers: &'a Peers, peer: EndpointId, limit: Duration) -> Self {
        Self {
            peers,
            peer,
            limit,
            waiting: None,
            received: Arc::default(),
            counted: ByteProgress::default(),
            carried: ByteProgress::default(),
            began: Instant::now(),
        }
    }

    /// The counter for the response's bytes. On a slow link, one frame can take longer than the limit.
    pub(crate) fn received(&self) -> Arc<Counter> {
        self.received.clone()
    }

    /// A frame has come.
    pub(crate) fn reset(&mut self) {
        self.waiting = None;
        self.counted.restart(self.received.get());
    }

    /// Has the failure detector probe the peer, and returns when the peer has been silent for too long. Cancel-safe.
    pub(crate) async fn expired(&mut self, owes_frame: bool) -> StreamError {
        if !owes_frame {
            self.reset();
            return std::future::pending().await;
        }
        let now = Instant::now();
        if self.waiting.is_none() {
            self.began = now;
        }
        let (since, probe_at) = self.waiting.get_or_insert((now, now + PROBE_INTERVAL));
        loop {
            sleep_until(*probe_at).await;
            *since = Instant::now().min(*since + stretch(PROBE_INTERVAL, probe_at.elapsed()));
            // On a congested path, the request or its response may be waiting behind the other streams.
            let is_busy = congested_bytes(self.peers, &self.peer).is_some_and(|bytes| self.carried.advances(bytes));
            if self.counted.advances(self.received.get()) || (is_busy && self.began.elapsed() < MAX_TRANSFER_WAIT) {
                *since = Instant::now();
            }
            if since.elapsed() >= self.limit {
                return StreamError::Refused("the peer sends nothing");
            }
            self.peers.probe(&self.peer, PROBE_INTERVAL);
            *probe_at = Instant::now() + PROBE_INTERVAL;
        }
    }
}

/// The bytes that have come from a peer, if the path to that peer is congested.
fn congested_bytes(peers: &Peers, peer: &EndpointId) -> Option<u64> {
    let connection = peers.connection_to(peer)?.connection;
    let is_congested = connection.delays()?.congestion() == Congestion::Congested;
    is_congested.then(|| connection.counters().received_bytes)
}
