//! What the index does while the log's disk fails and its write buffer is full.
//!
//! Live subscribers go on getting messages, and the log gets none. Each session notes where its log has stopped. When the log has room again,
//! the session goes back to that number and fetches the messages once more, so the log gets them in order, or gets their gaps.

use super::Index;
use crate::{
    base::{ids::SessionId, ranges::Ranges, timeline::Millis},
    delivery::replica::session::Slot,
};

impl Index {
    /// Whether the messages have to wait for a disk that is slow, and does not fail.
    pub(in crate::delivery::replica) fn waits_for_disk(&self) -> bool {
        !self.skips_log && !self.store.has_capacity()
    }

    /// Notes whether the log takes messages.
    pub(in crate::delivery::replica) fn follow_disk(&mut self, now: Millis) {
        let is_full = self.store.log.as_ref().is_some_and(|log| log.is_failing() && !log.has_capacity());
        let was_full = std::mem::replace(&mut self.skips_log, is_full);
        match (was_full, is_full) {
            (false, true) => self.dirty.extend(self.active.iter().copied()),
            (true, false) => self.return_to_log(now),
            _ => {}
        }
    }

    /// Is called before a session moves on. While the log is skipped, the session waits for no message that only the log would take.
    pub(super) fn leave_log_behind(&mut self, id: &SessionId) {
        let is_left_behind = self.skips_log && self.fills_log() && *id != self.own;
        let Some(session) = self.sessions.get_mut(id).filter(|_| is_left_behind) else { return };
        let next = session.positions.next();
        session.unlogged_from = Some(session.unlogged_from.map_or(next, |first| first.min(next)));
        session.positions.pass_to_live();
    }

    fn return_to_log(&mut self, now: Millis) {
        let mut rewound = Vec::new();
        for (id, session) in &mut self.sessions {
            let Some(first) = session.unlogged_from.take() else { continue };

            // Without `delivery.in_order`, later messages were delivered on arrival. The log needs those again too.
            let mut early = Ranges::default();
            for (number, (_, slot)) in session.waiting.extract_if(.., |_, (_, slot)| matches!(slot, Slot::Delivered)) {
                self.waiting_bytes -= slot.size();
                early.insert(number);
            }

            session.positions.rewind(first, &early);
            // The waits for the skipped messages begin only now.
            for (arrived_at, _) in session.waiting.values_mut() {
                *arrived_at = now;
            }
            session.active_at = now;
            session.stuck_since = None;
            rewound.push(*id);
        }

        for id in rewound {
            self.changed.insert(id);
            self.activate(id);
            self.advance(now, id);
        }
    }
}
