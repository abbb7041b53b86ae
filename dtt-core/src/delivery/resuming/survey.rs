//! Finds out whether a history begins within the backlog that the last run has left.
//!
//! A history may reach back further than the backlog, so the backlog waits while the history's messages pass. That is wrong for a history
//! that is shorter than the backlog: its messages would overtake earlier ones of their authors. Only the log knows which case it is, so the
//! backlog is read once before any message of the history passes.

use std::collections::HashMap;

use super::owed::Owed;
use crate::{
    base::ids::{PeerId, SessionId},
    store::{Batch, Entry},
};

#[derive(Debug)]
pub(super) struct Survey {
    /// The positions of the backlog that have yet to be read: those after the first, and up to the second.
    unread: (u64, u64),
    /// The session and the number of each author's first entry that the subscriber is owed.
    firsts: HashMap<PeerId, (u64, u64)>,
}

impl Survey {
    pub(super) fn new(after: u64, last: u64) -> Self {
        Self { unread: (after, last), firsts: HashMap::new() }
    }

    pub(super) fn unread(&self) -> Option<(u64, u64)> {
        Some(self.unread).filter(|(after, last)| after < last)
    }

    pub(super) fn take_batch(&mut self, batch: Batch, owed: &mut Owed) {
        self.unread.0 = batch.reached;
        for entry in batch.entries.into_iter().filter_map(|(_, entry)| entry) {
            let Some((id, number)) = first_owed(entry, owed) else { continue };
            let first = self.firsts.entry(id.author).or_insert((id.session, number));
            *first = (id.session, number).min(*first);
        }
    }

    /// Whether this message, or a report of it, would come before an earlier entry of its author's backlog.
    pub(super) fn is_overtaken_by(&self, id: &SessionId, number: u64) -> bool {
        self.firsts.get(&id.author).is_some_and(|first| *first < (id.session, number))
    }

    /// The history has brought a message, or a report of it. A history has no holes, so it covers a backlog whose beginning it has passed.
    pub(super) fn note_passed(&mut self, id: &SessionId, number: u64) {
        if self.firsts.get(&id.author).is_some_and(|first| *first <= (id.session, number)) {
            self.firsts.remove(&id.author);
        }
    }
}

fn first_owed(entry: Entry, owed: &mut Owed) -> Option<(SessionId, u64)> {
    match entry {
        Entry::Message(message) => message.id().filter(|(id, number)| owed.lacks(id, *number, &message)),
        Entry::Gap { session_id, first, end } => Some((session_id, owed.unreported(&session_id, first, end).first()?)),
    }
}
