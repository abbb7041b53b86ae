//! One node's place in a topic's swarm: iroh-gossip's state machine, and who keeps a place among its neighbors.
//!
//! The state machine has room for a few neighbors. Each newcomer takes a place, and the state machine draws at random who has to
//! go. Where processes are killed and started again and again, nodes that stay would soon have nobody but newcomers for neighbors, and
//! lose each other. So this module draws in its place: who answers nothing goes first, then a newcomer, if there are some. Those that have
//! stood longest stay. Who has lost most neighbors asks several nodes at once, and these make room.
//!
//! Like the [`tracker`](crate::tracker), it touches no socket and no clock.

mod dials;
mod draw;
mod messages;
#[cfg(test)]
mod tests;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use iroh_gossip::proto::{
    Config, Event, PeerData, PeerIdentity,
    topic::{InEvent, OutEvent, State},
};
use rand::{SeedableRng, rngs::StdRng, seq::IndexedRandom};
use tokio::time::Instant;

use self::{
    dials::Refusals,
    draw::{Steered, draw},
    messages::{ANSWER, EMPTY_LIST, JOIN, NEIGHBOR, SHUFFLE_REPLY, URGENT, begins_with, message, set_urgent},
};

/// A neighbor of less than this long is a newcomer. Many of them are killed, or go to sleep, within moments.
const PROVEN: Duration = Duration::from_secs(20);
/// Newcomers have at least so many places. With fewer, the nodes that stay would have too few ways to those that come.
const FOR_NEWCOMERS: usize = 2;

/// Whoever refuses to be a neighbor names other peers. The node asks one of them at once, and so on. Where nobody has room, it would never
/// stop, so it takes in no more than so many such lists in this time.
const LISTS: u32 = 5;
const LISTS_IN: Duration = Duration::from_secs(10);

/// After this time, two nodes have agreed whether they are neighbors.
const AGREED: Duration = Duration::from_secs(3);
/// Until then, one answers the other so often. Each answer brings about another one, unless it was waited for. If its
/// receiver has dropped the sender meanwhile, it also takes another neighbor's place, which keeps a crowd from ever agreeing.
const ANSWERS: usize = 2;

/// A node as a member of one topic's swarm.
#[derive(Debug)]
pub struct Swarm<P> {
    state: State<P, Steered>,
    /// What the state machine draws next, if that is decided here: see [`Steered`].
    next: Arc<AtomicU64>,
    rng: StdRng,
    places: usize,
    /// The neighbors in the state machine's order.
    neighbors: Vec<Neighbor<P>>,
    /// Peers to which `Neighbor` was sent lately.
    asked: Vec<Asked<P>>,
    /// Lists of peers that came from nodes that are no neighbors, and since when they are counted.
    lists: (u32, Option<Instant>),
    refusals: Refusals<P>,
}

#[derive(Debug)]
struct Neighbor<P> {
    peer: P,
    since: Instant,
    /// Whether it answers nothing, although others do.
    is_suspected: bool,
}

#[derive(Debug)]
struct Asked<P> {
    peer: P,
    at: Instant,
    /// Whether the state machine may still wait for an answer.
    waits: bool,
}

impl<P: PeerIdentity> Swarm<P> {
    /// A node without neighbors. `data` tells others how to reach it. `seed` decides the random choices.
    pub fn new(me: P, data: PeerData, config: Config, seed: [u8; 32]) -> Self {
        let (mut rng, next) = (StdRng::from_seed(seed), Arc::new(AtomicU64::new(0)));
        let steered = Steered { rng: StdRng::from_rng(&mut rng), next: next.clone() };
        let places = config.membership.active_view_capacity;
        Self {
            state: State::with_rng(me, Some(data), config, steered),
            next,
            rng,
            places,
            neighbors: Vec::new(),
            asked: Vec::new(),
            lists: (0, None),
            refusals: Refusals::default(),
        }
    }

    /// Hands an event to the state machine, and returns what it wants.
    pub fn handle(&mut self, mut event: InEvent<P>, now: Instant) -> Vec<OutEvent<P>> {
        self.forget_old_requests(now);
        let mut answers = None;
        if let InEvent::RecvMessage(from, message) = &mut event {
            if self.times_asked(from) >= ANSWERS {
                set_urgent(message, false);
            }
            if self.is_neighbor(from) {
                answers = begins_with(message, &[NEIGHBOR]).then_some(*from);
            } else if begins_with(message, &[SHUFFLE_REPLY]) && !self.takes_a_list(now) {
                return vec![OutEvent::DisconnectPeer(*from)];
            } else if !self.has_room() && begins_with(message, &[JOIN, URGENT]) {
                let place = self.who_goes(now);
                self.next.store(draw(place, self.neighbors.len()), Ordering::Relaxed);
            }
        }
        let mut outputs = self.step_sparingly(event, now);
        self.next.store(0, Ordering::Relaxed);
        outputs.retain(|output| self.note(output, answers, now));
        self.stop_waiting_for_neighbors(now);
        // With so few neighbors, the next ones to be killed may be all of them.
        if self.neighbors.len() <= self.places / 2 {
            self.look_for_more(&mut outputs, now);
        }
        outputs
    }

    fn step(&mut self, event: InEvent<P>, now: Instant) -> Vec<OutEvent<P>> {
        self.state.handle(event, now).collect()
    }

    /// Notes what the state machine wants. Returns whether it is to be done. `answers`: a neighbor that has just sent `Neighbor`.
    fn note(&mut self, output: &OutEvent<P>, answers: Option<P>, now: Instant) -> bool {
        match output {
            OutEvent::EmitEvent(Event::NeighborUp(peer)) => {
                self.neighbors.push(Neighbor { peer: *peer, since: now, is_suspected: false });
            }
            OutEvent::EmitEvent(Event::NeighborDown(peer)) => {
                // As the state machine does it: the last one takes the place.
                let place = self.neighbors.iter().position(|neighbor| neighbor.peer == *peer);
                place.map(|place| self.neighbors.swap_remove(place));
            }
            OutEvent::SendMessage(to, message) if begins_with(message, &[NEIGHBOR]) => {
                let before = self.times_asked(to);
                self.asked.push(Asked { peer: *to, at: now, waits: true });
                return answers != Some(*to) || before < ANSWERS;
            }
            _ => {}
        }
        true
    }

    /// Replaces lost neighbors by more than the one that the state machine asks, up to all places but one. It asks in a way that makes
    /// others let go of a neighbor.
    fn look_for_more(&mut self, outputs: &mut Vec<OutEvent<P>>, now: Instant) {
        let lost = outputs.iter().find_map(|output| match output {
            OutEvent::EmitEvent(Event::NeighborDown(peer)) => Some(*peer),
            _ => None,
        });
        for _ in self.neighbors.len()..self.places - 1 {
            // A list of peers makes the state machine ask one of those that it knows.
            let Some((lost, list)) = lost.zip(message(EMPTY_LIST)) else { break };
            let more = self.step(InEvent::RecvMessage(lost, list), now);
            let more = more.into_iter().filter(|output| !matches!(output, OutEvent::DisconnectPeer(_)));
            outputs.extend(more.filter(|output| self.note(output, None, now)));
        }
        for output in outputs {
            if let OutEvent::SendMessage(_, message) = output {
                set_urgent(message, true);
            }
        }
    }

    /// iroh-gossip 0.101 expects an answer from each peer to which it sends `Neighbor`, even if that was an answer itself, or if the two
    /// were neighbors before (`send_neighbor` in `proto/hyparview.rs`). It keeps a place for each of these peers, so soon it would replace
    /// no neighbor that it loses.
    fn stop_waiting_for_neighbors(&mut self, now: Instant) {
        for at in 0..self.asked.len() {
            if self.asked[at].waits && self.is_neighbor(&self.asked[at].peer) {
                self.asked[at].waits = false;
                self.stop_waiting(self.asked[at].peer, now);
            }
        }
    }

    fn forget_old_requests(&mut self, now: Instant) {
        while self.asked.first().is_some_and(|asked| now.saturating_duration_since(asked.at) >= AGREED) {
            let asked = self.asked.remove(0);
            if asked.waits {
                self.stop_waiting(asked.peer, now);
            }
        }
    }

    /// Another `Neighbor` from a neighbor makes the state machine stop waiting, and has no other effect.
    fn stop_waiting(&mut self, peer: P, now: Instant) {
        let event = match message(ANSWER) {
            Some(answer) if self.is_neighbor(&peer) => InEvent::RecvMessage(peer, answer),
            _ => InEvent::PeerDisconnected(peer),
        };
        // If it did not wait, it would answer, and wait from then on.
        if !self.step(event.clone(), now).is_empty() {
            self.step(event, now);
        }
    }

    fn takes_a_list(&mut self, now: Instant) -> bool {
        let (count, since) = &mut self.lists;
        if since.is_none_or(|since| now.saturating_duration_since(since) >= LISTS_IN) {
            (*count, *since) = (0, Some(now));
        }
        *count += 1;
        *count <= LISTS
    }

    fn times_asked(&self, peer: &P) -> usize {
        self.asked.iter().filter(|asked| asked.peer == *peer).count()
    }

    fn is_neighbor(&self, peer: &P) -> bool {
        self.neighbors.iter().any(|neighbor| neighbor.peer == *peer)
    }

    /// Notes whether a neighbor answers nothing, although others do.
    pub fn set_silent(&mut self, peer: &P, is_suspected: bool) {
        let known = self.neighbors.iter_mut().find(|neighbor| neighbor.peer == *peer);
        known.into_iter().for_each(|neighbor| neighbor.is_suspected = is_suspected);
    }

    /// Whether another neighbor would have a place without taking that of one.
    pub fn has_room(&self) -> bool {
        self.neighbors.len() < self.places
    }

    /// The neighbor that makes room for another one, by its place.
    fn who_goes(&mut self, now: Instant) -> usize {
        let all = || self.neighbors.iter().enumerate();
        let silent: Vec<usize> = all().filter(|(_, it)| it.is_suspected).map(|(place, _)| place).collect();
        let is_new = |place: &usize| now.saturating_duration_since(self.neighbors[*place].since) < PROVEN;
        let mut by_age: Vec<usize> = (0..self.neighbors.len()).collect();
        by_age.sort_by_key(|place| self.neighbors[*place].since);
        // Those that have stood longest always stay. Otherwise a crowd that comes soon after the first members would part them. If all
        // but one stayed, a few nodes would take each other's places forever.
        let (new, old): (Vec<usize>, Vec<usize>) = by_age.into_iter().skip(self.places / 2).partition(is_new);
        let those = match () {
            () if !silent.is_empty() => &silent,
            () if new.len() >= FOR_NEWCOMERS || old.is_empty() => &new,
            () => &old,
        };
        those.choose(&mut self.rng).copied().unwrap_or_default()
    }
}
