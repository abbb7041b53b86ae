//! The members that this node takes to be in its own connected component.
//!
//! In a large, silent swarm most records name none of a node's neighbors. Joining their publishers would keep changing everybody's.

use std::{num::NonZeroUsize, time::Duration};

use lru::LruCache;

use super::SeenRecord;
use crate::{
    base::{ids::PeerId, now::Now},
    discovery::timers,
};

pub(super) const FOOTPRINT: NonZeroUsize = NonZeroUsize::new(256).unwrap();

#[derive(Debug)]
pub(super) struct Component {
    members: LruCache<PeerId, ()>,
    /// Earlier records may name both sides of a partition. It is Unix time.
    valid_from: Duration,
}

impl Component {
    pub(super) fn new() -> Self {
        Self { members: LruCache::sparse(FOOTPRINT), valid_from: Duration::ZERO }
    }

    pub(super) fn len(&self) -> usize {
        self.members.len()
    }

    /// A neighbor that stops responding may be behind a partition, with any of the others.
    pub(super) fn neighbor_down(&mut self, now: Now, peer: PeerId, is_responsive: bool) {
        if is_responsive {
            self.members.put(peer, ());
        } else {
            *self = Self { valid_from: now.unix + timers::OVERLAP_MARGIN, ..Self::new() };
        }
    }

    /// Adds the nodes of a record that names this node, a neighbor or another member.
    pub(super) fn note(&mut self, record: &SeenRecord, made_at: Duration, names_us: bool) {
        if made_at >= self.valid_from && (names_us || self.is_named_in(record)) {
            record.peers.iter().chain([&record.publisher]).for_each(|peer| _ = self.members.put(*peer, ()));
        }
    }

    pub(super) fn is_named_in(&self, record: &SeenRecord) -> bool {
        record.peers.iter().chain([&record.publisher]).any(|peer| self.members.contains(peer))
    }
}
