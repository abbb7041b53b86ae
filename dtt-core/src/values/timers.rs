//! The durations of retained values.

use std::time::Duration;

/// How long a write may take unless the caller says otherwise.
pub(super) const SET_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a peer that owes a response may send nothing. The failure detector notices a dead peer much earlier.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// A member that only publishes keeps the whole table once it has had two neighbors for so long. A short job does not fetch the table.
pub(super) const FORWARDING_DELAY: Duration = Duration::from_secs(3);
