//! Lets one handshake at a time cross a weak link, and only while that link has room.
//!
//! For example, a phone with 32 kB/s wakes up to upload a photo, and `sync` wants five keepers:
//!
//! | time | what happens |
//! |---|---|
//! | 0 s | The first dial begins. The other four wait, and the phone ignores the dials of others. |
//! | 0.3 s | The first keeper is connected, and soon fetches the photo. That keeps a queue on the link. |
//! | 8.3 s | The queue has stood for the longest wait, so the second dial begins anyway. |
//! | 12 s | The photo is through. The third dial begins a second later, and so on. |
//!
//! If the first keeper is down, its dial goes on, but the second one begins after a second.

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
    /// The peer with which the most bytes were exchanged, as of the last poll.
    pub(super) busiest: Option<EndpointId>,
}

impl Turns {
    pub(super) fn is_of(&self, peer: EndpointId) -> bool {
        self.dialed.is_some_and(|(dialed, _)| dialed == peer)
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
    }

    /// Begins a dial's turn, if the last dial has been answered or has been silent for `silence`, and the link has rested.
    pub(super) fn try_dial(
        &mut self,
        now: Instant,
        peer: EndpointId,
        busy_at: Option<Instant>,
        silence: Duration,
    ) -> bool {
        let is_dialing = self.dialed.is_some_and(|(_, began)| now < began + silence);
        if is_dialing || self.is_resting(now, busy_at, timers::MAX_TURN_WAIT) {
            return false;
        }

        self.dialed = Some((peer, now));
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
