//! Keeps the number of sessions bounded, without a message coming twice or a loss going unreported.
//!
//! A dropped session leaves a remnant, and goes on from there if it comes again. Only when the remnant is removed too does the window move
//! past the session. The index then cannot tell the messages of that time from missed ones, and reports `Lagged` for them.
//!
//! A member does not ask for the sessions from before those that it has dropped. So a session that it may have missed *surfaces*: it is
//! passed on whatever its age.

use super::{Forgotten, HARD_MAX_SESSIONS, Index, MAX_SESSIONS, dropped::Remnant};
use crate::{
    base::{ids::SessionId, probe, timeline::Millis},
    delivery::{
        replica::io::Output,
        timers::{self, ms},
    },
};

/// The index keeps so many remnants for each idle session that it may keep.
const REMNANTS_PER_SESSION: usize = 8;

impl Index {
    /// Drops the sessions that have been idle for longest, and returns them. A session that has surfaced stays while its Have `is_unsent`.
    pub(in crate::delivery::replica) fn evict(
        &mut self,
        now: Millis,
        is_unsent: impl Fn(&SessionId) -> bool,
    ) -> Vec<SessionId> {
        if self.sessions.len() < self.evict_at {
            return Vec::new();
        }
        let limit = probe::limit("index_sessions", MAX_SESSIONS);
        let mut idle = Vec::new();
        for (id, session) in &self.sessions {
            probe::reached("index step");
            let is_surfacing = session.surfaced_at.is_some() && (self.changed.contains(id) || is_unsent(id));
            let is_in_use = id.author == self.own.author || self.active.contains(id) || is_surfacing;
            if !is_in_use && !self.store.logged(id, |_| true) {
                let at = session.timeline.last().max(session.published_at).unwrap_or(session.active_at);
                idle.push((session.positions.proven() > 0, at, *id));
            }
        }
        // Mere claims go first, so that invented sessions displace no real ones.
        idle.sort_unstable();
        let mut left = idle.len();
        let mut evicted = Vec::new();
        for (_, at, id) in idle {
            let is_recent = now - at <= ms(timers::MIN_SESSION_IDLE);
            if left > if is_recent { HARD_MAX_SESSIONS } else { limit } {
                self.drop_session(now, id, at);
                left -= 1;
                evicted.push(id);
            }
        }
        if let Some(published_at) = self.dropped.shrink(limit * REMNANTS_PER_SESSION) {
            self.window.since = self.window.since.max(with_tolerance(now, published_at));
        }
        // The distance grows with the index, so that the scans cost a constant for each new session.
        self.evict_at = self.sessions.len() + limit.div_ceil(8).max(self.sessions.len() / 8);
        evicted
    }

    /// Takes back the progress that an outbox has made only in memory. If its program reads later, its log gets those messages in order.
    pub(in crate::delivery::replica) fn rewind_forwarded(&mut self, now: Millis, offset: Millis) {
        let forwarded: Vec<SessionId> =
            self.sessions.keys().copied().filter(|id| id.author != self.own.author).collect();
        for id in &forwarded {
            let Some(session) = self.sessions.remove(id) else { continue };
            self.waiting_bytes -= session.waiting.values().map(|(_, slot)| slot.size()).sum::<usize>();
            self.deactivate(id);
            self.pending.set(id, false);
            self.proven.set(id, false);
            self.emitted.set(id, false);
        }

        for id in forwarded {
            self.import(now, offset, id);
        }
    }

    fn drop_session(&mut self, now: Millis, id: SessionId, published_at: Millis) {
        let Some(session) = self.sessions.remove(&id) else { return };
        probe::reached("session_evicted");
        self.proven.set(&id, false);
        self.emitted.set(&id, false);
        self.dropped_until = self.dropped_until.max(Some(with_tolerance(now, published_at)));

        let remnant = Remnant {
            known_end: session.dated_end(),
            decided_end: session.positions.decided_end(),
            is_proven: session.positions.proven() > 0,
            published_at,
            dropped_at: now,
        };
        self.dropped.insert(&id, remnant);
        if !remnant.is_proven {
            return;
        }
        if let Some(log) = self.store.log.as_ref().filter(|_| session.unlogged_from.is_some()) {
            log.append_lag();
        }
        if self.forgotten.is_none_or(|newest| newest.published_at <= published_at) {
            self.forgotten = Some(Forgotten { id, end: session.end(), published_at });
        }
    }

    /// Whether a session that has published at this time or later may have been dropped.
    pub(in crate::delivery::replica) fn has_dropped_since(&self, time: Millis) -> bool {
        self.dropped_until >= Some(time)
    }

    /// Whether a session is a mere claim that this index may have dropped before. Such a claim is not passed on, or two full indexes would
    /// pass it back and forth.
    pub(in crate::delivery::replica) fn may_have_dropped(&self, id: &SessionId) -> bool {
        let session = self.sessions.get(id).filter(|it| it.surfaced_at.is_none());
        session.is_some_and(|it| it.positions.proven() == 0 && it.timeline.last() <= self.dropped_until)
    }

    /// Whether the index has heard of a session's messages before `end`, even if it has since dropped the session.
    pub(in crate::delivery::replica) fn knows(&self, id: &SessionId, end: u64) -> bool {
        let present_end = self.sessions.get(id).map(|session| session.dated_end());
        present_end >= Some(end) || self.dropped.get(id).known_end >= end.max(1)
    }

    /// Peers are asked for the sessions that have published since this time. The older ones would only be dropped again.
    pub(in crate::delivery::replica) fn live_reach(&self) -> Millis {
        let since = self.window.since;
        self.forgotten.map_or(since, |newest| newest.published_at.max(since)) - ms(timers::RELAY_HORIZON)
    }

    /// A peer has dropped a session from this time, which this node has missed. So the two were apart, and the peer may have missed this
    /// node's sessions too.
    pub(in crate::delivery::replica) fn surface_after_separation(&mut self, now: Millis, missed_at: Millis) {
        let joined = self.window.joined;
        if missed_at <= joined {
            return;
        }

        let since = self.forgotten.map_or(joined, |newest| newest.published_at.max(joined));
        let mut old = Vec::new();
        for (id, session) in self.sessions.iter().filter(|(_, session)| session.positions.proven() > 0) {
            let last = session.timeline.last().filter(|last| *last >= since && may_be_unasked(now, *last));
            old.extend(last.map(|last| (last, *id)));
        }
        // A log may have more sessions than the peer has remnants.
        old.sort_unstable();
        for (last, id) in old.into_iter().rev().take(MAX_SESSIONS) {
            if let Some(session) = self.sessions.get_mut(&id).filter(|it| it.surfaced_at < Some(last)) {
                session.surfaced_at = Some(now);
                self.changed.insert(id);
            }
        }
    }

    /// Tells live subscribers if the window has moved past messages of a session that they may be owed.
    pub(super) fn report_passed(&mut self, now: Millis, id: &SessionId) {
        let window = &self.window;
        if window.since <= window.met || id.author == self.own.author {
            return;
        }
        let Some(session) = self.sessions.get(id).filter(|it| !it.positions.has_emitted()) else { return };

        let passed_end = session.timeline.end_at(window.since).min(session.positions.floor());
        let unowed_end = session.timeline.end_at(window.met).max(self.dropped.get(id).decided_end);
        // One report stands for all sessions that were last active before it.
        if passed_end > unowed_end && session.timeline.last() > Some(self.lagged_at) {
            self.lagged_at = now;
            self.outputs.push_back(Output::Lagged);
        }
    }
}

/// Whether a session that last published at this time may be older than those that a watcher has asked for.
pub(super) fn may_be_unasked(now: Millis, published_at: Millis) -> bool {
    now - published_at > ms(timers::RELAY_HORIZON)
}

/// The latest time that another member may give a message from this time.
fn with_tolerance(now: Millis, published_at: Millis) -> Millis {
    published_at + ms(timers::AGE_TOLERANCE).min((now - published_at) / 2)
}
