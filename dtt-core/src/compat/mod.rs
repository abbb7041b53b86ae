//! What exists only for earlier releases, or for programs and peers of the crate `distributed-topic-tracker`. No other folder imports it.

#[cfg(feature = "net")]
mod auto_discovery;
#[cfg(feature = "net")]
mod foreign_gossip;
#[cfg(feature = "net")]
mod record_publisher;
#[cfg(feature = "net")]
mod replication;
#[cfg(feature = "net")]
mod v1;

#[cfg(feature = "net")]
pub use self::{
    auto_discovery::{AutoDiscoveryGossip, ChannelError, GossipReceiver, GossipSender},
    record_publisher::{RecordPublisher, RecordPublisherBuilder},
};
