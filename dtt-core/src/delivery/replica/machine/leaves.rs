//! A leaf takes no messages of others until it reads, and its neighbors send it none.

use super::Replica;
use crate::{
    base::ids::PeerId,
    delivery::replica::{
        catch_up::{CatchUp, Scope},
        index::Interest,
    },
    gossip::NeighborKind,
};

impl Replica {
    /// The node takes no messages until [`Replica::begin_reading`], unless its options ask for a history.
    pub(crate) fn defer_reading(&mut self) {
        if !self.index.wants_history() {
            self.index.interest = Interest::Acknowledgments;
            self.log_history = None;
        }
    }

    pub(crate) fn takes_messages(&self) -> bool {
        self.index.takes_messages()
    }

    /// The node catches up from its join, like one that was cut off since then.
    pub(crate) fn begin_reading(&mut self) {
        if self.takes_messages() {
            return;
        }
        self.index.interest = Interest::AllMessages;
        // The rounds so far have said nothing of other authors.
        for peer in self.links.peers(|link| link.watch().is_some()) {
            self.restart(peer);
        }
        if self.index.has_log() {
            self.log_history = Some(CatchUp::new(self.links.tick(), Scope::Messages));
        }
        // A host that has joined later may know nothing of the time before.
        self.visit_keepers();
        self.run_by(self.now);
    }

    pub(crate) fn set_kind(&mut self, neighbor: PeerId, kind: NeighborKind) {
        if self.links.get(&neighbor).is_some_and(|link| link.is_neighbor() && link.kind() != kind) {
            self.links.open(neighbor).set_kind(kind);
            self.retain_messages_for(neighbor);
            self.run_by(self.now);
        }
    }

    /// Keeps a backlog for a peer that is a neighbor, takes messages and acknowledges them.
    pub(super) fn retain_messages_for(&mut self, peer: PeerId) {
        let Some(link) = self.links.get(&peer).filter(|link| link.is_neighbor() && link.is_connected()) else { return };
        if link.kind() == NeighborKind::Leaf {
            self.index.backlog.remove_neighbor(&peer);
        } else if !link.is_legacy() && self.index.config.log_size() > 0 {
            self.index.backlog.add_neighbor(peer);
        }
    }
}
