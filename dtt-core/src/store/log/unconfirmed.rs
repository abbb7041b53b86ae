//! Tells whether damage has taken something for which `sync` has yet to answer. A lost value or session leaves no trace in its own table, so
//! each commit puts a summary into another.

use std::collections::BTreeSet;

use super::topic_log::{Log, State, Unconfirmed};
use crate::{base::ids::SessionId, store::proto::Session};

impl State {
    /// Updates the summary for a commit of these sessions.
    pub(super) fn note_unconfirmed(&mut self, changed: &BTreeSet<SessionId>) {
        self.track_unconfirmed(changed);

        let sessions = self.unconfirmed_sessions.len() as u64;
        self.progress.unconfirmed = Some(Unconfirmed { values: self.values.unconfirmed, sessions });
    }

    pub(super) fn track_unconfirmed(&mut self, sessions: &BTreeSet<SessionId>) {
        for id in sessions {
            if self.held.session(id).is_some_and(Session::has_unconfirmed_for_sync) {
                self.unconfirmed_sessions.insert(*id);
            } else {
                self.unconfirmed_sessions.remove(id);
            }
        }
    }

    /// Compares what is left of a damaged table of values with the summary. Without one, any value may have been unconfirmed.
    pub(super) fn verify_unconfirmed_values(&mut self) {
        let is_whole =
            self.progress.unconfirmed.is_some_and(|had| had.values == 0 || had.values == self.values.unconfirmed);
        self.progress.has_lost_unconfirmed |= !is_whole;
    }

    /// The same for a damaged index. The entries tell neither which sessions are this node's, nor what was trimmed unconfirmed.
    pub(super) fn verify_unconfirmed_sessions(&mut self) {
        let left = self.unconfirmed_sessions.len() as u64;
        self.progress.has_lost_unconfirmed |= self.progress.unconfirmed.is_none_or(|had| had.sessions > left);
    }
}

impl Log {
    /// Whether `sync` has to report that damage has taken unconfirmed values, or the index of unconfirmed messages.
    pub(crate) fn has_lost_unconfirmed(&self) -> bool {
        self.lock().progress.has_lost_unconfirmed
    }

    pub(crate) fn set_lost_unconfirmed(&self, is_unreported: bool) {
        self.update_progress(|progress| progress.has_lost_unconfirmed = is_unreported);
    }
}
