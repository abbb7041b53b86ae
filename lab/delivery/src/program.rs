//! The program that each process runs. It uses the public API alone.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::{
    DeliveryConfig, Event, Events, JoinOptions, LogConfig, MessageId, Node, SecretKey, Testnet, Ticket, Topic,
    TopicConfig,
};
use rand::Rng;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

use crate::{
    machine::lock,
    scenario::Member,
    service::{Order, Service},
    trace::{Answers, Published, Seen, Trace},
};

#[derive(Debug)]
pub(crate) enum Command {
    Publish(Vec<usize>),
    Flush,
    Close,
    Join(dtt_core::EndpointAddr),
    /// Reads the whole log, and asks who holds these messages.
    Answer(Vec<MessageId>),
}

pub(crate) struct Program {
    pub(crate) process: usize,
    pub(crate) member: Member,
    pub(crate) key: SecretKey,
    pub(crate) ticket: Ticket,
    /// The further topics, if it serves requests.
    pub(crate) others: Option<Vec<Ticket>>,
    pub(crate) start: Instant,
    pub(crate) trace: Arc<Mutex<Trace>>,
    /// Dealing with a message and saving its cursor are one step, and no fault loses the cursor.
    pub(crate) cursor: Arc<Mutex<u64>>,
    /// Set while the topic is open.
    pub(crate) open: Arc<Mutex<Option<(Node, Topic)>>>,
}

impl Program {
    pub(crate) async fn run(self, commands: mpsc::UnboundedReceiver<Command>, orders: mpsc::UnboundedReceiver<Order>) {
        let config = Testnet::node_config_for(&["127.0.0.1:1".into()]).secret_key(self.key.clone()).build();
        let node = Node::spawn(config).await.expect("the options are valid");
        // A full disk may refuse a new log.
        let topic = loop {
            match node.join_ticket(&self.ticket, JoinOptions::default().config(self.config())).await {
                Ok(topic) => break topic,
                Err(error) if error.to_string().contains("storage space") => sleep(Duration::from_secs(1)).await,
                Err(error) => return lock(&self.trace).errors.push(format!("process {}: {error}", self.process)),
            }
        };
        let mut topics: Vec<Topic> = self.others.iter().map(|_| topic.clone()).collect();
        for ticket in self.others.iter().flatten() {
            topics.push(node.join_ticket(ticket, JoinOptions::default()).await.expect("it has no log"));
        }
        let service = Service { process: self.process, start: self.start, trace: self.trace.clone(), topics };
        *lock(&self.open) = Some((node.clone(), topic.clone()));
        let cursor =
            self.member.log.map(|_| topic.subscribe_after(*lock(&self.cursor)).expect("there is a log").with_gaps());
        tokio::join!(self.read(topic.subscribe().with_gaps()), self.read_log(cursor), async {
            tokio::select! {
                biased;
                () = self.obey(&node, &topic, commands) => {}
                () = service.run(orders), if self.others.is_some() => {}
            }
        });
    }

    fn config(&self) -> TopicConfig {
        let Member { log, small_cache, max_payload, .. } = self.member;
        let delivery = DeliveryConfig::builder().max_payload(max_payload);
        let delivery = if small_cache { delivery.log_size(8000) } else { delivery };
        let default = LogConfig::default();
        let stored = LogConfig::builder()
            .path(log.map(|_| PathBuf::from("/log")))
            .size(log.and_then(|log| log.size).unwrap_or(default.size()))
            .keep(log.and_then(|log| log.keep).unwrap_or(default.keep()));
        TopicConfig::builder().delivery(delivery.build()).log(stored.build()).build()
    }

    async fn read(&self, mut events: Events) {
        while let Some(event) = events.next().await {
            let (now, process) = (self.start.elapsed(), &mut lock(&self.trace).processes[self.process]);
            if matches!(event, Event::NeighborUp(_)) {
                process.first_neighbor.get_or_insert(now);
            }
            process.plain.extend(seen(&event).map(|seen| (now, seen)));
        }
    }

    async fn read_log(&self, events: Option<Events>) {
        let Some(mut events) = events else { return };
        while let Some(event) = events.next().await {
            let now = self.start.elapsed();
            lock(&self.trace).processes[self.process].cursor.extend(seen(&event).map(|seen| (now, seen)));
            if let Event::Received(message) = event {
                *lock(&self.cursor) = message.cursor.expect("it is from the log");
                if self.member.log.is_some_and(|log| log.slow_reader) {
                    sleep(Duration::from_millis(50)).await;
                }
            }
        }
    }

    async fn obey(&self, node: &Node, topic: &Topic, mut commands: mpsc::UnboundedReceiver<Command>) {
        while let Some(command) = commands.recv().await {
            match command {
                Command::Publish(sizes) => {
                    for size in sizes {
                        self.publish(topic, size.min(topic.max_message_size())).await;
                    }
                }
                Command::Flush => self.flush(topic).await,
                Command::Close => {
                    lock(&self.trace).processes[self.process].closing = Some(self.start.elapsed());
                    node.close().await;
                    return lock(&self.trace).processes[self.process].closed = Some(self.start.elapsed());
                }
                Command::Join(peer) => drop(topic.join_peers([peer]).await),
                Command::Answer(messages) => {
                    let answers = self.answer(topic, messages).await;
                    lock(&self.trace).processes[self.process].last = Some(answers);
                }
            }
        }
    }

    async fn publish(&self, topic: &Topic, size: usize) {
        let mut content = vec![0; size];
        rand::rng().fill_bytes(&mut content);
        let hash = blake3::hash(&content);
        if let Ok(id) = topic.post(content).await {
            let at = self.start.elapsed();
            let published = Published { process: self.process, at, size, hash, flushed: false, may_be_lost: false };
            if lock(&self.trace).published.insert(id, published).is_some() {
                lock(&self.trace).errors.push(format!("two messages have the id {id:?}"));
            }
        }
    }

    async fn flush(&self, topic: &Topic) {
        if topic.flush().await.is_ok() {
            let published = &mut lock(&self.trace).published;
            published.values_mut().filter(|it| it.process == self.process).for_each(|it| it.flushed = true);
        }
    }

    async fn answer(&self, topic: &Topic, messages: Vec<MessageId>) -> Answers {
        let mut answers = Answers::default();
        for id in messages {
            let holders = topic.holders(id).await.expect("the topic is open");
            answers.holders.push((id, holders.iter().map(|member| member.id).collect()));
        }
        if let Ok(mut events) = topic.stored_after(0).map(Events::with_gaps) {
            while let Some(event) = events.next().await {
                answers.stored.extend(seen(&event));
            }
        }
        answers
    }
}

fn seen(event: &Event) -> Option<Seen> {
    Some(match event {
        Event::Received(message) => {
            Seen::Message { id: message.origin?.id(), hash: blake3::hash(&message.content), late: message.late }
        }
        Event::Gap(gap) => {
            Seen::Gap { author: gap.author, session: gap.session, numbers: gap.first..gap.first + gap.count }
        }
        Event::Lagged(_) => Seen::Lagged,
        Event::HistoryEnd => Seen::HistoryEnd,
        _ => return None,
    })
}
