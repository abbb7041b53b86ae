//! The API of the crate `distributed-topic-tracker`, and its protocol, which is version 1. No other folder imports it.

mod auto_discovery;
mod foreign_gossip;
mod record_publisher;
mod v1;

pub use self::{
    auto_discovery::{AutoDiscoveryGossip, ChannelError, GossipReceiver, GossipSender},
    record_publisher::{RecordPublisher, RecordPublisherBuilder},
};
