//! The member lists of the nodes, and what is measured of them.

use std::{
    cell::RefCell,
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use bytes::Bytes;
use dtt_core::{
    lab::{Card, members::Members},
    tracker::PeerId,
    wire::TopicId,
};
use ed25519_dalek::SigningKey;

use crate::{
    network::NodeId,
    queue::{MINUTE, Time, seconds},
};

/// From here on until somebody leaves, nothing happens, and it counts what the lists cost.
pub(crate) const STEADY: (Time, Time) = (2 * MINUTE, 4 * MINUTE);
/// One member closes the topic then, and another one is killed half a minute later.
pub(crate) const CLOSES: Time = STEADY.1;
pub(crate) const DIES: Time = CLOSES + MINUTE / 2;

/// A node's member list.
#[derive(Debug)]
pub(crate) struct Listing {
    pub(crate) members: Members,
    /// Who reads the cards of this node, and the number of the reading.
    pub(crate) readers: BTreeMap<NodeId, u64>,
    pub(crate) wakes: Option<Time>,
}

/// What all lists have in common, and what is measured of them.
#[derive(Debug, Default)]
pub(crate) struct Lists {
    keys: HashMap<PeerId, NodeId>,
    /// Each card is opened once in the whole simulation, since that is slow.
    cards: HashMap<usize, (Arc<Card>, Bytes)>,
    /// How many members each program that watches has on its list.
    listed: BTreeMap<NodeId, u32>,
    /// How many of them should be there, and how many programs have so many.
    right: (u32, usize),
    /// When all lists became right, after each of the changes so far.
    changes: Vec<(Time, Option<Time>)>,
    /// New cards, and cards that went over a connection: in all, and while nothing happens.
    new: [u64; 2],
    sent: [u64; 2],
    /// Wishes for the list that went over a connection.
    wishes: [u64; 2],
    /// Members that were told as gone while they were there.
    pub(crate) wrong: u64,
}

/// The figures of a run with member lists. Times in seconds, rates per second in the whole topic.
#[derive(Debug, Clone, serde::Serialize)]
pub(crate) struct Listed {
    /// From the last start until all lists are complete.
    pub(crate) complete: Option<f64>,
    /// Until who has closed the topic, and who was killed, is on no list anymore.
    pub(crate) closed: Option<f64>,
    pub(crate) killed: Option<f64>,
    /// New cards while nothing happens, and cards and wishes that go over connections.
    pub(crate) new: f64,
    pub(crate) sent: f64,
    pub(crate) wishes: f64,
    /// All cards and wishes that went over connections in the run.
    pub(crate) all_sent: u64,
    pub(crate) wrong: u64,
}

impl Lists {
    pub(crate) fn topic() -> TopicId {
        TopicId::from_hash(&[7; 32])
    }

    /// A new node, with its session.
    pub(crate) fn add(&mut self, id: NodeId, session: u64) -> Listing {
        self.keys.insert(public(id), id);
        Listing { members: Members::new(Self::topic(), key(id), session), readers: BTreeMap::new(), wakes: None }
    }

    pub(crate) fn node(&self, peer: &PeerId) -> NodeId {
        self.keys[peer]
    }

    /// A wish for the list goes over a connection.
    pub(crate) fn asks(&mut self, now: Time) {
        self.wishes[is_steady(now)] += 1;
    }

    /// A card that goes over a connection.
    pub(crate) fn open(&mut self, now: Time, bytes: Bytes) -> (Arc<Card>, Bytes) {
        let is_steady = is_steady(now);
        self.sent[is_steady] += 1;
        let card = self.cards.entry(bytes.as_ptr() as usize).or_insert_with(|| {
            self.new[is_steady] += 1;
            let card = Card::from_bytes(&Self::topic(), &bytes).expect("a member has signed it");
            (card.into(), bytes)
        });
        card.clone()
    }

    /// A program begins to watch.
    pub(crate) fn watches(&mut self, id: NodeId) {
        self.listed.insert(id, 0);
    }

    /// A program is told that a member has come or gone.
    pub(crate) fn told(&mut self, now: Time, id: NodeId, has_come: bool) {
        let Some(listed) = self.listed.get_mut(&id) else { return };
        self.right.1 -= usize::from(*listed == self.right.0);
        *listed = if has_come { *listed + 1 } else { *listed - 1 };
        self.right.1 += usize::from(*listed == self.right.0);
        self.judge(now);
    }

    /// So many nodes are members from now on.
    pub(crate) fn changed(&mut self, now: Time, members: u32, ended: Option<NodeId>) {
        ended.map(|id| self.listed.remove(&id));
        let others = members.saturating_sub(1);
        if self.right.0 == others && !self.changes.is_empty() {
            return;
        }
        self.right = (others, self.listed.values().filter(|listed| **listed == others).count());
        self.changes.push((now, None));
        self.judge(now);
    }

    fn judge(&mut self, now: Time) {
        if self.right.1 == self.listed.len()
            && !self.listed.is_empty()
            && let Some((_, right)) = self.changes.last_mut()
        {
            right.get_or_insert(now);
        }
    }

    /// `nodes` have started together.
    pub(crate) fn finish(&self, nodes: u32) -> Listed {
        let took = |change: usize| self.changes.get(change).and_then(|(from, to)| Some(seconds((*to)? - from)));
        let steady = seconds(STEADY.1 - STEADY.0);
        Listed {
            complete: took(nodes as usize - 1),
            closed: took(nodes as usize),
            killed: took(nodes as usize + 1),
            new: self.new[1] as f64 / steady,
            sent: self.sent[1] as f64 / steady,
            wishes: self.wishes[1] as f64 / steady,
            all_sent: self.sent.iter().chain(&self.wishes).sum(),
            wrong: self.wrong,
        }
    }
}

fn is_steady(now: Time) -> usize {
    usize::from((STEADY.0..STEADY.1).contains(&now))
}

/// The key of a node.
fn key(id: NodeId) -> SigningKey {
    let mut seed = [5; 32];
    seed[..4].copy_from_slice(&id.to_le_bytes());
    SigningKey::from_bytes(&seed)
}

thread_local! {
    static PUBLIC: RefCell<HashMap<NodeId, PeerId>> = RefCell::default();
}

/// The public key of a node. It is made once, since that is slow.
pub(crate) fn public(id: NodeId) -> PeerId {
    PUBLIC.with_borrow_mut(|known| *known.entry(id).or_insert_with(|| key(id).verifying_key().to_bytes()))
}
