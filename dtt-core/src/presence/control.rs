//! The control request of presence.

use super::timers;
use crate::{
    peers::{ControlRequest, Policy},
    wire::v2::{Card as PresenceRecord, Question},
};

/// Subscribes to a neighbor's presence records for this many milliseconds.
pub(crate) struct WatchMembers(pub(crate) u64);

impl ControlRequest for WatchMembers {
    const KIND: u8 = 3;
    const NAME: &str = "members";
    const POLICY: Policy = Policy {
        max_frame: Some(PresenceRecord::MAX_BYTES),
        frame_timeout: timers::RECORD_TIMEOUT,
        dials: false,
        is_subscription: true,
        ..Policy::DEFAULT
    };

    fn encode(&self) -> Option<Vec<u8>> {
        Question::Members(self.0).to_bytes()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let Question::Members(body) = Question::from_bytes(bytes)? else { return None };
        Some(Self(body))
    }
}
