//! A subscriber gets the history that it has asked for, at its own pace.

use std::ops::Range;

use dtt_core::{Event, Events};
use tokio::time::{sleep, timeout};

use crate::{script::*, world::*};

const HISTORY: &str = "delivery.history_age=1d";
const WITH_LOG: &str = "delivery.history_age=1d,log.path=/log";
/// So many messages of this size are 30 MB.
const COUNT: u32 = 1500;
const SIZE: usize = 20_000;

async fn keeper_of(world: &mut World, count: u32, size: usize) -> Member {
    let keeper = Machine::new(world).found().await;
    keeper.publish(numbered(0..count, size)).await;
    sleep(seconds(60.0)).await;
    keeper
}

/// The next message, report of a loss, or `HistoryEnd`.
async fn next_of_history(events: &mut Events) -> Event {
    loop {
        match timeout(LONG, events.next()).await.unwrap().unwrap() {
            Event::NeighborUp(_) | Event::NeighborDown(_) | Event::StateChanged(_) => {}
            event => return event,
        }
    }
}

/// Takes this long for each message, and checks that the queue stays within its bound. Returns how often `HistoryEnd` came.
async fn read_slowly(member: &Member, events: &mut Events, numbers: Range<u32>, pace: f64) -> u32 {
    let mut ends = 0;
    let mut next = numbers.start;
    while next < numbers.end {
        match next_of_history(events).await {
            Event::HistoryEnd => ends += 1,
            Event::Received(message) if number(&message) == next => {
                next += 1;
                if next.is_multiple_of(100) {
                    let queued = member.topic.stats().queue_depth as usize * (message.content.len() + 512);
                    assert!(queued < 12 << 20, "{queued} bytes");
                    sleep(seconds(100.0 * pace)).await;
                }
            }
            other => panic!("{other:?} in place of {next}"),
        }
    }
    ends
}

#[test]
fn a_slow_reader_gets_a_history_of_100_000_messages() {
    simulate(async |mut world| {
        let keeper = keeper_of(&mut world, 100_000, 20).await;
        let reader = world.peer().await.meet_with(&keeper, with_options(HISTORY)).await;
        let mut events = reader.topic.subscribe();

        assert_eq!(read_slowly(&reader, &mut events, 0..100_000, 0.003).await, 0);
        assert_eq!(next_of_history(&mut events).await, Event::HistoryEnd);
    });
}

#[test]
fn a_reader_may_begin_late_and_rest_for_minutes_while_the_author_goes_on() {
    simulate(async |mut world| {
        for options in [HISTORY, WITH_LOG] {
            let keeper = keeper_of(&mut world, COUNT, SIZE).await;
            let reader = world.peer().await.meet_with(&keeper, with_options(options)).await;
            sleep(seconds(100.0)).await;
            assert_eq!(reader.topic.stats().received == COUNT.into(), options == WITH_LOG);

            let mut events = reader.topic.subscribe();
            read_slowly(&reader, &mut events, 0..300, 0.1).await;
            assert_within(millis(keeper.publish(numbered(COUNT..COUNT + 100, SIZE))).await, 0..1000);
            sleep(seconds(300.0)).await;

            let ends = read_slowly(&reader, &mut events, 300..COUNT + 100, 0.1).await;
            assert!(ends == 1 || next_of_history(&mut events).await == Event::HistoryEnd);
        }
    });
}

#[test]
fn a_subscriber_that_never_reads_holds_up_sync_and_other_subscribers_for_5_s() {
    simulate(async |mut world| {
        let keeper = keeper_of(&mut world, COUNT, SIZE).await;
        let alone = world.peer().await.meet_with(&keeper, with_options(HISTORY)).await;
        let unhindered = millis(receives(&mut alone.topic.subscribe(), 0..COUNT)).await;
        alone.exit().await;

        for calls_sync in [true, false] {
            let options = with_options(&format!("{HISTORY},delivery.max_payload=32KiB"));
            let reader = world.peer().await.meet_with(&keeper, options).await;
            let mut idle = reader.topic.subscribe();

            let took = match calls_sync {
                true => millis(async { assert!(sync(&reader).await) }).await,
                false => millis(receives(&mut reader.topic.subscribe(), 0..COUNT)).await,
            };
            assert_within(took, unhindered + 4000..unhindered + 6000);
            assert!(matches!(idle.try_next(), Some(Event::Lagged(Some(_)))));
            reader.exit().await;
        }
    });
}

#[test]
fn a_steady_reader_gets_a_history_that_its_log_cannot_keep() {
    simulate(async |mut world| {
        let keeper = keeper_of(&mut world, 150, 100_000).await;
        for limit in ["log.size=1MB", "log.keep=20s"] {
            let reader = world.peer().await.meet_with(&keeper, with_options(&format!("{WITH_LOG},{limit}"))).await;
            let mut events = reader.topic.subscribe();
            for expected in 0..150 {
                assert_eq!(number(&next_message(&mut events).await), expected);
                assert!(reader.topic.stats().queue_depth < 120);
                sleep(seconds(4.9)).await;
            }
            reader.exit().await;
        }
    });
}

#[test]
fn a_steady_reader_with_a_cursor_gets_a_history_that_neither_its_log_nor_its_queue_can_keep() {
    simulate(async |mut world| {
        let keeper = keeper_of(&mut world, 150, 100_000).await;
        for limit in ["log.size=1MB", "log.keep=20s"] {
            let options = with_options(&format!("{WITH_LOG},{limit},event_capacity=10,delivery.max_payload=100kB"));
            let reader = world.peer().await.meet_with(&keeper, options).await;
            let mut events = reader.subscribe_after(0).await;
            for expected in 0..150 {
                assert_eq!(number(&next_message(&mut events).await), expected);
                sleep(seconds(4.9)).await;
            }
            reader.exit().await;
        }
    });
}

#[test]
fn a_resting_reader_with_a_cursor_lets_a_small_log_fill() {
    simulate(async |mut world| {
        let keeper = keeper_of(&mut world, 150, 100_000).await;
        let reader = world.peer().await.meet_with(&keeper, with_options(&format!("{WITH_LOG},log.size=1MB"))).await;
        let _events = reader.subscribe_after(0).await;
        assert!(sync(&reader).await);
        assert_eq!(reader.topic.stats().received, 150);
    });
}

#[test]
fn a_resting_reader_lets_a_small_log_fill_and_misses_only_what_exceeds_its_queue() {
    simulate(async |mut world| {
        let keeper = keeper_of(&mut world, COUNT, SIZE).await;
        let options = with_options(&format!("{WITH_LOG},log.size=10MB,event_capacity=700"));
        let reader = world.peer().await.meet_with(&keeper, options).await;
        let mut events = reader.topic.subscribe();
        sleep(seconds(30.0)).await;
        assert_eq!(reader.topic.stats().received, u64::from(COUNT));

        receives(&mut events, 0..690).await;
        let mut next = 690;
        let mut missed = 0;
        while next < COUNT {
            match next_of_history(&mut events).await {
                Event::Received(message) if number(&message) == next => next += 1,
                Event::Missed { first, count, .. } if first == next.into() => {
                    next += count as u32;
                    missed += count;
                }
                other => panic!("{other:?} in place of {next}"),
            }
        }
        assert!((250..400).contains(&missed), "{missed}");
    });
}

#[test]
fn a_fetched_history_stays_readable_after_a_close_as_far_as_the_queue_holds_it() {
    simulate(async |mut world| {
        let keeper = keeper_of(&mut world, 150, 100_000).await;
        for (option, readable) in [("", 150), (",event_capacity=110", 100)] {
            let reader = world.peer().await.meet_with(&keeper, with_options(&format!("{WITH_LOG}{option}"))).await;
            let mut events = reader.topic.subscribe();
            assert!(sync(&reader).await);
            reader.exit().await;

            receives(&mut events, 0..readable).await;
            let has_lagged = std::iter::from_fn(|| events.try_next()).any(|it| matches!(it, Event::Lagged(Some(_))));
            assert_eq!(has_lagged, readable < 150);
        }
    });
}

/// The unread streams of a few topics would fill the window of their connection, and so stall all other topics.
#[test]
fn nothing_is_sent_to_a_resting_reader_that_its_node_does_not_take() {
    simulate(async |mut world| {
        let keeper = keeper_of(&mut world, 600, SIZE).await;
        let machine = Machine::new(&mut world);
        let reader = machine.start().await.meet_with(&keeper, with_options(HISTORY)).await;
        let _events = reader.topic.subscribe();
        sleep(seconds(30.0)).await;

        let received = reader.topic.stats().received as usize;
        let sent = machine.network.traffic().replication;
        assert!(received < 600 && sent < received * (SIZE + 250), "{sent} bytes for {received} messages");
    });
}

#[test]
fn a_keeper_may_restart_while_the_reader_rests_beside_another_member() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        keeper.publish(numbered(0..150, 100_000)).await;
        sleep(seconds(60.0)).await;

        let dashboard = world.peer().await.meet(&keeper).await;
        let reader = world.peer().await.meet_with(&keeper, with_options(HISTORY)).await;
        let mut events = reader.topic.subscribe();
        sleep(seconds(10.0)).await;

        keeper.kill();
        sleep(seconds(60.0)).await;
        let _keeper = machine.meet(&dashboard).await;
        sleep(seconds(30.0)).await;

        assert_eq!(read_slowly(&reader, &mut events, 0..150, 0.0).await, 0);
        assert_eq!(next_of_history(&mut events).await, Event::HistoryEnd);
    });
}

/// The other languages read like this.
#[test]
fn a_steady_reader_of_batches_is_not_taken_for_a_stalled_one_beside_sync() {
    simulate(async |mut world| {
        let keeper = keeper_of(&mut world, COUNT, SIZE).await;
        let reader = world.peer().await.meet_with(&keeper, with_options(HISTORY)).await;
        let mut events = reader.topic.subscribe();
        sleep(seconds(5.0)).await;

        let read = async {
            for _ in 0..20 {
                let batch = events.next_batch(256).await;
                sleep(seconds(0.1 * batch.len() as f64)).await;
                assert!(reader.topic.stats().queue_depth < 500);
            }
        };
        tokio::select! {
            () = read => {}
            _ = sync(&reader) => panic!("the fetch has not waited for the reader"),
        }
    });
}
