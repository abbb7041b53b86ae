//! `sync` answers for every message of its node.

use std::sync::Arc;

use super::*;
use crate::machine::lock;

const SMALL_OUTBOX: &str = "log.path=/log,log.size=64KiB";

/// The loss fails one call, and does so before the time limit. The next call has nothing to answer for.
async fn assert_fails_once(author: &Member) {
    let call = async { assert_eq!(report(author).await.0, SyncOutcome::MessagesLost) };
    assert_within(millis(call).await, 0..19_000);
    assert!(sync(author).await, "a loss is shown once");
}

#[test]
fn an_outbox_that_has_overflowed_fails_one_sync() {
    simulate(async |mut world| {
        for restarts in [false, true] {
            let (phone, keeper, ticket) = (Machine::new(&mut world), Machine::new(&mut world), Ticket::random());
            let mut author = restart(&phone, &ticket, with_options(SMALL_OUTBOX)).await;
            // More than the cache in memory holds.
            author.publish(numbered(0..400, 3000)).await;
            assert!(!sync(&author).await, "it is alone, and this timeout answers nothing");
            if restarts {
                author.exit().await;
                author = restart(&phone, &ticket, with_options(SMALL_OUTBOX)).await;
            }
            let _keeper = keeper.meet(&author).await;
            assert_fails_once(&author).await;
            let stored = keeper.durable(&ticket).await;
            assert!(stored.contains(&399) && !stored.contains(&0), "{stored:?}");
        }
    });
}

#[test]
fn a_message_that_nobody_takes_fails_one_sync_wherever_it_is() {
    simulate(async |mut world| {
        let keeper = world.peer().await.join_with(&Ticket::random(), with_options(PICKY_KEEPER)).await;
        for options in [JoinOptions::default(), with_options("log.path=/log")] {
            let author = world.peer().await.meet_with(&keeper, options).await;
            for sizes in [[LARGE, 4, 4], [4, LARGE, 4], [4, 4, LARGE]] {
                author.publish(sizes.into_iter().flat_map(|size| numbered(0..1, size)).collect()).await;
                assert_fails_once(&author).await;
            }
            author.exit().await;
        }
    });
}

#[test]
fn a_timeout_answers_nothing() {
    simulate(async |mut world| {
        let (author, machine) = (Machine::new(&mut world).found().await, Machine::new(&mut world));
        let _keeper = machine.meet(&author).await;
        assert!(sync(&author).await);
        // The messages take 50 s.
        machine.set_rate(4000);
        author.publish(numbered(0..20, 10_000)).await;
        assert_eq!([sync(&author).await, sync(&author).await], [false, false]);
        machine.set_rate(100_000);
        assert!(sync(&author).await);
        assert_eq!(machine.durable(&author.invitation()).await, Vec::from_iter(0..20));
    });
}

#[test]
fn an_empty_keeper_is_waited_for_although_its_predecessor_has_confirmed() {
    simulate(async |mut world| {
        for keeps_key in [false, true] {
            let (phone, mut machine) = (Machine::new(&mut world), Machine::new(&mut world));
            let author = phone.found().await;
            let ticket = author.ticket();
            author.publish(numbered(0..60, 3000)).await;
            let keeper = machine.meet(&author).await;
            assert!(sync(&author).await);
            keeper.exit().await;
            author.exit().await;
            machine.disk = Arc::default();
            let machine = if keeps_key { machine } else { Machine::new(&mut world) };
            machine.set_rate(50_000);
            let keeper = restart(&machine, &ticket, with_log()).await;
            assert!(sync(&phone.meet(&keeper).await).await);
            assert_eq!(machine.durable(&ticket).await, Vec::from_iter(0..60), "the same key: {keeps_key}");
        }
    });
}

#[test]
fn messages_that_wait_for_a_shared_signature_are_answered_for() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        let author = world.peer().await.meet(&keeper).await;
        sleep(seconds(3.0)).await;
        lock(&machine.disk).is_slow = true;
        let node = author.peer.node.clone();
        let burst = |topic: dtt_core::Topic| async move {
            for content in numbered(0..10, 4) {
                topic.broadcast(content).await.unwrap();
            }
            node.sync(LONG).await.unwrap()
        };
        assert!(author.call(burst).await);
        assert_eq!(machine.durable(&keeper.ticket()).await, Vec::from_iter(0..10));
    });
}

/// A message is signed when gossip takes it. Behind a full queue, that is long after its `broadcast` has returned.
#[test]
fn messages_that_gossip_has_not_taken_for_signing_are_answered_for() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        let author = world.peer().await.meet(&keeper).await;
        sleep(seconds(3.0)).await;
        machine.set_rate(100_000);
        let node = author.peer.node.clone();
        let burst = |topic: dtt_core::Topic| async move {
            for content in numbered(0..415, 3700) {
                topic.broadcast(content).await.unwrap();
            }
            node.sync(LONG).await.unwrap()
        };
        assert!(author.call(burst).await);
        assert_eq!(machine.durable(&keeper.ticket()).await, Vec::from_iter(0..415));
    });
}

#[test]
fn unsigned_messages_that_the_keeper_refuses_fail_one_sync() {
    simulate(async |mut world| {
        let (keeper, machine) = (Machine::new(&mut world).found().await, Machine::new(&mut world));
        let earlier = restart(&machine, &keeper.ticket(), with_options("log.path=/log,unsigned_messages=true")).await;
        earlier.publish(numbered(0..2, 4)).await;
        earlier.exit().await;
        let author = machine.meet(&keeper).await;
        author.publish(numbered(2..3, 4)).await;
        assert_fails_once(&author).await;
    });
}
