//! What a private topic makes of the messages that gossip delivers, and the streams with which its members repair the losses.

use std::collections::HashMap;

use bytes::Bytes;
use dtt_core::{
    harness::{self, Effect, Member, Packet, SessionId},
    tracker::{Input, Now, PeerId},
    wire::v2::Envelope,
};
use iroh_gossip::proto::{Command, Scope, topic::InEvent};
use rand::RngExt;

use super::{Event, World, message_hash};
use crate::{
    conversation::{Conversation, Number, envelope},
    draw::exponential,
    network::NodeId,
    policy::Rules,
    queue::{MINUTE, SECOND, Time},
};

/// The last message is sent this long before the end, so that its repair is over by then.
const TAIL: Time = MINUTE;
/// Bytes of every message.
const MESSAGE_BYTES: usize = 200;
/// A stream to a node that is gone, or cut off, fails after this.
const STREAM_LIMIT: Time = 5 * SECOND;

/// A message of the run.
#[derive(Debug, Clone)]
pub(super) struct Said {
    pub(super) at: Time,
    /// What the replicas get in place of the gossiped bytes. Empty if there are none.
    envelope: Bytes,
}

/// The simulation's numbers for the replicas' ids.
#[derive(Debug, Default)]
pub(super) struct Names {
    keys: HashMap<NodeId, PeerId>,
    nodes: HashMap<PeerId, NodeId>,
    messages: HashMap<(SessionId, u64), Number>,
}

/// A packet of a stream on its way.
#[derive(Debug)]
pub(super) struct Streamed {
    from: NodeId,
    to: NodeId,
    packet: Packet,
    /// The end of a stream that has lost a packet needs no path.
    needs_path: bool,
}

impl World<'_> {
    /// `None` unless the topic is private and the scenario has repairs.
    pub(super) fn begin_conversation(&mut self, id: NodeId, now: Now) -> Option<Box<Conversation>> {
        if self.rules != Rules::Dtt || !self.scenario.repairs {
            return None;
        }
        let conversation = Conversation::new(id, now);
        self.names.keys.insert(id, conversation.member.id());
        self.names.nodes.insert(conversation.member.id(), id);
        Some(conversation.into())
    }

    /// A random node says something.
    pub(super) fn say(&mut self) {
        let mean = SECOND as f64 / self.scenario.messages;
        let pause = exponential(&mut self.rng, mean as Time);
        if self.queue.now() + pause + TAIL < self.scenario.duration {
            self.queue.after(pause, Event::Say);
        }
        if self.running < 2 {
            return;
        }
        // The nth of the running nodes.
        let nth = self.rng.random_range(0..self.running) as usize;
        let mut running = self.nodes.iter().enumerate().filter(|(_, node)| node.is_some());
        let id = running.nth(nth).expect("so many run").0 as NodeId;
        let number = self.said.len() as Number;
        let mut said = Said { at: self.queue.now(), envelope: Bytes::new() };
        if let Some(published) =
            self.converse(id, |member, now| member.publish(now, MESSAGE_BYTES - Envelope::OVERHEAD))
        {
            let (session, nth, envelope) = published.expect("so few messages cause no backpressure");
            self.names.messages.insert((session, nth), number);
            said.envelope = envelope;
        }
        self.said.push(said);
        self.measure.expected += u64::from(self.running - 1);
        self.input(id, Input::Sent(message_hash(number)));
        let content = envelope(id, number, MESSAGE_BYTES);
        self.gossip(id, InEvent::Command(Command::Broadcast(content, Scope::Swarm)), None);
    }

    /// Gossip has brought a message to a node. Returns whether it is new there.
    pub(super) fn hear(&mut self, id: NodeId, from: NodeId, number: Number) -> bool {
        let Some(from) = self.names.keys.get(&from).copied() else { return true };
        let envelope = self.said[number as usize].envelope.clone();
        self.converse(id, |member, now| member.hear(now, &from, envelope)).unwrap_or(true)
    }

    pub(super) fn talk_neighbor(&mut self, id: NodeId, peer: NodeId, is_neighbor: bool) {
        if let Some(peer) = self.names.keys.get(&peer).copied() {
            self.converse(id, |member, now| member.set_neighbor(now, peer, is_neighbor));
        }
    }

    pub(super) fn talk_timeout(&mut self, id: NodeId, at: Time) {
        let conversation = self.nodes[id as usize].as_mut().and_then(|node| node.conversation.as_mut());
        if conversation.is_some_and(|conversation| conversation.wakes.take_if(|wakes| *wakes == at).is_some()) {
            self.converse(id, Member::handle_timeout);
        }
    }

    /// A packet arrives, or its stream ends at both nodes.
    pub(super) fn stream(&mut self, Streamed { from, to, packet, needs_path }: Streamed) {
        let is_neighbor = self.nodes[from as usize].as_ref().is_some_and(|node| node.neighbors.contains(&to));
        let needs_dial = packet.opens_stream() && !is_neighbor;
        let has_path = self.nodes[to as usize].is_some() && self.network.has_path(from, to);
        if !needs_path || has_path && (!needs_dial || self.answers(from, to)) {
            let peer = self.names.keys[&from];
            self.converse(to, |member, now| member.receive(now, peer, packet));
        } else if let Some([to_sender, to_receiver]) = packet.resets() {
            let back = Streamed { from: to, to: from, packet: to_sender, needs_path: false };
            self.queue.after(STREAM_LIMIT, Event::Stream(back.into()));
            self.stream(Streamed { from, to, packet: to_receiver, needs_path: false });
        }
    }

    /// Gives a node's replica an input, if the node has one, and carries out what follows.
    fn converse<T>(&mut self, id: NodeId, call: impl FnOnce(&mut Member, Now) -> T) -> Option<T> {
        let now = self.now_of(self.nodes[id as usize].as_ref()?.traits);
        let node = self.nodes[id as usize].as_mut()?;
        let conversation = node.conversation.as_mut()?;
        let result = call(&mut conversation.member, now);
        let mut fetched = Vec::new();
        while let Some(effect) = conversation.member.next_effect() {
            match effect {
                Effect::Live(harness::Event::Message { id: session, number, .. }) => {
                    let said = &self.said[self.names.messages[&(session, number)] as usize];
                    self.measure.talk.told += u64::from(node.started <= said.at);
                    let last = conversation.last.insert(session, number);
                    self.measure.talk.disordered += u64::from(last.is_some_and(|last| last >= number));
                }
                Effect::Live(harness::Event::Gap { first, end, .. }) => self.measure.talk.missed += end - first,
                Effect::Send(peer, packet) => {
                    let to = self.names.nodes[&peer];
                    self.measure.talk.wants += u64::from(packet.is_want());
                    let streamed = Streamed { from: id, to, packet, needs_path: true };
                    self.queue.after(self.network.latency(id, to), Event::Stream(streamed.into()));
                }
                Effect::Fetched(session, number) => fetched.push(self.names.messages[&(session, number)]),
                Effect::Live(_) | Effect::Logged(_) | Effect::Answer(..) => {}
            }
        }
        let deadline = conversation.member.deadline().map(|at| (at.as_nanos() as Time).max(self.queue.now()));
        if let Some(at) = deadline.filter(|at| conversation.wakes.is_none_or(|wakes| *at < wakes)) {
            conversation.wakes = Some(at);
            self.queue.at(at, Event::Talk(id, at));
        }
        for number in fetched {
            self.input(id, Input::Received(message_hash(number)));
        }
        Some(result)
    }
}
