//! Broadcast over a node's neighbors: PlumTree (Leitão, Pereira and Rodrigues, 2007), in the protocol of iroh-gossip 0.101.
//!
//! A message is sent whole to the *eager* neighbors and announced to the *lazy* ones. A duplicate makes its link lazy (prune), and a
//! message that was announced and does not come makes its link eager (graft). So the eager links become a spanning tree.
//!
//! On a v2 topic, neighbors that both can do so add two things:
//!
//! - **A tree for each author.** It follows the quickest paths from that author. In a shared tree, authors that publish at the same time
//!   prune each other's links, and most messages wait for a graft.
//! - **Pushed payloads.** A detached payload of medium size travels behind its envelope, which saves fetching it at each hop.
//!
//! Like the [`tracker`](crate::tracker), it touches no socket and no clock.
#![cfg_attr(not(any(feature = "simulation", feature = "fuzzing")), allow(unreachable_pub))]

mod message;
mod missing;
mod seen;
#[cfg(test)]
mod tests;

use std::{num::NonZeroUsize, time::Duration};

use bytes::Bytes;
use lru::LruCache;

use self::{
    message::{Id, Root},
    missing::Missing,
    seen::Seen,
};
use crate::{gossip::timers, wire::v2::Envelope};

pub use self::message::{Gossip, MAX_PUSH, Message, Scope};

/// The trees of further authors are forgotten, and begin again with all links eager.
const MAX_TREES: NonZeroUsize = NonZeroUsize::new(4096).unwrap();
/// Bytes of an announcement at most, and of a list without any.
const ANNOUNCEMENT: usize = 32 + 3;
const LIST: usize = 1 + 1 + 3 + 1;

/// An output of the state machine.
#[derive(Debug, PartialEq, Eq)]
pub enum Output<P> {
    /// Send this to a peer.
    Send(P, Message),
    /// A new message has come from this peer. A pushed payload follows the envelope in its content.
    Deliver(P, Gossip),
}

/// One node's part of the broadcast on one topic.
#[derive(Debug)]
pub struct Plumtree<P> {
    neighbors: Vec<Neighbor<P>>,
    /// `None` on a topic whose messages are no envelopes.
    trees: Option<LruCache<Root, Tree>>,
    /// The largest payload that this node takes.
    max_push: u32,
    seen: Seen,
    missing: Missing<P>,
    announce_at: Option<Duration>,
    per_list: usize,
}

#[derive(Debug)]
struct Neighbor<P> {
    peer: P,
    /// Its bit in the sets of a [`Tree`].
    bit: u64,
    /// The largest payload that it takes. `None` if it knows the shared tree alone.
    max_push: Option<u32>,
    /// Whether it is lazy in the shared tree.
    is_lazy: bool,
    announcements: Vec<(Id, u16)>,
}

/// This node's links in one author's tree, as sets of neighbors.
#[derive(Debug, Default)]
struct Tree {
    /// Those that have pruned this node.
    lazy: u64,
    /// Those that got a message of it before, and so have had a chance to prune.
    used: u64,
    /// Those that this node has pruned, and the one that it must not prune. Otherwise two neighbors that take turns at being first would
    /// both be pruned.
    pruned: u64,
    parent: u64,
}

impl<P: Copy + Eq> Plumtree<P> {
    /// A node without neighbors, whose peers read frames of `max_message_size` bytes.
    pub fn new(is_v2: bool, max_message_size: usize) -> Self {
        let duplicate_period = if is_v2 { timers::V2_DUPLICATE_PERIOD } else { timers::DUPLICATE_PERIOD };
        Self {
            neighbors: Vec::new(),
            trees: is_v2.then(|| LruCache::sparse(MAX_TREES)),
            max_push: 0,
            seen: Seen::new(duplicate_period),
            missing: Missing::new(),
            announce_at: None,
            per_list: (max_message_size.saturating_sub(LIST) / ANNOUNCEMENT).max(1),
        }
    }

    /// From now on this node takes pushed payloads of up to this many bytes.
    pub fn set_max_push(&mut self, bytes: usize, out: &mut Vec<Output<P>>) {
        self.max_push = bytes.min(MAX_PUSH) as u32;
        let capable = self.neighbors.iter().filter(|neighbor| neighbor.max_push.is_some());
        out.extend(capable.map(|neighbor| Output::Send(neighbor.peer, Message::Capabilities(self.max_push))));
    }

    /// A peer has become a neighbor. It is eager in every tree.
    pub fn neighbor_up(&mut self, peer: P, out: &mut Vec<Output<P>>) {
        self.neighbor_down(peer);
        let taken = self.neighbors.iter().fold(0, |taken, neighbor| taken | neighbor.bit);
        let bit = 1u64.checked_shl(u64::trailing_ones(taken)).unwrap_or(0);
        self.neighbors.push(Neighbor { peer, bit, max_push: None, is_lazy: false, announcements: Vec::new() });
        out.extend(self.trees.is_some().then(|| Output::Send(peer, Message::IHave(Vec::new()))));
    }

    /// A peer is no neighbor anymore.
    pub fn neighbor_down(&mut self, peer: P) {
        let Some(index) = self.neighbors.iter().position(|neighbor| neighbor.peer == peer) else { return };
        let others = !self.neighbors.remove(index).bit;
        for (_, Tree { lazy, used, pruned, parent }) in self.trees.iter_mut().flatten() {
            for set in [lazy, used, pruned, parent] {
                *set &= others;
            }
        }
        self.missing.forget(peer);
    }

    /// Publishes to the whole swarm. On a v2 topic, its payload may follow a detached envelope.
    pub fn broadcast(&mut self, now: Duration, content: Bytes, out: &mut Vec<Output<P>>) {
        let announced = if self.trees.is_some() { Envelope::without_payload(&content) } else { content.clone() };
        let gossip = Gossip { id: blake3::hash(&announced).into(), content: announced, scope: Scope::Swarm(0) };
        self.forward(now, None, false, gossip, &content, out);
    }

    /// Publishes to the neighbors alone.
    pub fn broadcast_neighbors(&self, content: Bytes, out: &mut Vec<Output<P>>) {
        let gossip = Message::Gossip(Gossip { id: blake3::hash(&content).into(), content, scope: Scope::Neighbors });
        out.extend(self.neighbors.iter().map(|neighbor| Output::Send(neighbor.peer, gossip.clone())));
    }

    /// Handles a message of a peer.
    pub fn receive(&mut self, now: Duration, from: P, message: Message, out: &mut Vec<Output<P>>) {
        self.expire(now);

        let neighbor = self.neighbors.iter_mut().find(|neighbor| neighbor.peer == from);
        match (message, neighbor, &mut self.trees) {
            (Message::Gossip(gossip), ..) => self.take(now, from, gossip.content.clone(), gossip, out),
            (Message::Push(gossip), _, Some(_)) => {
                self.take(now, from, Envelope::without_payload(&gossip.content), gossip, out);
            }
            // A leaf that takes no messages is no neighbor here, and still pushes its payloads.
            (Message::IHave(list), neighbor, Some(_)) if list.is_empty() => {
                if let Some(neighbor) = neighbor {
                    neighbor.max_push.get_or_insert(0);
                }
                out.push(Output::Send(from, Message::Capabilities(self.max_push)));
            }
            (Message::IHave(list), ..) => {
                let unseen = list.into_iter().filter(|(id, _)| !self.seen.contains(id));
                for (id, round) in unseen {
                    self.missing.announced(now, id, from, round);
                }
            }
            (Message::Graft(id, _), neighbor, trees) => {
                let wanted = id.and_then(|id| self.seen.get(&id));
                if let Some(neighbor) = neighbor {
                    neighbor.is_lazy = false;
                    let tree = wanted.and_then(|wanted| trees.as_mut()?.get_mut(&root(&wanted.content)?));
                    if let Some(tree) = tree {
                        tree.lazy &= !neighbor.bit;
                    }
                }
                // Without its payload: fetching it has flow control, and grafts have none.
                if let Some(wanted) = wanted {
                    out.push(Output::Send(from, Message::Gossip(wanted.clone())));
                }
            }
            (Message::Prune, Some(neighbor), _) => neighbor.is_lazy = true,
            (Message::PruneAuthor(root), Some(neighbor), Some(trees)) => {
                if let Some(tree) = trees.get_mut(&root) {
                    tree.lazy |= neighbor.bit;
                }
            }
            (Message::Capabilities(max_push), Some(neighbor), Some(_)) => {
                neighbor.max_push = Some(max_push.min(MAX_PUSH as u32));
            }
            _ => {}
        }
    }

    /// Whether a message would be dropped as a duplicate.
    #[cfg(feature = "net")]
    pub(super) fn has_seen(&self, message: &Message) -> bool {
        message.swarm_id().is_some_and(|id| self.seen.contains(id))
    }

    /// When [`Plumtree::handle_timeout`] is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.announce_at.into_iter().chain(self.missing.deadline()).min()
    }

    /// Sends the announcements and grafts that are due.
    pub fn handle_timeout(&mut self, now: Duration, out: &mut Vec<Output<P>>) {
        if self.announce_at.take_if(|at| *at <= now).is_some() {
            for Neighbor { peer, announcements, .. } in &mut self.neighbors {
                let lists = std::mem::take(announcements);
                out.extend(lists.chunks(self.per_list).map(|list| Output::Send(*peer, Message::IHave(list.to_vec()))));
            }
        }

        while let Some((peer, id, round)) = self.missing.next_due(now) {
            if let Some(neighbor) = self.neighbors.iter_mut().find(|neighbor| neighbor.peer == peer) {
                neighbor.is_lazy = false;
            }
            out.push(Output::Send(peer, Message::Graft(Some(id), round)));
        }
    }

    /// Forgets old messages. Each message does that too, so it only frees the memory of a topic that has become quiet.
    pub fn expire(&mut self, now: Duration) {
        self.seen.expire(now);
    }

    /// `announced`: the content without a pushed payload.
    fn take(&mut self, now: Duration, from: P, announced: Bytes, gossip: Gossip, out: &mut Vec<Output<P>>) {
        let is_duplicate = self.seen.contains(&gossip.id);
        if !is_duplicate && blake3::hash(&announced) != gossip.id {
            return;
        }
        self.missing.note_payload(now, gossip.content.len() - announced.len());
        let Scope::Swarm(round) = gossip.scope else { return out.push(Output::Deliver(from, gossip)) };

        let neighbor = self.neighbors.iter_mut().find(|neighbor| neighbor.peer == from);
        let bit = neighbor.as_ref().map_or(0, |neighbor| neighbor.bit);
        let tree = tree_of(&mut self.trees, &announced);
        if is_duplicate {
            match tree.filter(|_| neighbor.as_ref().is_some_and(|neighbor| neighbor.max_push.is_some())) {
                Some((_, tree)) if tree.parent == bit => {}
                Some((root, tree)) => {
                    tree.pruned |= bit;
                    out.push(Output::Send(from, Message::PruneAuthor(root)));
                }
                None => {
                    if let Some(neighbor) = neighbor {
                        neighbor.is_lazy = true;
                    }
                    out.push(Output::Send(from, Message::Prune));
                }
            }
            return;
        }

        // A pruned link was first, so the tree is broken, often further down as well. A detached envelope would overtake its payload.
        let floods =
            tree.as_ref().is_some_and(|(_, tree)| tree.pruned & bit != 0) && !Envelope::claims_detached(&announced);
        let was_grafted = self.missing.arrived(now, &gossip.id, from);
        if let Some((_, tree)) = tree.filter(|(_, tree)| was_grafted || tree.pruned & bit == 0) {
            tree.parent = bit;
            tree.pruned &= !bit;
        }

        let next = Gossip { id: gossip.id, content: announced, scope: Scope::Swarm(round.saturating_add(1)) };
        self.forward(now, Some(from), floods, next.clone(), &gossip.content, out);
        out.push(Output::Deliver(from, Gossip { content: gossip.content, ..next }));
    }

    /// Sends or announces a message to all neighbors but the one that it came from. `whole`: its content with a pushed payload.
    /// `floods`: the lazy links of its author's tree get it too, which saves a graft at each hop.
    fn forward(
        &mut self,
        now: Duration,
        from: Option<P>,
        floods: bool,
        gossip: Gossip,
        whole: &Bytes,
        out: &mut Vec<Output<P>>,
    ) {
        let Scope::Swarm(round) = gossip.scope else { return };
        let payload = whole.len() - gossip.content.len();
        let mut tree = tree_of(&mut self.trees, &gossip.content).map(|(_, tree)| tree);

        // The eager neighbors may all have gone. If the author only announced its message, it could close before a graft comes.
        if let Some(tree) = tree.as_mut().filter(|_| from.is_none())
            && self.neighbors.iter().all(|neighbor| tree.lazy & neighbor.bit != 0)
        {
            tree.lazy = 0;
        }

        for neighbor in self.neighbors.iter_mut().filter(|neighbor| Some(neighbor.peer) != from) {
            let (is_lazy, pushes) = match (&mut tree, neighbor.max_push) {
                (Some(tree), Some(max_push)) => {
                    // An author's first message crosses every link, mostly as a duplicate.
                    let is_needed = from.is_none() || tree.used & neighbor.bit != 0;
                    tree.used |= neighbor.bit;
                    let is_lazy = tree.lazy & neighbor.bit != 0 && !floods;
                    (is_lazy, is_needed && (1..=max_push as usize).contains(&payload))
                }
                _ => (neighbor.is_lazy, false),
            };

            if is_lazy {
                neighbor.announcements.push((gossip.id, round));
                self.announce_at.get_or_insert(now + timers::ANNOUNCE_INTERVAL);
            } else if pushes {
                out.push(Output::Send(neighbor.peer, Message::Push(Gossip { content: whole.clone(), ..gossip })));
            } else {
                out.push(Output::Send(neighbor.peer, Message::Gossip(gossip.clone())));
            }
        }

        self.seen.add(now, gossip);
    }
}

impl Message {
    /// The id that a message to the swarm claims.
    #[cfg(feature = "net")]
    pub(super) fn swarm_id(&self) -> Option<&Id> {
        match self {
            Self::Gossip(it) | Self::Push(it) if it.scope != Scope::Neighbors => Some(&it.id),
            _ => None,
        }
    }

    /// The same without a pushed payload.
    pub fn without_payload(self) -> Self {
        match self {
            Self::Push(it) => Self::Gossip(Gossip { content: Envelope::without_payload(&it.content), ..it }),
            other => other,
        }
    }
}

fn root(content: &[u8]) -> Option<Root> {
    Envelope::claimed_author(content)?.first_chunk().copied()
}

fn tree_of<'a>(trees: &'a mut Option<LruCache<Root, Tree>>, content: &[u8]) -> Option<(Root, &'a mut Tree)> {
    let root = root(content)?;
    Some((root, trees.as_mut()?.get_or_insert_mut(root, Tree::default)))
}
