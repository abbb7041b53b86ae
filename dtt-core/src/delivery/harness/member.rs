//! One process on a topic: a replica, and a driver for it that does no I/O. Frames pass through their real encoding.

mod opening;
mod responding;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use ed25519_dalek::SigningKey;

use self::{opening::Task, responding::Feed};
use super::{
    event::Event,
    log::MemoryLog,
    packet::{self, Body, Packet, Request, Response, Stream},
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        now::Now,
        sync_report::SyncOutcome,
        timeline::Millis,
    },
    config::TopicConfig,
    delivery::{
        replica::{Action, Arrival, CallId, Departure, Output, Replica, UnansweredMessages, Verified},
        timers::ms,
    },
    store::{LogIndex, Stored},
    wire::v2::{Envelope, Head},
};

/// How long a payload takes after its envelope.
const PAYLOAD_DELAY: Duration = Duration::from_millis(50);

/// What a member hands to the world around it.
#[derive(Debug)]
pub enum Effect {
    Send(PeerId, Packet),
    Live(Event),
    /// The log has this on its disk.
    Logged(Event),
    /// A new message has come in a response.
    Fetched(SessionId, u64),
    Answer(u64, bool),
}

#[derive(Debug)]
pub struct Member {
    /// How long a commit takes.
    pub disk_delay: Duration,
    /// Whether the payloads of gossiped envelopes fail to come.
    pub loses_payloads: bool,
    pub(crate) replica: Replica,
    key: SigningKey,
    first_session: u64,
    /// The session and the number of the next message.
    next: (u64, u64),
    max_payload: u64,
    log: Option<Arc<MemoryLog>>,
    /// The caller's time at the start, and of the last input.
    started: Duration,
    now: Now,
    neighbors: BTreeSet<PeerId>,
    is_paused: bool,
    /// The streams that this member has opened, and the watches that it serves.
    tasks: BTreeMap<u64, Task>,
    feeds: BTreeMap<(PeerId, Stream), Feed>,
    /// The messages that wait for their payloads, each with the time when its payload comes.
    incomplete: VecDeque<(Duration, Verified)>,
    commit_at: Option<Duration>,
    /// What each open call of `sync` answers for.
    outboxes: BTreeMap<u64, UnansweredMessages>,
    effects: VecDeque<Effect>,
}

impl Member {
    pub fn new(now: Now, key: SigningKey, config: &TopicConfig, log: Option<Arc<MemoryLog>>) -> Self {
        let author = key.verifying_key().to_bytes();
        let earlier = log.as_ref().and_then(|log| log.last_session(&author));
        let session = earlier.map_or(0, |earlier| earlier.saturating_add(1)).max(ms(now.unix) as u64);
        let own = SessionId { author, session, signed: true };

        let mut member = Self {
            disk_delay: Duration::from_millis(5),
            loses_payloads: false,
            replica: Replica::new(packet::topic(), key.clone(), own, config, log.clone().map(|log| log as _)),
            key,
            first_session: session,
            next: (session, 0),
            max_payload: config.delivery().max_payload() as u64,
            log,
            started: now.mono,
            now,
            neighbors: BTreeSet::new(),
            is_paused: false,
            tasks: BTreeMap::new(),
            feeds: BTreeMap::new(),
            incomplete: VecDeque::new(),
            commit_at: None,
            outboxes: BTreeMap::new(),
            effects: VecDeque::new(),
        };
        member.input(now, |replica| replica.set_address(author[..4].to_vec()));
        member
    }

    pub fn id(&self) -> PeerId {
        self.replica.own().author
    }

    pub fn is_neighbor(&self, peer: &PeerId) -> bool {
        self.neighbors.contains(peer)
    }

    /// Publishes so many bytes. Returns the session, the number and the envelope, or `None` under backpressure.
    pub fn publish(&mut self, now: Now, size: usize) -> Option<(SessionId, u64, Bytes)> {
        self.now = now;
        if !self.apply(|replica| replica.may_publish()) || !self.has_capacity() {
            return None;
        }
        if self.replica.take_conflict() {
            self.next = ((self.next.0 + 1).max(ms(now.unix) as u64), 0);
        }
        let (session, number) = self.next;
        self.next.1 += 1;
        let head = Head { session, number, sent_ms: ms(now.unix) as u64, ..Head::default() };
        let envelope = packet::seal(&self.key, head, size);
        let stored = Stored::new(&envelope, &vec![0; size].into(), false);
        if let Some(log) = &self.log {
            log.publish(stored.clone());
        }
        let id = SessionId { session, ..self.replica.own() };
        self.input(now, |replica| replica.publish(id, number, stored));
        Some((id, number, envelope))
    }

    /// Gossip has brought an envelope. Returns whether it is new.
    pub fn hear(&mut self, now: Now, from: &PeerId, envelope: Bytes) -> bool {
        self.now = now;
        let is_new = packet::verified(from, envelope).is_some_and(|message| self.take(message, Arrival::Gossip));
        self.carry_out();
        is_new
    }

    pub fn receive(&mut self, now: Now, from: PeerId, Packet { stream, body }: Packet) {
        self.now = now;
        match body {
            Body::Request(request) => self.take_request(from, stream, request),
            Body::Response(response) => self.take_response(from, stream, response),
        }
        self.carry_out();
    }

    pub fn set_neighbor(&mut self, now: Now, peer: PeerId, is_neighbor: bool) {
        let has_changed = if is_neighbor { self.neighbors.insert(peer) } else { self.neighbors.remove(&peer) };
        if has_changed {
            self.input(now, |replica| {
                if is_neighbor { replica.add_neighbor(peer) } else { replica.remove_neighbor(peer, Departure::Left) }
            });
        }
    }

    /// The connection to a peer has ended, and all its streams with it.
    pub fn disconnect(&mut self, now: Now, peer: PeerId) {
        self.now = now;
        self.reset_tasks(peer);
        let served: Vec<_> = self.feeds.keys().filter(|(opener, _)| *opener == peer).copied().collect();
        for (_, stream) in served {
            self.end_feed(peer, stream, Response::Reset);
        }
        self.carry_out();
    }

    pub fn set_paused(&mut self, now: Now, is_paused: bool) {
        if std::mem::replace(&mut self.is_paused, is_paused) != is_paused {
            self.input(now, |replica| replica.set_paused(is_paused));
        }
    }

    /// Returns false if this member has no such message.
    pub fn confirm(&mut self, now: Now, call: u64, (id, number): (SessionId, u64), stores: usize) -> bool {
        self.input(now, |replica| replica.confirm(CallId(call), id.session, number, stores))
    }

    pub fn sync(&mut self, now: Now, call: u64) {
        self.now = now;
        let outbox = self.apply(|replica| replica.sync(CallId(call)));
        self.outboxes.insert(call, outbox);
        self.carry_out();
    }

    pub fn cancel(&mut self, now: Now, call: u64) {
        self.outboxes.remove(&call);
        self.input(now, |replica| replica.cancel(CallId(call)));
    }

    /// Commits, and sends the last Haves.
    pub fn close(&mut self, now: Now) {
        self.now = now;
        self.commit();
        self.input(now, Replica::close);
    }

    pub fn set_disk_failing(&mut self, now: Now, is_failing: bool) {
        if let Some(log) = &self.log {
            log.set_failing(is_failing);
            self.input(now, Replica::log_changed);
        }
    }

    /// When [`Member::handle_timeout`] is due.
    pub fn deadline(&self) -> Option<Duration> {
        let payload = self.incomplete.front().filter(|_| !self.is_paused).map(|(at, _)| *at);
        let tasks = self.tasks.values().filter_map(Task::deadline);
        let feeds = self.feeds.values().map(Feed::deadline);
        [self.run_at(), self.commit_at, payload].into_iter().flatten().chain(tasks).chain(feeds).min()
    }

    pub fn handle_timeout(&mut self, now: Now) {
        self.now = now;
        if self.commit_at.take_if(|at| *at <= now.mono).is_some() {
            self.commit();
        }
        while !self.is_paused
            && self.incomplete.front().is_some_and(|(at, _)| *at <= now.mono)
            && let Some((_, message)) = self.incomplete.pop_front()
        {
            self.end_payload(message);
        }
        if self.run_at().is_some_and(|at| at <= now.mono) {
            self.apply(Replica::run);
        }
        self.carry_out();
    }

    pub fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Gives the replica an input, and does all that follows from it.
    pub(crate) fn input<T>(&mut self, now: Now, input: impl FnOnce(&mut Replica) -> T) -> T {
        self.now = now;
        let result = self.apply(input);
        self.carry_out();
        result
    }

    fn apply<T>(&mut self, input: impl FnOnce(&mut Replica) -> T) -> T {
        if let Some(log) = &self.log {
            log.set_time(ms(self.now.unix) as Millis);
        }
        self.replica.apply(Now { mono: self.now.mono - self.started, ..self.now }, input).0
    }

    /// A paused node without neighbors sets no timer.
    pub(super) fn run_at(&self) -> Option<Duration> {
        let is_asleep = self.is_paused && self.neighbors.is_empty();
        Some(self.replica.deadline()).filter(|at| *at < Duration::MAX && !is_asleep).map(|at| self.started + at)
    }

    fn has_capacity(&self) -> bool {
        self.log.as_ref().is_none_or(|log| log.has_capacity())
    }

    fn commit(&mut self) {
        let Some(log) = &self.log else { return };
        self.effects.extend(log.commit().into_iter().map(Effect::Logged));
        self.apply(Replica::log_changed);
    }

    /// Returns whether the message is new.
    fn take(&mut self, message: Verified, arrival: Arrival) -> bool {
        let is_new = self.apply(|replica| replica.receive(&message, arrival));
        if is_new && message.payload.is_some_and(|payload| payload.length <= self.max_payload) {
            self.incomplete.push_back((self.now.mono + PAYLOAD_DELAY, message));
        }
        is_new
    }

    fn end_payload(&mut self, message: Verified) {
        let source = *message.message.delivered_from.as_bytes();
        match message.payload.filter(|_| !self.loses_payloads) {
            Some(payload) => _ = self.take(message.complete(packet::content_of(&payload)), Arrival::Payload),
            None => self.apply(|replica| replica.payload_failed(message.id, message.number, source)),
        }
    }

    fn carry_out(&mut self) {
        loop {
            self.poll_tasks();
            self.poll_feeds();
            let outputs = self.replica.take_outputs(usize::MAX);
            self.effects.extend(outputs.filter_map(event_of).map(Effect::Live));

            let actions = self.replica.take_actions();
            if actions.is_empty() {
                break;
            }
            for action in actions {
                match action {
                    Action::Watch { task, is_neighbor } => self.open_watch(task, is_neighbor),
                    Action::Want { task, sessions, timeout } => self.open_want(task, sessions, timeout),
                    // The keeper gives no answer, so the replica turns to a watch.
                    Action::AwaitStored { task, .. } => self.apply(|replica| replica.query_ended(task, None)),
                    Action::Cancel(number) => self.cancel_task(number),
                    Action::Request(task, request) => self.follow_up(task, request),
                    Action::Answer(CallId(call), answer) => {
                        if let Some(outbox) = self.outboxes.remove(&call) {
                            self.replica.note_answered(&outbox);
                        }
                        self.effects.push_back(Effect::Answer(call, answer == SyncOutcome::Complete));
                    }
                    // Members are dialed by their ids, and there is neither discovery nor gossip's flow control here.
                    Action::Address(..) | Action::Burst(_) | Action::Dial(_) | Action::Flow(..) | Action::Search(_) => {
                    }
                }
            }
        }

        if self.log.as_ref().is_some_and(|log| log.has_work()) {
            self.commit_at.get_or_insert(self.now.mono + self.disk_delay);
        }
    }

    fn request(&mut self, peer: PeerId, stream: Stream, request: Request) {
        self.effects.push_back(Effect::Send(peer, Packet { stream, body: Body::Request(request) }));
    }

    fn respond(&mut self, peer: PeerId, stream: Stream, response: Response) {
        self.effects.push_back(Effect::Send(peer, Packet { stream, body: Body::Response(response) }));
    }
}

/// `None` for a message to neighbors, which has no guarantees.
fn event_of(output: Output) -> Option<Event> {
    Some(match output {
        Output::Message(message) => {
            let Envelope { author, head, signed, .. } =
                Envelope::of_log(&message.envelope).filter(|it| !it.head.neighbors_only)?;
            let id = SessionId { author, session: head.session, signed };
            Event::Message { id, number: head.number, is_late: message.late }
        }
        Output::Gap(gap) => {
            let id = SessionId { author: *gap.author.as_bytes(), session: gap.session, signed: true };
            Event::Gap { id, first: gap.first, end: gap.first + gap.count }
        }
        Output::Lagged => Event::Lagged,
        Output::HistoryEnd => Event::HistoryEnd,
    })
}
