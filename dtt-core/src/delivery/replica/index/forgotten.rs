//! The messages that the log may have had and forgotten: see `store/memory/forgetting.rs`. They are not requested for the log. Its readers get
//! `Lagged` in their place, since a report must not name a message that they have had.

use super::Index;
use crate::{
    base::{ids::SessionId, ranges::Ranges, timeline::Millis},
    delivery::timers::{self, ms},
};

/// The log's horizon.
#[derive(Debug, Clone, Copy)]
pub(super) struct Horizon {
    unix_ms: Millis,
    /// On this index's clock, and later by the error that the ages in a Have may have.
    at: Millis,
}

impl Index {
    /// `offset` turns Unix time into this index's.
    pub(in crate::delivery::replica) fn read_horizon(&mut self, now: Millis, offset: Millis) {
        let unix_ms = self.store.log.as_ref().and_then(|log| log.coverage().horizon(now - offset));
        self.horizon = unix_ms.map(|unix_ms| Horizon { unix_ms, at: unix_ms + offset + ms(timers::AGE_TOLERANCE) });
    }

    /// The time since which the log has to hear of each session, also of those that the members have trimmed.
    pub(in crate::delivery::replica) fn log_reach(&self) -> Millis {
        if self.only_forwards() {
            return Millis::MAX;
        }

        let start = self.window.log_start - ms(timers::RELAY_HORIZON);
        self.horizon.map_or(start, |horizon| start.max(horizon.at))
    }

    /// The numbers before `end` that the log would still take.
    pub(in crate::delivery::replica) fn holes(&self, id: &SessionId, end: u64) -> Ranges {
        if self.only_forwards() {
            return Ranges::default();
        }
        self.store.holes(id, end).without(&Ranges::of(0, self.forgotten_end(id)))
    }

    /// The messages that the log does not hold and does not take, apart from those that it is known to have trimmed.
    pub(super) fn declined(&self, id: &SessionId) -> Ranges {
        self.store.logged(id, |it| it.never_taken()).with(&Ranges::of(0, self.forgotten_end(id)))
    }

    /// Stops waiting for these messages, unless live subscribers get them.
    pub(super) fn pass_forgotten(&mut self, id: &SessionId) {
        let end = self.forgotten_end(id);
        let Some(log) = &self.store.log else { return };
        let Some(session) = self.sessions.get_mut(id) else { return };
        session.positions.pass_forgotten(end);
        if end <= session.logged_end || !session.is_owed_to_log {
            return;
        }

        session.logged_end = end;
        if end < session.end() {
            // The log gets a record of this session anyway. With the gap in it, a restart does not repeat the report.
            log.append_gap(id, 0, end);
        } else {
            log.append_lag();
        }
    }

    fn forgotten_end(&self, id: &SessionId) -> u64 {
        let Some(horizon) = self.horizon else { return 0 };
        let old_end = self.sessions.get(id).map_or(0, |session| session.timeline.end_at(horizon.at));
        old_end.min(self.store.read_log(|held| held.uncertain_end(id, Some(horizon.unix_ms))))
    }
}
