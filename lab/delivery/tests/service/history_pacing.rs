//! A subscriber gets the history that it has asked for, at its own pace.

use std::ops::Range;

use dtt_core::{Event, Events};
use tokio::time::{sleep, timeout};

use crate::{machine::lock, script::*, values::set_suspended, world::*};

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
fn a_close_leaves_8_mib_of_a_history_readable_and_reports_the_rest_as_lagged() {
    simulate(async |mut world| {
        let keeper = keeper_of(&mut world, 200, 100_000).await;
        for is_suspended in [false, true] {
            let reader = world.peer().await.meet_with(&keeper, with_options(WITH_LOG)).await;
            let mut events = reader.topic.subscribe();
            assert!(sync(&reader).await);
            receives(&mut events, 0..30).await;
            set_suspended(&reader, is_suspended).await;
            reader.exit().await;

            let mut next = 30;
            let lagged = loop {
                match next_of_history(&mut events).await {
                    Event::Received(message) if number(&message) == next => next += 1,
                    Event::Lagged(Some(count)) => break count,
                    other => panic!("{other:?} in place of {next}"),
                }
            };
            assert!((110..130).contains(&next), "{next}");
            assert!(lagged >= u64::from(200 - next), "{lagged} after {next}");
        }
    });
}

#[test]
fn a_suspension_delays_the_history_in_the_log_and_loses_none_of_it() {
    simulate(async |mut world| {
        let keeper = keeper_of(&mut world, 150, 100_000).await;
        for is_locked_by_another_process in [false, true] {
            let phone = Machine::new(&mut world);
            let reader = phone.start().await.meet_with(&keeper, with_options(WITH_LOG)).await;
            let mut events = reader.topic.subscribe();
            assert!(sync(&reader).await);
            set_suspended(&reader, true).await;

            let mut extension = None;
            if is_locked_by_another_process {
                extension = Some(phone.start().await.join_with(&keeper.ticket(), with_log()).await);
            }
            let unlock = async {
                sleep(seconds(20.0)).await;
                set_suspended(&reader, false).await;
                sleep(seconds(5.0)).await;
                if let Some(extension) = extension {
                    extension.exit().await;
                }
            };
            let (took, ()) = tokio::join!(millis(receives(&mut events, 0..150)), unlock);
            assert_within(took, 19_000..30_000);
            reader.exit().await;
        }
    });
}

#[test]
fn a_disk_that_fills_during_the_fetch_costs_the_reader_nothing() {
    simulate(async |mut world| {
        let keeper = keeper_of(&mut world, 150, 100_000).await;
        let phone = Machine::new(&mut world);
        let reader = phone.start().await.meet_with(&keeper, with_options(WITH_LOG)).await;
        let mut events = reader.topic.subscribe();
        while reader.topic.stats().received < 100 {
            sleep(seconds(0.001)).await;
        }
        lock(&phone.disk).is_full = true;
        receives(&mut events, 0..150).await;
    });
}

/// Reads a message each second, and fails if the reader gets to the end before `call` returns.
async fn outrun_by(call: impl Future, events: &mut Events) {
    let read = async {
        for _ in 0..10 {
            next_message(events).await;
            sleep(seconds(1.0)).await;
        }
    };
    tokio::select! {
        () = read => panic!("the call has waited for the reader"),
        _ = call => {}
    }
}

#[test]
fn a_log_with_free_space_fills_without_waiting_for_a_slow_reader() {
    simulate(async |mut world| {
        let keeper = keeper_of(&mut world, 100, 200_000).await;
        for option in ["log.size=24MiB", "delivery.max_payload=8MiB"] {
            let reader = world.peer().await.meet_with(&keeper, with_options(&format!("{WITH_LOG},{option}"))).await;
            let calls = async {
                let newest = post(&keeper, "newest").await;
                assert_eq!(confirm(&keeper, newest, 1).await, Ok(()));
                assert!(sync(&reader).await);
            };
            outrun_by(calls, &mut reader.topic.subscribe()).await;
            reader.exit().await;
        }
    });
}

/// A saved limit, like this default, is not in the program's options.
#[test]
fn the_reserve_follows_the_size_that_is_in_force() {
    simulate(async |mut world| {
        let keeper = keeper_of(&mut world, 100, 200_000).await;
        let peer = world.peer().await;
        peer.process.set_default_log_limits(Some(32 << 20), None);
        let reader = peer.meet_with(&keeper, with_options(WITH_LOG)).await;
        outrun_by(async { assert!(sync(&reader).await) }, &mut reader.topic.subscribe()).await;
    });
}

#[test]
fn a_steady_reader_gets_a_history_that_outgrows_the_free_space_of_its_log() {
    simulate(async |mut world| {
        for source in ["log.path=/log", "delivery.log_age=1h"] {
            let author = world.peer().await.join_with(&dtt_core::Ticket::random(), with_options(source)).await;
            let witness = world.peer().await.meet(&author).await;
            author.publish(numbered(0..150, 200_000)).await;
            sleep(seconds(30.0)).await;
            witness.exit().await;

            let reader =
                world.peer().await.meet_with(&author, with_options(&format!("{WITH_LOG},log.size=14MiB"))).await;
            let mut events = reader.topic.subscribe();
            for expected in 0..150 {
                assert_eq!(number(&next_message(&mut events).await), expected, "{source}");
                sleep(seconds(1.0)).await;
            }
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
