//! The durations of requests.

use std::time::Duration;

use crate::base::backoff::Backoff;

// The client

/// How long a member may take to answer a dial. A handshake that loses its first packets is repeated after 1 s and after 3 s.
pub(super) const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// If the known addresses give no connection within this time, the member is looked up.
pub(super) const LOCATE_AFTER: Duration = Duration::from_secs(1);
/// A window that admits nothing for so long may be deadlocked.
pub(super) const WINDOW_STALL_TIMEOUT: Duration = Duration::from_secs(5);

// The server

/// How long a request waits for a handler, in case the application is still starting.
pub(super) const HANDLER_WAIT: Duration = Duration::from_secs(1);
/// How long a request's content may be silent.
pub(super) const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// Between requests to a member that declines them. All calls share it, so a long queue costs a busy member no more than a short one.
pub(super) const RETRY: Backoff = Backoff::doubling(Duration::from_millis(20), Duration::from_millis(500));
/// How long a member that has no handler, or is unreachable, is skipped while there are others. Finding that out takes seconds.
pub(super) const EJECTION: Backoff = Backoff::doubling(Duration::from_secs(10), Duration::from_secs(300));
/// How often a waiting call looks for new members and expired backoffs.
pub(super) const POLL: Backoff = Backoff::doubling(Duration::from_millis(20), Duration::from_millis(250));
