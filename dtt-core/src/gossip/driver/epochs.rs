//! Spreads the swarm's [`Epoch`]. Leaves pass none on, so losing a leaf begins no new one.

use iroh::EndpointId;

use super::{Due, GossipDriver, Message};
use crate::{
    base::{random, time::Instant},
    gossip::{NeighborKind, timers},
    wire::v2::Epoch,
};

impl GossipDriver {
    pub(super) fn send_epoch(&mut self, to: EndpointId) {
        if self.access.is_v2() && !self.overlay.is_leaf() && !self.has_quit && self.kind_of(&to) != NeighborKind::Leaf {
            let current = *self.inbox.epoch.borrow();
            let (epoch, since) = current.unwrap_or_else(|| (Epoch(random::any::<u64>().into()), Instant::now()));
            self.inbox.epoch.send_replace(Some((epoch, since)));
            self.send(to, &Message::Epoch(epoch));
        }
    }

    pub(super) fn receive_epoch(&mut self, from: EndpointId, epoch: Epoch) {
        if self.access.is_v2() && self.neighbors.contains(&from) {
            self.link(from).shares_epochs = true;
            self.adopt_epoch(epoch, Some(from));
        }
    }

    /// The swarm may have split. A neighbor that never sent an epoch may still have adopted this node's, but then it renews that itself.
    pub(super) fn plan_epoch(&mut self, lost: &EndpointId) {
        let was_shared = self.links.get_mut(lost).is_some_and(|link| std::mem::take(&mut link.shares_epochs));
        let current = *self.inbox.epoch.borrow();
        if let Some((epoch, since)) = current.filter(|(epoch, _)| was_shared && self.ending_epoch != Some(*epoch)) {
            self.ending_epoch = Some(epoch);
            self.timers.insert(since + timers::MIN_EPOCH_LENGTH, Due::EndOfEpoch(epoch));
        }
    }

    /// If several members do this, the highest random number wins, and the counter rises once.
    pub(super) fn end_epoch(&mut self, epoch: Epoch) {
        if let Some(next) = epoch.next(random::any()) {
            self.adopt_epoch(next, None);
        }
    }

    fn adopt_epoch(&mut self, epoch: Epoch, from: Option<EndpointId>) {
        if self.inbox.epoch.borrow().is_none_or(|(own, _)| own < epoch) {
            self.inbox.epoch.send_replace(Some((epoch, Instant::now())));
            let others = self
                .links
                .iter()
                .map(|(peer, _)| *peer)
                .filter(|peer| self.neighbors.contains(peer) && Some(*peer) != from);
            for peer in others.collect::<Vec<_>>() {
                self.send_epoch(peer);
            }
        }
    }
}
