//! Swarm membership: iroh-gossip's HyParView state machine, with a different eviction policy.
//!
//! HyParView evicts a random neighbor when a peer joins a full active view. Under high churn, stable nodes would soon have only short-lived
//! neighbors, and lose each other. So this module picks the victim: first a suspected neighbor, then a newcomer. The oldest neighbors
//! always stay. A node that has lost most of its neighbors sends several high-priority requests at once.
//!
//! Like the [`tracker`](crate::tracker), it touches no socket and no clock.

mod dials;
mod draw;
mod leaves;
mod messages;
#[cfg(test)]
mod tests;
mod weak;

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use iroh_gossip::proto::{
    Config, Event, PeerData, PeerIdentity,
    topic::{InEvent, OutEvent, State},
};
use rand::{SeedableRng, rngs::StdRng, seq::IndexedRandom};

use self::{
    dials::Stability,
    draw::{Steered, draw},
    messages::{Priority, SwarmMessage},
    weak::Weakness,
};
use super::timers;
use crate::base::platform::time::Instant;

pub(crate) use self::{
    leaves::{MAX_LEAVES, Output, Overlay, Role},
    messages::is_join,
};

/// HyParView's size of the active view. Its random walks fill no larger one.
const USUAL_SLOTS: usize = 5;
/// Peers in one list, as in a shuffle.
const LIST_LENGTH: usize = 7;

/// Slots that newcomers may always get. With fewer, they would be poorly connected to the stable nodes.
const NEWCOMER_SLOTS: usize = 2;

/// A peer that refuses a `Neighbor` request lists other peers, one of which is tried at once. That would never end if all views are full,
/// so only this many lists are accepted per `PEER_LIST_WINDOW`.
const MAX_PEER_LISTS: u32 = 5;

/// `Neighbor` messages to one peer per `NEIGHBOR_HANDSHAKE`, unless this node has few neighbors and asks for more.
///
/// An unexpected reply triggers another one, and evicts a neighbor if its receiver has dropped the sender meanwhile. Without a limit, a
/// mass join never converges. A node may also give its last slot away while its own request is under way. It then refuses the answer, and
/// the refused peer asks the next one. Without a limit, a circle of such nodes never stops.
const MAX_NEIGHBOR_MESSAGES: usize = 2;

/// The most peers in `evicted_by`. Only in a small swarm do the same peers evict a node again and again.
const MAX_EVICTORS: usize = 8;

/// A node as a member of one topic's swarm.
#[derive(Debug)]
pub struct Swarm<P> {
    state: State<P, Steered>,
    /// What the state machine draws next, if that is decided here: see [`Steered`].
    next: Arc<AtomicU64>,
    rng: StdRng,
    slots: usize,
    /// The neighbors in the state machine's order.
    neighbors: Vec<Neighbor<P>>,
    /// Peers to which `Neighbor` was sent lately.
    asked: Vec<NeighborRequest<P>>,
    /// The peers that have evicted this node since it last lost a neighbor in another way, the latest last.
    evicted_by: Vec<P>,
    /// Lists of peers that came from nodes that are no neighbors, and since when they are counted.
    lists: (u32, Option<Instant>),
    stability: Stability,
    weakness: Weakness<P>,
    /// How to reach this node.
    data: PeerData,
}

#[derive(Debug)]
struct Neighbor<P> {
    peer: P,
    since: Instant,
    data: Option<PeerData>,
    /// Whether the failure detector suspects it.
    is_suspected: bool,
}

#[derive(Debug)]
struct NeighborRequest<P> {
    peer: P,
    at: Instant,
    /// Whether the state machine may still wait for an answer.
    waits: bool,
}

impl<P: PeerIdentity> Swarm<P> {
    /// A node without neighbors. `data` tells others how to reach it. `seed` decides the random choices.
    pub fn new(me: P, data: PeerData, config: Config, seed: [u8; 32]) -> Self {
        let mut rng = StdRng::from_seed(seed);
        let next = Arc::new(AtomicU64::new(0));
        let steered = Steered { rng: StdRng::from_rng(&mut rng), next: next.clone() };
        let slots = config.membership.active_view_capacity;
        Self {
            state: State::with_rng(me, Some(data.clone()), config, steered),
            next,
            rng,
            slots,
            neighbors: Vec::new(),
            asked: Vec::new(),
            evicted_by: Vec::new(),
            lists: (0, None),
            stability: Stability::default(),
            weakness: Weakness::default(),
            data,
        }
    }

    /// Passes an event to the state machine, and returns its outputs.
    pub fn handle(&mut self, mut event: InEvent<P>, now: Instant) -> Vec<OutEvent<P>> {
        self.forget_old_requests(now);
        let mut received = match &event {
            InEvent::RecvMessage(_, message) => SwarmMessage::decode(message),
            _ => None,
        };
        if let InEvent::UpdatePeerData(data) = &event {
            self.data = data.clone();
        }
        self.note_loss(&event, received.as_ref());
        // Only the joins of ordinary members are forwarded.
        if let Some(SwarmMessage::ForwardJoin { peer: (peer, _), .. }) = &received {
            self.weakness.note_peer(*peer, false);
        }

        let is_list = matches!(received, Some(SwarmMessage::ShuffleReply { .. }));
        let mut replying_to = None;
        let mut sender = None;
        if let InEvent::RecvMessage(from, encoded) = &mut event
            && let Some(message) = &mut received
        {
            let was_neighbor = self.is_neighbor(from);
            sender = Some((*from, was_neighbor, message.sender_data()));
            if self.times_asked(from) >= MAX_NEIGHBOR_MESSAGES {
                message.set_priority(Priority::Low, encoded);
            }
            if was_neighbor {
                replying_to = matches!(message, SwarmMessage::Neighbor { .. }).then_some(*from);
            } else if is_list && !self.admit_peer_list(now) {
                return vec![OutEvent::DisconnectPeer(*from)];
            } else if !self.has_room() && message.is_urgent() {
                let index = self.choose_victim(now);
                self.next.store(draw(index, self.neighbors.len()), Ordering::Relaxed);
            }
        }

        let mut outputs = self.step_sparingly(event, received.as_ref(), now);
        self.next.store(0, Ordering::Relaxed);
        outputs.retain(|output| self.note(output, replying_to, now));

        self.stop_waiting_for_neighbors(now);
        if self.has_few_neighbors() {
            self.refill_active_view(&mut outputs, now);
        }
        if let Some(neighbor) = replying_to {
            lower_priority_to(neighbor, &mut outputs);
        }

        if let Some((peer, _, Some(data))) = &sender
            && let Some(neighbor) = self.neighbors.iter_mut().find(|it| it.peer == *peer)
        {
            neighbor.data = Some(data.clone());
        }
        match sender.filter(|(peer, ..)| self.slots > USUAL_SLOTS && self.is_neighbor(peer)) {
            Some((peer, false, _)) => outputs.extend(self.introduce(peer)),
            Some((peer, true, _)) if is_list && !self.is_settled(now) => {
                outputs.extend(self.request_neighbors(peer, self.slots, now))
            }
            _ => {}
        }
        outputs
    }

    /// With so few neighbors, the next ones to be killed may be all of them.
    fn has_few_neighbors(&self) -> bool {
        self.neighbors.len() <= self.slots.min(USUAL_SLOTS) / 2
    }

    /// Names the other neighbors to a new one. So any two members with a common neighbor and a free slot meet.
    fn introduce(&self, new: P) -> Vec<OutEvent<P>> {
        let others: Vec<_> =
            self.neighbors.iter().filter(|it| it.peer != new).map(|it| (it.peer, it.data.clone())).collect();
        others
            .chunks(LIST_LENGTH)
            .filter_map(|list| SwarmMessage::ShuffleReply { peers: list.to_vec() }.encode())
            .map(|list| OutEvent::SendMessage(new, list))
            .collect()
    }

    /// Asks known peers to fill the view up to `size`. The state machine asks one for each list that it gets, here from `sender`.
    fn request_neighbors(&mut self, sender: P, size: usize, now: Instant) -> Vec<OutEvent<P>> {
        let lists =
            (self.neighbors.len()..size).filter_map(|_| SwarmMessage::ShuffleReply { peers: Vec::new() }.encode());
        let mut outputs: Vec<_> = lists.flat_map(|list| self.step(InEvent::RecvMessage(sender, list), now)).collect();
        outputs.retain(|output| !matches!(output, OutEvent::DisconnectPeer(_)) && self.note(output, None, now));
        outputs
    }

    fn step(&mut self, event: InEvent<P>, now: Instant) -> Vec<OutEvent<P>> {
        self.state.handle(event, now).collect()
    }

    /// Tracks an output, and returns whether to execute it. `replying_to` is a neighbor that has just sent `Neighbor`.
    fn note(&mut self, output: &OutEvent<P>, replying_to: Option<P>, now: Instant) -> bool {
        match output {
            OutEvent::EmitEvent(Event::NeighborUp(peer)) => {
                self.neighbors.push(Neighbor { peer: *peer, since: now, data: None, is_suspected: false });
            }
            OutEvent::EmitEvent(Event::NeighborDown(peer)) => {
                // The same order as in the state machine.
                let index = self.neighbors.iter().position(|neighbor| neighbor.peer == *peer);
                index.map(|index| self.neighbors.swap_remove(index));
                self.weakness.note_lost_neighbor(peer);
            }
            OutEvent::SendMessage(to, message) if self.spares_weak_link(*to, message, now) => return false,
            OutEvent::SendMessage(to, message)
                if matches!(SwarmMessage::decode(message), Some(SwarmMessage::Neighbor { .. })) =>
            {
                let before = self.times_asked(to);
                self.asked.push(NeighborRequest { peer: *to, at: now, waits: true });
                return replying_to != Some(*to) || before < MAX_NEIGHBOR_MESSAGES;
            }
            _ => {}
        }
        true
    }

    /// Sends high-priority `Neighbor` requests for all free slots but one. The state machine alone would send a single request.
    fn refill_active_view(&mut self, outputs: &mut Vec<OutEvent<P>>, now: Instant) {
        let lost = outputs.iter().find_map(|output| match output {
            OutEvent::EmitEvent(Event::NeighborDown(peer)) => Some(*peer),
            _ => None,
        });
        if let Some(lost) = lost {
            outputs.extend(self.request_neighbors(lost, self.slots.min(USUAL_SLOTS) - 1, now));
        }
        for output in outputs {
            // A peer that has evicted this node is full. It would evict another node, which may have as few neighbors and do the same.
            if let OutEvent::SendMessage(to, encoded) = output
                && !self.evicted_by.contains(to)
                && let Some(mut message) = SwarmMessage::decode(encoded)
            {
                message.set_priority(Priority::High, encoded);
            }
        }
    }

    /// Updates `evicted_by` if this event ends a neighborhood.
    fn note_loss(&mut self, event: &InEvent<P>, received: Option<&SwarmMessage<P>>) {
        let (peer, is_eviction) = match (event, received) {
            (InEvent::RecvMessage(peer, _), Some(SwarmMessage::Disconnect { is_alive, .. })) => (peer, *is_alive),
            (InEvent::PeerDisconnected(peer), _) => (peer, false),
            _ => return,
        };
        if self.is_neighbor(peer) {
            self.evicted_by.retain(|other| is_eviction && other != peer);
            self.evicted_by.extend(is_eviction.then_some(*peer));
            self.evicted_by.drain(..self.evicted_by.len().saturating_sub(MAX_EVICTORS));
        }
    }

    /// iroh-gossip 0.101 expects an answer from each peer to which it sends `Neighbor`, even if that was an answer itself, or if the two
    /// were neighbors before (`send_neighbor` in `proto/hyparview.rs`). It reserves a slot for each of these peers, so soon it would
    /// replace no neighbor that it loses.
    fn stop_waiting_for_neighbors(&mut self, now: Instant) {
        for at in 0..self.asked.len() {
            if self.asked[at].waits && self.is_neighbor(&self.asked[at].peer) {
                self.asked[at].waits = false;
                self.stop_waiting(self.asked[at].peer, now);
            }
        }
    }

    fn forget_old_requests(&mut self, now: Instant) {
        while self
            .asked
            .first()
            .is_some_and(|asked| now.saturating_duration_since(asked.at) >= timers::NEIGHBOR_HANDSHAKE)
        {
            let asked = self.asked.remove(0);
            if asked.waits {
                self.stop_waiting(asked.peer, now);
            }
        }
    }

    /// Another `Neighbor` from a neighbor makes the state machine stop waiting, and has no other effect.
    fn stop_waiting(&mut self, peer: P, now: Instant) {
        let answer = SwarmMessage::Neighbor { priority: Priority::Low, data: None };
        let event = match answer.encode() {
            Some(answer) if self.is_neighbor(&peer) => InEvent::RecvMessage(peer, answer),
            _ => InEvent::PeerDisconnected(peer),
        };
        // If it did not wait, it would answer, and wait from then on.
        if !self.step(event.clone(), now).is_empty() {
            self.step(event, now);
        }
    }

    fn admit_peer_list(&mut self, now: Instant) -> bool {
        let (count, since) = &mut self.lists;
        if since.is_none_or(|since| now.saturating_duration_since(since) >= timers::PEER_LIST_WINDOW) {
            *count = 0;
            *since = Some(now);
        }
        *count += 1;
        *count <= MAX_PEER_LISTS
    }

    fn times_asked(&self, peer: &P) -> usize {
        self.asked.iter().filter(|asked| asked.peer == *peer).count()
    }

    fn is_neighbor(&self, peer: &P) -> bool {
        self.neighbors.iter().any(|neighbor| neighbor.peer == *peer)
    }

    /// Records whether the failure detector suspects a neighbor.
    pub fn set_silent(&mut self, peer: &P, is_suspected: bool) {
        if let Some(neighbor) = self.neighbors.iter_mut().find(|neighbor| neighbor.peer == *peer) {
            neighbor.is_suspected = is_suspected;
        }
    }

    /// Whether the active view has a free slot.
    pub fn has_room(&self) -> bool {
        self.neighbors.len() < self.slots
    }

    /// The index of the neighbor to evict.
    fn choose_victim(&mut self, now: Instant) -> usize {
        let all = || self.neighbors.iter().enumerate();
        let silent: Vec<usize> = all().filter(|(_, it)| it.is_suspected).map(|(index, _)| index).collect();
        let is_new = |index: &usize| now.saturating_duration_since(self.neighbors[*index].since) < timers::NEWCOMER_AGE;
        let mut by_age: Vec<usize> = (0..self.neighbors.len()).collect();
        // A weak member needs seconds for a new neighbor, so it counts as the oldest.
        by_age
            .sort_by_key(|index| (!self.weakness.is_peer(&self.neighbors[*index].peer), self.neighbors[*index].since));
        // The older half always stays, or an early mass join would separate the first members. If all but one stayed, a few nodes would
        // displace each other forever.
        let (new, old): (Vec<usize>, Vec<usize>) = by_age.into_iter().skip(self.slots / 2).partition(is_new);
        let candidates = match () {
            () if !silent.is_empty() => &silent,
            () if new.len() >= NEWCOMER_SLOTS || old.is_empty() => &new,
            () => &old,
        };
        candidates.choose(&mut self.rng).copied().unwrap_or_default()
    }
}

/// A reply has the priority of its request, and a peer cannot tell a late reply from a request. Two neighbors would pass a high priority
/// back and forth, and after each eviction of one of them it would evict another node.
fn lower_priority_to<P: PeerIdentity>(neighbor: P, outputs: &mut [OutEvent<P>]) {
    for output in outputs {
        if let OutEvent::SendMessage(to, encoded) = output
            && *to == neighbor
            && let Some(mut message) = SwarmMessage::decode(encoded)
        {
            message.set_priority(Priority::Low, encoded);
        }
    }
}
