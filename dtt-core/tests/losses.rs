//! Messages that are sent as fast as `broadcast` takes them. A reader that keeps up gets all of them, and one that does
//! not is told how many it missed.

mod common;

use std::time::{Duration, Instant};

use common::*;
use dtt_core::{DeliveryConfig, Event, Events, JoinOptions, Message, Node, Testnet, Topic, TopicConfig, TopicState};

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
    /// `places`: events that may wait for a reader.
    async fn new(name: &str, places: usize) -> Self {
        let testnet = Testnet::new().unwrap();
        // If the machine lets the receiver stand still for seconds, the sender goes on without it. Then the log has what it missed.
        let delivery = DeliveryConfig::builder().log_size(32 << 20).gap_wait(Duration::from_secs(60)).build();
        let config = TopicConfig::builder().dht_config(testnet.dht_config()).delivery(delivery);
        let config = config.event_capacity(places).build();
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

async fn one_way(name: &str) {
    let pair = Pair::new(name, ROOM).await;
    let reader = tokio::spawn(read(pair.topics[1].subscribe(), MESSAGES));
    let start = Instant::now();
    within(PATIENCE, send(&pair.topics[0], 0, MESSAGES)).await;
    let seen = within(PATIENCE, reader).await.unwrap();
    println!("{name}: {:.0} messages a second", MESSAGES as f64 / start.elapsed().as_secs_f64());
    assert_eq!(seen, all(MESSAGES));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_that_keeps_up_loses_nothing() {
    one_way("one way").await;
}

#[tokio::test]
async fn a_reader_that_keeps_up_loses_nothing_on_a_single_thread() {
    one_way("one thread").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_nodes_that_send_at_once_lose_nothing() {
    const EACH: u64 = MESSAGES / 2;
    let pair = Pair::new("both ways", ROOM).await;
    let [one, two] = &pair.topics;
    let readers = [one, two].map(|topic| tokio::spawn(read(topic.subscribe(), EACH)));
    let start = Instant::now();
    within(PATIENCE, async { tokio::join!(send(one, 1, EACH), send(two, 2, EACH)) }).await;
    for reader in readers {
        assert_eq!(within(PATIENCE, reader).await.unwrap(), all(EACH));
    }
    println!("both ways: {:.0} messages a second", 2.0 * EACH as f64 / start.elapsed().as_secs_f64());
}

/// The topic waits for a reader that rests for a moment.
#[tokio::test(flavor = "multi_thread")]
async fn a_reader_that_rests_for_a_moment_loses_nothing() {
    const EACH: u64 = 10_000;
    let pair = Pair::new("rests", 1024).await;
    for round in 1.. {
        let mut events = pair.topics[1].subscribe();
        let reader = tokio::spawn(async move {
            let mut received = 0;
            while received < EACH {
                match events.next().await.expect("the topic is open") {
                    Event::Received(message) if message.content[8] == round => received += 1,
                    Event::Lagged(_) => return false,
                    _ => continue,
                }
                if received == EACH / 2 {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
            true
        });
        within(PATIENCE, send(&pair.topics[0], round, EACH)).await;
        // If the machine lets the reader stand still for longer, the next try tells more.
        if within(PATIENCE, reader).await.unwrap() {
            break;
        }
        assert!(round < 5, "the topic never waited for its reader");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_reader_is_told_exactly_how_many_it_missed() {
    let pair = Pair::new("slow", 1024).await;
    let mut events = pair.topics[1].subscribe();
    wait_for(&mut events, |event| (event == Event::StateChanged(TopicState::Joined)).then_some(())).await;
    let receiver = pair.topics[1].clone();
    let reader = tokio::spawn(async move {
        let (mut received, mut missed, mut gaps, mut next) = (0, 0, 0, 0);
        while next < MESSAGES {
            match events.next().await.expect("the topic is open") {
                Event::Received(message) => {
                    let n = number(&message);
                    assert!(n == next || n - next == gaps, "{gaps} are said to be missing, {} are", n - next);
                    (received, next, gaps) = (received + 1, n + 1, 0);
                    if received % 1000 == 0 {
                        // More messages than the queue holds come meanwhile, however fast they are.
                        let more = (receiver.stats().received + 4_000).min(MESSAGES);
                        while receiver.stats().received < more {
                            tokio::time::sleep(Duration::from_millis(5)).await;
                        }
                    }
                }
                Event::Lagged(lag) => {
                    gaps = lag.expect("the number is known");
                    missed += gaps;
                }
                other => panic!("{other:?}"),
            }
        }
        (received, missed)
    });
    within(PATIENCE, send(&pair.topics[0], 0, MESSAGES)).await;
    let (received, missed) = within(PATIENCE, reader).await.unwrap();
    assert!(missed > 0, "the reader was not slow: {received} received");
    assert_eq!(received + missed, MESSAGES);
    let stats = pair.topics[1].stats();
    assert_eq!((stats.lagged, stats.gossip_lagged), (missed, 0));
}
