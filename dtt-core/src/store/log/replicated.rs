//! What replication does with a log on disk.

use super::topic_log::{CaughtUp, Log, Progress};
use crate::{
    base::{ids::SessionId, timeline::Millis},
    store::{
        memory::{
            entry::Stored,
            log_index::{Coverage, IndexChanges, LogIndex},
        },
        proto::{Held, Receipts},
    },
};

impl LogIndex for Log {
    fn size(&self) -> u64 {
        self.size
    }

    fn inspect(&self, inspect: &mut dyn FnMut(&Held)) {
        self.index(inspect);
    }

    fn has_capacity(&self) -> bool {
        Self::has_capacity(self)
    }

    fn is_failing(&self) -> bool {
        Self::is_failing(self)
    }

    fn take_changes(&self) -> IndexChanges {
        std::mem::take(&mut self.lock().index_changes)
    }

    fn append_message(&self, message: Stored, age: Millis) {
        // A log of format 1 kept no record of what it trimmed, only the time up to which it did.
        let was_trimmed = message.replayed && message.read().is_some_and(|it| it.head.sent_ms < self.since_ms());
        if self.refuse_forgotten(&message, age) {
            self.append_lag();
        } else if !was_trimmed {
            self.add_aged(message, age);
        } else if let Some((id, number)) = message.id() {
            let state = &mut *self.lock();
            state.held.sessions.entry(id).or_default().refuse(number);
            state.unwritten.sessions.insert(id);
        }
    }

    fn append_gap(&self, id: &SessionId, first: u64, end: u64) {
        if self.skip_forgotten(id, first, end) {
            self.append_lag();
        }
        self.abandon(id, first, end);
    }

    fn date_gap(&self, id: &SessionId, end: u64, age: Millis) {
        let state = &mut *self.lock();
        let published = self.now(state) - age;
        if let Some(session) = state.held.sessions.get_mut(id) {
            session.annex.timeline.note(end, published);
            state.unwritten.sessions.insert(*id);
        }
    }

    fn append_lag(&self) {
        let last = self.last();
        self.update_progress(|progress| progress.lagged_at = Some(last));
        self.status.send_modify(|status| status.lagged_at = Some(last));
    }

    fn decline(&self, id: &SessionId, number: u64) {
        self.lock().held.sessions.entry(*id).or_default().declined.insert(number);
    }

    fn update_receipts(&self, id: &SessionId, update: &mut dyn FnMut(&mut Receipts)) {
        let state = &mut *self.lock();
        let Some(session) = state.held.sessions.get_mut(id) else { return };
        let before = session.annex.receipts.clone();
        update(&mut session.annex.receipts);
        // If a receipt is lost in a crash, the member sends it again. But a program shows a file's progress by those of keepers, also
        // offline. A flush for every other receipt would double a sensor's flushes.
        let newly_stored = session.annex.receipts.stored.without(&before.stored);
        if !newly_stored.within(&session.pieces(|_| true)).is_empty() {
            self.new_receipts.notify_one();
        }
        if session.annex.receipts != before {
            state.unwritten.sessions.insert(*id);
        }
    }

    fn note_keeper_size(&self, id: &SessionId, log_size: u64) {
        let state = &mut *self.lock();
        if state.held.sessions.get_mut(id).is_some_and(|session| session.note_keeper_size(log_size)) {
            state.unwritten.sessions.insert(*id);
            self.work.notify_one();
        }
    }

    fn coverage(&self) -> Coverage {
        self.lock().progress.coverage
    }

    fn note_start(&self, at: Millis) {
        self.update_progress(|progress| progress.coverage.started = Some(at));
    }

    fn note_lag(&self, at: Millis) {
        self.update_progress(|progress| progress.coverage.lagged = Some(at));
    }

    fn mark_caught_up(&self, is_partial: bool) {
        let position = self.last();
        // A replaced log declines all messages, which ends its catch-up without them.
        let is_partial = is_partial || self.lock().is_replaced;
        self.status.send_modify(|status| _ = status.caught_up.get_or_insert(CaughtUp { position, is_partial }));
    }

    fn has_caught_up_on_values(&self) -> bool {
        self.lock().progress.has_caught_up_on_values == Some(true)
    }

    fn note_caught_up_on_values(&self) {
        if !self.has_caught_up_on_values() {
            self.update_progress(|progress| progress.has_caught_up_on_values = Some(true));
        }
    }

    fn is_caught_up(&self) -> bool {
        self.status.borrow().caught_up.is_some()
    }
}

impl Log {
    /// Declines a message if the log may have had and forgotten it. Returns whether it has done so.
    fn refuse_forgotten(&self, message: &Stored, age: Millis) -> bool {
        let state = &mut *self.lock();
        let now = self.now(state);
        let refused = state.held.refuse_forgotten(message, now - age, state.progress.coverage.horizon(now));
        state.unwritten.sessions.extend(refused);
        refused.is_some()
    }

    /// Records those of these numbers as reported that the log may have had and forgotten. Returns whether there were any.
    fn skip_forgotten(&self, id: &SessionId, first: u64, end: u64) -> bool {
        let state = &mut *self.lock();
        let horizon = state.progress.coverage.horizon(self.now(state));
        let has_skipped = state.held.skip_forgotten(id, first, end, horizon);
        state.unwritten.sessions.extend(has_skipped.then_some(*id));
        has_skipped
    }

    pub(super) fn update_progress(&self, update: impl FnOnce(&mut Progress)) {
        let state = &mut *self.lock();
        update(&mut state.progress);
        state.unwritten.progress = true;
        self.work.notify_one();
    }
}
