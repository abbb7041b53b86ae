//! What scenarios about messages share: machines that outlast their processes, and short ways to publish and read.

use std::{
    ops::Range,
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::{
    DeliveryConfigBuilder, ErrorKind, Event, Events, JoinOptions, LogConfig, Message, MessageId, Node, Protocol,
    SecretKey, SyncOutcome, Testnet, Ticket, Topic, TopicConfig, generate_secret_key, options::Options,
    simulation::run_on,
};
use futures_util::StreamExt;
use tokio::time::{sleep, timeout};

use crate::{
    machine::{Clock, Disk, Network, Process, Status, Weakness, lock, read_log},
    world::{LONG, Member, Peer, World, seconds},
};

pub(crate) const JOB: &str = "delivery.publish_only=true";
pub(crate) const OUTBOX: &str = "delivery.publish_only=true,log.path=/log,log.outbox=true";

/// Its processes have the same key and disk.
pub(crate) struct Machine {
    number: usize,
    pub(crate) disk: Arc<Mutex<Disk>>,
    pub(crate) clock: Arc<Clock>,
    pub(crate) close_timeout: Option<Duration>,
    pub(crate) neighbors: usize,
    pub(crate) max_message_size: usize,
    pub(crate) network: Arc<Network>,
    key: SecretKey,
}

impl Machine {
    pub(crate) fn new(world: &mut World) -> Self {
        let (network, number) = world.next_machine();
        Self {
            number,
            disk: Arc::default(),
            clock: Arc::default(),
            close_timeout: None,
            max_message_size: dtt_core::NodeConfig::default().max_message_size(),
            neighbors: 5,
            network,
            key: generate_secret_key(),
        }
    }

    pub(crate) fn id(&self) -> dtt_core::EndpointId {
        self.key.public()
    }

    pub(crate) async fn start(&self) -> Peer {
        let process = Process::new(self.number, self.network.clone(), self.disk.clone(), self.clock.clone());
        let config =
            Testnet::node_config_for(&["127.0.0.1:1".into()]).secret_key(self.key.clone()).neighbors(self.neighbors);
        let mut config = config.max_message_size(self.max_message_size);
        if let Some(close_timeout) = self.close_timeout {
            config = config.close_timeout(close_timeout);
        }
        let node = run_on(process.clone(), Node::spawn(config.build())).await;
        Peer { node: node.unwrap(), process }
    }

    /// Starts a process with a log on a new topic.
    pub(crate) async fn found(&self) -> Member {
        self.start().await.join_with(&Ticket::random(), with_log()).await
    }

    /// Starts a process with a log on the topic of another member.
    pub(crate) async fn meet(&self, other: &Member) -> Member {
        self.start().await.meet_with(other, with_log()).await
    }

    /// The numbers in the messages that its log has if the power fails at the time of this call.
    pub(crate) fn durable(&self, ticket: &Ticket) -> impl Future<Output = Vec<u32>> + use<> {
        let disk = lock(&self.disk);
        let events = read_log(disk.durable(disk.version(tokio::time::Instant::now())), "/log".into(), ticket.clone());
        let message = |event| if let Event::Received(message) = event { Some(number(&message)) } else { None };
        async move { events.await.unwrap().0.into_iter().filter_map(message).collect() }
    }

    /// Cuts it off from all others, or ends any partition.
    pub(crate) fn set_cut_off(&self, is_cut_off: bool) {
        self.network.partition(is_cut_off.then_some(self.number).into_iter().collect());
    }

    /// Each packet between it and another machine takes so much longer.
    pub(crate) fn set_distance(&self, distance: Duration) {
        self.network.set_remote_site([self.number].into(), distance);
    }

    /// Its next process has a new key, as with the default options.
    pub(crate) fn replace_key(&mut self) {
        self.key = generate_secret_key();
    }

    /// Gives it a weak link with this rate in each direction, and a queue of so many seconds.
    pub(crate) fn set_weak_link(&self, bytes_per_second: u32, queue: f64) {
        self.network.set_weak_link(self.number, Weakness { bytes_per_second, queue: seconds(queue) });
    }

    /// The bytes that it has sent and received over its weak link.
    pub(crate) fn weak_traffic(&self) -> (usize, usize) {
        self.network.weak_traffic(self.number)
    }

    /// Puts it behind a slow link.
    pub(crate) fn set_rate(&self, bytes_per_second: u32) {
        self.network.set_slow_link([self.number].into(), bytes_per_second);
    }
}

pub(crate) fn with_log() -> JoinOptions {
    let log = LogConfig::builder().path(Some("/log".into())).build();
    let delivery = dtt_core::DeliveryConfig::builder().max_payload(8 << 20).build();
    JoinOptions::default().config(TopicConfig::builder().log(log).delivery(delivery).build())
}

pub(crate) fn with(delivery: DeliveryConfigBuilder) -> JoinOptions {
    JoinOptions::default().config(TopicConfig::builder().delivery(delivery.build()).build())
}

/// Options as the manual spells them, with commas between them.
pub(crate) fn with_options(text: &str) -> JoinOptions {
    let mut options = Options::new();
    options.set_all(text).unwrap();
    JoinOptions::default().options(options)
}

impl Peer {
    /// A topic of protocol version 1.
    pub(crate) async fn join_v1(&self) -> Topic {
        let options = JoinOptions::default().config(TopicConfig::builder().protocol(Protocol::V1).build());
        let node = self.node.clone();
        self.run(async move { node.join("old", b"secret", options).await }).await.unwrap()
    }

    /// Joins the topic of another member, and waits for a neighbor.
    pub(crate) async fn meet_with(&self, other: &Member, options: JoinOptions) -> Member {
        let member = self.join_with(&other.invitation(), options).await;
        member.topic.joined().await.unwrap();
        member
    }
}

impl Member {
    /// Starts a task with the topic in its process at once.
    pub(crate) fn call<F, C>(&self, call: C) -> impl Future<Output = F::Output> + use<F, C>
    where
        C: FnOnce(Topic) -> F,
        F: Future<Output: Send> + Send + 'static,
    {
        self.peer.run(call(self.topic.clone()))
    }

    /// Begins at once to publish these, as fast as the topic takes them.
    pub(crate) fn publish(&self, contents: Vec<Vec<u8>>) -> impl Future<Output = ()> + use<> {
        self.call(|topic| async move {
            for content in contents {
                topic.broadcast(content).await.unwrap();
            }
        })
    }

    pub(crate) async fn subscribe_after(&self, cursor: u64) -> Events {
        self.call(|topic| async move { topic.subscribe_after(cursor).unwrap() }).await
    }

    pub(crate) async fn stored_after(&self, cursor: u64) -> Vec<Event> {
        self.call(|topic| async move { topic.stored_after(cursor).unwrap().collect().await }).await
    }

    pub(crate) async fn set_paused(&self, is_paused: bool) {
        let node = self.peer.node.clone();
        self.peer.run(async move { if is_paused { node.pause().await } else { node.resume().await } }).await;
    }

    pub(crate) async fn set_suspended(&self, is_suspended: bool) {
        let node = self.peer.node.clone();
        self.peer.run(async move { if is_suspended { node.suspend().await } else { node.resume().await } }).await;
    }

    pub(crate) fn kill(&self) {
        self.peer.process.set_status(Status::Killed);
    }

    /// Closes its node, and ends its process.
    pub(crate) async fn exit(&self) {
        self.close(true).await;
        sleep(seconds(0.1)).await;
        self.kill();
    }
}

pub(crate) async fn post(member: &Member, text: &'static str) -> MessageId {
    member.call(move |topic| async move { topic.post(text).await.unwrap() }).await
}

pub(crate) async fn confirm(member: &Member, id: MessageId, stores: usize) -> Result<(), ErrorKind> {
    member
        .call(move |topic| async move { topic.confirm(id, stores, seconds(20.0)).await.map_err(|error| error.kind()) })
        .await
}

pub(crate) async fn sync(member: &Member) -> bool {
    try_sync(member).await.unwrap()
}

pub(crate) async fn try_sync(member: &Member) -> Result<bool, ErrorKind> {
    let node = member.peer.node.clone();
    member.peer.run(async move { node.sync(seconds(20.0)).await.map_err(|error| error.kind()) }).await
}

pub(crate) async fn sync_outcome(member: &Member) -> SyncOutcome {
    let node = member.peer.node.clone();
    member.peer.run(async move { node.sync_report(seconds(20.0)).await.unwrap().outcome }).await
}

pub(crate) async fn post_all(member: &Member, contents: Vec<Vec<u8>>) -> Vec<MessageId> {
    let post = |topic: Topic| async move {
        let mut ids = Vec::new();
        for content in contents {
            ids.push(topic.post(content).await.unwrap());
        }
        ids
    };
    member.call(post).await
}

/// A process that joins, has one message confirmed, and exits. Its contact reads from now on.
pub(crate) async fn run_job(peer: Peer, contact: &Member, number: u32, size: usize) {
    contact.begin_reading();
    let job = peer.meet_with(contact, with_options(JOB)).await;
    let ids = post_all(&job, numbered(number..number + 1, size)).await;
    assert_eq!(confirm(&job, ids[0], 0).await, Ok(()));
    job.exit().await;
}

/// A keeper that is alone, and whose log has a session with one message for each of these numbers.
pub(crate) async fn keeper_of_sessions(machine: &Machine, numbers: Range<u32>, size: usize) -> Member {
    let (peer, ticket) = (machine.start().await, Ticket::random());
    // Opening the file for each session would take most of the time.
    let other = peer.join_with(&Ticket::random(), with_log()).await;
    for content in numbered(numbers, size) {
        let run = peer.join_with(&ticket, with_log()).await;
        run.publish(vec![content]).await;
        run.close(false).await;
    }
    other.exit().await;
    sleep(seconds(10.0)).await;
    machine.start().await.join_with(&ticket, with_log()).await
}

/// Contents of a size, each of which begins with its number.
pub(crate) fn numbered(numbers: Range<u32>, size: usize) -> Vec<Vec<u8>> {
    numbers.map(|number| [number.to_le_bytes().to_vec(), vec![7; size - 4]].concat()).collect()
}

pub(crate) fn number(message: &Message) -> u32 {
    u32::from_le_bytes(*message.content.first_chunk().unwrap())
}

/// The next message or report of a loss.
pub(crate) async fn next_delivery(events: &mut Events) -> Event {
    loop {
        let event = events.next().await.expect("the topic is open");
        if matches!(event, Event::Received(_) | Event::Missed { .. } | Event::Lagged(_)) {
            return event;
        }
    }
}

/// Checks that the event reports the loss of exactly these messages of an author.
#[track_caller]
pub(crate) fn assert_missed(event: Event, of: dtt_core::EndpointId, numbers: Range<u32>) {
    let Event::Missed { author, first, count, .. } = event else { panic!("no loss is reported: {event:?}") };
    assert_eq!((author, first..first + count), (of, numbers.start.into()..numbers.end.into()));
}

/// The next message. Nothing is lost before it.
pub(crate) async fn next_message(events: &mut Events) -> Message {
    match timeout(LONG, next_delivery(events)).await.expect("a message comes") {
        Event::Received(message) => message,
        lost => panic!("{lost:?}"),
    }
}

/// The next messages are these. Returns the last one.
pub(crate) async fn receives(events: &mut Events, numbers: Range<u32>) -> Message {
    let mut last = None;
    for expected in numbers {
        assert_eq!(number(last.insert(next_message(events).await)), expected);
    }
    last.expect("there is one")
}

/// No message and no loss comes within half a minute.
pub(crate) async fn receives_no_more(events: &mut Events) {
    assert_eq!(timeout(seconds(30.0), next_delivery(events)).await.ok(), None);
}

/// How long something takes, in milliseconds.
pub(crate) async fn millis(work: impl Future) -> u128 {
    let begin = tokio::time::Instant::now();
    work.await;
    begin.elapsed().as_millis()
}

#[track_caller]
pub(crate) fn assert_within(millis: u128, range: Range<u128>) {
    println!("{}: {millis} ms", std::panic::Location::caller());
    assert!(range.contains(&millis), "{millis} ms is not within {range:?}");
}
