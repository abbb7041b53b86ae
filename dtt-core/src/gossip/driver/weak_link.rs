//! Carries out what [a weak link means for the neighbors](crate::gossip::hyparview), whether the link is this node's or a neighbor's.

use std::task::Context;

use futures_util::FutureExt;
use iroh::EndpointId;

use super::{GossipDriver, frame};
use crate::peers::Control;

impl GossipDriver {
    /// A topic that was opened after the link had become weak has not had that verdict.
    pub(super) fn follow_own_link(&mut self) {
        if self.common.peers.own_link().is_weak() {
            self.overlay.note_weak_link();
        }
    }

    pub(super) fn note_congested_link(&mut self) {
        self.follow_own_link();
        self.overlay.note_congested_link();
        self.execute();
    }

    pub(super) fn note_recovered_link(&mut self) {
        self.overlay.note_recovered_link(self.overlay_clock.now().into_inner());
        self.execute();
    }

    /// Tests a weak link through the neighbor with the shortest round trip, since another neighbor may be weak itself.
    pub(super) fn test_weak_link(&mut self) {
        let round_trip = |peer: &EndpointId| self.common.peers.connection_to(peer)?.connection.round_trip();
        let nearest = self.neighbors.iter().filter_map(|peer| Some((round_trip(peer)?, *peer))).min();
        if let Some((_, peer)) = nearest {
            self.test_link(peer);
        }
    }

    pub(super) fn test_link(&mut self, peer: EndpointId) {
        let Some(auth) = self.access.auth().filter(|_| self.link_test.is_none()) else { return };
        let control = Control::new(self.common.peers.clone(), auth.clone(), self.common.max_message_size);
        self.link_test = Some(async move { control.test_link(peer).await }.boxed());
    }

    /// Returns whether a test has ended.
    pub(super) fn poll_link_test(&mut self, cx: &mut Context<'_>) -> bool {
        let has_ended = self.link_test.take_if(|test| test.poll_unpin(cx).is_ready()).is_some();
        if has_ended && self.leaving.is_none() {
            if self.common.peers.own_link().state().is_fast {
                self.overlay.release_weak_neighbors();
            } else {
                self.overlay.forward_withheld_joins();
            }
            self.execute();
        }
        has_ended
    }

    pub(super) fn meet_over_own_link(&mut self, neighbor: EndpointId) {
        // The neighbor's release may come before the next poll.
        if let Some(delays) = self.common.peers.connection_to(&neighbor).and_then(|it| it.connection.delays()) {
            self.common.peers.own_link().note_round_trips(neighbor, &delays);
        }
        if self.common.peers.own_link().is_weak() {
            self.overlay.note_weak_link();
            self.overlay.note_new_neighbor();
            self.execute();
        }
    }

    /// A neighbor with a fast link has released this node, and has not forwarded its join.
    pub(super) fn take_anchor(&mut self) {
        if self.common.peers.own_link().note_fast_neighbor() {
            self.overlay.note_weak_link();
        } else {
            self.note_recovered_link();
        }
    }

    /// On a weak or full link, one neighbor is enough. So the joins end that still wait for a connection.
    pub(super) fn give_up_joins(&mut self) {
        let link = self.common.peers.own_link().state();
        // Later dials answer the forwarded joins of others. Without an anchor, the team may be weak as a whole, and then needs those links.
        let has_enough = self.neighbors.len() == 1 || self.overlay.has_anchor();
        if !has_enough || (!link.is_weak && !link.is_full) {
            return;
        }
        let dialed = self.links.active().filter(|(peer, link)| link.is_dialing() && !self.neighbors.contains(*peer));
        let unconnected = dialed.map(|(peer, _)| *peer).filter(|peer| self.common.peers.connection_to(peer).is_none());
        for peer in Vec::from_iter(unconnected) {
            self.disconnect(peer);
        }
    }

    /// An essential frame would keep the stream from being reset, and the copies of a large message in it from being withdrawn.
    pub(super) fn send_repairable(&mut self, to: EndpointId, message: &frame::Message) {
        if let Some(frame) = frame::encode(message, self.common.max_message_size) {
            self.link(to).send_repairable(frame);
            self.schedule_stall_check();
        }
    }
}
