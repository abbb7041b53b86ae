//! A topic's joins that are not answered yet, and how their peers were found.

use std::{
    collections::HashMap,
    num::NonZeroUsize,
    sync::{Arc, Mutex, MutexGuard},
};

use iroh::EndpointId;
use lru::LruCache;

use crate::{base::sync::Unpoisoned, gossip::Membership, stats::FoundBy};

/// Peers whose discovery source is remembered.
const MAX_FOUND: usize = 256;
/// How often a topic may end the connection to a peer that does not answer its joins, although other topics use it.
const MAX_RECONNECTS: u32 = 2;
/// Peers whose reconnects are counted.
const MAX_RENEWED: NonZeroUsize = NonZeroUsize::new(1024).unwrap();

#[derive(Debug)]
pub(super) struct Joins {
    membership: Arc<Membership>,
    inner: Mutex<Inner>,
}

#[derive(Debug)]
struct Inner {
    /// Supervised joins that are still pending, each with a unique number.
    asked: HashMap<EndpointId, u64>,
    asks: u64,
    /// Reconnects to each peer on behalf of this topic. A neighbor that disconnected gracefully is set to [`MAX_RECONNECTS`]:
    /// if it does not respond, it has left the topic.
    renewed: LruCache<EndpointId, u32>,
    /// The discovery source of each peer that was joined while isolated.
    found_by: HashMap<EndpointId, FoundBy>,
}

impl Joins {
    pub(super) fn new(membership: Arc<Membership>) -> Self {
        let inner =
            Inner { asked: HashMap::new(), asks: 0, renewed: LruCache::sparse(MAX_RENEWED), found_by: HashMap::new() };
        Self { membership, inner: inner.into() }
    }

    pub(super) fn neighbor_up(&self, peer: &EndpointId) {
        let mut inner = self.lock();
        inner.asked.remove(peer);
        inner.renewed.pop(peer);
    }

    /// Records that a peer is joined, and returns the number of the join. `None` if the peer is a neighbor or was noted
    /// already.
    pub(super) fn ask(&self, peer: EndpointId) -> Option<u64> {
        let mut inner = self.lock();
        if self.membership.has_neighbor(&peer) || inner.asked.contains_key(&peer) {
            return None;
        }
        inner.asks += 1;
        let number = inner.asks;
        inner.asked.insert(peer, number);
        Some(number)
    }

    /// Whether the join with this number has not been answered yet.
    pub(super) fn is_pending(&self, peer: &EndpointId, number: u64) -> bool {
        self.lock().asked.get(peer) == Some(&number)
    }

    pub(super) fn forget_pending(&self, peer: &EndpointId, number: u64) {
        let asked = &mut self.lock().asked;
        if asked.get(peer) == Some(&number) {
            asked.remove(peer);
        }
    }

    /// Records a graceful leave: the neighbor is down but still connected.
    pub(super) fn has_left(&self, peer: EndpointId) {
        self.lock().renewed.put(peer, MAX_RECONNECTS);
    }

    /// Whether the connection to a peer that does not answer may end, since the peer may count this node as its neighbor.
    pub(super) fn may_renew(&self, peer: &EndpointId) -> bool {
        self.lock().renewed.peek(peer).is_none_or(|renewed| *renewed < MAX_RECONNECTS)
    }

    /// Records that the connection to a peer was ended for the sake of this topic.
    pub(super) fn renewed(&self, peer: EndpointId) {
        *self.lock().renewed.get_or_insert_mut(peer, || 0) += 1;
    }

    /// Notes how a peer was found, if the topic has no neighbor yet.
    pub(super) fn note_found(&self, peer: EndpointId, by: FoundBy) {
        let mut inner = self.lock();
        if !self.membership.has_neighbors() && inner.found_by.len() < MAX_FOUND {
            inner.found_by.entry(peer).or_insert(by);
        }
    }

    /// How the present neighbor was found.
    pub(super) fn take_found(&self) -> FoundBy {
        let mut inner = self.lock();
        let found = std::mem::take(&mut inner.found_by);
        self.membership.neighbors().iter().find_map(|peer| found.get(peer).copied()).unwrap_or(FoundBy::Came)
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unpoisoned()
    }
}
