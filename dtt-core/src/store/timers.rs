//! The durations of the store.

use std::time::Duration;

/// The pause after a failed commit.
pub(super) const COMMIT_BACKOFF: Duration = Duration::from_secs(1);
/// How long a keeper's receipt waits for a commit.
pub(super) const RECEIPT_DELAY: Duration = Duration::from_secs(1);
/// How often an idle writer verifies that the log's files are in their places.
pub(super) const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// How long opening a topic's log waits for another node of the process that has it, and has not begun to close it.
pub(super) const LOG_RELEASE_WAIT: Duration = Duration::from_secs(3);
/// The longest sleep of an idle writer, which then records how long the log has been open.
pub(super) const MAX_IDLE: Duration = Duration::from_secs(3600);
/// A message of an earlier process that expires this soon after the log was opened counts as deleted by the start.
pub(super) const START_PERIOD: Duration = Duration::from_secs(60);
/// A log forgets no younger session. This is twice the error that clocks may have, so the horizon stays behind every live message.
pub(super) const MIN_FORGOTTEN_AGE: Duration = Duration::from_secs(1800);
/// How long after its start a partial download may be resumed.
pub(super) const PARTIAL_DOWNLOAD_TTL: Duration = Duration::from_secs(7 * 24 * 3600);
/// A rebuild that lacks room fills the disk before it fails. So the next one waits this many times as long as it took, up to a limit.
pub(super) const REBUILD_BACKOFF_FACTOR: u32 = 100;
pub(super) const MAX_REBUILD_BACKOFF: Duration = Duration::from_secs(600);
/// The pauses between the reads of an unreadable page. A disk that fails for less than their sum loses nothing.
pub(super) const READ_BACKOFF: [Duration; 3] =
    [Duration::from_millis(250), Duration::from_millis(750), Duration::from_secs(4)];
