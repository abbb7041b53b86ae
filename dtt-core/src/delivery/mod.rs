//! The delivery module.

#[cfg(feature = "net")]
mod anti_entropy;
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
mod session;
#[cfg(feature = "net")]
mod signatures;
#[cfg(feature = "net")]
mod sync;
pub(crate) mod timers;
#[cfg(feature = "net")]
mod verifier;
#[cfg(feature = "net")]
pub(crate) use anti_entropy::AntiEntropy;
#[cfg(feature = "net")]
pub(crate) use cursor::Reader;
#[cfg(feature = "net")]
pub(crate) use cursor::is_beside_log;
#[cfg(feature = "net")]
pub(crate) use driver::Inbox;
#[cfg(feature = "net")]
pub(crate) use publisher::Outbox;
#[cfg(feature = "net")]
pub(crate) use verifier::Verified;
#[cfg(feature = "net")]
pub(crate) use verifier::Verifier;
#[cfg(feature = "net")]
pub(crate) use verifier::Way;
