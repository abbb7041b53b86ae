//! Reads a whole log, and says what is wrong with it.

use std::sync::Arc;

use super::{reading::LogReader, topic_log::Log};
use crate::{
    base::task,
    store::{files::schema, memory::entry::Entry},
};

/// Not for programs: what `dtt log check` reports. A log is healthy if nothing is missing and it has no problems.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogCheck {
    /// The messages that can be read.
    pub messages: u64,
    /// The bytes of their contents.
    pub bytes: u64,
    /// Messages that the log should have, and that never came or are damaged.
    pub missing: u64,
    /// Those of the missing messages that the log had, and cannot read.
    pub damaged: u64,
    /// Messages that the log has dropped for its limits.
    pub trimmed: u64,
    /// The retained values, without deleted ones.
    pub values: u64,
    /// Losses without a count, each as a sentence.
    pub problems: Vec<String>,
}

/// Reading marks damaged entries in the index, so the index is counted last.
pub(crate) async fn check(reader: &LogReader) -> LogCheck {
    let log = &reader.log;
    let mut check = LogCheck::default();
    let mut is_whole = log.flush().await.is_ok();
    is_whole &= log.with_file(read_all_tables(log.clone())).await;

    let mut after = 0;
    let last = log.status.borrow().on_disk;
    while after < last {
        let Some(batch) = reader.read(0, after, last).await else {
            is_whole = false;
            break;
        };
        for (position, entry) in batch.entries {
            match entry {
                Some(Entry::Message(message)) => {
                    let content = message.payload.clone().or_else(|| Some(message.read()?.payload));
                    check.messages += 1;
                    check.bytes += content.map_or(0, |content| content.len()) as u64;
                }
                Some(Entry::Gap { .. }) => {}
                // At `after` stand the sessions that were trimmed and forgotten.
                None => is_whole &= position == after,
            }
        }
        after = batch.reached;
    }
    if !is_whole {
        check.problems.push("a part of the log cannot be read".to_owned());
    }

    let state = log.lock();
    let damaged = state.values.damaged;
    if damaged > 0 {
        check.problems.push(format!("{damaged} values cannot be read"));
    }

    for session in state.held.sessions.values() {
        let mut missing = session.missed.without(&session.numbers).without(&session.trimmed);
        for number in session.damaged.values() {
            missing.insert(*number);
        }
        check.missing = check.missing.saturating_add(missing.count());
        check.damaged = check.damaged.saturating_add(session.damaged.len() as u64);
        check.trimmed = check.trimmed.saturating_add(session.trimmed.count());
    }

    // What was lost would be trimmed by now if a later entry is.
    if let Some((position, reason)) = &state.progress.loss
        && state.last_removed() <= *position
    {
        check.problems.push(format!("messages may be lost: {reason}"));
    }
    check
}

/// Meets the same damage as a backup. Returns whether the file is intact, or was repaired.
async fn read_all_tables(log: Arc<Log>) -> bool {
    let read =
        move || log.with_repair_by_writer(|tables| schema::visit_all(&tables.database.begin_read()?, |_, _, _| Ok(())));
    task::blocking(read).await == Some(Ok(()))
}
