//! The neighbors, and since when each is one.

use std::{collections::VecDeque, time::Duration};

use crate::{
    base::{ids::PeerId, now::Now},
    discovery::timers,
};

/// The most former neighbors that are remembered, and the same for former leaves.
const MAX_FORMER: usize = 64;
pub(super) const FOOTPRINT: usize = 2 * MAX_FORMER;

/// The present neighbors, in the order in which they came, and the former ones.
#[derive(Debug, Default)]
pub(super) struct Neighbors {
    peers: Vec<PeerId>,
    since: Vec<Duration>,
    /// The former neighbors, and when each went, in order.
    former: VecDeque<(PeerId, Duration)>,
    /// The leaves that have gone while this node has kept its neighbors. Each has another host, which it has introduced, or has ended.
    former_leaves: VecDeque<PeerId>,
}

impl Neighbors {
    /// Adds a neighbor. Returns false if it is one already.
    pub(super) fn add(&mut self, peer: PeerId, now: Now) -> bool {
        let new = !self.peers.contains(&peer);
        if new {
            self.peers.push(peer);
            self.since.push(now.mono);
            self.former.retain(|(known, _)| *known != peer);
        }
        new
    }

    /// Removes a neighbor. Returns since when it was one.
    pub(super) fn remove(&mut self, peer: &PeerId, now: Now) -> Option<Duration> {
        let place = self.peers.iter().position(|known| known == peer)?;
        let is_old = |at: Duration| now.mono.saturating_sub(at) > timers::FORMER_NEIGHBOR_TTL;
        while self.former.front().is_some_and(|(_, at)| self.former.len() == MAX_FORMER || is_old(*at)) {
            self.former.pop_front();
        }
        self.former.push_back((self.peers.remove(place), now.mono));

        // A leaf may be the way back to the rest of the swarm.
        self.former_leaves.clear();
        Some(self.since.remove(place))
    }

    pub(super) fn note_former_leaf(&mut self, leaf: PeerId) {
        if self.peers.is_empty() || self.is_former_leaf(&leaf) {
            return;
        }
        if self.former_leaves.len() == MAX_FORMER {
            self.former_leaves.pop_front();
        }
        self.former_leaves.push_back(leaf);
    }

    pub(super) fn is_former_leaf(&self, peer: &PeerId) -> bool {
        self.former_leaves.contains(peer)
    }

    /// The nodes that were neighbors in the last minutes, and are none now.
    pub(super) fn former(&self, now: Now) -> impl Iterator<Item = &PeerId> {
        let is_recent = move |at: &Duration| now.mono.saturating_sub(*at) <= timers::FORMER_NEIGHBOR_TTL;
        self.former.iter().filter(move |(_, at)| is_recent(at)).map(|(peer, _)| peer)
    }

    /// How many former neighbors are remembered.
    pub(super) fn footprint(&self) -> usize {
        self.former.len() + self.former_leaves.len()
    }

    /// The stable neighbors. Both ends of a link agree on this.
    pub(super) fn steady(&self, now: Now) -> impl Iterator<Item = &PeerId> {
        self.older_than(timers::STABLE_NEIGHBOR_AGE, now)
    }

    /// The neighbors that came at least this long ago.
    pub(super) fn older_than(&self, long: Duration, now: Now) -> impl Iterator<Item = &PeerId> {
        let stands = move |since: &Duration| now.mono.saturating_sub(*since) >= long;
        self.peers.iter().zip(&self.since).filter(move |(_, since)| stands(since)).map(|(peer, _)| peer)
    }
}

impl std::ops::Deref for Neighbors {
    type Target = [PeerId];

    fn deref(&self) -> &[PeerId] {
        &self.peers
    }
}
