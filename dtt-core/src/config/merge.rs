use std::time::Duration;

use super::{
    settings::{settings, switched},
    table::{AT_LEAST_ONE, INTERVAL},
};

switched! {
    /// Whether, and how, a topic with few neighbors looks for more.
    BubbleMergeConfig, BubbleMergeSettings; "bubble_merge.enabled"
    /// Whether a topic with few neighbors looks for more.
}

settings! {
    /// How a topic with few neighbors finds more, since a small group may be partitioned from the rest.
    [PartialEq] BubbleMergeSettings, BubbleMergeConfigBuilder builds BubbleMergeConfig = BubbleMergeConfig::Enabled;
    Topic "bubble_merge."
    copy {
        /// The delay from joining to the first check.
        initial_interval: Duration = "30s";
        /// The minimum interval between checks. Later checks reuse the publisher's DHT lookups.
        base_interval: Duration = "1min" within INTERVAL;
        /// The maximum jitter added to the interval if the publisher is disabled.
        max_jitter: Duration = "2min";
        /// A topic with this many neighbors does not look for more.
        min_neighbors: usize = "4";
        /// How many peers are joined at once.
        max_join_peers: usize = "2" within AT_LEAST_ONE;
    }
    lend {}
    kept {
        /// Has no effect; kept for compatibility.
        fail_topic_creation_on_merge_startup_failure: bool = true;
    }
}

switched! {
    /// Whether, and how, a topic detects partitions by the message hashes in DHT records.
    MessageOverlapMergeConfig, MessageOverlapMergeSettings; "message_overlap_merge.enabled"
    /// Whether a topic detects partitions by comparing its messages with the hashes in DHT records.
}

settings! {
    /// Partition detection: a DHT record that lists only unknown messages comes from another partition.
    [PartialEq] MessageOverlapMergeSettings, MessageOverlapMergeConfigBuilder builds MessageOverlapMergeConfig = MessageOverlapMergeConfig::Enabled;
    Topic "message_overlap_merge."
    copy {
        /// The delay from joining to the first comparison.
        initial_interval: Duration = "30s";
        /// The minimum interval between comparisons. Later ones reuse the publisher's DHT lookups.
        base_interval: Duration = "1min" within INTERVAL;
        /// The maximum jitter added to the interval if the publisher is disabled.
        max_jitter: Duration = "2min";
        /// How many peers are joined at once.
        max_join_peers: usize = "2" within AT_LEAST_ONE;
    }
    lend {}
    kept {
        /// Has no effect; kept for compatibility.
        fail_topic_creation_on_merge_startup_failure: bool = true;
    }
}

settings! {
    /// The two mechanisms that heal partitions.
    [PartialEq] MergeConfig, MergeConfigBuilder builds MergeConfig = std::convert::identity;
    Topic ""
    copy {}
    lend {}
    parts {
        /// Looking for more neighbors when there are few.
        bubble_merge: BubbleMergeConfig;
        /// Partition detection by message hashes.
        message_overlap_merge: MessageOverlapMergeConfig;
    }
}
