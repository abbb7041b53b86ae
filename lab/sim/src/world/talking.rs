//! What a private topic makes of the messages that gossip delivers, and the questions that its members ask each other.

use bytes::Bytes;
use dtt_core::{
    talk::{Heard, Output, Talk, Voice},
    tracker::{Input, Now},
    wire::v2::Wanted,
};
use iroh_gossip::proto::{Command, Scope, topic::InEvent};
use rand::RngExt;

use super::{Event, World, message_hash};
use crate::{
    conversation::{Number, envelope, message_number},
    draw::exponential,
    ids::{node_id, peer_id},
    network::NodeId,
    queue::{MINUTE, SECOND, Time},
};

/// The last message is sent this long before the end. No later one shows who lacks it, so its repair takes a while.
const TAIL: Time = MINUTE;
/// Bytes of every message.
const MESSAGE_BYTES: usize = 200;
/// A question to a node that is gone, or cut off, is given up after this.
const ANSWER_LIMIT: Time = 5 * SECOND;

/// A message of the run.
#[derive(Debug, Clone, Copy)]
pub(super) struct Said {
    pub(super) at: Time,
    voice: Voice,
    /// Its number in the author's session.
    number: u64,
    sent_ms: u64,
}

/// An answer on its way.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) to: NodeId,
    pub(super) life: u64,
    from: NodeId,
    messages: Vec<Bytes>,
}

impl World<'_> {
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
        let (id, node) = self
            .nodes
            .iter_mut()
            .enumerate()
            .filter_map(|(id, node)| Some((id, node.as_mut()?)))
            .nth(nth)
            .expect("so many run");
        let (id, traits, conversation) = (id as NodeId, node.traits, &mut node.conversation);
        let (voice, nth) = (conversation.voice, conversation.next);
        conversation.next += 1;
        let (at, number) = (self.queue.now(), self.said.len() as Number);
        let sent_ms = self.now_of(traits).unix.as_millis() as u64;
        self.said.push(Said { at, voice, number: nth, sent_ms });
        self.measure.expected += u64::from(self.running - 1);
        self.input(id, Input::Sent(message_hash(number)));
        let content = envelope(id, number, MESSAGE_BYTES);
        self.converse(id, |talk, now| talk.say(now, nth, content.clone()));
        self.gossip(id, InEvent::Command(Command::Broadcast(content, Scope::Swarm)), None);
    }

    /// A message came to a node, by gossip or out of another node's log. Returns whether it is new there.
    pub(super) fn hear(&mut self, id: NodeId, from: NodeId, content: Bytes, logged: bool) -> bool {
        let number = message_number(&content);
        let Said { voice, number: nth, sent_ms, .. } = self.said[number as usize];
        let heard = Heard { voice, number: nth, sent_ms, bytes: content, logged };
        self.converse(id, |talk, now| talk.hear(now, peer_id(from), heard, Some(number))).unwrap_or(true)
    }

    pub(super) fn talk_timeout(&mut self, id: NodeId, at: Time) {
        let conversation = self.nodes[id as usize].as_mut().map(|node| &mut node.conversation);
        if conversation.is_some_and(|conversation| conversation.wakes.take_if(|wakes| *wakes == at).is_some()) {
            self.converse(id, |talk, now| talk.handle_timeout(now));
        }
    }

    /// Calls the state machine of a node, if the node has one, and carries out what comes out.
    pub(super) fn converse<T>(&mut self, id: NodeId, call: impl FnOnce(&mut Talk<Number>, Now) -> T) -> Option<T> {
        let now = self.now_of(self.nodes[id as usize].as_ref()?.traits);
        let node = self.nodes[id as usize].as_mut()?;
        let (started, life) = (node.started, node.life);
        let conversation = &mut node.conversation;
        let talk = conversation.talk.as_mut()?;
        let result = call(talk, now);
        let mut questions = Vec::new();
        while let Some(output) = talk.next_output() {
            match output {
                Output::Message(number) => {
                    let Said { at, voice, number, .. } = self.said[number as usize];
                    self.measure.talk.told += u64::from(started <= at);
                    let last = conversation.last.insert(voice, number);
                    self.measure.talk.disordered += u64::from(last.is_some_and(|last| last >= number));
                }
                Output::Missed { count, .. } => self.measure.talk.missed += count,
                Output::HistoryEnd => {}
                Output::Ask { peer, wanted } => questions.push((node_id(&peer), wanted)),
            }
        }
        let deadline = talk.next_deadline().map(|at| (at.as_nanos() as Time).max(self.queue.now()));
        if let Some(at) = deadline.filter(|at| conversation.wakes.is_none_or(|wakes| *at < wakes)) {
            conversation.wakes = Some(at);
            self.queue.at(at, Event::Talk(id, at));
        }
        for (to, wanted) in questions {
            self.measure.talk.questions += 1;
            let latency = if self.answers(id, to) { self.network.latency(id, to) } else { ANSWER_LIMIT };
            self.queue.after(latency, Event::Question { from: id, life, to, wanted: Box::new(wanted) });
        }
        Some(result)
    }

    /// A question arrives, or is given up.
    pub(super) fn answer_question(&mut self, from: NodeId, life: u64, to: NodeId, wanted: &Wanted) {
        let messages = match self.answers(from, to) {
            true => self.converse(to, |talk, now| talk.answer(now, peer_id(from), wanted)),
            false => None,
        };
        let answer = Answer { to: from, life, from: to, messages: messages.unwrap_or_default() };
        self.queue.after(self.network.latency(from, to), Event::Answers(Box::new(answer)));
    }

    pub(super) fn take_answer(&mut self, Answer { to, from, messages, .. }: Answer) {
        for content in messages {
            let number = message_number(&content);
            if self.hear(to, from, content, true) {
                self.input(to, Input::Received(message_hash(number)));
            }
        }
        self.converse(to, |talk, now| talk.answered(now, peer_id(from), false));
    }
}
