//! An author with a log, whose pending broadcasts share a signature and a write to the journal.

use std::{
    pin::pin,
    sync::{Arc, Mutex},
};

use dtt_core::{ErrorKind, Ticket, Topic};
use futures_util::future::{join_all, poll_immediate};
use tokio::time::sleep;

use crate::{access::tamper, machine::lock, script::*, world::*};

/// The kind of the control request that fetches messages.
const WANT: u8 = 8;
const SHARING: &str = "log.path=/log";
const SIGNING_SINGLY: &str = "log.path=/log,delivery.batch_signatures=false";

/// Begins all broadcasts before it awaits any, as the bindings do. Returns each one's number.
async fn post_together(topic: &Topic, contents: Vec<Vec<u8>>) -> Vec<Result<u64, ErrorKind>> {
    let begin = |content| topic.send_in_order(|topic| async move { topic.post(content).await });
    let results = join_all(contents.into_iter().map(begin).collect::<Vec<_>>()).await;
    results.into_iter().map(|result| result.map(|id| id.number).map_err(|error| error.kind())).collect()
}

/// While this is held, each other call has a pending one beside it, and so lets other tasks run before it publishes.
fn pending_call(topic: &Topic) -> impl Future + use<> {
    topic.send_in_order(|_| async { Ok(()) })
}

/// The sizes of the envelopes that a keeper fetches from this author.
async fn fetched_sizes(world: &mut World, author: &Member, count: u32) -> Vec<usize> {
    let sizes = Arc::new(Mutex::new(Vec::new()));
    let seen = sizes.clone();
    tamper(&author.peer, move |place, frame| {
        if place.is_response && place.request == Some(WANT) && !frame.is_empty() {
            lock(&seen).push(frame.len());
        }
        None
    });
    let keeper = Machine::new(world).meet(author).await;
    receives(&mut keeper.subscribe_after(0).await, 0..count).await;
    lock(&sizes).clone()
}

#[test]
fn only_pending_calls_share_a_signature_and_its_proofs_take_no_room_from_the_log() {
    simulate(async |mut world| {
        // Among 16 messages, a proof has four hashes of 32 bytes and their count.
        for (options, is_pending, proof) in [(SIGNING_SINGLY, true, 0), (SHARING, false, 0), (SHARING, true, 129)] {
            let author = Machine::new(&mut world).start().await;
            let author = author.join_with(&Ticket::random(), with_options(options)).await;
            let contents = numbered(0..16, 100);
            if is_pending {
                author.call(|topic| async move { post_together(&topic, contents).await }).await;
            } else {
                assert_eq!(millis(author.publish(contents)).await, 0);
            }
            assert_eq!(fetched_sizes(&mut world, &author, 16).await, [100 + 122 + proof; 16]);
            assert_eq!(author.topic.stats().stored_bytes, 16 * (100 + 122 + 128));
        }
    });
}

#[test]
fn a_lone_call_has_ended_after_its_first_poll() {
    simulate(async |mut world| {
        let author = Machine::new(&mut world).start().await.join_with(&Ticket::random(), with_options(SHARING)).await;
        sleep(seconds(5.0)).await;
        let calls = |topic: Topic| async move {
            for _ in 0..40 {
                assert!(poll_immediate(topic.broadcast("plain")).await.is_some());
                sleep(seconds(1.0)).await;
                let ordered = topic.send_in_order(|topic| async move { topic.broadcast("ordered").await });
                assert!(poll_immediate(ordered).await.is_some());
                sleep(seconds(1.0)).await;
            }
        };
        author.call(calls).await;
    });
}

/// Like the bindings, this polls each call once as it begins. Returns how many calls had not ended then.
async fn post_eagerly(topic: &Topic, contents: Vec<Vec<u8>>, max_pending: usize) -> usize {
    let mut pending = Vec::new();
    let mut yields = 0;
    for content in contents {
        let mut call = Box::pin(topic.send_in_order(|topic| async move { topic.broadcast(content).await }));
        if poll_immediate(&mut call).await.is_none() {
            pending.push(call);
            yields += 1;
        }
        if pending.len() == max_pending {
            join_all(pending.drain(..)).await;
        }
    }
    join_all(pending).await;
    yields
}

#[test]
fn a_burst_shares_signatures_if_its_program_overlaps_the_calls_and_otherwise_rarely_yields() {
    simulate(async |mut world| {
        for (max_pending, expected_yields, expected_shared) in [(1, 1..10, 0..1), (16, 150..200, 150..200)] {
            let author = Machine::new(&mut world).start().await;
            let author = author.join_with(&Ticket::random(), with_options(SHARING)).await;
            sleep(seconds(5.0)).await;
            let burst =
                move |topic: Topic| async move { post_eagerly(&topic, numbered(0..200, 100), max_pending).await };
            let yields = author.call(burst).await;
            let sizes = fetched_sizes(&mut world, &author, 200).await;
            let shared = sizes.iter().filter(|size| **size > 100 + 122).count();
            assert!(expected_yields.contains(&yields) && expected_shared.contains(&shared), "{yields}, {shared}");
        }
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
            let pending = pending_call(&topic);
            for content in numbered(100..400, 10) {
                assert!(poll_immediate(topic.post(content)).await.is_none());
            }
            drop(pending);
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
            let pending = pending_call(&topic);
            // These take all the room in gossip's queue.
            let mut resting = Vec::from_iter(numbered(0..32, 3600).into_iter().map(|it| Box::pin(topic.post(it))));
            for call in &mut resting {
                assert!(poll_immediate(call).await.is_none());
            }
            topic.post(numbered(32..33, 10).remove(0)).await.unwrap();

            let mut last = pin!(topic.post(numbered(33..34, 10).remove(0)));
            assert!(poll_immediate(&mut last).await.is_none());
            drop(pending);
            topic.flush().await.unwrap();
        };
        author.call(calls).await;
        assert_eq!(machine.durable(&author.ticket()).await, Vec::from_iter(0..34));
    });
}
