//! A leaf takes no messages of others until it reads or has to forward, and its neighbors send it none.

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

    /// The node only passes the confirmations of others on, until [`Replica::begin_reading`].
    pub(crate) fn await_subscriber(&mut self) {
        self.index.has_subscriber = false;
    }

    pub(crate) fn takes_messages(&self) -> bool {
        self.index.takes_messages()
    }

    /// The program reads messages, so the node takes them for the rest of this run.
    pub(crate) fn begin_reading(&mut self) {
        self.index.note_subscriber();
        if self.index.interest == Interest::AllMessages {
            return;
        }
        self.set_interest(Interest::AllMessages);
        if self.index.has_log() {
            self.log_history = Some(CatchUp::new(self.links.tick(), Scope::Messages));
        }
    }

    pub(crate) fn set_forwarding(&mut self, must_forward: bool) {
        match (self.index.interest, must_forward) {
            (Interest::Acknowledgments, true) => self.set_interest(Interest::Forwarding),
            (Interest::Forwarding, false) => self.set_interest(Interest::Acknowledgments),
            _ => {}
        }
    }

    /// A node that begins to take messages catches up like one that was cut off.
    fn set_interest(&mut self, interest: Interest) {
        let took_messages = self.takes_messages();
        let has_only_forwarded = self.index.only_forwards();
        self.index.interest = interest;
        self.run_by(self.now);

        if has_only_forwarded {
            self.index.rewind_forwarded(self.now, self.confirmed_offset.unwrap_or(self.offset));
        } else if self.takes_messages() == took_messages {
            return;
        }

        // Each watch states which authors it is about.
        for peer in self.links.peers(|link| link.watch().is_some()) {
            self.links.open(peer).fetch.clear_offers();
            self.restart(peer);
        }
        self.awake_since = self.awake_since.max(self.now);
        self.index.dirty.extend(self.index.active.iter().copied());
        if self.takes_messages() {
            // A host that has joined later may know nothing of the time before.
            self.visit_keepers();
        }
    }

    pub(crate) fn set_kind(&mut self, neighbor: PeerId, kind: NeighborKind) {
        if self.links.get(&neighbor).is_some_and(|link| link.is_neighbor() && link.kind() != kind) {
            self.links.open(neighbor).set_kind(kind);
            self.retain_messages_for(neighbor);
            self.run_by(self.now);
        }
    }
}
