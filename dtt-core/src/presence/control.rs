//! The control request of presence.

use serde::{Deserialize, Serialize};

use super::timers;
use crate::{
    peers::{FrameRequest, Policy},
    wire::v2::{Card as PresenceRecord, replication::Frame},
};

/// Subscribes to a neighbor's presence records for this many milliseconds. Each follow-up has a new number of milliseconds from then on,
/// in 8 bytes (little-endian).
#[derive(PartialEq, Serialize, Deserialize)]
pub(crate) struct WatchMembers(pub(crate) u64);

impl Frame for WatchMembers {}

impl FrameRequest for WatchMembers {
    const KIND: u8 = 3;
    const NAME: &str = "members";
    const POLICY: Policy = Policy {
        max_frame: Some(PresenceRecord::MAX_BYTES),
        frame_timeout: timers::RECORD_TIMEOUT,
        dials: false,
        is_subscription: true,
        ..Policy::DEFAULT
    };
}
