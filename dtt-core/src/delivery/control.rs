//! The control requests of delivery.

use serde::{Deserialize, Serialize};

use super::timers;
use crate::{
    peers::{FrameRequest, Policy},
    wire::v2::{
        Detached,
        replication::{AwaitStored, Frame, GetHave, GetVoided, Serial, Want, Watch},
    },
};

/// Asks for the pieces of a payload. Each follow-up has the numbers of wanted pieces, 4 bytes each (little-endian).
#[derive(PartialEq, Serialize, Deserialize)]
pub(crate) struct GetPayload(pub(crate) Detached);

impl Frame for GetPayload {}

impl FrameRequest for GetPayload {
    const KIND: u8 = 1;
    const NAME: &str = "payload";
    const POLICY: Policy = Policy { probes: true, ..Policy::BULK };
}

/// The greatest `max_message_size`.
const MAX_ENVELOPE: usize = 1 << 20;

/// A watch may be silent for its whole lifetime, or have a frame for each message or value.
pub(crate) const WATCH_POLICY: Policy = Policy {
    frame_timeout: timers::WATCH_LIFETIME.saturating_mul(2),
    max_frames: None,
    is_subscription: true,
    replaces_earlier: true,
    ..Policy::BULK
};

impl FrameRequest for Watch {
    const KIND: u8 = 7;
    const NAME: &str = "watch";
    const POLICY: Policy = Policy { keeps_connection: true, ..WATCH_POLICY };

    fn serial(&mut self) -> Option<&mut Option<Serial>> {
        Some(&mut self.serial)
    }
}

impl FrameRequest for Want {
    const KIND: u8 = 8;
    const NAME: &str = "want";
    const POLICY: Policy =
        Policy { max_frame: Some(MAX_ENVELOPE), keeps_connection: true, probes: true, ..Policy::BULK };
}

impl FrameRequest for GetHave {
    const KIND: u8 = 9;
    const NAME: &str = "have";
    const POLICY: Policy = Policy { keeps_connection: true, ..Policy::DEFAULT };
}

impl FrameRequest for AwaitStored {
    const KIND: u8 = 14;
    const NAME: &str = "stored";
    const POLICY: Policy = <GetHave as FrameRequest>::POLICY;
}

impl FrameRequest for GetVoided {
    const KIND: u8 = 11;
    const NAME: &str = "voided";
    // A frame has one read of the log, which may end with the largest envelope.
    const POLICY: Policy = Policy { max_frame: Some(2 * MAX_ENVELOPE), ..<Want as FrameRequest>::POLICY };
}
