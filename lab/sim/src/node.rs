//! One node: the gossip state machine, the policy, and what the simulation knows about the node.

use dtt_core::tracker::{JoinReason, Now};

use crate::{
    conversation::Conversation,
    draw::mix,
    gossip::{Gossip, Message},
    ids::peer_id,
    limited::Client,
    listing::Listing,
    network::NodeId,
    policy::{Policy, Rules},
    queue::Time,
};

/// Numbers from here on stand for nodes that do not exist.
pub(crate) const GHOSTS: NodeId = 1 << 30;

/// A message of the gossip layer. If it is a request to join or the answer to one, it carries the merge that it comes
/// from.
#[derive(Debug)]
pub(crate) struct Packet {
    pub(crate) message: Message,
    pub(crate) reason: Option<JoinReason>,
    pub(crate) answer: bool,
}

/// A node's fixed properties.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Traits {
    pub(crate) unreachable: bool,
    /// How far its clock is ahead, in nanoseconds.
    pub(crate) skew: i64,
}

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) traits: Traits,
    pub(crate) started: Time,
    /// The number of the process, among those of all nodes: a node that is killed may come back with its key.
    pub(crate) life: u64,
    pub(crate) policy: Policy,
    pub(crate) gossip: Gossip,
    pub(crate) neighbors: Vec<NodeId>,
    /// When it had its first neighbor.
    pub(crate) joined: Option<Time>,
    /// Its replica, if the topic is private and the scenario has repairs.
    pub(crate) conversation: Option<Box<Conversation>>,
    /// When the policy is woken next.
    pub(crate) wakes: Option<Time>,
    /// The number of the store that is under way. A new store replaces it.
    pub(crate) store: u64,
    /// Its client, if the DHT has limits.
    pub(crate) client: Option<Box<Client>>,
    /// Its member list, if the scenario has them.
    pub(crate) listing: Option<Box<Listing>>,
}

impl Node {
    pub(crate) fn new(id: NodeId, life: u64, rules: Rules, seed: u64, traits: Traits, started: Time, now: Now) -> Self {
        Self {
            traits,
            started,
            life,
            policy: Policy::new(rules, peer_id(id), mix(&[seed, 11, life]), now),
            gossip: Gossip::new(rules, id, mix(&[seed, 10, life])),
            neighbors: Vec::new(),
            joined: None,
            conversation: None,
            wakes: None,
            store: 0,
            client: None,
            listing: None,
        }
    }
}
