//! The dht module.

#[cfg(feature = "net")]
mod client;
#[cfg(feature = "net")]
mod entries;
#[cfg(feature = "net")]
mod lookups;
pub mod proto;
#[cfg(feature = "net")]
pub(crate) mod server;
#[cfg(feature = "net")]
mod socket;
#[cfg(all(test, feature = "net"))]
mod tests;
#[cfg(feature = "net")]
mod trouble;
#[cfg(feature = "net")]
pub use client::Dht;
#[cfg(feature = "net")]
pub(crate) use client::WeakDht;
#[cfg(feature = "net")]
pub(crate) use entries::Entries;
#[cfg(feature = "net")]
pub(crate) use entries::ROUTERS;
#[cfg(feature = "net")]
pub(crate) use lookups::Found;
#[cfg(feature = "net")]
pub(crate) use proto::Effort;
#[cfg(feature = "net")]
pub(crate) use proto::MAX_PACKET;
#[cfg(feature = "net")]
pub(crate) use proto::Outside;
#[cfg(feature = "net")]
pub(crate) use proto::Ping;
#[cfg(feature = "net")]
pub(crate) use proto::Place;
#[cfg(feature = "net")]
pub(crate) use proto::Urgency;
#[cfg(feature = "net")]
pub(crate) use trouble::Trouble;
