//! Messages that are sent as fast as `broadcast` takes them, through QUIC's flow control and on real threads. `lab/delivery/tests/service`
//! has readers that do not keep up.

use std::time::{Duration, Instant};

use dtt_core::{DeliveryConfig, Event, Events, JoinOptions, Message, Node, Testnet, Topic, TopicConfig};

use crate::common::*;

/// Three times what the stream window holds.
const MESSAGES: u64 = 30_000;
/// Enough for all of them: a reader that stands still for a moment has kept up all the same.
const ROOM: usize = 1 << 17;
/// Seconds that all of them may take. A slow machine with other work passes on a thousand a second.
const PATIENCE: u64 = 600;

/// Two nodes that are neighbors on a topic.
struct Pair {
    _testnet: Testnet,
    _nodes: [Node; 2],
    topics: [Topic; 2],
}

impl Pair {
    async fn new(name: &str) -> Self {
        let testnet = Testnet::new().unwrap();
        // If the machine lets the receiver stand still for seconds, the sender goes on without it. Then the log has what it missed.
        let delivery = DeliveryConfig::builder().log_size(32 << 20).gap_wait(Duration::from_secs(60)).build();
        let config = TopicConfig::builder().dht_config(testnet.dht_config()).delivery(delivery);
        let config = config.event_capacity(ROOM).build();
        let options = || JoinOptions::default().config(config.clone());
        let nodes = [node(&testnet).await, node(&testnet).await];
        let one = nodes[0].join(name, SECRET, options()).await.unwrap();
        let two = nodes[1].join(name, SECRET, options()).await.unwrap();
        within(JOIN, async { tokio::try_join!(one.joined(), two.joined()) }).await.unwrap();
        Self { _testnet: testnet, _nodes: nodes, topics: [one, two] }
    }
}

/// Sends this many messages, each as soon as the one before was taken.
async fn send(topic: &Topic, who: u8, messages: u64) {
    for n in 0..messages {
        // The sender is part of the message: equal messages of two senders would be duplicates.
        let content = [&n.to_le_bytes()[..], &[who]].concat();
        topic.broadcast(content).await.unwrap();
    }
}

fn number(message: &Message) -> u64 {
    u64::from_le_bytes(message.content[..8].try_into().unwrap())
}

/// What a reader received.
#[derive(Debug, Default, PartialEq, Eq)]
struct Seen {
    received: u64,
    /// Received messages before which others are missing.
    gaps: u64,
    /// What the reader was told of losses.
    told: Vec<Event>,
}

/// Reads until the last message.
async fn read(mut events: Events, messages: u64) -> Seen {
    let (mut seen, mut next) = (Seen::default(), 0);
    while next < messages {
        let Ok(event) = tokio::time::timeout(Duration::from_secs(60), events.next()).await else {
            panic!("nothing more came after {next}: {seen:?}");
        };
        match event.expect("the topic is open") {
            Event::Received(message) => {
                let n = number(&message);
                seen.received += 1;
                seen.gaps += u64::from(n != next);
                next = n + 1;
            }
            told @ (Event::Lagged(_) | Event::Missed { .. }) => seen.told.push(told),
            _ => {}
        }
    }
    seen
}

fn all(messages: u64) -> Seen {
    Seen { received: messages, ..Seen::default() }
}

#[tokio::test]
async fn a_reader_that_keeps_up_loses_nothing_on_a_single_thread() {
    let pair = Pair::new("one thread").await;
    let reader = tokio::spawn(read(pair.topics[1].subscribe(), MESSAGES));
    within(PATIENCE, send(&pair.topics[0], 0, MESSAGES)).await;
    assert_eq!(within(PATIENCE, reader).await.unwrap(), all(MESSAGES));
}

#[tokio::test(flavor = "multi_thread")]
async fn two_nodes_that_send_at_once_lose_nothing() {
    const EACH: u64 = MESSAGES / 2;
    let pair = Pair::new("both ways").await;
    let [one, two] = &pair.topics;
    let readers = [one, two].map(|topic| tokio::spawn(read(topic.subscribe(), EACH)));
    let start = Instant::now();
    within(PATIENCE, async { tokio::join!(send(one, 1, EACH), send(two, 2, EACH)) }).await;
    for reader in readers {
        assert_eq!(within(PATIENCE, reader).await.unwrap(), all(EACH));
    }
    println!("both ways: {:.0} messages a second", 2.0 * EACH as f64 / start.elapsed().as_secs_f64());
}
