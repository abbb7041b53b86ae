use std::time::Duration;

use super::{settings::settings, table::INTERVAL};

settings! {
    /// How a joining node finds its first neighbor.
    [PartialEq] BootstrapConfig, BootstrapConfigBuilder builds BootstrapConfig = std::convert::identity;
    Topic "bootstrap."
    copy {
        /// A joining node publishes no record in a DHT slot that already has this many, unless its dials to their nodes
        /// failed. 0 stops publishing. Protocol version 2 ignores any other value.
        max_bootstrap_records: usize = "5";
        /// Scales the backoff between lookups that find no record. The first delay is an eighth of this, so that nodes
        /// that start together meet soon. Each later one is four times longer, up to `max_retry_interval`.
        no_peers_retry_interval: Duration = "1500ms" within INTERVAL;
        /// The delay between dials of successive peers. It is halved after `max_join_peer_count` peers.
        per_peer_join_settle_time: Duration = "100ms";
        /// How long to wait for a neighbor after the last dial of a lookup.
        join_confirmation_wait_time: Duration = "500ms";
        /// The maximum delay after a lookup that found records but no reachable peer. It doubles up to
        /// 5 s, or `max_retry_interval` if that is less.
        discovery_poll_interval: Duration = "2s" within INTERVAL;
        /// The maximum delay between lookups of a topic without neighbors. Others can still find it by its record.
        max_retry_interval: Duration = "1min" within INTERVAL;
        /// How long the first record may wait for the node's first address or its relay. Most DHT nodes do not replace
        /// a record within its minute, even one without an address.
        address_wait: Duration = "1s";
        /// Whether a node publishes a record as soon as it joins.
        publish_record_on_startup: bool = "true";
        /// Whether the first lookup starts one minute further back. Protocol version 2 ignores it.
        check_older_records_first_on_startup: bool = "false";
    }
    lend {}
}
