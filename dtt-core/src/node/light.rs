//! What the option `light` changes.

use std::time::Duration;

use iroh_gossip::proto::Config;
use rand::RngExt;

use super::{config::NodeConfig, timers};
use crate::{
    base::random,
    config::{TopicConfig, table::Group},
};

/// With two, a swarm of light members would fall apart into rings.
const NEIGHBORS: usize = 3;
/// iroh allows at most 5 s, which is every other node's interval. Two ends with the same one both send, and both acknowledge. If one is
/// a little earlier, its keep-alive resets the timer of the other.
const KEEP_ALIVE_MS: std::ops::Range<u64> = 4600..4900;

impl NodeConfig {
    pub(crate) fn swarm(&self) -> Config {
        let mut swarm = Config { max_message_size: self.max_message_size(), ..Config::default() };
        if self.light() {
            (swarm.membership.active_view_capacity, swarm.membership.shuffle_interval) =
                (NEIGHBORS, timers::LIGHT_SHUFFLE_INTERVAL);
        }
        swarm
    }

    /// It is random, since the peer may be light, too. `None` stands for iroh's.
    pub(crate) fn keep_alive(&self) -> Option<Duration> {
        self.light().then(|| Duration::from_millis(random::rng().random_range(KEEP_ALIVE_MS)))
    }

    /// A topic must not look for more neighbors than it has room for.
    pub(super) fn limit_neighbors(&self, mut topic: TopicConfig) -> TopicConfig {
        let wanted = topic.merge_config().bubble_merge().enabled().map(|bubble| bubble.min_neighbors());
        if self.light() && wanted.is_some_and(|wanted| wanted >= NEIGHBORS) {
            topic.set("bubble_merge.min_neighbors", &(NEIGHBORS - 1).to_string());
        }
        topic
    }
}
