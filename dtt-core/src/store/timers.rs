//! The durations of the store.

use std::time::Duration;

/// The pause after a failed commit.
pub(crate) const COMMIT_BACKOFF: Duration = Duration::from_secs(1);
/// How long opening a topic's log waits for a node that is closing it.
pub(crate) const LOG_RELEASE_WAIT: Duration = Duration::from_secs(3);
/// The longest sleep of a task that has nothing to do. A quiet log notes then how long it has been open.
pub(crate) const MAX_IDLE: Duration = Duration::from_secs(3600);
