//! Large messages.

use std::time::Duration;

use dtt_core::{DeliveryConfig, Event, Ticket};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    machine::Status,
    script::*,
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

#[test]
fn a_thousand_payloads_at_once_arrive_in_order() {
    simulate(async |mut world| {
        let [author, reader] = world.swarm().await;
        let published = author.publish(numbered(0..1000, 4000));
        assert_within(millis(receives(&mut reader.topic.subscribe(), 0..1000)).await, 0..2000);
        published.await;
    });
}

/// Beyond 16 MiB, each would take a second if it counted against what a member may get again.
#[test]
fn large_messages_come_one_after_the_other_without_a_pause() {
    simulate(async |mut world| {
        let [author, reader] = world.swarm().await;
        let mut events = reader.topic.subscribe();
        for number in 0..30 {
            author.publish(numbered(number..number + 1, 1 << 20)).await;
            assert_within(millis(receives(&mut events, number..number + 1)).await, 0..400);
        }
    });
}

#[test]
fn a_payload_arrives_although_its_author_leaves_at_once() {
    simulate(async |mut world| {
        for whole_node in [false, true] {
            let [author, readers @ ..] = world.swarm::<3>().await;
            let subscribers = readers.each_ref().map(|reader| reader.topic.subscribe());
            author.publish(numbered(0..1, 500_000)).await;
            assert_within(millis(author.close(whole_node)).await, 0..1000);
            author.kill();
            for mut events in subscribers {
                assert_eq!(receives(&mut events, 0..1).await.content.len(), 500_000);
            }
        }
    });
}

#[test]
fn whoever_sends_a_lot_and_closes_hands_it_over_or_the_others_are_told_soon() {
    simulate(async |mut world| {
        for (close_timeout, expected, limit) in [(30.0, 0, 1), (0.0, 12, 10_000)] {
            let ([reader], mut machine) = (world.swarm().await, Machine::new(&mut world));
            machine.close_timeout = Some(seconds(close_timeout));
            let (author, mut events) = (machine.start().await.meet(&reader).await, reader.topic.subscribe());
            sleep(seconds(3.0)).await;
            author.publish(numbered(0..12, 1 << 20)).await;
            sleep(DELAY + DELAY / 2).await;
            author.close(false).await;
            author.close(true).await;
            let (mut next, mut missed) = (0, 0);
            let all_are_told = async {
                while next < 12 {
                    let (first, count, is_missed) = match next_delivery(&mut events).await {
                        Event::Received(message) => (number(&message).into(), 1, false),
                        Event::Missed { first, count, .. } => (first, count, true),
                        other => panic!("{other:?}"),
                    };
                    assert_eq!(first, next);
                    next += count;
                    missed += if is_missed { count } else { 0 };
                }
            };
            assert_within(millis(all_are_told).await, 0..limit);
            assert_eq!(missed, expected);
        }
    });
}

/// Each reader offers a superset of what it holds. That must not make the readers wait for each other.
#[test]
fn readers_without_order_report_a_payload_that_has_died_with_its_author() {
    simulate(async |mut world| {
        let [author] = world.swarm().await;
        let mut readers = Vec::new();
        for _ in 0..3 {
            let reader = world.peer().await.meet_with(&author, with_options("delivery.in_order=false")).await;
            readers.push((reader.topic.subscribe(), reader));
        }
        sleep(seconds(3.0)).await;

        let sizes = [100, 1 << 20, 100];
        author.publish(Vec::from_iter((0..).zip(sizes).flat_map(|(at, size)| numbered(at..at + 1, size)))).await;
        sleep(DELAY + DELAY / 2).await;
        author.kill();

        for (events, _) in &mut readers {
            let report =
                async { while !matches!(events.next().await, Some(Event::Missed { first: 1, count: 1, .. })) {} };
            timeout(seconds(60.0), report).await.expect("a report");
        }
    });
}

#[test]
fn closing_goes_on_if_the_caller_stops_waiting() {
    simulate(async |mut world| {
        let [author] = world.swarm().await;
        // It fetches no payload, so closing waits for it.
        let reader = world.peer().await.meet_with(&author, with(DeliveryConfig::builder().max_payload(0))).await;
        sleep(seconds(1.0)).await;
        author.publish(numbered(0..1, 100_000)).await;
        let node = author.peer.node.clone();
        assert!(author.peer.run(async move { timeout(seconds(0.05), node.close()).await }).await.is_err());
        assert!(author.peer.node.is_closed());
        sleep(author.topic.close_timeout()).await;
        assert!(reader.topic.neighbors().is_empty());
    });
}

/// delivery.md: a member without a log holds "the newest 1 MiB of messages", however small its largest payload is.
#[test]
fn a_newcomer_gets_all_payloads_of_the_retransmission_cache() {
    simulate(async |mut world| {
        let options = || with_options("delivery.max_payload=10000,delivery.history=90");
        let author = world.peer().await.join_with(&Ticket::random(), options()).await;
        let _reader = world.peer().await.meet_with(&author, options()).await;
        author.publish(numbered(0..90, 10_000)).await;
        sleep(seconds(60.0)).await;
        let newcomer = world.peer().await.meet_with(&author, options()).await;
        receives(&mut newcomer.topic.subscribe(), 0..90).await;
    });
}

/// The author cannot supply the payload, and its only piece takes longer than a node waits for a payload that nobody offers.
#[test]
fn a_small_payload_comes_from_its_only_holder_over_a_slow_link() {
    simulate(async |mut world| {
        let ([holder], machine) = (world.swarm().await, Machine::new(&mut world));
        let author = machine.start().await.meet(&holder).await;
        author.publish(numbered(0..1, 30_000)).await;
        receives(&mut holder.topic.subscribe(), 0..1).await;
        author.exit().await;
        sleep(seconds(30.0)).await;
        machine.set_rate(3000);
        let restarted = machine.meet(&holder).await;
        receives(&mut restarted.subscribe_after(0).await, 0..1).await;
    });
}

#[test]
fn a_slow_dashboard_does_not_keep_a_keeper_from_taking_a_cameras_payloads() {
    simulate(async |mut world| {
        for mode in ["skip", "wait"] {
            let options =
                with_options(&format!("log.path=/log,delivery.max_payload=200000,delivery.slow_members={mode}"));
            let keeper = world.peer().await.join_with(&Ticket::random(), options).await;
            let machine = Machine::new(&mut world);
            let dashboard = machine.start().await.meet_with(&keeper, with_options(JOB)).await;
            let mut events = dashboard.call(|it| async move { it.subscribe() }).await;
            let camera = world.peer().await.meet_with(&keeper, with_options(JOB)).await;
            sleep(seconds(5.0)).await;
            machine.set_rate(125_000);
            for number in 0..55 {
                let ids = post_all(&camera, numbered(number..number + 1, 200_000)).await;
                assert_within(millis(confirm(&camera, ids[0], 1)).await, 0..300);
            }
            receives(&mut events, 0..55).await;
        }
    });
}

/// It is more than any cache holds.
#[test]
fn a_burst_of_payloads_at_the_join_loses_none() {
    simulate(async |mut world| {
        for cache in ["1MiB", "0"] {
            let options = || with_options(&format!("delivery.max_payload=200000,delivery.log_size={cache}"));
            let reader = world.peer().await.join_with(&Ticket::random(), options()).await;
            let author = world.peer().await.meet_with(&reader, options()).await;
            let published = author.publish(numbered(0..60, 200_000));
            receives(&mut reader.topic.subscribe(), 0..60).await;
            published.await;
        }
    });
}

/// Only backpressure over several hops keeps the author from overrunning the slow member.
#[test]
fn a_slow_member_that_is_no_neighbor_of_a_fast_author_loses_no_payload() {
    simulate(async |mut world| {
        let options = || with_options(&format!("{JOB},delivery.max_payload=400000,timeouts.broadcast_timeout=2min"));
        let host = world.peer().await.join_with(&Ticket::random(), with_options("delivery.max_payload=400000")).await;
        let machine = Machine::new(&mut world);
        let slow = machine.start().await.meet_with(&host, options()).await;
        let mut events = slow.call(|it| async move { it.subscribe() }).await;
        let author = world.peer().await.meet_with(&host, options()).await;
        sleep(seconds(5.0)).await;
        machine.set_rate(100_000);
        let published = author.publish(numbered(0..70, 400_000));
        receives(&mut events, 0..70).await;
        published.await;
    });
}

#[test]
fn a_payload_crosses_a_slow_uplink_once() {
    simulate(async |mut world| {
        for (rate, options) in [(16_000, JOB), (16_000, "log.path=/log"), (64_000, JOB)] {
            let keeper = Machine::new(&mut world).found().await;
            let machine = Machine::new(&mut world);
            let patient = with_options(&format!("{options},timeouts.broadcast_timeout=1min"));
            let device = machine.start().await.meet_with(&keeper, patient).await;
            let mut events = keeper.topic.subscribe();
            machine.set_rate(rate);
            let mut next = 0;
            for (size, count) in [(30_000, 1), (60_000, 1), (120_000, 1), (120_000, 4), (140_000, 1), (600_000, 5)] {
                let before = keeper.peer.process.received_bytes();
                device.publish(numbered(next..next + count, size)).await;
                sleep(seconds(size as f64 * f64::from(count) / f64::from(rate) + 20.0)).await;
                receives(&mut events, next..next + count).await;
                next += count;
                let percent = (keeper.peer.process.received_bytes() - before) * 100 / (size as u64 * u64::from(count));
                assert!((100..=120).contains(&percent), "{count} of {size} bytes at {rate}, {options}: {percent} %");
            }
        }
    });
}

#[test]
fn a_closing_author_waits_for_its_only_neighbor_however_slow_the_download_is() {
    simulate(async |mut world| {
        let ([reader], mut machine) = (world.swarm().await, Machine::new(&mut world));
        machine.close_timeout = Some(seconds(200.0));
        let author = machine.start().await.meet(&reader).await;
        let mut events = reader.topic.subscribe();
        machine.set_rate(16_000);
        author.publish(numbered(0..1, 1_000_000)).await;
        assert_within(millis(author.close(false)).await, 60_000..70_000);
        author.kill();
        receives(&mut events, 0..1).await;
    });
}
