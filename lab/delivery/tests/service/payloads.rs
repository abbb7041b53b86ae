//! Large messages.

use std::time::Duration;

use dtt_core::Event;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    machine::Status,
    world::{DELAY, Member, seconds, simulate},
};

/// Guarantee 4 of delivery: the author has them all, and is reachable whenever the reader runs.
#[test]
fn a_reader_that_stands_still_while_it_fetches_misses_nothing() {
    const MESSAGES: u8 = 6;
    simulate(async |mut world| {
        let [author, reader] = world.swarm().await;
        let mut events = reader.topic.subscribe_beside();
        for (round, pause) in (0..6u8).zip([7.0, 12.0].into_iter().cycle()) {
            let topic = author.topic.clone();
            let published = author.peer.run(async move {
                for number in 0..MESSAGES {
                    topic.broadcast([round, number].repeat(70_000)).await.unwrap();
                }
            });
            sleep(Duration::from_millis(21 + 13 * u64::from(round))).await;
            reader.peer.process.set_status(Status::Stopped);
            sleep(seconds(pause)).await;
            reader.peer.process.set_status(Status::Running);
            published.await;
            for number in 0..MESSAGES {
                let content = loop {
                    match events.next().await.unwrap() {
                        Event::Received(message) => break message.content,
                        Event::Missed { first, count, .. } => panic!("round {round}: missed {count} from {first}"),
                        _ => {}
                    }
                };
                assert_eq!(content[..2], [round, number]);
            }
            sleep(seconds(10.0)).await;
        }
    });
}

/// How long a message of so many bytes takes, in one-way delays. `None` if it does not come within a minute.
async fn trips(author: &Member, reader: &Member, size: usize) -> Option<u128> {
    let (mut events, topic, begin) = (reader.topic.subscribe_beside(), author.topic.clone(), Instant::now());
    let content: Vec<u8> = (0..size).map(|_| rand::random()).collect();
    let published = content.clone();
    author.peer.run(async move { topic.broadcast(published).await.unwrap() }).await;
    loop {
        if let Event::Received(message) = timeout(seconds(60.0), events.next()).await.ok()?.unwrap() {
            assert_eq!(message.content, content);
            return Some(begin.elapsed().as_millis() / DELAY.as_millis());
        }
    }
}

#[test]
fn a_medium_payload_takes_no_longer_than_a_small_message() {
    simulate(async |mut world| {
        let [author, reader] = world.swarm().await;
        // All of these fit into the simulated stream window.
        for size in [100, 3936, 60_000] {
            assert_eq!(trips(&author, &reader, size).await, Some(1), "{size} bytes");
        }
        let (pushed, fetched) =
            (trips(&author, &reader, 128 << 10).await, trips(&author, &reader, (128 << 10) + 1).await);
        assert!(pushed.is_some() && pushed < fetched, "{pushed:?} {fetched:?}");
    });
}

#[test]
fn nothing_is_pushed_to_a_paused_node() {
    simulate(async |mut world| {
        let [author, reader] = world.swarm().await;
        let node = reader.peer.node.clone();
        reader.peer.run(async move { node.pause().await }).await;
        sleep(seconds(1.0)).await;
        assert_eq!(trips(&author, &reader, 8000).await, None);
        let node = reader.peer.node.clone();
        reader.peer.run(async move { node.resume().await }).await;
        sleep(seconds(5.0)).await;
        assert_eq!(reader.topic.stats().payloads_fetched, 1);
        assert_eq!(trips(&author, &reader, 8000).await, Some(1));
    });
}
