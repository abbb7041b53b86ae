//! The control request of presence.

use std::time::Duration;

use crate::{
    peers::{ControlRequest, Policy},
    wire::v2::{Card, Question},
};

/// Where nobody comes or goes, no record follows. The client renews or ends its subscription earlier.
const RECORD_TIMEOUT: Duration = Duration::from_secs(3600);

/// Subscribes to a neighbor's presence records for so many milliseconds.
pub(crate) struct WatchMembers(pub(crate) u64);

impl ControlRequest for WatchMembers {
    const KIND: u8 = 3;
    const NAME: &str = "members";
    const POLICY: Policy =
        Policy { max_frame: Some(Card::MAX_BYTES), frame_timeout: RECORD_TIMEOUT, dials: false, ..Policy::DEFAULT };

    fn encode(&self) -> Option<Vec<u8>> {
        Question::Members(self.0).to_bytes()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let Question::Members(body) = Question::from_bytes(bytes)? else { return None };
        Some(Self(body))
    }
}
