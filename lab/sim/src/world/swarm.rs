//! The swarm's part of the simulation: the messages between the gossip layers, and the connections under them.

use std::time::Duration;

use dtt_core::tracker::{Input, JoinReason};
use iroh_gossip::proto::topic::InEvent;
use rand::RngExt;

use super::{Event, World, message_hash};
use crate::{
    conversation::message_number,
    gossip::{self, Emitted, Output},
    ids::peer_id,
    network::{NodeId, SILENCE_LIMIT, Sent},
    node::Packet,
    policy::Rules,
    queue::{SECOND, Time},
};

/// This long after a neighbor was lost, a node of dtt checks whether it is gone: see `is_gone` in `discovery/connector.rs`.
const LEAVES: Time = SECOND / 2;

impl World<'_> {
    /// Hands an event to a node's gossip layer, and carries out what the layer wants. `reason` marks requests to join.
    pub(super) fn gossip(&mut self, id: NodeId, input: impl Into<gossip::Input>, reason: Option<JoinReason>) {
        let now = Duration::from_nanos(self.queue.now());
        let Some(node) = self.nodes.get_mut(id as usize).and_then(Option::as_mut) else { return };
        let life = node.life;
        let mut outputs = std::mem::take(&mut self.outputs);
        node.gossip.handle(input.into(), self.begin.0, now, &mut outputs);
        let mut inputs = false;
        for output in outputs.drain(..) {
            match output {
                Output::Send(to, message) => {
                    // The answer to a merge's request makes the node that asked drop a neighbor, too.
                    let answer = self.answering.filter(|(asker, _)| *asker == to).map(|(_, reason)| reason);
                    self.send(id, to, Packet { message, reason: reason.or(answer), answer: answer.is_some() });
                }
                Output::After(delay, timer) => {
                    self.queue.after(delay.as_nanos() as Time, Event::Gossip(id, life, Box::new(timer)));
                }
                Output::Disconnect(peer) => {
                    if let Some(connection) = self.network.close(id, peer) {
                        // Just after the messages that were sent before.
                        let after = self.network.latency(id, peer) + 1;
                        self.queue.after(after, Event::Gone { at: peer, peer: id, connection, cut: false });
                    }
                }
                Output::Emit(event) => {
                    self.emitted(id, event);
                    inputs = true;
                }
            }
        }
        self.outputs = outputs;
        if inputs {
            self.carry_out(id);
        }
    }

    /// Passes an event of the gossip layer to the policy.
    pub(super) fn emitted(&mut self, id: NodeId, event: Emitted) {
        let node = self.nodes[id as usize].as_mut().expect("it runs");
        let (traits, started) = (node.traits, node.started);
        let input = match event {
            Emitted::NeighborUp(peer) => {
                node.neighbors.push(peer);
                let is_first = node.joined.is_none();
                if is_first {
                    node.joined = Some(self.queue.now());
                    self.measure.join_times.push(self.queue.now() - started);
                }
                self.talk_neighbor(id, peer, true);
                self.list_neighbor(id, peer, true);
                if is_first && self.scenario.watch.is_some_and(|watch| watch.has(id)) {
                    self.watch(id);
                }
                Input::NeighborUp(peer_id(peer))
            }
            Emitted::NeighborDown(peer) => {
                node.neighbors.retain(|known| *known != peer);
                let life = node.life;
                // Who gives its place to another node stays connected, and a dead one that does so was not noticed.
                if self.rules != Rules::Peer && self.network.stale(id, peer).is_none() {
                    self.queue.after(LEAVES, Event::Left { at: id, life, peer });
                }
                self.talk_neighbor(id, peer, false);
                self.list_neighbor(id, peer, false);
                Input::NeighborDown(peer_id(peer))
            }
            Emitted::Received(from, content) => {
                if self.scenario.loss > 0.0 && self.rng.random_bool(self.scenario.loss) {
                    return;
                }
                let number = message_number(&content);
                self.measure.delivered += u64::from(started <= self.said[number as usize].at);
                if !self.hear(id, from, number) {
                    return;
                }
                Input::Received(message_hash(number))
            }
        };
        let now = self.now_of(traits);
        self.nodes[id as usize].as_mut().expect("it runs").policy.handle(now, input);
    }

    pub(super) fn send(&mut self, from: NodeId, to: NodeId, packet: Packet) {
        let answers = self.answers(from, to);
        match self.network.send(from, to, packet, answers) {
            Sent::Arrives(latency, packet) => {
                self.queue.after(latency, Event::Deliver { from, to, packet: Box::new(packet) });
            }
            Sent::Dials(time) => {
                let life = self.life(from);
                self.queue.after(time, Event::Dialed { from, life, to, answers });
            }
            Sent::Lost(connection) if self.rules != Rules::Peer => {
                self.queue.after(SILENCE_LIMIT, Event::Silent { at: from, peer: to, connection });
            }
            Sent::Waits | Sent::Lost(_) => {}
        }
    }

    /// Something that was sent over this connection has not been answered. The rest is as in `take_verdict` of
    /// `gossip/driver.rs`: on a private topic the neighbor is let go, on others it only loses its place to the next one.
    pub(super) fn is_silent(&mut self, at: NodeId, peer: NodeId, connection: u64) {
        if self.network.stale(at, peer) != Some(connection) {
            return;
        }
        if self.rules == Rules::Dtt {
            self.network.gone(at, peer, connection);
            self.gossip(at, InEvent::PeerDisconnected(peer), None);
        } else if let Some(node) = &mut self.nodes[at as usize] {
            node.gossip.set_silent(peer);
        }
    }

    /// Tells the policy of a former neighbor that is gone.
    pub(super) fn has_left(&mut self, at: NodeId, peer: NodeId) {
        if self.nodes[peer as usize].is_none() || !self.network.has_path(at, peer) {
            self.input(at, Input::Unreachable(peer_id(peer)));
        }
    }

    /// Whether a node answers a dial of another one.
    pub(super) fn answers(&self, from: NodeId, to: NodeId) -> bool {
        let runs = self.nodes.get(to as usize).and_then(Option::as_ref);
        runs.is_some_and(|node| !node.traits.unreachable) && self.network.has_path(from, to)
    }

    pub(super) fn dialed(&mut self, from: NodeId, to: NodeId, answers: bool) {
        let answers = answers && self.answers(from, to);
        let runs = self.nodes[from as usize].is_some();
        if answers && runs && self.network.stale(to, from).is_some() {
            // As in `peers/acceptor.rs`: the predecessor's connection ends before the connection of its successor
            // begins.
            self.gossip(to, InEvent::PeerDisconnected(from), None);
        }
        match self.network.dialed(from, to, answers && runs) {
            Some((ours, theirs)) => {
                let latency = self.network.latency(from, to);
                for (from, to, packets) in [(from, to, ours), (to, from, theirs)] {
                    for packet in packets {
                        self.queue.after(latency, Event::Deliver { from, to, packet: Box::new(packet) });
                    }
                }
            }
            None => self.gossip(from, InEvent::PeerDisconnected(to), None),
        }
    }

    pub(super) fn deliver(&mut self, from: NodeId, to: NodeId, packet: Packet) {
        if !self.network.has_path(from, to) {
            return;
        }
        let merge = matches!(packet.reason, Some(JoinReason::Bubble | JoinReason::Overlap));
        let before = self.nodes[to as usize].as_ref().map(|node| node.neighbors.clone()).filter(|_| merge);
        self.answering = packet.reason.filter(|_| merge && !packet.answer).map(|reason| (from, reason));
        self.gossip(to, packet.message.arrives_from(from), None);
        self.answering = None;
        if let Some((before, node)) = before.zip(self.nodes[to as usize].as_ref()) {
            let evicted = before.iter().filter(|peer| !node.neighbors.contains(peer)).count();
            self.measure.evictions += evicted as u64;
        }
    }
}
