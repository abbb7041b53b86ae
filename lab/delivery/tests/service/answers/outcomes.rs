//! `sync` says why it has ended, and is complete only with evidence.

use std::{future::poll_fn, pin::pin, task::Poll};

use dtt_core::{ErrorKind, Role};

use super::*;
use crate::{
    access::scripted::{remove, team},
    machine::lock,
    values::{set, values},
};

#[test]
fn a_silent_keeper_fails_sync_and_holds_values_up_until_it_is_back() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        set(&keeper, "door", "open").await.unwrap();
        let _other = world.peer().await.meet(&keeper).await;
        let reader = world.peer().await.meet(&keeper).await;
        sleep(seconds(6.0)).await;
        assert_eq!(report(&reader).await, (SyncOutcome::Complete, true));
        machine.set_cut_off(true);
        set(&keeper, "door", "locked").await.unwrap();
        let outage = async {
            assert_eq!(report(&reader).await, (SyncOutcome::KeeperLost, false));
            assert_eq!(report(&reader).await, (SyncOutcome::Complete, false), "it was gone before this call");
            machine.set_cut_off(false);
        };
        assert_eq!(tokio::join!(values(&reader), outage).0.unwrap(), "door=locked");
    });
}

#[test]
fn a_timeout_a_pause_and_a_close_are_told_apart() {
    simulate(async |mut world| {
        let member = world.peer().await.join(&Ticket::random()).await;
        assert_eq!(report(&member).await, (SyncOutcome::TimedOut, false));
        let call = report(&member);
        sleep(seconds(1.0)).await;
        member.set_paused(true).await;
        assert_eq!(call.await, (SyncOutcome::Interrupted, false));
        let call = report(&member);
        sleep(seconds(1.0)).await;
        member.close(false).await;
        assert_eq!(call.await, (SyncOutcome::TopicClosed, false));
    });
}

#[test]
fn a_full_table_and_a_full_disk_are_told_apart() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        let small = world.peer().await.meet_with(&keeper, with_options("values.size=64KiB")).await;
        small.begin_reading();
        for key in ["a", "b", "c"] {
            keeper.call(|topic| async move { topic.set(key, vec![0; 60_000]).await.unwrap() }).await;
        }
        assert_eq!(report(&small).await, (SyncOutcome::TableFull, true));
        assert_eq!(report(&keeper).await, (SyncOutcome::ValuesUnconfirmed, false));
        assert_eq!([try_sync(&small).await, try_sync(&keeper).await], [Err(ErrorKind::Refused); 2]);
        lock(&machine.disk).is_full = true;
        small.publish(numbered(0..2, 400_000)).await;
        assert_eq!(report(&keeper).await.0, SyncOutcome::LogFailed);
        assert_eq!(try_sync(&keeper).await, Err(ErrorKind::System));
    });
}

#[test]
fn a_loop_around_sync_ends_with_an_error_after_a_loss() {
    simulate(async |mut world| {
        let author = world.peer().await.join(&Ticket::random()).await;
        // More than the cache in memory holds.
        author.publish(numbered(0..2000, 1000)).await;
        assert_eq!(try_sync(&author).await, Ok(false), "a keeper may still come");

        let _keeper = Machine::new(&mut world).meet(&author).await;
        let mut result = Ok(false);
        while result == Ok(false) {
            result = try_sync(&author).await;
        }
        assert_eq!(result, Err(ErrorKind::Lost));
    });
}

#[test]
fn sync_is_false_if_its_keeper_goes_away_and_fails_if_its_topic_closes() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        let _other = world.peer().await.meet(&keeper).await;
        let reader = world.peer().await.meet(&keeper).await;
        sleep(seconds(6.0)).await;
        machine.set_cut_off(true);
        assert_eq!(try_sync(&reader).await, Ok(false));

        let lonely = world.peer().await.join(&Ticket::random()).await;
        let close = async {
            sleep(seconds(1.0)).await;
            lonely.close(false).await;
        };
        assert_eq!(tokio::join!(try_sync(&lonely), close).0, Err(ErrorKind::Closed));
    });
}

#[test]
fn a_leaf_beside_leaves_waits_for_a_keeper() {
    simulate(async |mut world| {
        let other = world.peer().await.join_with(&Ticket::random(), with_options(JOB)).await;
        let leaf = world.peer().await.meet_with(&other, with_options(JOB)).await;
        let mut events = other.call(|topic| async move { topic.subscribe() }).await;
        assert_eq!(report(&other).await, (SyncOutcome::Complete, false), "leaves alone catch up");
        set(&leaf, "battery", "80").await.unwrap();
        leaf.publish(numbered(0..1, 4)).await;
        let call = report(&leaf);
        receives(&mut events, 0..1).await;
        sleep(seconds(20.0)).await;
        let machine = Machine::new(&mut world);
        let keeper = machine.meet(&leaf).await;
        assert_eq!(call.await, (SyncOutcome::Complete, true));
        assert_eq!(machine.durable(&keeper.ticket()).await, [0]);
    });
}

#[test]
fn a_call_that_is_canceled_while_the_node_is_suspended_again_leaves_the_loss_to_the_next() {
    simulate(async |mut world| {
        let keeper = world.peer().await.join_with(&Ticket::random(), with_options(PICKY_KEEPER)).await;
        let author = world.peer().await.meet_with(&keeper, with_log()).await;
        author.publish(numbered(0..1, LARGE)).await;
        let node = author.peer.node.clone();
        let cancel = async move {
            node.suspend().await;
            let mut call = pin!(node.sync(LONG));
            for is_paused in [true, false] {
                while node.is_paused() == is_paused {
                    assert!(poll_fn(|cx| Poll::Ready(call.as_mut().poll(cx).is_pending())).await);
                    sleep(seconds(0.001)).await;
                }
            }
        };
        author.peer.run(cancel).await;
        assert_eq!(report(&author).await.0, SyncOutcome::MessagesLost);
        assert_eq!(report(&author).await.0, SyncOutcome::Complete);
    });
}

async fn suspend(member: &Member) {
    let node = member.peer.node.clone();
    member.peer.run(async move { node.suspend().await }).await;
}

#[test]
fn a_job_that_is_killed_while_suspended_reports_a_loss_once() {
    simulate(async |mut world| {
        let keeper = world.peer().await.join_with(&Ticket::random(), with_options(PICKY_KEEPER)).await;
        let machine = Machine::new(&mut world);
        let mut job = machine.meet(&keeper).await;
        job.publish(numbered(0..1, LARGE)).await;

        for outcome in [SyncOutcome::MessagesLost, SyncOutcome::Complete] {
            suspend(&job).await;
            assert_eq!(report(&job).await.0, outcome);
            job.kill();
            job = machine.meet(&keeper).await;
        }
    });
}

#[test]
fn a_call_that_is_canceled_while_its_log_records_the_report_leaves_the_loss_to_the_next_run() {
    simulate(async |mut world| {
        let keeper = world.peer().await.join_with(&Ticket::random(), with_options(PICKY_KEEPER)).await;
        let machine = Machine::new(&mut world);
        let job = machine.meet(&keeper).await;
        job.publish(numbered(0..1, LARGE)).await;
        suspend(&job).await;

        let node = job.peer.node.clone();
        let cancel = async move {
            let mut call = pin!(node.sync(LONG));
            for is_paused in [true, false] {
                while node.is_paused() == is_paused {
                    assert!(poll_fn(|cx| Poll::Ready(call.as_mut().poll(cx).is_pending())).await);
                    sleep(seconds(0.001)).await;
                }
            }

            // The node is suspended by then, so the next poll begins the write.
            sleep(seconds(10.0)).await;
            assert!(poll_fn(|cx| Poll::Ready(call.as_mut().poll(cx).is_pending())).await);
            sleep(seconds(10.0)).await;
        };
        job.peer.run(cancel).await;
        sleep(seconds(1.0)).await;
        job.kill();

        assert_eq!(report(&machine.meet(&keeper).await).await.0, SyncOutcome::MessagesLost);
    });
}

#[test]
fn a_removal_between_two_calls_is_reported_until_the_program_closes_or_drops_the_topic() {
    simulate(async |mut world| {
        let (_, [owner, closes, drops, leaves]) = team(&mut world, &[Role::Writer; 3]).await;
        for device in [&closes, &drops] {
            remove(&owner, device).await.unwrap();
            sleep(seconds(10.0)).await;
            assert_eq!(report(device).await, (SyncOutcome::TopicClosed, false));
            assert_eq!(report(device).await, (SyncOutcome::TopicClosed, false));
        }

        closes.close(false).await;
        assert!(sync(&closes).await);

        let Member { peer, topic } = drops;
        drop(topic);
        let node = peer.node.clone();
        assert!(peer.run(async move { node.sync(LONG).await.unwrap() }).await);

        remove(&leaves, &leaves).await.unwrap();
        sleep(seconds(10.0)).await;
        assert!(sync(&leaves).await);
    });
}

#[test]
fn beside_an_open_topic_a_removal_is_reported_once() {
    simulate(async |mut world| {
        let (_, [owner, awake, asleep]) = team(&mut world, &[Role::Writer; 2]).await;
        let host = world.peer().await.join(&Ticket::random()).await;
        let others = [awake.peer.meet(&host).await, asleep.peer.meet(&host).await];
        suspend(&asleep).await;

        for (device, other) in [awake, asleep].iter().zip(others) {
            remove(&owner, device).await.unwrap();
            sleep(seconds(10.0)).await;
            // A join sweeps the node's list of topics.
            device.peer.join(&host.ticket()).await;
            assert_eq!(report(device).await.0, SyncOutcome::TopicClosed);
            assert_eq!(report(device).await.0, SyncOutcome::Complete);

            other.close(false).await;
            assert_eq!(report(device).await.0, SyncOutcome::TopicClosed);
        }
    });
}

/// With several threads, the replaced watch's request could come second, and the keeper would end the present watch.
#[test]
fn a_watch_that_is_replaced_during_its_dial_sends_no_request() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let host = machine.found().await;
        let leaf = world.peer().await.meet_with(&host, with_options(JOB)).await;
        sleep(seconds(10.0)).await;
        let _keeper = Machine::new(&mut world).meet(&host).await;
        set(&host, "door", "open").await.unwrap();
        // The second keeper's search has dialed the leaf. That connection closes when it is idle.
        sleep(seconds(600.0)).await;

        let served = || machine.network.reached()["watch served"];
        let before = served();
        // The call dials the second keeper, and a leaf that begins to read replaces all its watches.
        let subscribe = async {
            sleep(seconds(0.005)).await;
            leaf.call(|topic| async move { topic.subscribe() }).await
        };
        let (table, _events) = tokio::join!(values(&leaf), subscribe);
        assert_eq!(table.unwrap(), "door=open");

        sleep(seconds(1.0)).await;
        assert_eq!(served() - before, 3, "the leaf watches both keepers, and the second keeper watches the leaf");
    });
}
