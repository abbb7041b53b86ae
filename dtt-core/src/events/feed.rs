//! What stands between the topic and the queue of a subscriber that resumes. `delivery/resuming` implements it.

use std::{fmt::Debug, sync::Arc, task::Waker};

use super::{event::Event, queue::Queue};

/// Fills a queue with the topic's live events, and with what only the log has.
///
/// A returned waker is that of a reader that waits. It may run the reader's code, so no lock may be held when it is woken.
pub(crate) trait Feed: Debug + Send + Sync {
    fn queue(&self) -> &Arc<Queue>;

    /// Takes live events, in place of the queue.
    fn offer(&self, events: &[Event]) -> Option<Waker>;

    /// The log's last position.
    fn log_end(&self) -> u64;

    /// All live events were offered that arose before the log had reached this position.
    fn settle(&self, log_end: u64) -> Option<Waker>;

    /// The program has handled the first `count` events that it has taken from the queue.
    fn note_handled(&self, count: u64);
}
