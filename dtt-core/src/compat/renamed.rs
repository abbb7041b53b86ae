//! Names of earlier versions, for programs that were written then. Nothing new belongs here.
//!
//! Some names cannot be kept. A variant of an enumeration has one name in a pattern, so `Event::State` is
//! [`Event::StateChanged`](crate::Event::StateChanged) now. `Node::gossip` gave iroh-gossip's own type, and a node has a gossip
//! layer of its own now. [`crate::AutoDiscoveryGossip`] works on a gossip layer that the program brings.

use std::time::Duration;

use crate::{
    node::{AddressLookups, JoinOptions, Node, NodeConfig, NodeConfigBuilder},
    topic::Topic,
};

impl Node {
    /// Old: see [`Node::close`].
    pub async fn shutdown(&self) {
        self.close().await;
    }
}

impl Topic {
    /// Old: see [`Topic::close`].
    pub async fn leave(&self) {
        self.close().await;
    }
}

impl JoinOptions {
    /// Old: see [`LogConfig::outbox`](crate::LogConfig::outbox).
    #[doc(hidden)]
    pub fn outbox(mut self) -> Self {
        self.leaf_options.set("log.outbox", "true").expect("the table has this flag");
        self
    }
}

impl NodeConfig {
    /// Old: see [`NodeConfig::close_timeout`].
    pub fn shutdown_timeout(&self) -> Duration {
        self.close_timeout()
    }
}

impl NodeConfigBuilder {
    /// Old: see [`NodeConfigBuilder::close_timeout`].
    pub fn shutdown_timeout(self, shutdown_timeout: Duration) -> Self {
        self.close_timeout(shutdown_timeout)
    }
}

impl AddressLookups {
    /// Old: see [`AddressLookups::Disabled`].
    #[allow(non_upper_case_globals)]
    pub const None: Self = Self::Disabled;
}
