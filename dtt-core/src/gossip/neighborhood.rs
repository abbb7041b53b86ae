//! What the gossip driver knows of its neighbors beside their ids. The other drivers of the topic read it.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use iroh::EndpointId;

use super::neighbor_kind::NeighborKind;
use crate::{
    base::{ids::SessionId, time::Instant},
    stats::Counter,
};

#[derive(Debug, Default)]
pub(crate) struct Neighborhood {
    /// The neighbors outside of the active view. A neighbor is entered before its `NeighborUp`.
    pub(crate) kinds: HashMap<EndpointId, NeighborKind>,
    /// The neighbors that are in the middle of a pushed payload: its claimed session, and when bytes last came. A change wakes nobody.
    pub(crate) arriving: HashMap<EndpointId, (SessionId, u64, Instant)>,
    /// The last pushed message that gossip has not delivered, until delivery takes it: a duplicate, or the beginning of one whose stream
    /// has failed. A download may still need its payload.
    pub(crate) unused_push: Mutex<Option<Bytes>>,
    /// All that gossip has read, duplicates included.
    pub(crate) received_bytes: Arc<Counter>,
    /// Whether this leaf has to take messages, since a neighbor gets them through it.
    pub(crate) must_forward: bool,
    /// Whether this leaf has found only members without room for it.
    pub(crate) is_refused: bool,
    /// Whether this node's link is weak, and a neighbor on a fast link keeps it in the swarm.
    pub(crate) has_anchor: bool,
    /// The peers that have said that they are weak, and so want no further neighbor.
    pub(crate) weak_peers: Vec<EndpointId>,
    /// The members that have answered this leaf's last joins with a refusal.
    pub(crate) refusals: Vec<EndpointId>,
}

impl Neighborhood {
    pub(crate) fn kind_of(&self, peer: &EndpointId) -> NeighborKind {
        self.kinds.get(peer).copied().unwrap_or_default()
    }
}
