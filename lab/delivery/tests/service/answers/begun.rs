//! Broadcasts and writes that have been begun keep their order, and `sync`, `flush` and `backup` cover them.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::{Error, ErrorKind, Result};
use futures_util::future::{join, join_all, try_join_all};

use super::*;
use crate::{
    machine::lock,
    values::{local, set, stores, watched},
};

async fn keeper_and(world: &mut World, options: JoinOptions) -> (Member, Member) {
    let keeper = Machine::new(world).found().await;
    let author = world.peer().await.meet_with(&keeper, options).await;
    assert!(sync(&author).await);
    (keeper, author)
}

async fn suspend(member: &Member) {
    let node = member.peer.node.clone();
    member.peer.run(async move { node.suspend().await }).await;
}

/// Begins a write as the bindings do. Its task first runs after `delay`.
fn begin_write(member: &Member, key: &str, delay: Duration) -> impl Future<Output = Result<()>> + use<> {
    let write = member.topic.write_in_order(key.into(), Some(b"new".into()), None, seconds(30.0));
    member.peer.run(async move {
        sleep(delay).await;
        write.await
    })
}

/// The same for a broadcast.
fn begin_broadcast(member: &Member, number: u32, delay: Duration) -> impl Future<Output = Result<()>> + use<> {
    let content = number.to_le_bytes().to_vec();
    let send = member.topic.send_in_order(|topic| async move { topic.broadcast(content).await });
    member.peer.run(async move {
        sleep(delay).await;
        send.await
    })
}

/// Begins to set so many keys at once, as a Rust program does.
fn set_all(member: &Member, count: usize, keepers: usize) -> impl Future<Output = Result<Vec<()>>> + use<> {
    member.call(move |topic| async move {
        let keys: Vec<String> = (0..count).map(|number| format!("point/{number}")).collect();
        try_join_all(keys.iter().map(|key| topic.set_with(key, "1", stores(keepers)))).await
    })
}

fn key_count(member: &Member) -> usize {
    member.topic.local_values("#").unwrap().len()
}

#[test]
fn sync_covers_writes_that_still_look_their_keys_up_and_does_not_wait_for_their_stores() {
    simulate(async |mut world| {
        let (keeper, leaf) = keeper_and(&mut world, with_options(JOB)).await;
        let writes = set_all(&leaf, 200, 2);
        sleep(seconds(0.001)).await;

        assert!(sync(&leaf).await);
        assert_eq!(key_count(&keeper), 200);
        assert!(matches!(writes.await, Err(Error::ValueTimeout { is_written: true, .. })));
    });
}

#[test]
fn sync_wakes_a_suspended_node_for_the_calls_that_wait_for_it() {
    simulate(async |mut world| {
        let (keeper, leaf) = keeper_and(&mut world, with_options(JOB)).await;
        suspend(&leaf).await;
        let write = begin_write(&leaf, "key", Duration::ZERO);
        let broadcast = begin_broadcast(&leaf, 0, seconds(10.0));

        assert!(sync(&leaf).await);
        assert!(leaf.peer.node.is_suspended());
        assert_eq!(local(&keeper), "key=new");
        assert_eq!(keeper.stored_after(0).await.len(), 1);
        write.await.unwrap();
        broadcast.await.unwrap();
    });
}

#[test]
fn sync_keeps_its_time_limit_behind_a_write_and_waits_for_no_later_one() {
    simulate(async |mut world| {
        let (_keeper, author) = keeper_and(&mut world, with_log()).await;
        let _earlier = begin_write(&author, "earlier", seconds(25.0));
        let timed_out = async { assert!(!sync(&author).await) };
        assert_within(millis(timed_out).await, 20_000..20_100);

        let call = report(&author);
        sleep(seconds(1.0)).await;
        let _later = begin_write(&author, "later", LONG);
        assert_eq!(call.await.0, SyncOutcome::Complete);
    });
}

#[test]
fn sync_notices_a_keeper_that_goes_while_it_waits_for_a_write() {
    simulate(async |mut world| {
        let (keeper, author) = keeper_and(&mut world, JoinOptions::default()).await;
        let other = world.peer().await.meet(&author).await;
        other.begin_reading();
        let _write = begin_write(&author, "key", seconds(45.0));
        keeper.kill();

        assert_eq!(report(&author).await.0, SyncOutcome::KeeperLost);
    });
}

#[test]
fn flush_covers_a_broadcast_and_a_write_that_wait_for_the_node_to_resume() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let author = machine.found().await;
        let flush = async || {
            sleep(seconds(0.001)).await;
            author.call(|topic| async move { topic.flush().await }).await.unwrap();
            (key_count(&author), machine.durable(&author.ticket()).await)
        };
        let resume = async || {
            sleep(seconds(1.0)).await;
            author.set_paused(false).await;
        };

        suspend(&author).await;
        let _broadcast = author.publish(numbered(0..1, 4));
        assert_eq!(join(flush(), resume()).await.0, (0, vec![0]));

        suspend(&author).await;
        let _write = set_all(&author, 1, 1);
        assert_eq!(join(flush(), resume()).await.0, (1, vec![0]));
    });
}

#[test]
fn a_leafs_lookups_share_their_round_trips() {
    simulate(async |mut world| {
        // The second count exceeds the lookups that may be open at once.
        for (count, round_trips) in [(400, 6), (1100, 12)] {
            let (keeper, leaf) = keeper_and(&mut world, with_options(JOB)).await;
            let writes = async { set_all(&leaf, count, 1).await.unwrap() };

            assert_within(millis(writes).await, 0..round_trips * 2 * DELAY.as_millis());
            assert_eq!(key_count(&keeper), count);
        }
    });
}

#[test]
fn writes_with_and_without_a_lookup_take_effect_in_call_order_and_beat_the_old_values() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        for key in ["a", "c"] {
            set(&keeper, key, "old").await.unwrap();
        }
        let slow_clock = world.peer_with(dtt_core::generate_secret_key(), -300).await;
        let leaf = slow_clock.meet_with(&keeper, with_options(JOB)).await;
        set(&leaf, "b", "known").await.unwrap();

        let writes = [("c", 2.0), ("b", 1.0), ("a", 0.0)].map(|(key, delay)| begin_write(&leaf, key, seconds(delay)));
        sleep(seconds(1.5)).await;
        assert!(!local(&leaf).contains("new"));

        try_join_all(writes).await.unwrap();
        assert!(sync(&leaf).await);
        assert_eq!(local(&keeper), "a=new b=new c=new");
    });
}

#[test]
fn a_write_that_times_out_or_is_closed_behind_another_writes_nothing() {
    simulate(async |mut world| {
        let [author, _other] = world.swarm().await;
        let watch = author.call(|topic| async move { topic.watch("#").unwrap() }).await;
        let first = author.topic.write_in_order("first".into(), None, None, LONG);

        let error = set(&author, "late", "1").await.unwrap_err();
        assert!(error.to_string().contains("an earlier write was still waiting"), "{error}");

        let closed = begin_write(&author, "closed", Duration::ZERO);
        sleep(seconds(1.0)).await;
        author.close(false).await;
        drop(first);
        assert_eq!(closed.await.unwrap_err().kind(), ErrorKind::Closed);
        assert_eq!(watched(&watch), "");
    });
}

#[test]
fn the_timeouts_of_queued_broadcasts_do_not_add_up() {
    simulate(async |mut world| {
        let [author] = world.swarm().await;
        suspend(&author).await;
        let sends = join_all((0..10).map(|number| begin_broadcast(&author, number, Duration::ZERO)));
        let all_time_out = async {
            for result in sends.await {
                assert_eq!(result.unwrap_err().kind(), ErrorKind::Timeout);
            }
        };

        assert_within(millis(all_time_out).await, 5000..5100);
    });
}

#[test]
fn sends_run_in_the_order_of_the_calls_and_a_dropped_one_blocks_nothing() {
    simulate(async |mut world| {
        let [author] = world.swarm().await;
        let sent = Arc::new(Mutex::new(Vec::new()));
        let mut sends = Vec::new();
        for number in 0..300 {
            let sent = sent.clone();
            sends.push(author.topic.send_in_order(move |_| async move {
                lock(&sent).push(number);
                Ok(())
            }));
        }

        let odd_ones_last_first = sends.into_iter().rev().step_by(2);
        try_join_all(odd_ones_last_first.map(|send| author.peer.run(send))).await.unwrap();
        assert_eq!(*lock(&sent), Vec::from_iter((1..300).step_by(2)));
    });
}

#[test]
fn an_automatic_sync_leaves_the_report_of_a_loss_to_the_program() {
    simulate(async |mut world| {
        let keeper = world.peer().await.join_with(&Ticket::random(), with_options(PICKY_KEEPER)).await;
        let author = world.peer().await.meet_with(&keeper, with_log()).await;
        author.publish(numbered(0..1, LARGE)).await;
        let _write = begin_write(&author, "key", seconds(1.0));

        let node = author.peer.node.clone();
        author.peer.run(async move { node.sync_unattended(LONG).await }).await.unwrap();
        assert_eq!(local(&keeper), "key=new");
        assert_eq!(report(&author).await.0, SyncOutcome::MessagesLost);
        assert_eq!(report(&author).await.0, SyncOutcome::Complete);
    });
}

#[test]
fn a_future_that_the_program_has_stopped_polling_holds_up_no_other_call() {
    simulate(async |mut world| {
        let (keeper, author) = keeper_and(&mut world, with_log()).await;
        let mut events = keeper.topic.subscribe();
        suspend(&author).await;

        let node = author.peer.node.clone();
        let calls = author.call(|topic| async move {
            let mut canceled = Box::pin(topic.broadcast(7_u32.to_le_bytes().to_vec()));
            let mut broadcast = Box::pin(topic.broadcast(0_u32.to_le_bytes().to_vec()));
            let mut write = Box::pin(topic.set("first", "1"));
            timeout(seconds(0.1), join(&mut canceled, join(&mut broadcast, &mut write))).await.unwrap_err();
            drop(canceled);
            node.resume().await;

            topic.set("second", "2").await.unwrap();
            topic.flush().await.unwrap();
            assert_eq!(topic.stats().sent, 1);

            broadcast.await.unwrap();
            write.await.unwrap();
        });

        timeout(seconds(2.0), calls).await.unwrap();
        receives(&mut events, 0..1).await;
    });
}
