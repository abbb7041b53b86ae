//! Watches over a peer that owes a frame. A dead peer must not hold a round up until its connection times out.

use std::{sync::Arc, time::Duration};

use iroh::EndpointId;

use super::timers::PROBE_INTERVAL;
use crate::{
    base::{
        overload::stretch,
        silence::MIN_PROGRESS,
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
    counted: u64,
}

impl<'a> ResponseTimer<'a> {
    pub(crate) fn new(peers: &'a Peers, peer: EndpointId, limit: Duration) -> Self {
        Self { peers, peer, limit, waiting: None, received: Arc::default(), counted: 0 }
    }

    /// The counter for the response's bytes. On a slow link, one frame can take longer than the limit.
    pub(crate) fn received(&self) -> Arc<Counter> {
        self.received.clone()
    }

    /// A frame has come.
    pub(crate) fn reset(&mut self) {
        self.waiting = None;
        self.counted = self.received.get();
    }

    /// Has the failure detector probe the peer, and returns when the peer has been silent for too long. Cancel-safe.
    pub(crate) async fn expired(&mut self, owes_frame: bool) -> StreamError {
        if !owes_frame {
            self.reset();
            return std::future::pending().await;
        }
        let now = Instant::now();
        let (since, probe_at) = self.waiting.get_or_insert((now, now + PROBE_INTERVAL));
        loop {
            sleep_until(*probe_at).await;
            *since = Instant::now().min(*since + stretch(PROBE_INTERVAL, probe_at.elapsed()));
            if self.received.get() >= self.counted + MIN_PROGRESS {
                self.counted = self.received.get();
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
