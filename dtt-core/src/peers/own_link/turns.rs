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
//! answered, so that many dead keepers do not hold up a living one.
//!
//! A short `sync` with nothing to transfer needs all its keepers at once. So a `sync` that wakes the node dials them together, unless the
//! last one has run out of time in a way that turns could have helped.

use std::time::Duration;

use iroh::EndpointId;

use crate::{base::time::Instant, peers::timers};

#[derive(Debug, Default)]
pub(super) struct Turns {
    /// The peer that was dialed last, and when its turn began.
    dialed: Option<(EndpointId, Instant)>,
    /// When a connection was last made or admitted.
    connected_at: Option<Instant>,
    /// When an own dial last began to keep the dials of others out.
    reserved_at: Option<Instant>,
    /// Whether the last turn has followed a dial that had no answer.
    follows_silence: bool,
    /// Whether the next `sync` that wakes the node takes turns from the start, and whether a `sync` is running.
    needs_turns: bool,
    is_syncing: bool,
    /// Whether the last `sync` has timed out in the middle of a transfer, and whether the present one takes turns for that reason.
    has_cut_transfer: bool,
    are_forced: bool,
    /// Until when the dials of the present `sync` need no turn.
    waived_until: Option<Instant>,
    /// The connections since the node has woken up.
    connections: u32,
    /// The peer with which the most bytes were exchanged, as of the last poll.
    pub(super) busiest: Option<EndpointId>,
}

impl Turns {
    pub(super) fn is_of(&self, peer: EndpointId) -> bool {
        self.dialed.is_some_and(|(dialed, _)| dialed == peer)
    }

    pub(super) fn are_waived(&self, now: Instant) -> bool {
        self.waived_until.is_some_and(|until| now < until)
    }

    /// A link need not be weak for a few handshakes to take most of a short `sync`.
    pub(super) fn are_forced(&self) -> bool {
        self.are_forced
    }

    pub(super) fn begin_sync(&mut self) {
        self.is_syncing = true;
    }

    /// If a `sync` with turns has got to a second connection, then no transfer has kept the link busy.
    pub(super) fn end_sync(&mut self, has_timed_out: bool, is_transferring: bool) {
        let was_waived = self.waived_until.take().is_some();
        self.needs_turns = has_timed_out && (was_waived || self.connections < 2);
        self.has_cut_transfer = self.needs_turns && is_transferring;
        self.are_forced = false;
        self.is_syncing = false;
    }

    pub(super) fn note_connection(&mut self, now: Instant) {
        self.connected_at = Some(now);
        self.connections = self.connections.saturating_add(1);
        self.dialed = None;
    }

    /// The first turn after a rest belongs to the peer that has the beginning of an interrupted transfer.
    pub(super) fn note_resumption(&mut self, now: Instant) {
        self.dialed = self.busiest.map(|peer| (peer, now));
        self.reserved_at = Some(now);
        self.connected_at = None;
        self.connections = 0;
        self.follows_silence = false;
        self.are_forced = self.is_syncing && self.has_cut_transfer;
        self.waived_until = (self.is_syncing && !self.needs_turns).then(|| now + timers::SILENT_DIAL_TURN);
    }

    /// Begins a dial's turn, if the last dial has been answered or has been silent for `silence`, and the link has rested.
    pub(super) fn try_dial(
        &mut self,
        now: Instant,
        peer: EndpointId,
        busy_at: Option<Instant>,
        silence: Duration,
    ) -> bool {
        // Behind NATs, every dial is unanswered at first. Their first packets alone can fill a weak link.
        let has_room = busy_at.is_none_or(|at| now >= at + timers::LINK_QUIET_TIME);
        let silence = if self.follows_silence && has_room { timers::FURTHER_SILENT_TURN } else { silence };
        let is_dialing = self.dialed.is_some_and(|(_, began)| now < began + silence);
        if is_dialing || self.is_resting(now, busy_at, timers::MAX_TURN_WAIT) {
            return false;
        }

        self.follows_silence = self.dialed.replace((peer, now)).is_some();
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
