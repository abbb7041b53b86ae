//! The durations of a topic's task.

use std::time::Duration;

/// One pause for a reader that usually keeps up, but whose queue is full.
pub(super) const READER_WAIT: Duration = Duration::from_millis(1);
