//! The durations of retained values.

use std::time::Duration;

/// How long a write may take unless the caller says otherwise.
pub(super) const SET_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a peer that owes a response may send nothing. The failure detector notices a dead peer much earlier.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
