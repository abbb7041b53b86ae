//! The control request that carries a request of a program.

use std::time::Duration;

use crate::{
    peers::{ControlRequest, MAX_FRAME, Policy},
    wire::v2::Question,
};

/// A request of this many bytes, which follow in frames. Earlier releases allow few streams, so it waits for one as long as its caller
/// does.
pub(crate) struct Call(pub(crate) u64);

impl ControlRequest for Call {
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

    fn encode(&self) -> Option<Vec<u8>> {
        Question::Request(self.0).to_bytes()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let Question::Request(body) = Question::from_bytes(bytes)? else { return None };
        Some(Self(body))
    }
}
