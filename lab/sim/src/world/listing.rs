//! Who is there: the member lists, and the cards that go from neighbor to neighbor.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use dtt_core::lab::{
    Card,
    members::{Members, Output},
};
use iroh_gossip::proto::{Command, topic::InEvent};
use rand::RngExt;

use super::{Event, World};
use crate::{
    listing::public,
    network::{NodeId, SILENCE_LIMIT},
    queue::{SECOND, Time},
};

/// A connection sends something at least this often: `HEARTBEAT_INTERVAL` in iroh.
const HEARTBEAT: Time = 5 * SECOND;
/// A connection that is of no use to gossip ends after this time: `MAX_UNUSED_SWEEPS` in `peers/connections.rs`.
const UNUSED: Time = 12 * SECOND;
/// A member's last card has so long to get to its neighbors before it closes its connections.
const FAREWELL: Time = SECOND / 4;

/// What happens to a member list.
#[derive(Debug)]
pub(super) enum List {
    Wake { id: NodeId, at: Time },
    Ask { from: NodeId, to: NodeId, life: u64, wanted: Duration },
    Cards { from: NodeId, to: NodeId, life: u64, cards: Vec<(Arc<Card>, Bytes)> },
    Unused { id: NodeId, life: u64, peer: NodeId },
    Close,
    Closed(NodeId),
    Die,
}

impl World<'_> {
    pub(super) fn list_event(&mut self, event: List) {
        match event {
            List::Wake { id, at } => {
                let listing = self.nodes[id as usize].as_mut().and_then(|node| node.listing.as_mut());
                if listing.is_some_and(|listing| listing.wakes.take_if(|wakes| *wakes == at).is_some()) {
                    self.list(id, |members, now| {
                        if members.next_deadline().is_some_and(|at| at <= now) {
                            members.handle_timeout(now);
                        }
                    });
                }
            }
            List::Ask { from, to, life, wanted } if self.life(from) == life && self.answers(from, to) => {
                let reading =
                    self.nodes[to as usize].as_ref().and_then(|node| node.listing.as_ref()?.readers.get(&from));
                match reading.copied() {
                    Some(reading) => drop(self.list(to, |members, now| members.goes_on_reading(now, reading, wanted))),
                    None => self.begin_to_read(from, to, wanted),
                }
            }
            List::Cards { from, to, life, cards } if self.life(to) == life => {
                self.list(to, |members, now| {
                    for (card, bytes) in cards {
                        members.take_signed(now, public(from), card, bytes);
                    }
                });
            }
            List::Unused { id, life, peer } if self.life(id) == life => self.end_reading(id, peer),
            List::Ask { .. } | List::Cards { .. } | List::Unused { .. } => {}
            List::Close => {
                let id = self.last_node();
                self.lists.changed(self.queue.now(), self.running - 1, Some(id));
                self.list(id, Members::leave);
                self.queue.after(FAREWELL, Event::List(Box::new(List::Closed(id))));
            }
            List::Closed(id) => {
                self.gossip(id, InEvent::Command(Command::Quit), None);
                self.end(id, true);
            }
            List::Die => self.end(self.last_node(), false),
        }
    }

    fn last_node(&self) -> NodeId {
        self.nodes.iter().rposition(Option::is_some).expect("somebody runs") as NodeId
    }

    fn begin_to_read(&mut self, reader: NodeId, at: NodeId, wanted: Duration) {
        let number = self.list(at, |members, now| members.begins_to_read(now, public(reader), wanted));
        let listing = self.nodes[at as usize].as_mut().and_then(|node| node.listing.as_mut());
        if let Some((number, listing)) = number.zip(listing) {
            listing.readers.insert(reader, number);
            self.list(at, |_, _| ());
        }
    }

    /// Two nodes are neighbors now, or no longer.
    pub(super) fn list_neighbor(&mut self, id: NodeId, peer: NodeId, is_up: bool) {
        if is_up {
            self.list(id, |members, now| members.neighbor_up(now, public(peer)));
        } else if self.list(id, |members, now| members.neighbor_down(now, &public(peer))).is_some() {
            let unused = List::Unused { id, life: self.life(id), peer };
            self.queue.after(UNUSED, Event::List(Box::new(unused)));
        }
    }

    /// A connection between nodes that are no neighbors ends after a while, and with it what one reads of the other.
    fn end_reading(&mut self, id: NodeId, reader: NodeId) {
        let Some(node) = self.nodes[id as usize].as_mut().filter(|node| !node.neighbors.contains(&reader)) else {
            return;
        };
        if let Some(listing) = &mut node.listing
            && let Some(reading) = listing.readers.remove(&reader)
        {
            listing.members.stops_reading(reading);
        }
    }

    /// The program of a node wants the list.
    pub(super) fn watch(&mut self, id: NodeId) {
        self.lists.watches(id);
        self.list(id, Members::watch);
    }

    /// A process was killed. While lists are wanted, nodes listen whether their neighbors still answer.
    pub(super) fn list_killed(&mut self, id: NodeId, neighbors: &[(NodeId, u64)]) {
        let now = Duration::from_nanos(self.queue.now()) + Duration::from_secs(1);
        for (at, connection) in neighbors {
            let listing = self.nodes[*at as usize].as_ref().and_then(|node| node.listing.as_ref());
            if listing.is_some_and(|listing| listing.members.is_wanted(now)) {
                let noticed = self.rng.random_range(0..HEARTBEAT) + SILENCE_LIMIT;
                self.queue.after(noticed, Event::Silent { at: *at, peer: id, connection: *connection });
            }
        }
    }

    /// Calls the state machine of a node's member list, if there is one, and carries out what comes out.
    fn list<T>(&mut self, id: NodeId, call: impl FnOnce(&mut Members, Duration) -> T) -> Option<T> {
        let time = self.queue.now();
        // Zero means never.
        let now = Duration::from_nanos(time) + Duration::from_secs(1);
        let node = self.nodes[id as usize].as_mut()?;
        let (life, listing) = (node.life, node.listing.as_mut()?);
        let result = call(&mut listing.members, now);
        while let Some(output) = listing.members.next_output() {
            match output {
                Output::Ask(peer, wanted) => {
                    let to = self.lists.node(&peer);
                    self.lists.asks(time);
                    let ask = List::Ask { from: id, to, life, wanted };
                    self.queue.after(self.network.latency(id, to), Event::List(Box::new(ask)));
                }
                Output::Joined(_) => self.lists.told(time, id, true),
                Output::Left(member) => {
                    self.lists.told(time, id, false);
                    self.left.push(self.lists.node(&member.id));
                }
                Output::Changed(_) => {}
            }
        }
        let mut next = listing.members.next_deadline();
        let mut batches = Vec::new();
        listing.readers.retain(|reader, number| {
            let mut batch = Vec::new();
            let later = loop {
                match listing.members.next_cards(now, *number) {
                    Some((cards, later)) if cards.is_empty() => break Some(later),
                    Some((cards, _)) => batch.extend(cards.into_iter().map(|card| self.lists.open(time, card))),
                    None => break None,
                }
            };
            if !batch.is_empty() {
                batches.push((*reader, batch));
            }
            next = next.into_iter().chain(later).min();
            later.is_some()
        });
        let at = next.map(|at| (at.as_nanos() as Time).saturating_sub(SECOND).max(time));
        if let Some(at) = at.filter(|at| listing.wakes.is_none_or(|wakes| *at < wakes)) {
            listing.wakes = Some(at);
            self.queue.at(at, Event::List(Box::new(List::Wake { id, at })));
        }
        for (to, cards) in batches {
            let life = self.life(to);
            let cards = List::Cards { from: id, to, life, cards };
            self.queue.after(self.network.latency(id, to), Event::List(Box::new(cards)));
        }
        for id in std::mem::take(&mut self.left) {
            let listing = self.nodes[id as usize].as_ref().and_then(|node| node.listing.as_ref());
            self.lists.wrong += u64::from(listing.is_some_and(|listing| !listing.members.has_left()));
        }
        Some(result)
    }
}
