//! Every option of a topic, in groups. Nothing here has an effect of its own.

mod bootstrap;
mod delivery;
mod dht;
mod key_file;
mod log;
mod log_limits;
mod merge;
pub(crate) mod option_text;
pub mod parse;
mod publisher;
pub(crate) mod settings;
pub(crate) mod table;
mod values;

use std::time::Duration;

use self::table::{AT_LEAST_ONE, Group, INTERVAL, choices};
use crate::base::error::Result;
use settings::settings;

pub use bootstrap::{BootstrapConfig, BootstrapConfigBuilder};
#[cfg(feature = "net")]
pub(crate) use delivery::MAX_PAYLOAD;
pub use delivery::{DeliveryConfig, DeliveryConfigBuilder, SlowMembers};
pub use dht::{DhtConfig, DhtConfigBuilder};
pub use key_file::{key_warning, parse_key_file};
pub use log::{LogConfig, LogConfigBuilder};
pub(crate) use log::{ambiguous_argument, ambiguous_limit};
#[cfg(feature = "net")]
pub(crate) use log_limits::LogLimits;
pub use merge::{
    BubbleMergeConfig, BubbleMergeConfigBuilder, BubbleMergeSettings, MergeConfig, MergeConfigBuilder,
    MessageOverlapMergeConfig, MessageOverlapMergeConfigBuilder, MessageOverlapMergeSettings,
};
pub use publisher::{PublisherConfig, PublisherConfigBuilder, PublisherSettings};
pub use values::{ValuesConfig, ValuesConfigBuilder};

choices! {
    /// Which of its addresses a node advertises in its encrypted DHT records, so that others can dial it without
    /// another lookup. Reading them requires the topic's secret.
    AddressHints, by default Auto {
        /// Like `all`. In version 1, the relay URL if there is one, else the direct addresses.
        Auto = "auto",
        /// The relay URL and the direct addresses.
        All = "all",
        /// The relay URL only: records never contain the node's IP addresses.
        RelayOnly = "relay_only",
        /// No addresses. Others then need an address lookup of their own to dial this node.
        Off = "off",
    }
}

choices! {
    /// A topic's protocol version. Topics of different versions are separate, even with the same name and secret.
    Protocol, by default V2 {
        /// The protocol of the crate distributed-topic-tracker 0.3. Anyone who knows a topic's name can see that it is
        /// in use and, given a member's address, read its messages. Messages have no author.
        V1 = "v1",
        /// Version 2: without the secret, nobody can find the topic or take part in it, and each message has an author.
        V2 = "v2",
    }
}

settings! {
    /// Timeouts of a topic's calls.
    [PartialEq] TimeoutConfig, TimeoutConfigBuilder builds TimeoutConfig = std::convert::identity;
    Topic "timeouts."
    copy {
        /// The timeout of a call that adds peers.
        join_peer_timeout: Duration = "5s" within INTERVAL;
        /// The timeout of a broadcast to all members.
        broadcast_timeout: Duration = "5s" within INTERVAL;
        /// The timeout of a broadcast to the neighbors.
        broadcast_neighbors_timeout: Duration = "5s" within INTERVAL;
    }
    lend {}
}

settings! {
    /// All options of a topic.
    ///
    /// ```
    /// use std::time::Duration;
    /// use dtt_core::{BootstrapConfig, TopicConfig, DhtConfig};
    ///
    /// let config = TopicConfig::builder()
    ///     .dht_config(DhtConfig::builder().get_timeout(Duration::from_secs(5)).build())
    ///     .bootstrap_config(BootstrapConfig::builder().max_bootstrap_records(10).build())
    ///     .build();
    /// assert_eq!(config.dht_config().retries(), 3);
    /// ```
    [PartialEq] TopicConfig, TopicConfigBuilder builds TopicConfig = std::convert::identity;
    Topic ""
    copy {
        /// The version of the protocol. All members of a topic must use the same one.
        protocol: Protocol = "v2";
        /// Whether to publish and accept unsigned messages. This is for high message rates among trusted members: any
        /// member can then impersonate any other. All members should use the same value. It has no effect in version 1,
        /// which has no signatures.
        unsigned_messages: bool = "false";
        /// How many peers are dialed in sequence, `bootstrap.per_peer_join_settle_time` apart, before waiting for
        /// confirmation.
        max_join_peer_count: usize = "4" within AT_LEAST_ONE;
        /// Which of its addresses a node advertises in its encrypted DHT records.
        address_hints: AddressHints = "auto";
        /// The capacity of each subscriber's event queue. An event may hold up to `delivery.max_payload` bytes. A full
        /// queue drops its oldest event, and reports how many were dropped.
        event_capacity: usize = "1024" within AT_LEAST_ONE;
    }
    lend {}
    parts {
        /// The DHT client.
        dht_config: DhtConfig;
        /// How a joining node finds its first neighbor.
        bootstrap_config: BootstrapConfig;
        /// Whether and how often a joined topic publishes its record.
        publisher_config: PublisherConfig;
        /// Partition healing.
        merge_config: MergeConfig;
        /// Message ordering, retransmission and history.
        delivery: DeliveryConfig;
        /// The log on disk.
        log: LogConfig;
        /// Timeouts of calls.
        timeouts: TimeoutConfig;
        /// Retained values.
        values: ValuesConfig;
    }
}

impl TopicConfig {
    /// A builder that starts from these options.
    pub fn to_builder(&self) -> TopicConfigBuilder {
        TopicConfigBuilder { inner: self.clone() }
    }

    /// Checks every option against its limits. Joining a topic does it too.
    pub fn validate(&self) -> Result<()> {
        self.check()?;
        self.dht_config().validate()
    }

    /// Refuses a leaf's options for a full member. Only a join can tell, since a node's options may be completed by a topic's.
    #[cfg(feature = "net")]
    pub(crate) fn check_role(&self) -> Result<()> {
        use crate::base::error::{Error, shown};

        let (key, given) = match self.values.keys().as_slice() {
            _ if self.delivery.publish_only() => return Ok(()),
            [] if !self.log.outbox() => return Ok(()),
            [] => ("log.outbox", "true".to_owned()),
            filters => ("values.keys", shown(&table::joined(filters))),
        };
        Err(Error::argument(key, format!("{given} is given, which needs delivery.publish_only=true")))
    }

    /// Refuses a reader without a log. Only a join knows the topic's protocol.
    #[cfg(feature = "net")]
    pub(crate) fn check_reader(&self, protocol: Protocol) -> Result<()> {
        use crate::base::error::{Error, shown};

        let Some(reader) = self.log.reader() else { return Ok(()) };
        let problem = match protocol {
            Protocol::V1 => "but a topic of protocol version 1 has no log",
            _ if self.log.path().is_none() => "which needs a log; set log.path",
            _ => return Ok(()),
        };
        Err(Error::argument("log.reader", format!("{} is given, {problem}", shown(reader))))
    }

    /// The same options for a topic of this version.
    #[cfg(feature = "net")]
    pub(crate) fn speaking(mut self, protocol: Protocol) -> Self {
        self.protocol = protocol;
        // A relay may be down, or disabled on the other side.
        if protocol == Protocol::V2 && self.address_hints == AddressHints::Auto {
            self.address_hints = AddressHints::All;
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_valid_and_those_of_the_protocol() {
        let config = TopicConfig::default();
        config.validate().unwrap();
        assert_eq!(config.dht_config().get_timeout(), Duration::from_secs(10));
        assert_eq!(config.bootstrap_config().no_peers_retry_interval(), Duration::from_millis(1500));
        let publisher = config.publisher_config().enabled().unwrap();
        assert_eq!(
            (publisher.initial_delay(), publisher.max_jitter()),
            (Duration::from_secs(10), Duration::from_secs(50))
        );
        assert_eq!(config.merge_config().bubble_merge().enabled().unwrap().min_neighbors(), 4);
        assert_eq!(config.max_join_peer_count(), 4);
    }

    #[test]
    #[cfg(feature = "net")]
    fn private_topics_name_all_addresses_unless_told_otherwise() {
        let named =
            |hints, protocol| TopicConfig::builder().address_hints(hints).build().speaking(protocol).address_hints();
        assert_eq!(named(AddressHints::Auto, Protocol::V2), AddressHints::All);
        assert_eq!(named(AddressHints::Auto, Protocol::V1), AddressHints::Auto);
        assert_eq!(named(AddressHints::RelayOnly, Protocol::V2), AddressHints::RelayOnly);
    }

    #[test]
    fn a_bad_option_is_named_with_its_limit() {
        let spinning = PublisherConfig::builder().base_interval(Duration::ZERO).build();
        let error = TopicConfig::builder().publisher_config(spinning).build().validate().unwrap_err();
        assert_eq!(error.to_string(), "publisher.base_interval: 0s is given, 1ms to 365d are possible");
        assert!(TopicConfig::builder().event_capacity(0).build().validate().is_err());
        let endless = BootstrapConfig::builder().address_wait(Duration::MAX).build();
        let error = TopicConfig::builder().bootstrap_config(endless).build().validate().unwrap_err();
        assert!(error.to_string().ends_with(" is given, 0s to 365d are possible"), "{error}");
    }

    #[test]
    fn the_bootstrap_list_is_checked_and_empty_only_for_the_first_node_of_a_dht() {
        let validate = |bootstrap: &[&str], server_mode| {
            let bootstrap = bootstrap.iter().map(|node| node.to_string()).collect();
            let dht = DhtConfig::builder().bootstrap(Some(bootstrap)).server_mode(server_mode).build();
            TopicConfig::builder().dht_config(dht).build().validate().map_err(|error| error.to_string())
        };
        assert_eq!(validate(&["router.example:6881", "192.0.2.1:6881"], false), Ok(()));
        let error = validate(&["192.0.2.1:6881", "router"], false).unwrap_err();
        assert!(error.starts_with("dht.bootstrap: \"router\" is not host:port: it has no port"), "{error}");
        let error = validate(&[], false).unwrap_err();
        assert!(error.starts_with("dht.bootstrap: the list is empty, at least 1 entry of host:port"), "{error}");
        assert_eq!(validate(&[], true), Ok(()));
    }
}
