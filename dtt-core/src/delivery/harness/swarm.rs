//! Members on a network in virtual time. Gossip floods the links between neighbors, and any two members on one side can open streams.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use ed25519_dalek::SigningKey;
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{
    checker::{Call, Checker, MessageId, Profile},
    log::MemoryLog,
    member::{Effect, Member},
    packet::Packet,
};
use crate::{
    base::{ids::PeerId, now::Now, timeline::Millis},
    config::{DeliveryConfig, LogConfig, TopicConfig},
    delivery::replica::Replica,
};

const EPOCH: Millis = 1_800_000_000_000;
/// How long a member takes to notice that a peer is gone, or that a dial has failed.
const DETECTION: Millis = 1500;
/// More inputs at one time than this mean that something never stops being due.
const MAX_AT_ONCE: u32 = 100_000;

#[derive(Debug, Clone)]
pub(crate) struct Options {
    pub(crate) delivery: DeliveryConfig,
    /// How many messages the log keeps, if there is one, and how many sessions without messages it remembers.
    pub(crate) log: Option<usize>,
    pub(crate) empty_sessions: usize,
    pub(crate) disk_delay: Millis,
    /// What the member adds to the latency of each packet.
    pub(crate) latency: Millis,
    pub(crate) clock_error: Millis,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            delivery: DeliveryConfig::default(),
            log: None,
            empty_sessions: usize::MAX,
            disk_delay: 5,
            latency: 10,
            clock_error: 0,
        }
    }
}

#[derive(Debug)]
struct Node {
    options: Options,
    key: SigningKey,
    id: PeerId,
    log: Option<Arc<MemoryLog>>,
    member: Option<Member>,
    deadline: Option<Millis>,
    /// The envelopes that the present process has passed on.
    gossiped: HashSet<Bytes>,
    is_cut_off: bool,
}

#[derive(Debug)]
enum Arrival {
    Packet(Packet),
    /// The end of a stream that has lost a packet. It needs no path.
    Reset(Packet),
    Gossip(Bytes),
    /// The receiver notices that the connection has ended.
    Silence,
}

/// Members are named by their places in the order of [`Swarm::add`].
#[derive(Debug)]
pub(crate) struct Swarm {
    pub(crate) now: Millis,
    /// The share of messages that gossip loses on each link.
    pub(crate) loss: f64,
    /// Whether each run of a replica is followed by a check that its scheduler has overlooked no work.
    pub(crate) rescans: bool,
    pub(crate) checker: Checker,
    pub(crate) packets: u64,
    nodes: Vec<Node>,
    /// Each with its sender and its receiver, by time and order.
    arrivals: BTreeMap<(Millis, u64), (usize, usize, Arrival)>,
    sent: u64,
    rng: StdRng,
}

impl Swarm {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            now: 0,
            loss: 0.0,
            rescans: false,
            checker: Checker::default(),
            packets: 0,
            nodes: Vec::new(),
            arrivals: BTreeMap::new(),
            sent: 0,
            rng: StdRng::seed_from_u64(seed),
        }
    }

    /// Starts a member that has no neighbor yet.
    pub(crate) fn add(&mut self, options: Options) -> usize {
        let at = self.nodes.len();
        let key = SigningKey::from_bytes(&[at as u8; 32]);
        let id = key.verifying_key().to_bytes();
        self.checker.add(Profile::of(id, &options.delivery, options.log));
        let gossiped = HashSet::new();
        self.nodes.push(Node {
            options,
            key,
            id,
            log: None,
            member: None,
            deadline: None,
            gossiped,
            is_cut_off: false,
        });
        self.replace_log(at);
        self.start(at);
        at
    }

    pub(crate) fn size(&self) -> usize {
        self.nodes.len()
    }

    pub(crate) fn key(&self, at: usize) -> &SigningKey {
        &self.nodes[at].key
    }

    pub(crate) fn id(&self, at: usize) -> PeerId {
        self.nodes[at].id
    }

    pub(crate) fn clock(&self, at: usize) -> Now {
        let unix = EPOCH + self.now + self.nodes[at].options.clock_error;
        Now { mono: Duration::from_millis(self.now as u64), unix: Duration::from_millis(unix as u64) }
    }

    pub(crate) fn start(&mut self, at: usize) {
        if self.nodes[at].member.is_some() {
            return;
        }
        // Without a log, only the clock makes a session later than the one before.
        self.wait(1);
        let now = self.clock(at);
        let node = &mut self.nodes[at];
        let log = LogConfig::builder().size(size_of_log(node.options.log)).build();
        let config = TopicConfig::builder().delivery(node.options.delivery.clone()).log(log).build();
        let mut member = Member::new(now, node.key.clone(), &config, node.log.clone());
        member.disk_delay = Duration::from_millis(node.options.disk_delay as u64);
        node.member = Some(member);
        self.checker.started(self.now, at);
        self.carry_out(at);
    }

    pub(crate) fn kill(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        if node.member.take().is_none() {
            return;
        }
        node.deadline = None;
        node.gossiped.clear();
        if let Some(log) = &node.log {
            log.reopen();
        }
        self.checker.stopped(self.now, at);
        for other in (0..self.size()).filter(|other| *other != at) {
            self.sever(at, other);
        }
    }

    pub(crate) fn close(&mut self, at: usize) {
        self.with(at, Member::close);
        self.wait(500);
        self.kill(at);
    }

    /// Kills a member, and gives it an empty log if it has one.
    pub(crate) fn replace_log(&mut self, at: usize) {
        self.kill(at);
        let node = &mut self.nodes[at];
        let size = size_of_log(node.options.log) as u64;
        node.log = node.options.log.map(|most| Arc::new(MemoryLog::new(size, most, node.options.empty_sessions)));
        if let Some(log) = &node.log {
            self.checker.new_log(at, log.clone());
        }
    }

    /// Makes two members neighbors, if one can reach the other.
    pub(crate) fn link(&mut self, one: usize, other: usize) {
        if one == other || !self.has_path(one, other) || self.checker.are_linked(one, other) {
            return;
        }
        for (at, peer) in [(one, other), (other, one)] {
            let id = self.id(peer);
            if self.nodes[at].member.as_ref().is_some_and(|member| member.is_neighbor(&id)) {
                self.arrive(peer, at, Arrival::Silence);
            }
        }
        self.checker.linked(self.now, one, other);
        self.tell_neighbors(one, other, true);
    }

    /// Gossip parts two neighbors. They can still reach each other.
    pub(crate) fn unlink(&mut self, one: usize, other: usize) {
        if self.checker.unlinked(one, other) {
            self.tell_neighbors(one, other, false);
        }
    }

    #[cfg(test)]
    pub(crate) fn set_latency(&mut self, at: usize, latency: Millis) {
        self.nodes[at].options.latency = latency;
    }

    /// Moves a member to one of the network's two sides.
    pub(crate) fn set_cut_off(&mut self, at: usize, is_cut_off: bool) {
        if std::mem::replace(&mut self.nodes[at].is_cut_off, is_cut_off) == is_cut_off {
            return;
        }
        for other in 0..self.size() {
            if self.nodes[other].is_cut_off != is_cut_off {
                self.sever(at, other);
            }
        }
    }

    /// `None` if the member does not run, or has backpressure.
    pub(crate) fn publish(&mut self, at: usize, size: usize) -> Option<MessageId> {
        let now = self.clock(at);
        let (id, number, envelope) = self.nodes[at].member.as_mut()?.publish(now, size)?;
        self.checker.published(self.now, at, (id, number), size);
        self.carry_out(at);
        self.gossip(at, at, &envelope);
        Some((id, number))
    }

    /// Returns the number of the call, unless the member refuses it.
    pub(crate) fn confirm(&mut self, at: usize, message: MessageId, stores: usize) -> Option<u64> {
        let call = self.checker.called(self.now, at, Call::Confirm(message, stores))?;
        if self.with(at, |member, now| member.confirm(now, call, message, stores)) == Some(true) {
            return Some(call);
        }
        self.checker.refused(at, call);
        None
    }

    pub(crate) fn sync(&mut self, at: usize) -> Option<u64> {
        let call = self.checker.called(self.now, at, Call::Sync)?;
        self.with(at, |member, now| member.sync(now, call));
        Some(call)
    }

    pub(crate) fn cancel_calls(&mut self, at: usize) {
        for call in self.checker.cancel_calls(at) {
            self.with(at, |member, now| member.cancel(now, call));
        }
    }

    /// Gives a member an input, if it runs.
    pub(crate) fn with<T>(&mut self, at: usize, input: impl FnOnce(&mut Member, Now) -> T) -> Option<T> {
        let now = self.clock(at);
        let result = input(self.nodes[at].member.as_mut()?, now);
        self.carry_out(at);
        Some(result)
    }

    pub(crate) fn wait(&mut self, time: Millis) {
        let end = self.now + time;
        let mut at_once = 0;
        loop {
            let timeout = self.nodes.iter().enumerate().filter_map(|(at, node)| Some((node.deadline?, at))).min();
            let arrival = self.arrivals.first_key_value().map(|((time, _), _)| *time);
            let next = timeout.map(|(time, _)| time).into_iter().chain(arrival).min();
            let Some(next) = next.filter(|next| *next <= end) else { break };
            at_once = if next > self.now { 0 } else { at_once + 1 };
            assert!(at_once < MAX_AT_ONCE, "time stands still at {} ms: {timeout:?}", self.now);
            self.now = self.now.max(next);
            match timeout.filter(|_| arrival != Some(next)) {
                Some((_, at)) => self.time_out(at),
                None => {
                    let Some((_, (from, to, arrival))) = self.arrivals.pop_first() else { break };
                    self.arrive(from, to, arrival);
                }
            }
        }
        self.now = end;
    }

    fn time_out(&mut self, at: usize) {
        let has_run = self.with(at, |member, now| {
            let has_run = member.run_at().is_some_and(|due| due <= now.mono);
            member.handle_timeout(now);
            has_run
        });
        if self.rescans && has_run == Some(true) {
            self.rescan(at);
        }
    }

    /// A visit of every active session must find nothing that the scheduler's queue has not found.
    fn rescan(&mut self, at: usize) {
        let now = self.clock(at);
        let Some(member) = &mut self.nodes[at].member else { return };
        // What a run itself has changed is left to the next one, so the comparison needs runs that change nothing anymore.
        for _ in 0..3 {
            member.input(now, Replica::run);
        }
        member.input(now, |replica| {
            replica.rescan();
            replica.run();
            let outputs: Vec<_> = replica.take_outputs(usize::MAX).collect();
            let actions = replica.take_actions();
            assert!(outputs.is_empty() && actions.is_empty(), "{at} overlooked {actions:?} {outputs:?} at {now:?}");
        });
        self.carry_out(at);
    }

    fn arrive(&mut self, from: usize, to: usize, arrival: Arrival) {
        let peer = self.id(from);
        match arrival {
            Arrival::Packet(packet) if !self.has_path(from, to) => {
                let Some([to_sender, to_receiver]) = packet.resets() else { return };
                self.send(DETECTION, to, from, Arrival::Reset(to_sender));
                self.arrive(from, to, Arrival::Reset(to_receiver));
            }
            Arrival::Packet(packet) | Arrival::Reset(packet) => {
                self.with(to, |member, now| member.receive(now, peer, packet));
            }
            Arrival::Gossip(envelope) => {
                if self.checker.are_linked(from, to) && !self.nodes[to].gossiped.contains(&envelope) {
                    self.with(to, |member, now| member.hear(now, &peer, envelope.clone()));
                    self.gossip(from, to, &envelope);
                }
            }
            Arrival::Silence => {
                let is_linked = self.checker.disturbed(self.now, from, to);
                self.with(to, |member, now| {
                    member.disconnect(now, peer);
                    member.set_neighbor(now, peer, is_linked);
                });
            }
        }
    }

    fn gossip(&mut self, from: usize, at: usize, envelope: &Bytes) {
        self.nodes[at].gossiped.insert(envelope.clone());
        for to in 0..self.size() {
            if to != from && self.checker.are_linked(at, to) && !self.rng.random_bool(self.loss) {
                // Where gossip loses messages, it also reorders them.
                let jitter = if self.loss > 0.0 { self.rng.random_range(0..40) } else { 0 };
                self.send(self.latency(at, to) + jitter, at, to, Arrival::Gossip(envelope.clone()));
            }
        }
    }

    fn carry_out(&mut self, at: usize) {
        while let Some(effect) = self.nodes[at].member.as_mut().and_then(Member::next_effect) {
            match effect {
                Effect::Send(peer, packet) => match self.nodes.iter().position(|node| node.id == peer) {
                    Some(to) => {
                        self.packets += u64::from(to != at);
                        self.send(self.latency(at, to), at, to, Arrival::Packet(packet));
                    }
                    // A faulty member has named somebody who does not exist.
                    None => {
                        if let Some([to_sender, _]) = packet.resets() {
                            self.send(DETECTION, at, at, Arrival::Reset(to_sender));
                        }
                    }
                },
                Effect::Live(event) => self.checker.read_live(self.now, at, event),
                Effect::Logged(event) => self.checker.read_log(self.now, at, event),
                Effect::Answer(call, answer) => self.checker.answered(self.now, at, call, answer),
                Effect::Fetched(..) => self.checker.tally.fetched += 1,
            }
        }
        let node = &mut self.nodes[at];
        node.deadline = node.member.as_ref().and_then(Member::deadline).map(|due| due.as_millis() as Millis);
    }

    fn tell_neighbors(&mut self, one: usize, other: usize, is_neighbor: bool) {
        for (at, peer) in [(one, self.id(other)), (other, self.id(one))] {
            self.with(at, |member, now| member.set_neighbor(now, peer, is_neighbor));
        }
    }

    /// Two members have lost their connection, and notice that later.
    fn sever(&mut self, one: usize, other: usize) {
        self.checker.unlinked(one, other);
        for (from, to) in [(one, other), (other, one)] {
            if self.nodes[to].member.is_some() {
                self.send(DETECTION, from, to, Arrival::Silence);
            }
        }
    }

    fn send(&mut self, delay: Millis, from: usize, to: usize, arrival: Arrival) {
        self.sent += 1;
        self.arrivals.insert((self.now + delay, self.sent), (from, to, arrival));
    }

    fn latency(&self, from: usize, to: usize) -> Millis {
        if from == to { 1 } else { self.nodes[from].options.latency + self.nodes[to].options.latency }
    }

    fn has_path(&self, from: usize, to: usize) -> bool {
        let [from, to] = [&self.nodes[from], &self.nodes[to]];
        from.member.is_some() && to.member.is_some() && from.is_cut_off == to.is_cut_off
    }
}

/// The option `log.size` of a log that keeps so many messages. Keepers compare it.
fn size_of_log(messages: Option<usize>) -> usize {
    messages.unwrap_or(1).clamp(1, 1 << 18) * 1024
}
