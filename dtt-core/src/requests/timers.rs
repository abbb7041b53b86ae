//! The durations of requests.

use std::time::Duration;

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
/// How long the next part of a request may take.
pub(super) const FRAME_TIMEOUT: Duration = Duration::from_secs(30);
