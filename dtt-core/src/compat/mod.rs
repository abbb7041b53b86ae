//! The compat module.

#[cfg(feature = "net")]
mod auto_discovery;
pub(crate) mod paths;
#[cfg(feature = "net")]
mod record_publisher;
#[cfg(feature = "net")]
mod renamed;
#[cfg(feature = "net")]
pub use auto_discovery::AutoDiscoveryGossip;
#[cfg(feature = "net")]
pub use auto_discovery::ChannelError;
#[cfg(feature = "net")]
pub use auto_discovery::GossipReceiver;
#[cfg(feature = "net")]
pub use auto_discovery::GossipSender;
#[cfg(feature = "net")]
pub use record_publisher::RecordPublisher;
#[cfg(feature = "net")]
pub use record_publisher::RecordPublisherBuilder;
