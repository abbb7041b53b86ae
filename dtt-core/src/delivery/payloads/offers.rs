//! How long this node keeps payloads for its neighbors, and when it has room for another one.
//!
//! While there is no room, the caller of `broadcast` waits. A member that hands payloads on waits in the same way before it fetches
//! another one, so its author waits for it. So an author is as fast as the members that are far away from it.

use std::{
    num::NonZeroUsize,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use lru::LruCache;
use tokio::sync::Notify;

use super::payload::{Payload, Place};
use crate::{
    base::{ids::PeerId, sync::Unpoisoned, time::Instant},
    delivery::timers,
    wire::v2::Detached,
};

/// A payload with so many pieces is asked of all neighbors, so they all say when they need no more.
const LARGE: u64 = 20;
/// A neighbor is waited for as long as it takes earlier payloads, if it takes at least so many pieces in this time. A neighbor that
/// takes fewer messages than that is let go, too (`net/gossip/link.rs`).
const ENOUGH: u32 = 64;
/// A member fetches the payloads of one author in their order: so many at once, and more if they are small and come quickly.
pub(crate) const AT_ONCE: usize = 4;
/// A released node takes 64 questions at once, on all topics together.
pub(crate) const MAX_AT_ONCE: usize = 48;
/// A payload weighs one for each 32 KiB, and at most this. What is fetched at once weighs no more than [`AT_ONCE`] large ones.
pub(crate) const MAX_WEIGHT: usize = 16;
const MAX_TAKERS: NonZeroUsize = NonZeroUsize::new(1024).unwrap();
const MAX_AUTHORS: NonZeroUsize = NonZeroUsize::new(256).unwrap();

pub(crate) fn weight(payload: &Detached) -> usize {
    payload.length.div_ceil(32 << 10).clamp(1, MAX_WEIGHT as u64) as usize
}

/// What this node's neighbors take of its payloads.
#[derive(Debug)]
pub(crate) struct Offers {
    /// How many payloads of each author there were. `None` is this node.
    counts: Mutex<LruCache<Option<PeerId>, u64>>,
    /// What each member takes of each author.
    takers: Mutex<LruCache<(PeerId, Option<PeerId>), Taker>>,
    /// Told when a member needs no more of a payload.
    pub(crate) changed: Notify,
}

#[derive(Debug, Clone, Copy)]
struct Taker {
    /// When it took something last.
    at: Instant,
    /// One more than the last payload of which it needs no more.
    next: u64,
    /// The pieces that it has taken since the last look, and whether it was too slow then.
    taken: u32,
    looked_at: Instant,
    is_slow: bool,
}

impl Offers {
    pub(crate) fn new() -> Self {
        let (counts, takers) = (LruCache::sparse(MAX_AUTHORS).into(), LruCache::sparse(MAX_TAKERS).into());
        Self { counts, takers, changed: Notify::new() }
    }

    /// The place of another payload of this author.
    pub(crate) fn next_place(&self, author: Option<PeerId>) -> Place {
        let mut counts = self.counts.lock().unpoisoned();
        let count = counts.get_or_insert_mut(author, || 0);
        *count += 1;
        Place { at: Instant::now(), author, number: *count }
    }

    /// A member takes a piece.
    pub(crate) fn takes(&self, peer: PeerId, place: &Place) {
        let (at, mut takers) = (Instant::now(), self.takers());
        let new = || Taker { at, next: 0, taken: 0, looked_at: at, is_slow: false };
        let taker = takers.get_or_insert_mut((peer, place.author), new);
        if at - taker.at > timers::TAKER_INTERVAL {
            *taker = Taker { next: taker.next, ..new() };
        }
        (taker.at, taker.taken) = (at, taker.taken + 1);
        if at - taker.looked_at > timers::TAKER_INTERVAL {
            (taker.is_slow, taker.taken, taker.looked_at) = (taker.taken < ENOUGH, 0, at);
        }
    }

    /// A member needs no more of this payload, or its answer has ended.
    pub(crate) fn ends(&self, peer: PeerId, payload: &Payload) {
        let (is_done, place) = (payload.served.borrow().is_done(&peer), payload.place);
        if let Some(taker) = self.takers().get_mut(&(peer, place.author)).filter(|_| is_done) {
            taker.next = taker.next.max(place.number + 1);
        }
        self.changed.notify_waiters();
    }

    /// Whether this node has to keep a payload for its neighbors.
    pub(crate) fn need(&self, payload: &Payload, neighbors: &[PeerId], now: Instant) -> bool {
        let (served, place) = (payload.served.borrow(), payload.place);
        let mut lacking = neighbors.iter().filter(|neighbor| !served.is_done(neighbor)).peekable();
        if served.now == 0 && !neighbors.is_empty() && lacking.peek().is_none() {
            return false;
        }
        let (is_own, is_large) = (place.author.is_none(), payload.payload.pieces() >= LARGE);
        let enough = if served.is_spread(&payload.payload) { timers::SPREAD_PERIOD } else { timers::OFFER_PERIOD };
        let patience = match is_own {
            true if is_large => timers::OFFER_PERIOD,
            true => enough,
            // Two members may wait for each other.
            false => timers::SPREAD_PERIOD,
        };
        // A neighbor that lacks an earlier payload, too, comes to this one later. One that is further has it from somebody else.
        let takers = self.takers();
        let at_once = MAX_AT_ONCE.min(AT_ONCE * MAX_WEIGHT / weight(&payload.payload));
        let is_behind = |taker: &Taker| served.now > 0 || taker.next <= place.number + at_once as u64;
        let comes_to_it = |taker: &Taker| now - taker.at < patience && !taker.is_slow && is_behind(taker);
        let mut lacking = lacking.filter_map(|neighbor| takers.peek(&(*neighbor, place.author)));
        (is_own && now - place.at < enough) || lacking.any(comes_to_it)
    }

    /// How long ago one of these members took something of this node's own payloads.
    pub(crate) fn quiet_for(&self, members: &[PeerId]) -> Duration {
        let takers = self.takers();
        let last = members.iter().filter_map(|member| takers.peek(&(*member, None))).map(|taker| taker.at).max();
        last.map_or(Duration::MAX, |last| last.elapsed())
    }

    fn takers(&self) -> MutexGuard<'_, LruCache<(PeerId, Option<PeerId>), Taker>> {
        self.takers.lock().unpoisoned()
    }
}
