//! A topic's neighbors and sender, as its features see them.

use std::{
    collections::{BTreeMap, HashSet},
    fmt::Debug,
    sync::{Arc, Mutex, MutexGuard},
};

use bytes::Bytes;
use futures_util::{FutureExt, future::BoxFuture};
use iroh::EndpointId;
use iroh_gossip::proto::Scope;

use super::{channel::Sender, neighbor_kind::NeighborKind};
use crate::{
    base::{
        error::{Error, Result},
        sync::Unpoisoned,
        time::Instant,
    },
    wire::v2::Epoch,
};

/// The sending side of a gossip topic: the node's own [`Sender`], or that of a gossip layer which the program brings.
pub(crate) trait TopicSender: Debug + Send + Sync {
    fn broadcast(&self, content: Bytes, scope: Scope) -> BoxFuture<'_, Result<()>>;

    /// Asks peers to be neighbors.
    fn join(&self, peers: Vec<EndpointId>) -> BoxFuture<'_, Result<()>>;

    /// Whether the layer waits for a slow reader, instead of dropping events.
    fn has_backpressure(&self) -> bool {
        true
    }

    /// The swarm's epoch, and since when this node has it.
    fn epoch(&self) -> Option<(Epoch, Instant)> {
        None
    }

    fn kind_of(&self, _neighbor: &EndpointId) -> NeighborKind {
        NeighborKind::Member
    }

    /// Whether this leaf has found only members without room for it.
    fn is_refused(&self) -> bool {
        false
    }

    /// The members that have answered this leaf's last joins with a refusal.
    fn refusals(&self) -> Vec<EndpointId> {
        Vec::new()
    }

    /// Whether this node's link is weak, and a neighbor on a fast link keeps it in the swarm.
    fn has_anchor(&self) -> bool {
        false
    }

    /// The peers that have said that they are weak, and so want no further neighbor.
    fn weak_peers(&self) -> Vec<EndpointId> {
        Vec::new()
    }

    /// Among keepers, this leaf stays with the one that has the greatest number.
    fn set_preferences(&self, _preferences: BTreeMap<EndpointId, u8>) {}

    /// The present neighbors, after events were dropped. `None` if the layer does not say.
    fn resync(&self) -> BoxFuture<'static, Option<HashSet<EndpointId>>> {
        std::future::ready(None).boxed()
    }
}

impl TopicSender for Sender {
    fn epoch(&self) -> Option<(Epoch, Instant)> {
        *self.epoch.borrow()
    }

    fn kind_of(&self, neighbor: &EndpointId) -> NeighborKind {
        self.neighborhood.borrow().kind_of(neighbor)
    }

    fn is_refused(&self) -> bool {
        self.neighborhood.borrow().is_refused
    }

    fn refusals(&self) -> Vec<EndpointId> {
        self.neighborhood.borrow().refusals.clone()
    }

    fn weak_peers(&self) -> Vec<EndpointId> {
        self.neighborhood.borrow().weak_peers.clone()
    }

    fn has_anchor(&self) -> bool {
        self.neighborhood.borrow().has_anchor
    }

    fn set_preferences(&self, preferences: BTreeMap<EndpointId, u8>) {
        Sender::set_preferences(self, preferences);
    }

    fn broadcast(&self, content: Bytes, scope: Scope) -> BoxFuture<'_, Result<()>> {
        Sender::broadcast(self, content, scope).boxed()
    }

    fn join(&self, peers: Vec<EndpointId>) -> BoxFuture<'_, Result<()>> {
        Sender::join(self, peers);
        std::future::ready(Ok(())).boxed()
    }
}

/// The one source of a topic's neighbors and of its pause. Only the topic's driver changes them, in step with the events that
/// subscribers get and with the inputs of the state machines.
#[derive(Debug, Default)]
pub(crate) struct Membership(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// Set while the topic is open.
    sender: Option<Arc<dyn TopicSender>>,
    neighbors: HashSet<EndpointId>,
    is_paused: bool,
}

impl Membership {
    pub(crate) fn open(&self, sender: Arc<dyn TopicSender>) {
        self.lock().sender = Some(sender);
    }

    pub(crate) fn close(&self) {
        let mut state = self.lock();
        state.sender = None;
        state.neighbors.clear();
    }

    pub(crate) fn sender(&self) -> Result<Arc<dyn TopicSender>> {
        self.lock().sender.clone().ok_or(Error::Closed("the topic"))
    }

    pub(crate) fn ensure_open(&self) -> Result<()> {
        self.sender().map(drop)
    }

    pub(crate) fn set_neighbor(&self, peer: EndpointId, is_neighbor: bool) {
        let neighbors = &mut self.lock().neighbors;
        if is_neighbor {
            neighbors.insert(peer)
        } else {
            neighbors.remove(&peer)
        };
    }

    pub(crate) fn neighbors(&self) -> HashSet<EndpointId> {
        self.lock().neighbors.clone()
    }

    pub(crate) fn has_neighbors(&self) -> bool {
        !self.lock().neighbors.is_empty()
    }

    pub(crate) fn kind_of(&self, neighbor: &EndpointId) -> NeighborKind {
        self.sender().map(|sender| sender.kind_of(neighbor)).unwrap_or_default()
    }

    pub(crate) fn has_neighbor(&self, peer: &EndpointId) -> bool {
        self.lock().neighbors.contains(peer)
    }

    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.lock().is_paused = is_paused;
    }

    /// Whether the driver has acted on the node's pause.
    pub(crate) fn is_paused(&self) -> bool {
        self.lock().is_paused
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unpoisoned()
    }
}
