//! The control requests that carry a request of a program, and that precede one.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    peers::{FrameRequest, MAX_FRAME, Policy},
    wire::v2::replication::Frame,
};

/// A request of this many bytes, which follow in frames. It waits for a stream as long as its caller does.
#[derive(PartialEq, Serialize, Deserialize)]
pub(crate) struct Call(pub(crate) u64);

impl Frame for Call {}

impl FrameRequest for Call {
    const KIND: u8 = 2;
    const NAME: &str = "request";
    const POLICY: Policy = Policy {
        max_follow_up: MAX_FRAME,
        open_timeout: Duration::MAX,
        reports_progress: true,
        keeps_connection: true,
        has_side_effects: true,
        ..Policy::BULK
    };
}

/// A node of 0.1.12 sends this before a [`Call`] on an idle connection. Only a request that is served marks the connection as used, so
/// without a handler the connection could close under the call. The bytes after the kind are ignored.
#[derive(Serialize, Deserialize)]
pub(crate) struct KeepOpen;

impl KeepOpen {
    pub(super) const RESPONSE: &[u8] = &[0];
}

impl Frame for KeepOpen {}

impl FrameRequest for KeepOpen {
    const KIND: u8 = 5;
    const NAME: &str = "keep open";
    const POLICY: Policy = Policy { keeps_connection: true, ..Policy::DEFAULT };
}
