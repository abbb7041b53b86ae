//! A phone's weak link: one narrow uplink and one narrow downlink, which all connections of a machine share.
//!
//! Unlike on a [`SlowLink`](super::slow_link::SlowLink), a write succeeds at once, and its bytes wait in the connection, as they do in
//! QUIC. Acknowledgments and probes wait in the link's queue too. Congestion control is modeled by its result: it keeps the queue full.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::time::{Instant, sleep_until};

use super::lock;

/// The bytes of a stream in one packet, and what each packet has beside them.
pub(super) const PACKET: usize = 1200;
const HEADER: usize = 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Weakness {
    /// In each direction.
    pub(crate) bytes_per_second: u32,
    /// How long a packet waits in a full queue.
    pub(crate) queue: Duration,
}

#[derive(Debug)]
pub(super) struct WeakLink {
    pub(super) up: Arc<Line>,
    pub(super) down: Arc<Line>,
}

impl WeakLink {
    pub(super) fn new(weakness: Weakness) -> Self {
        Self { up: Line::new(weakness), down: Line::new(weakness) }
    }
}

/// One direction of a weak link.
#[derive(Debug)]
pub(super) struct Line {
    weakness: Weakness,
    free_at: Mutex<Instant>,
    /// When the last packet of a handshake has passed.
    handshakes_end_at: Mutex<Instant>,
    carried: Mutex<usize>,
    /// Lets the connections take turns at a full queue.
    waiting: tokio::sync::Mutex<()>,
}

impl Line {
    fn new(weakness: Weakness) -> Arc<Self> {
        let free_at = Mutex::new(Instant::now());
        let handshakes_end_at = Mutex::new(Instant::now());
        Arc::new(Self {
            weakness,
            free_at,
            handshakes_end_at,
            carried: Mutex::new(0),
            waiting: tokio::sync::Mutex::new(()),
        })
    }

    pub(super) fn queued(&self) -> Duration {
        lock(&self.free_at).saturating_duration_since(Instant::now())
    }

    /// The part of the queue behind the last handshake. An idle member still dials its lost contacts, which is no backlog.
    pub(super) fn backlog(&self) -> Duration {
        let begins_at = Instant::now().max(*lock(&self.handshakes_end_at));
        lock(&self.free_at).saturating_duration_since(begins_at)
    }

    /// Queues the packets of a handshake. Returns when they have passed.
    pub(super) fn occupy_for_handshake(&self, bytes: usize) -> Instant {
        let passed_at = self.occupy(Instant::now(), bytes);
        *lock(&self.handshakes_end_at) = passed_at;
        passed_at
    }

    /// A packet waits no longer, unless small packets have come on top of a full queue.
    pub(super) fn full_queue(&self) -> Duration {
        2 * self.weakness.queue
    }

    /// Whether a dial's first packets are dropped. No congestion control holds those back.
    pub(super) fn overflows(&self) -> bool {
        self.queued() > self.full_queue()
    }

    /// The bytes of all packets so far.
    pub(super) fn carried(&self) -> usize {
        *lock(&self.carried)
    }

    /// Queues a packet that reaches this line at a time. Returns when the packet has passed.
    pub(super) fn occupy(&self, reached_at: Instant, content: usize) -> Instant {
        let bytes = content + HEADER;
        *lock(&self.carried) += bytes;

        let mut free_at = lock(&self.free_at);
        let duration = Duration::from_secs(bytes as u64) / self.weakness.bytes_per_second;
        *free_at = reached_at.max(*free_at) + duration;
        *free_at
    }

    pub(super) async fn wait_for_room(&self) {
        let _first = self.waiting.lock().await;
        // The connection before this one queues its packet first.
        tokio::task::yield_now().await;
        if let Some(excess) = self.queued().checked_sub(self.weakness.queue) {
            sleep_until(Instant::now() + excess).await;
        }
    }
}

/// The packets that a connection has yet to send, by stream. The streams take turns.
#[derive(Debug)]
pub(super) struct Unsent<K, P>(VecDeque<(K, VecDeque<P>)>);

impl<K, P> Default for Unsent<K, P> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<K: PartialEq, P> Unsent<K, P> {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The caller adds at least one packet.
    pub(super) fn of_stream(&mut self, stream: K) -> &mut VecDeque<P> {
        let index = self.0.iter().position(|(other, _)| *other == stream).unwrap_or(self.0.len());
        if index == self.0.len() {
            self.0.push_back((stream, VecDeque::new()));
        }
        &mut self.0[index].1
    }

    pub(super) fn discard(&mut self, stream: &K) {
        self.0.retain(|(other, _)| other != stream);
    }

    pub(super) fn pop(&mut self) -> Option<P> {
        let (stream, mut packets) = self.0.pop_front()?;
        let packet = packets.pop_front();
        if !packets.is_empty() {
            self.0.push_back((stream, packets));
        }
        packet
    }
}
