use std::time::Duration;

use super::{
    settings::{settings, switched},
    table::INTERVAL,
};

switched! {
    /// Whether, and how often, a joined topic publishes its record.
    PublisherConfig, PublisherSettings; "publisher.enabled"
    /// Whether a joined topic publishes its record. If not, newcomers depend on the records of others.
}

settings! {
    /// How often a joined topic publishes its record.
    [PartialEq] PublisherSettings, PublisherConfigBuilder builds PublisherConfig = PublisherConfig::Enabled;
    Topic "publisher."
    copy {
        /// The delay from joining to the first periodic record. A record that newcomers need at once is not delayed.
        initial_delay: Duration = "10s";
        /// The interval between records. Up to 60 s, this node and its neighbors take turns, one per minute. Above 60
        /// s, this node publishes at this interval regardless of others.
        base_interval: Duration = "10s" within INTERVAL;
        /// The maximum jitter added to a `base_interval` above 60 s.
        max_jitter: Duration = "50s";
    }
    lend {}
    kept {
        /// Has no effect; kept for compatibility.
        fail_topic_creation_on_publishing_startup_failure: bool = true;
    }
}
