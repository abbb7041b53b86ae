//! The membership messages of iroh-gossip's state machine, as types whose fields can be read.
//!
//! That crate keeps its own types private. [`SwarmMessage`] has the same encoding in postcard, and converts through it.

use iroh_gossip::proto::{PeerData, PeerIdentity, topic::Message};
use serde::{Deserialize, Serialize};

/// A peer, and how to reach it.
pub(super) type PeerInfo<P> = (P, Option<PeerData>);

/// The order of variants and fields is that of `Message` in iroh-gossip's `proto/hyparview.rs`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum SwarmMessage<P> {
    /// Is accepted even into a full active view.
    Join {
        data: Option<PeerData>,
    },
    ForwardJoin {
        peer: PeerInfo<P>,
        ttl: u16,
    },
    Shuffle {
        origin: P,
        peers: Vec<PeerInfo<P>>,
        ttl: u16,
    },
    ShuffleReply {
        peers: Vec<PeerInfo<P>>,
    },
    /// Asks to be a neighbor, or accepts that request.
    Neighbor {
        priority: Priority,
        data: Option<PeerData>,
    },
    Disconnect {
        /// Whether the sender stays in the swarm.
        is_alive: bool,
        /// Still on the wire, and ignored.
        obsolete: bool,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Priority {
    /// Is accepted even into a full active view.
    High,
    Low,
}

impl<P: PeerIdentity> SwarmMessage<P> {
    /// The sender has no room, and stays in the swarm.
    pub(super) const REFUSAL: Self = Self::Disconnect { is_alive: true, obsolete: false };
    /// The sender leaves the swarm.
    pub(super) const LEAVING: Self = Self::Disconnect { is_alive: false, obsolete: false };

    /// `None` for a message of the broadcast layer.
    pub(super) fn decode(message: &Message<P>) -> Option<Self> {
        let Message::Swarm(private) = message else { return None };
        let bytes = postcard::to_vec(private).ok()?;
        postcard::from_bytes(&bytes).ok()
    }

    /// `None` only if iroh-gossip has changed its encoding.
    pub(super) fn encode(&self) -> Option<Message<P>> {
        let bytes = postcard::to_vec(self).ok()?;
        postcard::from_bytes(&bytes).ok().map(Message::Swarm)
    }

    /// If this is a `Neighbor`, gives it another priority. `encoded` is the same message, and changes with it.
    pub(super) fn set_priority(&mut self, wanted: Priority, encoded: &mut Message<P>) {
        let Self::Neighbor { priority, .. } = self else { return };
        *priority = wanted;
        if let Some(changed) = self.encode() {
            *encoded = changed;
        }
    }

    /// Whether a full active view evicts a neighbor for its sender.
    pub(super) fn is_urgent(&self) -> bool {
        matches!(self, Self::Join { .. } | Self::Neighbor { priority: Priority::High, .. })
    }

    /// How to reach the sender of a `Join` or a `Neighbor`.
    pub(super) fn sender_data(&self) -> Option<PeerData> {
        match self {
            Self::Join { data } | Self::Neighbor { data, .. } => data.clone(),
            _ => None,
        }
    }
}

pub(crate) fn is_join<P: PeerIdentity>(message: &Message<P>) -> bool {
    matches!(SwarmMessage::decode(message), Some(SwarmMessage::Join { .. }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The debug output is the only view of the private types.
    #[test]
    fn iroh_gossip_reads_each_field_as_it_is_meant() {
        let data = || Some(PeerData::new(vec![7; 3]));
        let cases = [
            (SwarmMessage::Join { data: data() }, "Join(Some(PeerData(3b)))"),
            (
                SwarmMessage::ForwardJoin { peer: (5u32, data()), ttl: 300 },
                "ForwardJoin(ForwardJoin { peer: PeerInfo { id: 5, data: Some(PeerData(3b)) }, ttl: Ttl(300) })",
            ),
            (
                SwarmMessage::Shuffle { origin: 4, peers: vec![(5, None)], ttl: 2 },
                "Shuffle(Shuffle { origin: 4, nodes: [PeerInfo { id: 5, data: None }], ttl: Ttl(2) })",
            ),
            (
                SwarmMessage::ShuffleReply { peers: vec![(5, data())] },
                "ShuffleReply(ShuffleReply { nodes: [PeerInfo { id: 5, data: Some(PeerData(3b)) }] })",
            ),
            (
                SwarmMessage::Neighbor { priority: Priority::High, data: data() },
                "Neighbor(Neighbor { priority: High, data: Some(PeerData(3b)) })",
            ),
            (
                SwarmMessage::Neighbor { priority: Priority::Low, data: None },
                "Neighbor(Neighbor { priority: Low, data: None })",
            ),
            (SwarmMessage::REFUSAL, "Disconnect(Disconnect { alive: true, _respond: false })"),
            (SwarmMessage::LEAVING, "Disconnect(Disconnect { alive: false, _respond: false })"),
        ];
        for (typed, expected) in cases {
            let encoded = typed.encode().unwrap();
            assert_eq!(format!("{encoded:?}"), format!("Swarm({expected})"));
            assert_eq!(SwarmMessage::decode(&encoded), Some(typed));
        }
    }
}
