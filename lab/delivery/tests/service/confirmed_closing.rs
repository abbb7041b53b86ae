//! Closing a topic without a log: it delivers the newest message and write, or says that it has not.

use std::collections::BTreeSet;

use dtt_core::{Error, ErrorKind, Event, JoinOptions, SyncOutcome, Ticket};
use futures_util::StreamExt;
use tokio::time::{sleep, timeout};

use crate::{machine::lock, script::*, world::*};

async fn set(member: &Member, key: &'static str) {
    member.call(move |topic| async move { topic.set(key, "on").await.unwrap() }).await;
}

async fn alone(world: &mut World, options: JoinOptions) -> Member {
    let member = world.peer().await.join_with(&Ticket::random(), options).await;
    post(&member, "lost").await;
    member
}

/// Closing fails for want of an acknowledgment. Returns the milliseconds that the call took.
async fn fails(closing: impl Future<Output = dtt_core::Result<()>>, expected: &str) -> u128 {
    millis(async {
        let error = closing.await.unwrap_err();
        assert!(matches!(error, Error::Unacknowledged { what, .. } if what == expected), "{error}");
        assert_eq!(error.kind(), ErrorKind::Timeout);
    })
    .await
}

#[test]
fn a_job_that_closes_before_it_has_a_neighbor_delivers_its_message() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        for (run, options) in [(0, ""), (1, JOB), (2, ""), (3, JOB)] {
            let job = world.peer().await.join_with(&keeper.invitation(), with_options(options)).await;
            job.publish(numbered(run..run + 1, if run < 2 { 4 } else { 800_000 })).await;
            assert_within(millis(async { job.try_close(run % 2 == 0).await.unwrap() }).await, 0..3_000);
            job.kill();
            assert_eq!(machine.durable(&keeper.ticket()).await, Vec::from_iter(0..=run));
        }
    });
}

#[test]
fn a_node_that_is_alone_fails_30_seconds_after_its_broadcast_and_only_once() {
    simulate(async |mut world| {
        for whole_node in [true, false] {
            let member = alone(&mut world, JoinOptions::default()).await;
            sleep(seconds(10.0)).await;
            assert_within(fails(member.try_close(whole_node), "message").await, 19_900..20_600);
            assert_eq!(member.topic.state(), None);
            member.try_close(whole_node).await.unwrap();
            member.try_close(true).await.unwrap();
        }

        let member = alone(&mut world, JoinOptions::default()).await;
        sleep(seconds(100.0)).await;
        assert_within(fails(member.try_close(true), "message").await, 0..2_000);
    });
}

#[test]
fn a_keeper_that_starts_during_the_wait_gets_the_message() {
    simulate(async |mut world| {
        let job = alone(&mut world, JoinOptions::default()).await;
        let closing = job.try_close(true);
        sleep(seconds(20.0)).await;

        let machine = Machine::new(&mut world);
        let keeper = machine.meet(&job).await;
        closing.await.unwrap();
        assert_eq!(keeper.stored_after(0).await.len(), 1);
    });
}

#[test]
fn a_member_that_has_not_got_the_message_does_not_count() {
    simulate(async |mut world| {
        for options in ["", JOB] {
            let job = alone(&mut world, JoinOptions::default()).await;
            sleep(seconds(10.0)).await;
            let latecomer = world.peer().await.meet_with(&job, with_options(options)).await;
            let mut events = latecomer.topic.subscribe();
            assert_within(fails(job.try_close(true), "message").await, 19_000..22_000);
            receives_no_more(&mut events).await;
        }

        // Neither does a keeper whose disk is full, nor a leaf that reads nothing.
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        let leaf = world.peer().await.join_with(&Ticket::random(), with_options(JOB)).await;
        lock(&machine.disk).is_copy_on_write = true;
        lock(&machine.disk).is_full = true;
        for other in [keeper, leaf] {
            let job = world.peer().await.meet(&other).await;
            job.publish(numbered(0..1, 3000)).await;
            assert_within(fails(job.try_close(true), "message").await, 29_000..33_000);
        }
    });
}

#[test]
fn a_leaf_that_reads_counts_for_closing_but_confirms_nothing() {
    simulate(async |mut world| {
        for options in ["", JOB] {
            let leaf = world.peer().await.join_with(&Ticket::random(), with_options(JOB)).await;
            let mut events = leaf.topic.subscribe();
            let _watch = leaf.call(|topic| async move { topic.watch("#").unwrap() }).await;

            let job = world.peer().await.meet_with(&leaf, with_options(options)).await;
            set(&job, "lamp").await;
            let ids = post_all(&job, numbered(0..3, 200_000)).await;
            assert_eq!(confirm(&job, ids[2], 0).await, Err(ErrorKind::Timeout));
            job.publish(numbered(3..4, 4)).await;
            assert_within(millis(async { job.try_close(true).await.unwrap() }).await, 0..3_000);

            receives(&mut events, 0..4).await;
            assert_eq!(leaf.topic.local_values("#").unwrap().len(), 1);
        }
    });
}

#[test]
fn a_write_that_nobody_has_got_fails_the_close() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        for is_cut_off_for_good in [false, true] {
            machine.set_cut_off(false);
            let job = machine.start().await.meet_with(&keeper, JoinOptions::default()).await;
            set(&job, "door").await;
            sleep(seconds(1.0)).await;
            machine.set_cut_off(true);
            set(&job, if is_cut_off_for_good { "lost" } else { "lamp" }).await;

            let closing = job.try_close(true);
            if is_cut_off_for_good {
                assert_within(fails(closing, "write").await, 29_900..32_500);
            } else {
                sleep(seconds(10.0)).await;
                machine.set_cut_off(false);
                closing.await.unwrap();
            }
            job.kill();
            assert_eq!(Vec::from_iter(keeper.topic.local_values("#").unwrap().into_keys()), ["door", "lamp"]);
        }
    });
}

#[test]
fn a_member_that_has_left_meanwhile_has_acknowledged_the_write_and_the_message() {
    simulate(async |mut world| {
        for options in ["", JOB, "log.path=/log"] {
            let reader = world.peer().await.join_with(&Ticket::random(), with_options(options)).await;
            let _events = reader.topic.subscribe();
            let _watch = reader.call(|topic| async move { topic.watch("#").unwrap() }).await;
            let sensor = world.peer().await.meet(&reader).await;
            set(&sensor, "lamp").await;
            post(&sensor, "note").await;
            sleep(seconds(0.3)).await;
            reader.exit().await;

            sleep(seconds(60.0)).await;
            assert_within(millis(async { sensor.try_close(true).await.unwrap() }).await, 0..1_000);
        }
    });
}

#[test]
fn a_reader_that_closes_as_soon_as_it_has_a_value_acknowledges_that_value() {
    simulate(async |mut world| {
        // After a lost packet, the request for the receipt arrives well after the value.
        let (network, _) = world.next_machine();
        network.set_loss(0.5);
        for options in ["", JOB, "log.path=/log"].repeat(25) {
            let reader = world.peer().await.join_with(&Ticket::random(), with_options(options)).await;
            let watch = reader.call(|topic| async move { topic.watch("#").unwrap() }).await;
            let sensor = world.peer().await.meet(&reader).await;
            sleep(seconds(5.0)).await;

            set(&sensor, "lamp").await;
            watch.next().await.unwrap();
            reader.exit().await;
            assert_within(millis(async { sensor.try_close(true).await.unwrap() }).await, 0..1_000);
        }
    });
}

#[test]
fn two_members_that_publish_and_close_at_the_same_moment_both_succeed() {
    simulate(async |mut world| {
        let one = world.peer().await.join(&Ticket::random()).await;
        let other = world.peer().await.meet(&one).await;
        one.begin_reading();
        other.begin_reading();
        sleep(seconds(5.0)).await;

        let finish = async |member: &Member, key| {
            set(member, key).await;
            post(member, "bye").await;
            member.try_close(true).await.unwrap();
        };
        tokio::join!(finish(&one, "lamp"), finish(&other, "door"));
    });
}

#[test]
fn a_closing_reader_gets_a_message_only_if_it_acknowledges_that_message() {
    simulate(async |mut world| {
        let mut outcomes = BTreeSet::new();
        for delay in (0..120).step_by(8) {
            let [reader, author] = world.swarm().await;
            let events = reader.topic.subscribe();
            let _own = author.topic.subscribe();
            post(&author, "earlier").await;
            sleep(seconds(5.0)).await;

            // The reader's own message keeps it busy for some round trips.
            post(&reader, "bye").await;
            let closing = reader.try_close(true);
            sleep(seconds(f64::from(delay) / 1000.0)).await;
            post(&author, "last").await;
            let is_acknowledged = author.try_close(true).await.is_ok();
            closing.await.unwrap();

            let events: Vec<Event> = events.collect().await;
            let has_it = events.iter().any(|event| matches!(event, Event::Received(it) if it.content == "last"));
            assert_eq!(is_acknowledged, has_it, "after {delay} ms");
            outcomes.insert(has_it);
        }
        assert_eq!(outcomes, [false, true].into());
    });
}

#[test]
fn the_wait_goes_on_while_bytes_move() {
    simulate(async |mut world| {
        for (count, size) in [(1, 800_000), (8, 100_000), (40, 10_000)] {
            let kept = Machine::new(&mut world);
            let keeper = kept.found().await;
            let machine = Machine::new(&mut world);
            machine.set_rate(8_000);
            let job = machine.start().await.meet_with(&keeper, JoinOptions::default()).await;
            // Small messages spend a part of their time in the backpressure of `broadcast`.
            let sending = async {
                job.publish(numbered(0..count, size)).await;
                job.try_close(true).await.unwrap();
            };
            assert_within(millis(sending).await, 35_000..250_000);
            assert_eq!(kept.durable(&keeper.ticket()).await, Vec::from_iter(0..count));
        }
    });
}

#[test]
fn a_given_timeout_replaces_the_30_seconds() {
    simulate(async |mut world| {
        for millis in [2_000, 60_000] {
            let mut machine = Machine::new(&mut world);
            machine.close_timeout = Some(seconds(millis as f64 / 1000.0));
            let member = machine.start().await.join(&Ticket::random()).await;
            post(&member, "lost").await;
            assert_within(fails(member.try_close(true), "message").await, millis * 4 / 5..millis);
        }
    });
}

#[test]
fn the_option_a_log_and_messages_that_promise_nothing_close_at_once() {
    simulate(async |mut world| {
        let careless = alone(&mut world, with_options("delivery.confirm_on_close=false")).await;
        let logged = alone(&mut world, with_log()).await;
        let direct = world.peer().await.join(&Ticket::random()).await;
        direct.call(|topic| async move { topic.broadcast_neighbors("hello").await.unwrap() }).await;
        let peer = world.peer().await;
        let old = Member { topic: peer.join_v1().await, peer };
        old.publish(numbered(0..1, 4)).await;

        for member in [careless, logged, direct, old] {
            assert_within(millis(async { member.try_close(true).await.unwrap() }).await, 0..1_000);
        }
    });
}

#[test]
fn a_cancellation_an_exception_and_a_new_join_end_the_wait() {
    simulate(async |mut world| {
        let canceled = alone(&mut world, JoinOptions::default()).await;
        canceled.call(|topic| async move { timeout(seconds(5.0), topic.close()).await.unwrap_err() }).await;
        sleep(seconds(0.01)).await;
        assert_eq!(canceled.topic.state(), None);

        let interrupted = alone(&mut world, JoinOptions::default()).await;
        let closing = interrupted.try_close(true);
        sleep(seconds(5.0)).await;
        interrupted.peer.node.end_close_wait();
        assert_within(fails(closing, "message").await, 0..500);

        let first = alone(&mut world, JoinOptions::default()).await;
        let (ticket, closing) = (first.ticket(), first.try_close(false));
        sleep(seconds(5.0)).await;
        let (second, time) = tokio::join!(first.peer.join(&ticket), fails(closing, "message"));
        assert_within(time, 0..500);
        assert!(second.topic.state().is_some());
    });
}

#[test]
fn the_node_reports_the_loss_of_a_dropped_topic_after_further_joins() {
    simulate(async |mut world| {
        for joins_again in [false, true] {
            let Member { peer, topic } = alone(&mut world, JoinOptions::default()).await;
            let ticket = if joins_again { topic.ticket(false).unwrap() } else { Ticket::random() };
            drop(topic);
            sleep(seconds(40.0)).await;

            let later = peer.join(&ticket).await;
            let _last = peer.join(&Ticket::random()).await;
            fails(later.try_close(true), "message").await;
            later.try_close(true).await.unwrap();
        }
    });
}

#[test]
fn a_topic_that_waits_for_an_acknowledgment_holds_up_no_sync() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let unheard = alone(&mut world, JoinOptions::default()).await;
        let member = unheard.peer.meet(&keeper).await;
        let closing = unheard.try_close(false);
        sleep(seconds(1.0)).await;

        post(&member, "kept").await;
        assert_within(millis(async { assert!(sync(&member).await) }).await, 0..2_000);
        fails(closing, "message").await;
    });
}

#[test]
fn a_sync_is_not_complete_while_the_only_topic_closes_with_an_undelivered_message() {
    simulate(async |mut world| {
        for options in [JoinOptions::default(), with_log()] {
            let member = alone(&mut world, options).await;
            let node = member.peer.node.clone();
            let report = member.call(|topic| async move { tokio::join!(topic.close(), node.sync_report(LONG)).1 });
            assert_eq!(report.await.unwrap().outcome, SyncOutcome::TopicClosed);
        }
    });
}

#[test]
fn a_closing_topic_with_a_log_does_not_hide_an_undelivered_message_from_sync() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let member = Machine::new(&mut world).meet(&keeper).await;
        let unheard = member.peer.join(&Ticket::random()).await;
        post(&unheard, "lost").await;

        // A request that is not answered yet keeps the topic with the log closing for a while.
        let mut requests = member.topic.requests().unwrap();
        let _asking = keeper.ask(member.id(), b"question".to_vec());
        let _unanswered = requests.next().await.unwrap();

        let closing = unheard.try_close(false);
        let node = member.peer.node.clone();
        let report = member.call(|topic| async move { tokio::join!(topic.close(), node.sync_report(seconds(5.0))).1 });
        assert!(!report.await.unwrap().is_complete());
        fails(closing, "message").await;
    });
}

#[test]
fn a_suspended_node_wakes_to_deliver_and_is_suspended_again() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        machine.set_cut_off(true);
        let phone = machine.start().await.join(&keeper.invitation()).await;
        post(&phone, "note").await;
        phone.set_suspended(true).await;
        machine.set_cut_off(false);

        phone.try_close(false).await.unwrap();
        assert_eq!(keeper.stored_after(0).await.len(), 1);
        sleep(seconds(3.0)).await;
        assert!(phone.peer.node.is_suspended());
    });
}

#[test]
fn a_task_that_goes_on_publishing_neither_delays_the_close_nor_loses_a_message() {
    simulate(async |mut world| {
        let kept = Machine::new(&mut world);
        let keeper = kept.found().await;
        let job = world.peer().await.meet(&keeper).await;
        let publishing = job.call(|topic| async move {
            let mut count = 0;
            while topic.broadcast(numbered(count..count + 1, 4).remove(0)).await.is_ok() {
                count += 1;
                sleep(seconds(0.005)).await;
            }
            count
        });
        sleep(seconds(2.0)).await;

        assert_within(millis(async { job.try_close(true).await.unwrap() }).await, 0..1_000);
        let count = publishing.await;
        assert_eq!(kept.durable(&keeper.ticket()).await, Vec::from_iter(0..count));
    });
}
