//! The control requests of retained values.

use crate::{
    delivery::timers::WATCH_LIFETIME,
    peers::{ControlRequest, Policy},
    wire::v2::{
        replication::Frame,
        values::{GetVoidedValues, WatchValues},
    },
};

impl ControlRequest for WatchValues {
    const KIND: u8 = 12;
    const NAME: &str = "values";
    const POLICY: Policy =
        Policy { frame_timeout: WATCH_LIFETIME.saturating_mul(2), max_follow_up: 64 << 10, ..Policy::BULK };

    fn encode(&self) -> Option<Vec<u8>> {
        Some([vec![Self::KIND], self.to_bytes()].concat())
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        Self::from_bytes(bytes.get(1..)?)
    }
}

impl ControlRequest for GetVoidedValues {
    const KIND: u8 = 13;
    const NAME: &str = "voided values";
    const POLICY: Policy = Policy { keeps_connection: true, probes: true, ..Policy::BULK };

    fn encode(&self) -> Option<Vec<u8>> {
        Some([vec![Self::KIND], self.to_bytes()].concat())
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        Self::from_bytes(bytes.get(1..)?)
    }
}
