//! Keeps the number of sessions bounded.

use super::{Forgotten, HARD_MAX_SESSIONS, Index, MAX_SESSIONS};
use crate::{
    base::{ids::SessionId, probe, timeline::Millis},
    delivery::timers::{self, ms},
};

impl Index {
    /// Drops the sessions that have been idle for longest, and returns them. The window moves past them, so that their messages are not
    /// delivered again.
    pub(in crate::delivery::replica) fn evict(&mut self, now: Millis) -> Vec<SessionId> {
        if self.sessions.len() < self.evict_at {
            return Vec::new();
        }
        let limit = probe::limit("index_sessions", MAX_SESSIONS);
        let mut idle = Vec::new();
        for (id, session) in &self.sessions {
            probe::reached("index step");
            if id.author != self.own.author && !self.active.contains(id) && !self.store.logged(id, |_| true) {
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
        let until = published_at + ms(timers::AGE_TOLERANCE).min((now - published_at) / 2);
        self.dropped_until = self.dropped_until.max(Some(until));
        if session.positions.proven() == 0 {
            return;
        }
        if let Some(log) = self.store.log.as_ref().filter(|_| session.unlogged_from.is_some()) {
            log.append_lag();
        }
        self.window.since = self.window.since.max(until);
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
        let session = self.sessions.get(id);
        session.is_some_and(|it| it.positions.proven() == 0 && it.timeline.last() <= self.dropped_until)
    }
}
