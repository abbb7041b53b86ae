//! The control requests of retained values.

use crate::{
    delivery::timers::WATCH_LIFETIME,
    peers::{FrameRequest, Policy},
    wire::v2::values::{GetVoidedValues, WatchValues},
};

impl FrameRequest for WatchValues {
    const KIND: u8 = 12;
    const NAME: &str = "values";
    const POLICY: Policy =
        Policy { frame_timeout: WATCH_LIFETIME.saturating_mul(2), max_follow_up: 64 << 10, ..Policy::BULK };
}

impl FrameRequest for GetVoidedValues {
    const KIND: u8 = 13;
    const NAME: &str = "voided values";
    const POLICY: Policy = Policy { keeps_connection: true, probes: true, ..Policy::BULK };
}
