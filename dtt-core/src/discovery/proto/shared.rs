//! What the parts of a tracker share: the neighbors, the slots, and the actions that were not yet taken.

use std::{
    collections::{BTreeSet, VecDeque},
    time::Duration,
};

use rand::{RngExt, rngs::StdRng, seq::SliceRandom};

use super::{
    io::{Action, SeenRecord},
    neighbors::Neighbors,
    slots::Slots,
    times::Times,
    window::MessageWindow,
};
use crate::{
    base::{ids::PeerId, now::Now},
    config::TopicConfig,
    discovery::timers,
    wire::{GossipRecordContent, MAX_MESSAGE_HASHES, MAX_RECORD_PEERS, v2::Epoch},
};

/// The parts of the tracker that store records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Writer {
    Publisher,
    Spare,
}

/// The part that all parts of the tracker share.
#[derive(Debug)]
pub(super) struct Core {
    pub(super) me: PeerId,
    pub(super) config: TopicConfig,
    pub(super) times: &'static Times,
    pub(super) rng: StdRng,
    pub(super) neighbors: Neighbors,
    /// A full member's leaves. They lead to no other member, so they are not among the neighbors here, and no record names them.
    pub(super) leaves: BTreeSet<PeerId>,
    /// Those of a leaf's neighbors that are its hosts. They keep the swarm whole and findable.
    pub(super) hosts: BTreeSet<PeerId>,
    pub(super) slots: Slots,
    pub(super) window: MessageWindow,
    /// The swarm's epoch, and the Unix time since which this node has it.
    pub(super) epoch: Option<(Epoch, Duration)>,
    pub(super) actions: VecDeque<Action>,
    /// Whose store is in progress.
    pub(super) writer: Option<Writer>,
    /// How often the slot is read for newcomers that cannot reach this node. `None` if they can.
    pub(super) poll: Option<Duration>,
    /// Whether this node's own link is weak, so that one neighbor is enough.
    pub(super) is_weak: bool,
    /// Whether the merges join nobody for now: this node's link has no room for a handshake, or its anchor merges in its place.
    pub(super) skips_merges: bool,
}

impl Core {
    pub(super) fn is_joined(&self) -> bool {
        !self.neighbors.is_empty() || !self.leaves.is_empty()
    }

    /// Whether a bubble merge would look for more neighbors.
    pub(super) fn has_few_neighbors(&self) -> bool {
        let bubble = self.config.merge_config().bubble_merge().enabled();
        bubble.is_some_and(|settings| self.neighbors.len() < if self.is_weak { 1 } else { settings.min_neighbors() })
    }

    pub(super) fn is_known(&self, peer: &PeerId) -> bool {
        *peer == self.me || self.neighbors.contains(peer) || self.leaves.contains(peer)
    }

    /// Whether this node has the lowest id in its neighborhood. Every group has such a node.
    pub(super) fn is_least(&self) -> bool {
        self.neighbors.iter().all(|peer| self.me < *peer)
    }

    /// Whether a record names this node or a neighbor.
    pub(super) fn names_us(&self, record: &SeenRecord) -> bool {
        self.is_known(&record.publisher) || record.peers.iter().any(|peer| self.is_known(peer))
    }

    /// Whether a record shows something that only a node of this swarm can know, or a node that listens to it.
    pub(super) fn vouches_for(&self, record: &SeenRecord) -> bool {
        self.names_us(record) || record.hashes.iter().any(|hash| self.window.knows(hash))
    }

    /// Whether a record has this swarm's epoch, or a lower one and is not clearly younger than that. A higher one would have arrived here.
    pub(super) fn is_of_this_swarm(&self, record: &SeenRecord, now: Now) -> bool {
        self.epoch.zip(record.hashes.iter().find_map(Epoch::from_hash)).is_some_and(|((own, since), theirs)| {
            let is_from_earlier_epoch =
                || theirs < own && self.times.made_at(record, now) <= since + timers::STORE_AHEAD;
            theirs == own || is_from_earlier_epoch()
        })
    }

    /// The slot in which a node stores its records now.
    pub(super) fn slot(&self, now: Now) -> u64 {
        self.times.slot(now)
    }

    pub(super) fn act(&mut self, action: Action) {
        self.actions.push_back(action);
    }

    /// Makes sure that a slot has been looked up within `max_age`. Returns true if it has.
    pub(super) fn want_slot(&mut self, slot: u64, max_age: Duration, now: Now) -> bool {
        if self.slots.is_fresh(slot, max_age, now) {
            return true;
        }
        if self.slots.begin(slot, now) {
            self.act(Action::Lookup { slot });
        }
        false
    }

    /// A random time below `most`.
    pub(super) fn jitter(&mut self, most: Duration) -> Duration {
        most.mul_f64(self.rng.random::<f64>())
    }

    /// Stores a record that is made now. That cancels a store in progress.
    pub(super) fn store(&mut self, slot: u64, writer: Writer) {
        let content = self.content();
        self.writer = Some(writer);
        self.act(Action::Store { slot, content });
    }

    /// The content of a record that is made now.
    fn content(&mut self) -> Box<GossipRecordContent> {
        // A random choice spreads newcomers over all neighbors. Otherwise they would all go to those that came first.
        let mut peers = self.neighbors.to_vec();
        let (chosen, _) = peers.partial_shuffle(&mut self.rng, MAX_RECORD_PEERS);
        let epoch = self.epoch.filter(|_| !chosen.is_empty()).map(|(epoch, _)| epoch.to_hash());
        let surplus = self.window.last().chain(&epoch).count().saturating_sub(MAX_MESSAGE_HASHES);
        Box::new(GossipRecordContent::new(&*chosen, self.window.last().chain(&epoch).skip(surplus)))
    }
}
