//! What a program reads.

use crate::base::ids::SessionId;

/// An event of a live subscriber, or of a reader of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    Message { id: SessionId, number: u64, is_late: bool },
    Gap { id: SessionId, first: u64, end: u64 },
    Lagged,
    HistoryEnd,
}
