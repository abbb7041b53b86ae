//! Which cached payloads the neighbors still need.
//!
//! While those fill the cache, `broadcast` waits, and a forwarding member fetches no more. So backpressure reaches the author from members
//! several hops away.

use std::{
    num::NonZeroUsize,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use lru::LruCache;
use tokio::sync::Notify;

use super::payload::{Ordinal, Payload};
use crate::{
    base::{ids::PeerId, sync::Unpoisoned, time::Instant},
    delivery::timers,
    wire::v2::Detached,
};

/// A payload with this many pieces is requested from all neighbors, so each of them learns when the download is complete.
const LARGE_PIECE_COUNT: u64 = 20;
/// A neighbor that downloads fewer pieces per `TAKER_INTERVAL` exerts no backpressure. `gossip/link.rs` has a similar rule for messages.
const MIN_PIECES_PER_INTERVAL: u32 = 64;
/// The initial window of concurrent fetches per author. It grows if payloads are small and arrive quickly.
pub(super) const MIN_WINDOW: usize = 4;
/// Released nodes accept 64 concurrent requests across all topics.
pub(super) const MAX_WINDOW: usize = 48;
/// A payload weighs one for each 32 KiB, and at most this. What is fetched at once weighs no more than [`MIN_WINDOW`] large ones.
pub(super) const MAX_WEIGHT: usize = 16;
const MAX_DOWNLOADERS: NonZeroUsize = NonZeroUsize::new(1024).unwrap();
const MAX_AUTHORS: NonZeroUsize = NonZeroUsize::new(256).unwrap();

pub(super) fn weight(payload: &Detached) -> usize {
    payload.length.div_ceil(32 << 10).clamp(1, MAX_WEIGHT as u64) as usize
}

/// The download progress of this node's neighbors.
#[derive(Debug)]
pub(super) struct Offers {
    /// How many payloads of each author there were. `None` is this node.
    counts: Mutex<LruCache<Option<PeerId>, u64>>,
    /// By peer and author.
    downloaders: Mutex<LruCache<(PeerId, Option<PeerId>), Downloader>>,
    /// Notified when a peer is done with a payload.
    pub(super) changed: Notify,
}

#[derive(Debug, Clone, Copy)]
struct Downloader {
    /// When it last downloaded a piece.
    at: Instant,
    /// The number after the last payload that it completed.
    next: u64,
    /// Pieces downloaded in the current interval. `is_slow` is the result of the previous one.
    pieces_in_interval: u32,
    interval_start: Instant,
    is_slow: bool,
}

impl Offers {
    pub(super) fn new() -> Self {
        let (counts, downloaders) = (LruCache::sparse(MAX_AUTHORS).into(), LruCache::sparse(MAX_DOWNLOADERS).into());
        Self { counts, downloaders, changed: Notify::new() }
    }

    /// Assigns the next ordinal for this author.
    pub(super) fn next_ordinal(&self, author: Option<PeerId>) -> Ordinal {
        let mut counts = self.counts.lock().unpoisoned();
        let count = counts.get_or_insert_mut(author, || 0);
        *count += 1;
        Ordinal { at: Instant::now(), author, number: *count }
    }

    /// Records that a peer downloaded a piece.
    pub(super) fn on_piece_served(&self, peer: PeerId, ordinal: &Ordinal) {
        let (at, mut downloaders) = (Instant::now(), self.downloaders());
        let new = || Downloader { at, next: 0, pieces_in_interval: 0, interval_start: at, is_slow: false };
        let downloader = downloaders.get_or_insert_mut((peer, ordinal.author), new);
        if at - downloader.at > timers::TAKER_INTERVAL {
            *downloader = Downloader { next: downloader.next, ..new() };
        }
        (downloader.at, downloader.pieces_in_interval) = (at, downloader.pieces_in_interval + 1);
        if at - downloader.interval_start > timers::TAKER_INTERVAL {
            (downloader.is_slow, downloader.pieces_in_interval, downloader.interval_start) =
                (downloader.pieces_in_interval < MIN_PIECES_PER_INTERVAL, 0, at);
        }
    }

    /// Records that a peer has completed this payload, or that a response to it has ended.
    pub(super) fn on_response_end(&self, peer: PeerId, payload: &Payload) {
        let (is_done, ordinal) = (payload.served.borrow().is_done(&peer), payload.ordinal);
        if let Some(downloader) = self.downloaders().get_mut(&(peer, ordinal.author)).filter(|_| is_done) {
            downloader.next = downloader.next.max(ordinal.number + 1);
        }
        self.changed.notify_waiters();
    }

    /// Whether this node has to keep a payload for its neighbors. `has_log`: a member that asks late can get it from the log.
    pub(super) fn need(&self, payload: &Payload, neighbors: &[PeerId], now: Instant, has_log: bool) -> bool {
        let (served, ordinal) = (payload.served.borrow(), payload.ordinal);
        let mut lacking = neighbors.iter().filter(|neighbor| !served.is_done(neighbor)).peekable();
        if served.active == 0 && !neighbors.is_empty() && lacking.peek().is_none() {
            return false;
        }
        let (is_own, is_large) = (ordinal.author.is_none(), payload.payload.pieces() >= LARGE_PIECE_COUNT);
        let retention = if served.is_spread(&payload.payload) { timers::SPREAD_PERIOD } else { timers::OFFER_PERIOD };
        let grace_period = match is_own {
            true if is_large => timers::OFFER_PERIOD,
            true => retention,
            // Two members may wait for each other.
            false => timers::SPREAD_PERIOD,
        };
        // A neighbor that is still at an earlier payload will request this one. One that is past it got it elsewhere.
        let downloaders = self.downloaders();
        let window = MAX_WINDOW.min(MIN_WINDOW * MAX_WEIGHT / weight(&payload.payload));
        let is_behind =
            |downloader: &Downloader| served.active > 0 || downloader.next <= ordinal.number + window as u64;
        let will_request = |downloader: &Downloader| {
            now - downloader.at < grace_period && !downloader.is_slow && is_behind(downloader)
        };
        let mut lacking = lacking.filter_map(|neighbor| downloaders.peek(&(*neighbor, ordinal.author)));
        let first_request_wait = match (has_log, neighbors.is_empty()) {
            (false, _) => retention,
            (true, false) => timers::SPREAD_PERIOD,
            (true, true) => Duration::ZERO,
        };
        (is_own && now - ordinal.at < first_request_wait) || lacking.any(will_request)
    }

    /// The time since one of these members last downloaded a piece of this node's own payloads.
    pub(super) fn quiet_for(&self, members: &[PeerId]) -> Duration {
        let downloaders = self.downloaders();
        let last = members
            .iter()
            .filter_map(|member| downloaders.peek(&(*member, None)))
            .map(|downloader| downloader.at)
            .max();
        last.map_or(Duration::MAX, |last| last.elapsed())
    }

    fn downloaders(&self) -> MutexGuard<'_, LruCache<(PeerId, Option<PeerId>), Downloader>> {
        self.downloaders.lock().unpoisoned()
    }
}
