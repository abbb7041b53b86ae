//! Leaves: short-lived members that are neighbors beside the active view.
//!
//! An ordinary join makes five members evict a neighbor each, and those dial others. For a job that publishes once, that would cost ten
//! times its own connection.

use iroh_gossip::proto::{
    Command, Event, PeerIdentity,
    topic::{InEvent, Message, OutEvent},
};

use super::{
    Swarm,
    messages::{Priority, SwarmMessage},
};

/// Further ones join like everybody else.
pub(super) const MAX_LEAVES: usize = 8;

impl<P: PeerIdentity> Swarm<P> {
    /// Handles a `Join` that asks for a leaf's place. `None` if it has to be handled as an ordinary one.
    pub(crate) fn admit_leaf(&mut self, peer: P, join: &Message<P>) -> Option<Vec<OutEvent<P>>> {
        if self.is_neighbor(&peer) || self.leaves.contains(&peer) || self.leaves.len() == MAX_LEAVES {
            return None;
        }
        self.leaves.push(peer);
        let data = SwarmMessage::decode(join).and_then(|join| join.sender_data());
        let data = data.map(|data| OutEvent::PeerData(peer, data));
        Some(data.into_iter().chain([OutEvent::EmitEvent(Event::NeighborUp(peer))]).chain(self.accept(peer)).collect())
    }

    /// Handles what would take a leaf into the active view, or ends its membership. `None` for any other event.
    pub(super) fn handle_leaf(
        &mut self,
        event: &InEvent<P>,
        received: Option<&SwarmMessage<P>>,
    ) -> Option<Vec<OutEvent<P>>> {
        let (InEvent::RecvMessage(peer, _) | InEvent::PeerDisconnected(peer)) = event else { return None };
        let at = self.leaves.iter().position(|leaf| leaf == peer)?;
        match (event, received) {
            (_, Some(SwarmMessage::Join { .. })) => Some(self.accept(*peer).into_iter().collect()),
            (_, Some(SwarmMessage::Neighbor { .. })) => Some(Vec::new()),
            (InEvent::PeerDisconnected(_), _) | (_, Some(SwarmMessage::Disconnect { .. })) => {
                self.leaves.remove(at);
                Some(vec![OutEvent::EmitEvent(Event::NeighborDown(*peer)), OutEvent::DisconnectPeer(*peer)])
            }
            _ => None,
        }
    }

    /// Tells the leaves if this node quits.
    pub(super) fn notify_leaves(&mut self, event: &InEvent<P>) -> Vec<OutEvent<P>> {
        let leaves = self.leaves.extract_if(.., |_| matches!(event, InEvent::Command(Command::Quit)));
        leaves.filter_map(|leaf| Some(OutEvent::SendMessage(leaf, SwarmMessage::LEAVING.encode()?))).collect()
    }

    fn accept(&self, peer: P) -> Option<OutEvent<P>> {
        let answer = SwarmMessage::Neighbor { priority: Priority::Low, data: Some(self.data.clone()) };
        Some(OutEvent::SendMessage(peer, answer.encode()?))
    }
}
