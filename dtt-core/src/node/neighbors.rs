//! How many neighbors a node keeps, and what keeping them costs.

use iroh_gossip::proto::Config;

use super::config::NodeConfig;
use crate::config::{TopicConfig, table::Group};

/// The fewest that keep a swarm connected.
const LIGHT_NEIGHBORS: usize = 3;
/// Hops of a shuffle after the first. Each costs as much as half a minute of a neighbor's keep-alives.
const SHUFFLE_TTL: u16 = 2;

impl NodeConfig {
    pub(crate) fn swarm(&self) -> Config {
        let mut swarm = Config { max_message_size: self.max_message_size(), ..Config::default() };
        let views = &mut swarm.membership;
        views.active_view_capacity = if self.light() { LIGHT_NEIGHBORS } else { self.neighbors() };
        views.shuffle_random_walk_length.0 = SHUFFLE_TTL;
        swarm
    }

    /// A topic must not look for more neighbors than it has room for.
    pub(super) fn limit_neighbors(&self, mut topic: TopicConfig) -> TopicConfig {
        let wanted = topic.merge_config().bubble_merge().enabled().map(|bubble| bubble.min_neighbors());
        let slots = self.swarm().membership.active_view_capacity;
        if slots < Config::default().membership.active_view_capacity && wanted.is_some_and(|wanted| wanted >= slots) {
            topic.set("bubble_merge.min_neighbors", &(slots - 1).to_string());
        }
        topic
    }
}
