//! Publishing, and delivery in order without duplicates or silent gaps. `docs/concepts/delivery.md` has the guarantees.
//!
//! It owns sequence numbers, the order of messages, retransmission, anti-entropy and large payloads. `proto` is the state machine, and
//! `driver` runs it.

#[cfg(feature = "net")]
mod anti_entropy;
#[cfg(feature = "net")]
mod control;
#[cfg(feature = "net")]
mod cursor;
#[cfg(feature = "net")]
mod driver;
#[cfg(feature = "net")]
mod keepers;
#[cfg(feature = "net")]
mod payloads;
pub mod proto;
#[cfg(feature = "net")]
mod publisher;
#[cfg(feature = "net")]
mod server;
#[cfg(feature = "net")]
mod service;
#[cfg(feature = "net")]
mod session;
#[cfg(feature = "net")]
mod signatures;
#[cfg(feature = "net")]
mod sync;
pub(crate) mod timers;
#[cfg(feature = "net")]
mod verifier;

#[cfg(feature = "net")]
pub(crate) use self::{
    anti_entropy::AntiEntropy,
    control::{GetMessages, HasMessage},
    cursor::{Reader, is_unlogged},
    driver::DeliveryDriver,
    publisher::Publisher,
    service::Delivery,
    verifier::Verifier,
};

#[cfg(all(test, feature = "simulation"))]
pub(crate) use verifier::{Verified, Way};
