//! The durations of a topic's task.

use std::time::Duration;

/// One pause for a reader that usually keeps up, but whose queue is full.
pub(super) const READER_WAIT: Duration = Duration::from_millis(1);
/// How long the log of a closing topic stays open for the topic's task, which a rotation of the application may block.
pub(super) const DRIVER_STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a member that leaves a managed topic waits for others to take its last messages.
pub(super) const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a topic without a log that closes waits for an acknowledgment, after it last published or saw bytes move.
pub(super) const ACKNOWLEDGMENT_WAIT: Duration = Duration::from_secs(30);
