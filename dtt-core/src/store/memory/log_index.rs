//! A log as replication sees it. The file implements this, and so does a log in memory for tests.

use std::{collections::BTreeSet, fmt::Debug};

use serde::{Deserialize, Serialize};

use super::entry::Stored;
use crate::{
    base::{ids::SessionId, timeline::Millis},
    store::proto::{Held, Receipts},
};

/// No method waits for the disk. A change shows in the index at once, and goes with the next commit.
pub(crate) trait LogIndex: Debug + Send + Sync {
    /// The option `log.size`.
    fn size(&self) -> u64;

    /// Calls `inspect` once with the index.
    fn inspect(&self, inspect: &mut dyn FnMut(&Held));

    /// Whether the entries that wait for the disk are below their limit.
    fn has_capacity(&self) -> bool;

    /// Whether the last commit has failed.
    fn is_failing(&self) -> bool;

    fn take_changes(&self) -> IndexChanges;

    /// Appends a message that was published `age` milliseconds ago, unless the log has it or may have had it.
    fn append_message(&self, message: Stored, age: Millis);

    /// Appends gaps for those of these numbers that are neither stored nor reported yet. If the log may have had and forgotten them, the
    /// readers get `Lagged` instead.
    fn append_gap(&self, id: &SessionId, first: u64, end: u64);

    /// The messages before `end`, which has just got its gap, existed `age` milliseconds ago. Otherwise the next process would take them
    /// to be as old as the last stored one.
    fn date_gap(&self, id: &SessionId, end: u64, age: Millis);

    /// Has the readers get `Lagged` at the present end of the log.
    fn append_lag(&self);

    /// A message is too large for this process.
    fn decline(&self, id: &SessionId, number: u64);

    /// Calls `update` once with the receipts of one of this node's sessions, if the log has that session.
    fn update_receipts(&self, id: &SessionId, update: &mut dyn FnMut(&mut Receipts));

    /// A keeper with this `log.size` takes the messages of one of this node's sessions.
    fn note_keeper_size(&self, id: &SessionId, log_size: u64);

    fn coverage(&self) -> Coverage;

    fn note_start(&self, at: Millis);

    fn note_lag(&self, at: Millis);

    /// Has the readers get `HistoryEnd` at the present end of the log, after `Lagged` if the history `is_partial`.
    fn mark_caught_up(&self, is_partial: bool);

    fn is_caught_up(&self) -> bool;

    /// Whether [`LogIndex::note_caught_up_on_values`] was ever called for this log, by any process.
    fn has_caught_up_on_values(&self) -> bool;

    fn note_caught_up_on_values(&self);
}

/// The changes of a log's index that the replica has not made itself.
#[derive(Debug, Default)]
pub(crate) struct IndexChanges {
    /// Sessions that were written, trimmed or reloaded.
    pub(crate) sessions: BTreeSet<SessionId>,
    /// Whether a damaged entry was found, which has to be fetched again.
    pub(crate) has_damage: bool,
}

/// The period for which a log answers. Its times are Unix times in milliseconds, by this node's clock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Coverage {
    /// The first join in which the log met a member.
    pub(crate) started: Option<Millis>,
    /// When the readers last got `Lagged` for sessions that the members have forgotten. Earlier releases stored their last catch-up here.
    pub(crate) lagged: Option<Millis>,
    /// The newest session that the index has dropped, with its end and the time of its last message. That time is the log's horizon.
    pub(crate) forgotten: Option<(SessionId, u64, Millis)>,
}
