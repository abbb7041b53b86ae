//! The migration of a topic from file format 1.
//!
//! Its entries stay as they are, and `recovery.rs` rebuilds its index like a damaged one. This file has what format 1 needs beyond that.

use super::{
    cursors::Runs,
    topic_log::{Log, Progress},
};
use crate::{
    base::clock::unix_ms,
    store::{files::schema::Row, memory::entry::Stored},
};

/// Format 1 has neither record. The file's format number cannot decide this, since each topic migrates when it is first opened.
pub(super) fn is_unmigrated(progress: Option<&Progress>, runs: Option<&Runs>) -> bool {
    progress.is_none() && runs.is_none()
}

/// Indexes a message by its detached payload, without rewriting the entry.
pub(super) fn payload_row(log: &Log, position: u64, message: &Stored) -> Option<Row> {
    let index_keys = vec![(log.name_of_payload(&message.detached()?.root), 0)];
    Some(Row { position, index_keys, sealed: Vec::new() })
}

/// The unix time up to which messages count as trimmed. Format 1 did not advance its horizon when it trimmed by age.
pub(super) fn horizon(stored: u64, keep_ms: u64, oldest_ms: u64) -> u64 {
    stored.max(unix_ms().saturating_sub(keep_ms).min(oldest_ms).saturating_sub(1))
}
