//! The program that each process runs. It uses the public API alone.

mod access;
mod bugs;
mod position;
mod resuming;
mod values;

use std::{
    path::PathBuf,
    pin::pin,
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::{
    EndpointAddr, EndpointId, ErrorKind, Event, Events, JoinOptions, KeptHistory, MessageId, Node, Role, SecretKey,
    Testnet, Ticket, Topic, TopicConfig,
};
use futures_util::{
    FutureExt,
    future::{join_all, maybe_done},
};
use rand::{Rng, seq::IteratorRandom};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

pub(crate) use self::access::ACCESS_PATHS;
use crate::{
    bugs::Bug,
    machine::{Network, Process, Status, lock},
    scenario::{Invitation, Member, Which, WritePlan},
    service::{Order, Service},
    trace::{self, Answers, Attempt, Operation, OperationKind, Outcome, Published, Seen, Trace},
    values::Occasion,
};

pub(crate) const STATE_DIR: &str = "/state";
pub(crate) const BACKUP: &str = "/backup";
/// The limit of the calls that wait for other members.
const WAIT: Duration = Duration::from_secs(20);
/// The end of its time limit, in which a `sync` pauses or suspends its node again (`docs/guides/mobile.md`).
const SYNC_RESERVE: Duration = Duration::from_millis(500);
/// Timers round up to it.
const TICK: Duration = Duration::from_millis(1);
/// What a slow reader takes for each message, until the faults end.
const SLOW_READING: Duration = Duration::from_millis(300);
const REQUEST_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(crate) enum Command {
    Publish(Vec<usize>),
    Flush,
    BackUp,
    /// Removes a member, which has this key.
    Remove(usize, EndpointId, KeptHistory),
    Invite(Invitation),
    PublishForbidden(usize),
    Confirm(usize, Which),
    Sync,
    OverlapSyncs(u32),
    Write(WritePlan),
    Values,
    /// Notes the values that it has when the members have had their time to converge.
    Settle,
    Pause,
    Suspend,
    Resume,
    Halt(Vec<Arc<Process>>),
    Close,
    Join(EndpointAddr),
    /// Reads the whole log, and asks who holds these messages.
    Answer(Vec<MessageId>),
}

pub(crate) struct Program {
    pub(crate) process: usize,
    pub(crate) member: Member,
    pub(crate) bug: Option<Bug>,
    pub(crate) log_path: PathBuf,
    /// Whether it reads its log before it meets anybody.
    pub(crate) reads_recovered: bool,
    pub(crate) lists_members: bool,
    pub(crate) uses_values: bool,
    pub(crate) key: SecretKey,
    pub(crate) ticket: Ticket,
    pub(crate) named_keepers: Vec<EndpointId>,
    /// The keys that it admits, if it owns a managed topic.
    pub(crate) grants: Vec<(EndpointId, Role)>,
    /// The member that may supply the access list, as with `dtt list --list-from`.
    pub(crate) list_source: Option<EndpointId>,
    /// The further topics, if it serves requests.
    pub(crate) others: Option<Vec<Ticket>>,
    pub(crate) start: Instant,
    pub(crate) host: Arc<Process>,
    /// Counts the rare paths.
    pub(crate) network: Arc<Network>,
    pub(crate) trace: Arc<Mutex<Trace>>,
    /// Dealing with a message and saving its cursor are one step, and no fault loses the cursor.
    pub(crate) cursor: Arc<Mutex<u64>>,
    /// Set while the topic is open.
    pub(crate) open: Arc<Mutex<Option<(Node, Topic)>>>,
}

impl Program {
    pub(crate) async fn run(self, commands: mpsc::UnboundedReceiver<Command>, orders: mpsc::UnboundedReceiver<Order>) {
        let config = Testnet::node_config_for(&["127.0.0.1:1".into()]).secret_key(self.key.clone());
        let config = config.state_dir(self.member.has_state_dir.then(|| PathBuf::from(STATE_DIR)));
        let node = Node::spawn(config.light(self.member.is_light).build()).await.expect("the options are valid");
        // A full disk may refuse a new log.
        let topic = loop {
            let options = JoinOptions::default().config(self.config());
            let options = self.list_source.into_iter().fold(options, JoinOptions::access_source);
            match node.join_ticket(&self.ticket, options).await {
                Ok(topic) => break topic,
                Err(error) if error.to_string().contains("storage space") => sleep(Duration::from_secs(1)).await,
                Err(error) => {
                    return lock(&self.trace).processes[self.process].join_error =
                        Some((error.kind(), error.to_string()));
                }
            }
        };
        lock(&self.trace).processes[self.process].opened = Some(self.start.elapsed());
        lock(&self.trace).processes[self.process].lacks_list_until =
            topic.lacks_access_list().then(|| self.start.elapsed());
        let mut noting_removal = pin!(maybe_done(self.note_removal(&topic)));
        // What the node knows from its files, it knows before anything else happens.
        noting_removal.as_mut().now_or_never();
        lock(&self.trace).processes[self.process].damage_at_start = topic.stats().stored_damaged;
        self.note_table(&topic, Occasion::Start);
        let recovered = self.reads_recovered.then(|| topic.stored_after(0).expect("there is a log"));
        let mut topics: Vec<Topic> = self.others.iter().map(|_| topic.clone()).collect();
        for ticket in self.others.iter().flatten() {
            topics.push(node.join_ticket(ticket, JoinOptions::default()).await.expect("it has no log"));
        }
        let service = Service { process: self.process, start: self.start, trace: self.trace.clone(), topics };
        *lock(&self.open) = Some((node.clone(), topic.clone()));
        let trace::Process { reads_live, reads_log, .. } = lock(&self.trace).processes[self.process];
        let cursor = reads_log.then(|| topic.subscribe_after(*lock(&self.cursor)).expect("there is a log"));
        let resumed = self.subscribe_and_resume(&topic);
        let live = (reads_live || self.member.steady_pace.is_some()).then(|| topic.subscribe());
        let reading = async {
            tokio::join!(
                self.read(live),
                self.read_log(cursor),
                self.read_recovered(recovered),
                self.read_and_commit(&topic),
                self.read_resumed(resumed)
            )
        };
        let watching = async { tokio::join!(self.watch(&topic, false), self.watch(&topic, true)) };
        let managing = async { tokio::join!(noting_removal, self.admit_members(&topic), self.note_lists(&topic)) };
        tokio::join!(self.note_join(&topic), managing, reading, watching, async {
            tokio::select! {
                biased;
                () = self.obey(&node, &topic, commands) => {}
                () = service.run(orders), if self.others.is_some() => {}
                () = self.list_members(&topic), if self.lists_members => {}
                () = self.note_new_keys(&topic), if self.uses_values => {}
            }
        });
    }

    fn config(&self) -> TopicConfig {
        let config = self.member.options(&self.log_path, &self.named_keepers).to_config();
        config.to_builder().unsigned_messages(self.is_unsigned()).build()
    }

    fn is_unsigned(&self) -> bool {
        lock(&self.trace).processes[self.process].is_unsigned
    }

    async fn note_join(&self, topic: &Topic) {
        if topic.joined().await.is_ok() {
            let process = &mut lock(&self.trace).processes[self.process];
            process.joined = Some(self.start.elapsed());
            process.first_neighbor = topic.neighbors().into_iter().min();
        }
    }

    async fn read_recovered(&self, events: Option<Events>) {
        let Some(events) = events else { return };
        let recovered = self.read_all(events).await;
        let process = &mut lock(&self.trace).processes[self.process];
        // Closing ends the reading early.
        process.recovered = process.closing.is_none().then_some(recovered);
    }

    async fn read_all(&self, mut events: Events) -> Vec<Seen> {
        let mut all = Vec::new();
        while let Some(event) = events.next().await {
            all.extend(self.seen(&event));
        }
        all
    }

    async fn list_members(&self, topic: &Topic) {
        topic.set_nick(self.process.to_string()).expect("it is short");
        loop {
            for member in topic.members().await.unwrap_or_default() {
                let (now, process) = (self.start.elapsed(), &mut lock(&self.trace).processes[self.process]);
                process.listed.entry((member.id, member.nick)).or_insert(now..now).end = now;
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    async fn read_steadily(&self, mut events: Events, pace: Duration) {
        while let Some(event) = events.next().await {
            let now = self.start.elapsed();
            lock(&self.trace).processes[self.process].steady.extend(self.seen(&event).map(|seen| (now, seen)));
            sleep(pace).await;
        }
    }

    async fn read(&self, events: Option<Events>) {
        let Some(mut events) = events else { return };
        if let Some(pace) = self.member.steady_pace {
            return self.read_steadily(events, pace).await;
        }

        while let Some(event) = events.next().await {
            let (now, process) = (self.start.elapsed(), &mut lock(&self.trace).processes[self.process]);
            process.plain.extend(self.seen(&event).map(|seen| (now, self.plant_in_live_event(seen))));
            match event {
                Event::NeighborUp(peer) => {
                    process.neighbors.insert(peer);
                    process.neighbor_ups.push(now);
                }
                Event::NeighborDown(peer) => process.neighbor_downs.push((now, peer)),
                _ => {}
            }
        }
    }

    async fn read_log(&self, events: Option<Events>) {
        let Some(mut events) = events else { return };
        while let Some(event) = events.next().await {
            self.plant_before_stored_event();
            let now = self.start.elapsed();
            lock(&self.trace).processes[self.process].cursor.extend(self.seen(&event).map(|seen| (now, seen)));
            if let Event::Received(message) = event {
                *lock(&self.cursor) = message.cursor.expect("it is from the log");
                if self.member.log.is_some_and(|log| log.slow_reader) && !lock(&self.trace).is_healed {
                    sleep(SLOW_READING).await;
                }
            }
        }
    }

    async fn obey(&self, node: &Node, topic: &Topic, mut commands: mpsc::UnboundedReceiver<Command>) {
        let mut last = None;
        while let Some(command) = commands.recv().await {
            let began = self.start.elapsed();
            match command {
                // The call waits for a list, and fails without one.
                Command::Publish(_) if topic.lacks_access_list() => last = self.post(topic, 20).await.ok().or(last),
                Command::Publish(_) | Command::Write(_) if !self.may_publish(topic) => {}
                Command::Publish(_) if self.member.role == Role::Reader => {}
                Command::Publish(sizes) => {
                    for size in sizes {
                        last = self.publish(topic, size.min(topic.max_message_size())).await.or(last);
                    }
                }
                Command::Flush => self.flush(topic).await,
                Command::BackUp if self.member.log.is_none() => {}
                Command::BackUp => {
                    let result = topic.backup(BACKUP).await;
                    self.note(OperationKind::Backup, began, Outcome::from(&result));
                }
                Command::Remove(member, key, history) => self.remove(topic, member, key, history).await,
                Command::Invite(invitation) => self.invite(topic, invitation).await,
                Command::PublishForbidden(size) => self.publish_forbidden(topic, size).await,
                Command::Confirm(stores, which) => {
                    let message = match which {
                        Which::Last => last,
                        Which::Any => self.any_message(),
                    };
                    if let Some(id) = message {
                        let outcome = self.call_confirm(topic, id, stores).await;
                        self.note(OperationKind::Confirm(id, stores), began, outcome);
                    }
                }
                Command::Sync => self.sync(node, topic).await,
                Command::OverlapSyncs(count) => self.overlap_syncs(node, topic, count).await,
                Command::Write(plan) => self.write(topic, plan).await,
                Command::Values => self.read_values(topic).await,
                Command::Settle => self.note_table(topic, Occasion::Settled),
                Command::Pause => {
                    self.note_interruption();
                    node.pause().await;
                }
                Command::Suspend => {
                    self.note_interruption();
                    node.suspend().await;
                }
                Command::Resume => {
                    self.note_interruption();
                    node.resume().await;
                }
                Command::Halt(processes) => {
                    processes.iter().for_each(|process| process.set_status(Status::Killed));
                    tokio::task::yield_now().await;
                }
                Command::Close => {
                    lock(&self.trace).processes[self.process].closing = Some(self.start.elapsed());
                    let has_closed_well = self.call_close(node).await;
                    let process = &mut lock(&self.trace).processes[self.process];
                    process.closed = Some(self.start.elapsed());
                    process.has_closed_well = has_closed_well;
                    return;
                }
                Command::Join(peer) => self.join_peer(topic, peer).await,
                Command::Answer(messages) => {
                    let answers = self.answer(topic, messages).await;
                    lock(&self.trace).processes[self.process].last = Some(answers);
                }
            }
            lock(&self.trace).processes[self.process].pending -= 1;
        }
    }

    async fn join_peer(&self, topic: &Topic, peer: EndpointAddr) {
        let id = peer.id;
        let result = topic.join_peers([peer]).await;
        let contacts = &mut lock(&self.trace).processes[self.process].first_contacts;
        if result.is_ok() && contacts.is_empty() {
            contacts.push(id);
        }
    }

    /// A message that this node must know to be its own.
    fn any_message(&self) -> Option<MessageId> {
        let trace = lock(&self.trace);
        let member = trace.processes[self.process].member;
        let is_intact = trace.harms(member).next().is_none();
        let remembers = is_intact && self.member.keeps_key && self.member.log.is_some();
        // A suspended node has not read what an extension has written since.
        let is_suspended = lock(&self.open).as_ref().is_some_and(|(node, _)| node.is_suspended());
        let is_known = |it: &Published| {
            let is_read = it.process < self.process || !is_suspended;
            it.process == self.process
                || remembers && is_read && !it.may_be_lost && trace.processes[it.process].member == member
        };
        trace.published.iter().filter(|(_, it)| is_known(it)).map(|(id, _)| *id).choose(&mut rand::rng())
    }

    async fn sync(&self, node: &Node, topic: &Topic) {
        let (began, was_paused) = (self.start.elapsed(), node.is_paused());
        let is_done = self.call_sync(node, topic).await;
        let outcome = match self.start.elapsed() - began {
            _ if is_done => Outcome::Done,
            took if took < WAIT - SYNC_RESERVE => Outcome::Loss,
            took if (WAIT..=WAIT + TICK).contains(&took) && !was_paused => Outcome::Failed(ErrorKind::Timeout),
            _ => Outcome::LossOrTimeout,
        };
        self.note(OperationKind::Sync, began, outcome);
        if is_done {
            self.note_table(topic, Occasion::Sync(began));
        }
    }

    /// Like a web handler that publishes and syncs for each request. Every third request is abandoned at once.
    async fn overlap_syncs(&self, node: &Node, topic: &Topic, count: u32) {
        let handle = |request: u32| async move {
            sleep(REQUEST_INTERVAL * request).await;
            if self.member.role != Role::Reader && !topic.lacks_access_list() && self.may_publish(topic) {
                self.publish(topic, 20).await;
            }
            if request % 3 == 2 {
                node.sync(WAIT).now_or_never();
            } else {
                self.sync(node, topic).await;
            }
        };
        join_all((0..count).map(handle)).await;
    }

    fn note_interruption(&self) {
        lock(&self.trace).processes[self.process].interrupted = Some(self.start.elapsed());
    }

    /// A process that is killed in the middle of a write runs on until it next waits. No program would see the results of that time.
    fn is_killed(&self) -> bool {
        self.host.status() == Status::Killed
    }

    fn note(&self, kind: OperationKind, began: Duration, outcome: Outcome) {
        if self.is_killed() {
            return;
        }
        let time = began..self.start.elapsed();
        lock(&self.trace).operations.push(Operation { process: self.process, kind, time, outcome });
    }

    async fn publish(&self, topic: &Topic, size: usize) -> Option<MessageId> {
        let began = self.start.elapsed();
        let posted = self.post(topic, size).await;
        if posted.is_err() && !self.is_unsigned() {
            self.note(OperationKind::Publish, began, Outcome::from(&posted));
        }
        posted.ok()
    }

    async fn post(&self, topic: &Topic, size: usize) -> dtt_core::Result<MessageId> {
        let mut content = vec![0; size];
        rand::rng().fill_bytes(&mut content);
        let hash = blake3::hash(&content);
        if self.is_unsigned() {
            // It stays out of the trace, since no other member may deliver it.
            return topic.post(content).await;
        }
        let began = self.start.elapsed();
        lock(&self.trace).attempts.push(Attempt { author: self.key.public(), began, size, hash });
        let id = topic.post(content).await?;
        let (at, mut trace) = (self.start.elapsed(), lock(&self.trace));
        trace.attempts.retain(|attempt| attempt.hash != hash);
        let published = Published { process: self.process, began, at, size, hash, flushed: false, may_be_lost: false };
        if trace.published.insert(id, published).is_some() {
            trace.errors.push(format!("two messages have the id {id:?}"));
        }
        Ok(id)
    }

    async fn flush(&self, topic: &Topic) {
        if self.member.log.is_none() {
            return;
        }
        let began = self.start.elapsed();
        let result = topic.flush().await;
        self.note(OperationKind::Flush, began, Outcome::from(&result));
        if result.is_ok() {
            let Trace { published, values, .. } = &mut *lock(&self.trace);
            values.writes.iter_mut().filter(|it| it.process == self.process).for_each(|it| it.flushed = true);
            published.values_mut().filter(|it| it.process == self.process).for_each(|it| it.flushed = true);
        }
    }

    async fn answer(&self, topic: &Topic, messages: Vec<MessageId>) -> Answers {
        let mut answers = Answers { list: topic.access().ok(), ..Answers::default() };
        for id in messages {
            let holders = topic.holders(id).await.expect("the topic is open");
            answers.holders.push((id, holders.iter().map(|member| member.id).collect()));
        }
        answers.read_at = Some(self.start.elapsed());
        if let Ok(events) = topic.stored_after(0) {
            answers.stored = self.read_all(events).await;
        }
        answers
    }

    fn seen(&self, event: &Event) -> Option<Seen> {
        Some(match event {
            Event::Received(message) if self.member.begins_unsigned && !message.origin?.signed => return None,
            Event::Received(message) => Seen::Message {
                id: message.origin?.id(),
                hash: blake3::hash(&message.content),
                late: message.late,
                from: message.delivered_from,
                // A fetched message has the largest number of hops. iroh-gossip shows that number only as text.
                is_fetched: format!("{:?}", message.scope) == format!("Swarm(Round({}))", u16::MAX),
            },
            Event::Missed { author, session, first, count } => {
                Seen::Gap { author: *author, session: *session, numbers: *first..first + count }
            }
            Event::Lagged(None) => Seen::Lagged,
            Event::Lagged(Some(_)) => Seen::Overflow,
            Event::HistoryEnd => Seen::HistoryEnd,
            _ => return None,
        })
    }
}
