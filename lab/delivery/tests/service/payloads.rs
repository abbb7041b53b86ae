//! Large messages.

use std::time::Duration;

use dtt_core::Event;
use tokio::time::sleep;

use crate::{
    machine::Status,
    world::{seconds, simulate},
};

/// Guarantee 4 of delivery: the author has them all, and is reachable whenever the reader runs.
#[test]
fn a_reader_that_stands_still_while_it_fetches_misses_nothing() {
    const MESSAGES: u8 = 30;
    simulate(async |mut world| {
        let [author, reader] = world.swarm().await;
        let mut events = reader.topic.subscribe_beside();
        for (round, pause) in (0..12u8).zip([7.0, 12.0].into_iter().cycle()) {
            let topic = author.topic.clone();
            let published = author.peer.run(async move {
                for number in 0..MESSAGES {
                    topic.broadcast([round, number].repeat(2500)).await.unwrap();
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
