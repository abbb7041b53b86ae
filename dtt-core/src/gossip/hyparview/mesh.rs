//! Connects each member of a small group to all others, so that every message takes one hop.
//!
//! HyParView's random walks leave pairs of such a group unconnected, although both members have a free slot. So neighbors tell each other
//! whom they are connected to. A node calls the members of such a list only if its view has room for all of them. In a large swarm, that
//! is rarely so, and the calls would only be refused.
//!
//! | occasion | message | its receiver |
//! |---|---|---|
//! | a new neighbor, unless the swarm is known to be crowded | an *introduction*: a `ShuffleReply` with the other neighbors | calls them |
//! | a neighbor has left or died | a *census* to each other neighbor: a `Shuffle` without hops | calls them, and introduces its own |
//! | this node has evicted a neighbor | a census to one neighbor | the same |
//!
//! Earlier releases treat both messages as parts of a shuffle. A `light` node sends neither, since more neighbors cost keep-alives.

use iroh_gossip::proto::{
    PeerIdentity,
    topic::{InEvent, OutEvent},
};

use super::{
    LIST_LENGTH, Swarm, USUAL_SLOTS, lower_priority_to,
    messages::{PeerInfo, SwarmMessage},
};
use crate::base::platform::time::Instant;

impl<P: PeerIdentity> Swarm<P> {
    fn wants_full_mesh(&self) -> bool {
        self.slots >= USUAL_SLOTS
    }

    /// Random walks fill no view beyond the usual size, so a larger view depends on introductions in a large swarm too.
    pub(super) fn introduces(&self) -> bool {
        self.slots > USUAL_SLOTS || (self.wants_full_mesh() && !self.is_crowded)
    }

    /// Names the other neighbors to one neighbor. So any two members with a common neighbor and a free slot meet.
    pub(super) fn introduce(&self, neighbor: P) -> Vec<OutEvent<P>> {
        self.neighbors_except(neighbor)
            .chunks(LIST_LENGTH)
            .filter_map(|list| SwarmMessage::ShuffleReply { peers: list.to_vec() }.encode())
            .map(|list| OutEvent::SendMessage(neighbor, list))
            .collect()
    }

    /// Lets the neighbors check whether the group has become small enough for a full mesh.
    pub(super) fn send_census(&self) -> Vec<OutEvent<P>> {
        if !self.wants_full_mesh() {
            return Vec::new();
        }

        let census_for = |neighbor: P| {
            let mut peers = self.neighbors_except(neighbor);
            peers.truncate(LIST_LENGTH);
            let census = SwarmMessage::Shuffle { origin: self.me, peers, ttl: 0 }.encode()?;
            Some(OutEvent::SendMessage(neighbor, census))
        };
        self.neighbors.iter().filter_map(|neighbor| census_for(neighbor.peer)).collect()
    }

    /// The state machine never sees a census. It would put the members into its passive view, which has to stay a random sample.
    pub(super) fn answer_census(&mut self, sender: P, peers: &[PeerInfo<P>], now: Instant) -> Vec<OutEvent<P>> {
        if !self.is_neighbor(&sender) || !self.has_room_for_all(peers) {
            return Vec::new();
        }

        let mut outputs = self.introduce(sender);
        outputs.extend(self.complete_mesh(sender, peers, now));
        outputs
    }

    /// Whether the view can hold these members beside its present neighbors.
    pub(super) fn has_room_for_all(&self, peers: &[PeerInfo<P>]) -> bool {
        let strangers = peers.iter().filter(|(peer, _)| self.is_stranger(peer)).count();
        self.wants_full_mesh() && self.neighbors.len() + strangers <= self.slots
    }

    /// Calls each stranger in a list that the view has room for.
    ///
    /// By itself, the state machine would call random members of its passive view, most of which are gone after a group has shrunk. The
    /// end of a join's walk is its only input that names whom to call.
    pub(super) fn complete_mesh(&mut self, sender: P, peers: &[PeerInfo<P>], now: Instant) -> Vec<OutEvent<P>> {
        self.is_crowded = false;

        let mut outputs = Vec::new();
        for peer in peers {
            let end_of_walk = SwarmMessage::ForwardJoin { peer: peer.clone(), ttl: 0 };
            if self.is_stranger(&peer.0)
                && let Some(end_of_walk) = end_of_walk.encode()
            {
                let mut request = self.step(InEvent::RecvMessage(sender, end_of_walk), now);
                // If the group is larger than it seems, the request must not evict anybody.
                lower_priority_to(peer.0, &mut request);
                outputs.extend(request);
            }
        }
        outputs.retain(|output| self.note(output, None, now));
        outputs
    }

    fn is_stranger(&self, peer: &P) -> bool {
        *peer != self.me && !self.is_neighbor(peer)
    }

    fn neighbors_except(&self, excepted: P) -> Vec<PeerInfo<P>> {
        let others = self.neighbors.iter().filter(|neighbor| neighbor.peer != excepted);
        others.map(|neighbor| (neighbor.peer, neighbor.data.clone())).collect()
    }
}

#[cfg(test)]
mod tests;
