//! Lets one handshake at a time cross a weak link, and only while that link has room.
//!
//! For example, a phone with 32 kB/s wakes up to upload a photo, and `sync` wants five keepers:
//!
//! | time | what happens |
//! |---|---|
//! | 0 s | The first dial begins. The other four wait, and the phone ignores the dials of others. |
//! | 0.3 s | The first keeper is connected, and soon fetches the photo. That keeps the link busy. |
//! | 8.3 s | The link has been busy for the longest wait, so the second dial begins anyway. |
//! | 12 s | The photo is through. The third dial begins a second later, and so on. |
//!
//! If the first keeper is down, its dial goes on, but the second one begins after a second. Further dials follow more quickly until one is
//! answered, so that many dead keepers do not hold up a living one. A node without a connection cannot see its queue, so their pace follows
//! from the bytes that they send. Otherwise the repeated packets of those dials would keep any answer from getting through.
//!
//! A short `sync` with nothing to transfer needs all its keepers at once. So a `sync` that wakes the node dials them together, unless the
//! last one has run out of time in a way that turns could have helped.

use std::time::Duration;

use iroh::EndpointId;

use crate::{base::time::Instant, peers::timers};

/// Unanswered dials of so many addresses in a row follow each other at the pace of their first packets alone.
const QUICK_ADDRESSES: u32 = 16;
/// A dial sends its first packets at once, and again after 1, 3 and 7 s.
const FLIGHTS_PER_DIAL: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct Turns {
    /// The peer that was dialed last, and when its turn began.
    dialed: Option<(EndpointId, Instant)>,
    /// When a connection was last made or admitted.
    connected_at: Option<Instant>,
    /// When an own dial last began to keep the dials of others out.
    reserved_at: Option<Instant>,
    /// The addresses of the last dial, and those of the unanswered dials before it.
    dialed_addresses: u32,
    silent_addresses: u32,
    /// How the running `sync` dials, and how the next one will if it wakes the node.
    sync: Option<SyncDials>,
    next_sync: SyncDials,
    /// When the node last woke up.
    resumed_at: Option<Instant>,
    /// Whether a dial has had its turn after a connection, since the node has woken up.
    has_second_turn: bool,
    /// The peer with which the most bytes were exchanged, as of the last poll.
    pub(super) busiest: Option<EndpointId>,
}

/// When the dials of a `sync` take turns.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum SyncDials {
    /// Not within its first second.
    #[default]
    Together,
    /// If the link is tight, as all other dials do.
    Ordinary,
    /// On any link, since the last `sync` has timed out in the middle of a transfer.
    InTurns,
}

impl Turns {
    pub(super) fn is_of(&self, peer: EndpointId) -> bool {
        self.dialed.is_some_and(|(dialed, _)| dialed == peer)
    }

    pub(super) fn are_waived(&self, now: Instant) -> bool {
        let has_just_resumed = self.resumed_at.is_some_and(|at| now < at + timers::SILENT_DIAL_TURN);
        self.sync == Some(SyncDials::Together) && has_just_resumed
    }

    /// A link need not be weak for a few handshakes to take most of a short `sync`.
    pub(super) fn are_forced(&self) -> bool {
        self.sync == Some(SyncDials::InTurns)
    }

    pub(super) fn begin_sync(&mut self) {
        self.sync.get_or_insert(SyncDials::Ordinary);
    }

    /// If a `sync` with turns has got to a second one, then no transfer has kept the link busy.
    pub(super) fn end_sync(&mut self, has_timed_out: bool, is_transferring: bool) {
        let was_waived = self.sync.take() == Some(SyncDials::Together);
        let needs_turns = has_timed_out && (was_waived || !self.has_second_turn);
        self.next_sync = match (needs_turns, is_transferring) {
            (false, _) => SyncDials::Together,
            (true, false) => SyncDials::Ordinary,
            (true, true) => SyncDials::InTurns,
        };
    }

    pub(super) fn note_connection(&mut self, now: Instant) {
        self.connected_at = Some(now);
        self.dialed = None;
    }

    /// The first turn after a rest belongs to the peer that has the beginning of an interrupted transfer.
    pub(super) fn note_resumption(&mut self, now: Instant) {
        self.dialed = self.busiest.map(|peer| (peer, now));
        self.reserved_at = Some(now);
        self.connected_at = None;
        self.has_second_turn = false;
        self.dialed_addresses = 1;
        self.silent_addresses = 0;
        self.resumed_at = Some(now);
        self.sync = self.sync.map(|_| self.next_sync);
    }

    /// Begins a dial's turn, if the last dial has been answered or has been silent for `silence`, and the link has rested.
    pub(super) fn try_dial(
        &mut self,
        now: Instant,
        (peer, addresses): (EndpointId, u32),
        busy_at: Option<Instant>,
        silence: Duration,
    ) -> bool {
        // Behind NATs, every dial is unanswered at first. Their first packets alone can fill a weak link.
        let has_room = busy_at.is_none_or(|at| now >= at + timers::LINK_QUIET_TIME);
        let least = if self.silent_addresses > 0 && has_room { Duration::ZERO } else { silence };
        let flights = if self.silent_addresses < QUICK_ADDRESSES { 1 } else { FLIGHTS_PER_DIAL };
        let silence = least.max(timers::FIRST_FLIGHT_TIME * flights * self.dialed_addresses).min(timers::DIAL_TIMEOUT);
        let is_dialing = self.dialed.is_some_and(|(_, began)| now < began + silence);
        if is_dialing || self.is_resting(now, busy_at, timers::MAX_TURN_WAIT) {
            return false;
        }

        let follows_silence = self.dialed.is_some_and(|(_, began)| now < began + silence + timers::DIAL_TIMEOUT);
        self.silent_addresses =
            if follows_silence { self.silent_addresses.saturating_add(self.dialed_addresses) } else { 0 };
        self.dialed = Some((peer, now));
        self.dialed_addresses = addresses.max(1);
        self.has_second_turn |= self.connected_at.is_some();
        // If each dial did this, a node that dials many dead peers could not be reached at all.
        if self.reserved_at.is_none_or(|at| now >= at + timers::MAX_URGENT_TURN_WAIT) {
            self.reserved_at = Some(now);
        }
        true
    }

    /// Begins the turn of a handshake that gives up after a few seconds. `peer` is `None` for an incoming one.
    pub(super) fn try_urgent(&mut self, now: Instant, peer: Option<EndpointId>, busy_at: Option<Instant>) -> bool {
        let is_reserved = self.reserved_at.is_some_and(|at| now < at + timers::SILENT_DIAL_TURN);
        if is_reserved || self.is_resting(now, busy_at, timers::MAX_URGENT_TURN_WAIT) {
            return false;
        }

        match peer {
            Some(peer) => {
                self.dialed = Some((peer, now));
                self.reserved_at = Some(now);
            }
            None => self.connected_at = Some(now),
        }
        true
    }

    /// Whether the newest connection may still need the link. It has the link for `limit` at most.
    fn is_resting(&self, now: Instant, busy_at: Option<Instant>, limit: Duration) -> bool {
        let Some(connected_at) = self.connected_at else { return false };
        let busy_at = busy_at.unwrap_or(connected_at).max(connected_at);
        now < connected_at + limit && now < busy_at + timers::LINK_QUIET_TIME
    }
}
