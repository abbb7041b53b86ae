//! An author without a log signs a message only when gossip takes it. No program can tell.

use dtt_core::Topic;

use crate::{machine::Status, script::*, values::set_suspended, world::*};

/// Fewer messages than gossip's queue holds, so that all are still unsigned when the last call returns.
const BURST: u32 = 20;

async fn send_burst(topic: &Topic) {
    for content in numbered(0..BURST, 100) {
        topic.broadcast(content).await.unwrap();
    }
}

#[test]
fn a_burst_arrives_although_the_author_closes_or_sleeps_at_once() {
    simulate(async |mut world| {
        for ending in ["close the topic", "close the node", "suspend"] {
            let [author, reader] = world.swarm().await;
            let mut events = reader.topic.subscribe();
            let node = author.peer.node.clone();
            let burst = author.call(|topic| async move {
                send_burst(&topic).await;
                match ending {
                    "close the topic" => topic.close().await.unwrap(),
                    "close the node" => node.close().await.unwrap(),
                    _ => node.suspend().await,
                }
            });
            burst.await;
            author.kill();

            receives(&mut events, 0..BURST).await;
        }
    });
}

#[test]
fn a_neighbor_that_does_not_answer_delays_a_suspension_only_briefly() {
    simulate(async |mut world| {
        let [author, reader] = world.swarm().await;
        let mut events = reader.topic.subscribe();
        reader.peer.process.set_status(Status::Stopped);
        author.publish(numbered(0..BURST, 100)).await;
        assert_within(millis(set_suspended(&author, true)).await, 0..1000);

        reader.peer.process.set_status(Status::Running);
        set_suspended(&author, false).await;
        receives(&mut events, 0..BURST).await;
    });
}

#[test]
fn a_suspension_waits_only_until_a_neighbor_has_the_burst() {
    simulate(async |mut world| {
        let [author, _reader] = world.swarm().await;
        let when_idle = millis(set_suspended(&author, true)).await;

        let [author, _reader] = world.swarm().await;
        author.publish(numbered(0..BURST, 100)).await;
        let after_burst = millis(set_suspended(&author, true)).await;
        // The changelog allows 500 ms more, which only a neighbor that does not answer should take.
        assert_within(after_burst, when_idle..when_idle + 250);
    });
}

/// A large message is signed by its caller, while the small ones before it still wait.
#[test]
fn small_and_large_messages_keep_their_order() {
    simulate(async |mut world| {
        let [author, reader] = world.swarm().await;
        let mut events = reader.topic.subscribe();
        let sizes = [10, 10, 3_900, 10, 20_000, 10, 10, 200_000].into_iter().cycle();
        let contents = (0..80).zip(sizes).flat_map(|(number, size)| numbered(number..number + 1, size));
        author.publish(contents.collect()).await;

        receives(&mut events, 0..80).await;
        assert_eq!(reader.topic.stats().repaired, 0);
    });
}

#[test]
fn the_statistics_count_a_message_as_soon_as_its_call_has_returned() {
    simulate(async |mut world| {
        let [author, _reader] = world.swarm().await;
        let stats = author.call(|topic| async move {
            send_burst(&topic).await;
            topic.stats()
        });
        assert_eq!(stats.await.unconfirmed_messages, u64::from(BURST));
    });
}
