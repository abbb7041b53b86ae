//! An author with a log and `delivery.batch_signatures`, whose pending broadcasts share a signature and a write to the journal.

use std::pin::pin;

use dtt_core::{ErrorKind, Ticket, Topic};
use futures_util::future::{join_all, poll_immediate};
use tokio::time::sleep;

use crate::{machine::lock, script::*, world::*};

const SHARING: &str = "log.path=/log,delivery.batch_signatures=true";

/// Begins all broadcasts before it awaits any, as the bindings do. Returns each one's number.
async fn post_together(topic: &Topic, contents: Vec<Vec<u8>>) -> Vec<Result<u64, ErrorKind>> {
    let begin = |content| topic.send_in_order(|topic| async move { topic.post(content).await });
    let results = join_all(contents.into_iter().map(begin).collect::<Vec<_>>()).await;
    results.into_iter().map(|result| result.map(|id| id.number).map_err(|error| error.kind())).collect()
}

#[test]
fn only_pending_calls_with_the_option_share_a_signature() {
    simulate(async |mut world| {
        let mut stored = Vec::new();
        for (options, is_pending) in [("log.path=/log", true), (SHARING, false), (SHARING, true)] {
            let author = Machine::new(&mut world).start().await;
            let author = author.join_with(&Ticket::random(), with_options(options)).await;
            let contents = numbered(0..16, 100);
            if is_pending {
                author.call(|topic| async move { post_together(&topic, contents).await }).await;
            } else {
                assert_eq!(millis(author.publish(contents)).await, 0);
            }
            stored.push(author.topic.stats().stored_bytes);
        }

        // Among 16 messages, a proof has four hashes of 32 bytes and their count.
        assert_eq!(stored, [stored[0], stored[0], stored[0] + 16 * (4 * 32 + 1)]);
    });
}

#[test]
fn pending_calls_keep_their_order_beside_large_messages_and_survive_a_kill() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        let author = machine.start().await.join_with(&ticket, with_options(SHARING)).await;
        let contents = [numbered(0..300, 10), numbered(300..302, 5000), numbered(302..400, 3000)].concat();
        let victim = author.clone();
        let burst = |topic: Topic| async move {
            let numbers = post_together(&topic, contents).await;
            victim.kill();
            numbers
        };
        assert_eq!(author.call(burst).await, Vec::from_iter((0..400).map(Ok)));

        let author = machine.start().await.join_with(&ticket, with_log()).await;
        let keeper = Machine::new(&mut world).meet(&author).await;
        receives(&mut keeper.subscribe_after(0).await, 0..400).await;
    });
}

#[test]
fn a_call_that_fails_or_is_given_up_uses_no_number() {
    simulate(async |mut world| {
        let (machine, ticket) = (Machine::new(&mut world), Ticket::random());
        let author = machine.start().await.join_with(&ticket, with_options(SHARING)).await;
        sleep(seconds(1.0)).await;
        lock(&machine.disk).is_copy_on_write = true;
        lock(&machine.disk).is_full = true;
        let failed = author.call(|topic| async move { post_together(&topic, numbered(50..58, 3000)).await }).await;
        assert_eq!(failed, [Err(ErrorKind::System); 8]);
        lock(&machine.disk).is_full = false;

        let give_up = |topic: Topic| async move {
            for content in numbered(100..400, 10) {
                assert!(poll_immediate(topic.post(content)).await.is_none());
            }
            post_together(&topic, numbered(0..2, 10)).await
        };
        assert_eq!(author.call(give_up).await, [Ok(0), Ok(1)]);
        assert_eq!(author.topic.stats().sent, 2);
        let mut events = author.subscribe_after(0).await;
        receives(&mut events, 0..2).await;
        receives_no_more(&mut events).await;
    });
}

#[test]
fn no_call_waits_for_pending_ones_that_the_program_does_not_poll() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let author = machine.start().await.join_with(&Ticket::random(), with_options(SHARING)).await;
        let calls = |topic: Topic| async move {
            // These take all the room in gossip's queue.
            let mut resting = Vec::from_iter(numbered(0..32, 3600).into_iter().map(|it| Box::pin(topic.post(it))));
            for call in &mut resting {
                assert!(poll_immediate(call).await.is_none());
            }
            topic.post(numbered(32..33, 10).remove(0)).await.unwrap();

            let mut last = pin!(topic.post(numbered(33..34, 10).remove(0)));
            assert!(poll_immediate(&mut last).await.is_none());
            topic.flush().await.unwrap();
        };
        author.call(calls).await;
        assert_eq!(machine.durable(&author.ticket()).await, Vec::from_iter(0..34));
    });
}
