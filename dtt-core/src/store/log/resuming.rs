//! Saves the point at which the first subscriber of the next run begins. `delivery/resuming` moves that point.
//!
//! The point is a part of the log's progress, which every commit writes anyway. Between two commits, the point goes into the journal. That
//! costs no flush, and survives the process. So a kill repeats only the message that was being handled, and a loss of power a few more.

use super::{
    position::ResumePoint,
    topic_log::{Log, State},
};
use crate::base::{sync::Unpoisoned, timeline::Millis};

/// A reader that works off a backlog causes no commit, and only a commit empties the journal. So it asks for one at this size.
const MAX_JOURNAL_BYTES: u64 = 128 << 10;
/// Members accept a clock that is so far ahead.
const MAX_CLOCK_LEAD: Millis = 15 * 60 * 1000;

impl Log {
    /// `None` if nobody has subscribed in an earlier run.
    pub(crate) fn resume_point(&self) -> Option<ResumePoint> {
        self.lock().progress.resume_point
    }

    /// The program has subscribed for the first time. It is owed the messages from `reach` before the log was opened.
    pub(crate) fn create_resume_point(&self, cursor: u64, reach: Millis) {
        // Another process may have subscribed during a suspension, and has then created the point.
        self.begin_resume_point(&mut self.lock(), cursor, reach);
        self.journal_resume_point();
        // Losing a later point only repeats messages. Losing this one would skip some, so it is worth a flush.
        self.work.notify_one();
    }

    /// A lost file may have had the only record of the first subscription. A reader would then begin anew, and skip its backlog in silence.
    /// With a point at the loss, that reader gets `Lagged`.
    pub(super) fn replace_lost_resume_point(&self, state: &mut State) {
        if let Some(cursor) = state.progress.lagged_at {
            self.begin_resume_point(state, cursor, 0);
        }
    }

    /// Keeps a point that the log has already.
    fn begin_resume_point(&self, state: &mut State, cursor: u64, reach: Millis) {
        if state.progress.resume_point.is_none() {
            let since = self.now(state) - self.running_ms() as Millis - reach;
            state.progress.resume_point = Some(ResumePoint { cursor, since });
            *self.first_reach.lock().unpoisoned() = Some(reach);
        }
        state.unwritten.progress = true;
    }

    /// Moves the point in memory. The next commit saves it. Returns whether the point has moved.
    pub(crate) fn advance_resume_point(&self, cursor: u64) -> bool {
        let state = &mut *self.lock();
        let Some(point) = &mut state.progress.resume_point else { return false };
        // A pending entry may have got another position during a suspension.
        if cursor <= point.cursor || !state.runs.has(cursor) {
            return false;
        }

        point.cursor = cursor;
        state.unwritten.progress = true;
        true
    }

    /// Lets the point survive the process.
    pub(crate) fn journal_resume_point(&self) {
        let mut journal = self.journal.lock().unpoisoned();
        let Some(point) = self.resume_point() else { return };
        journal.note_resume_point(&self.key, point);
        if journal.len() >= MAX_JOURNAL_BYTES {
            self.work.notify_one();
        }
    }

    /// A member has accepted this node's clock for the first time in this run. A point that was dated by a wrong clock is dated again.
    pub(super) fn redate_resume_point(&self, state: &mut State) {
        let opened_at = self.now(state) - self.running_ms() as Millis;
        let Some(point) = &mut state.progress.resume_point else { return };
        point.since = match *self.first_reach.lock().unpoisoned() {
            Some(reach) => opened_at - reach,
            // The first subscription was before this run, so the clock was ahead then.
            None if point.since > opened_at => opened_at - MAX_CLOCK_LEAD,
            None => point.since,
        };
        state.unwritten.progress = true;
    }
}
