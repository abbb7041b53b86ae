//! A reader whose own disk is full. Its write buffer holds 16 MiB, or 1 MiB with a small log, so each scenario sends more than that.

use dtt_core::{Event, Events, JoinOptions, SyncOutcome, Ticket};
use tokio::time::{sleep, timeout};

use crate::{machine::lock, script::*, world::*};

const SMALL_LOG: &str = "log.path=/log,log.size=4MiB";
/// Fifty of these fill the write buffer of the small log, and twice as many fit into that log.
const SIZE: usize = 20_000;

fn set_full(machine: &Machine, is_full: bool) {
    let mut disk = lock(&machine.disk);
    // Another full disk could still store messages in pages that the log has freed.
    disk.is_copy_on_write = true;
    disk.is_full = is_full;
}

async fn receives_in_order(events: &mut Events, numbers: std::ops::Range<u32>) {
    for expected in numbers {
        let message = next_message(events).await;
        assert_eq!((number(&message), message.late), (expected, false));
    }
}

#[test]
fn a_reader_with_the_default_log_gets_its_history_and_new_messages() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        keeper.publish(numbered(0..250, 100_000)).await;
        sleep(seconds(10.0)).await;

        let machine = Machine::new(&mut world);
        let options = with_options("log.path=/log,delivery.history=1000");
        let phone = machine.start().await.join_with(&keeper.invitation(), options).await;
        set_full(&machine, true);
        let mut events = phone.topic.subscribe();
        for expected in 0..250 {
            assert_eq!(number(&next_message(&mut events).await), expected);
            sleep(seconds(0.5)).await;
        }
        let history_end = async { while events.next().await != Some(Event::HistoryEnd) {} };
        timeout(LONG, history_end).await.unwrap();

        keeper.publish(numbered(250..252, 10)).await;
        receives_in_order(&mut events, 250..252).await;
        assert_eq!(phone.topic.stats().store_failing, 1);
    });
}

#[test]
fn the_log_fetches_what_it_has_skipped_and_nobody_gets_a_message_twice() {
    simulate(async |mut world| {
        for (in_order, author_has_log) in [(true, true), (true, false), (false, true)] {
            let options = if author_has_log { with_log() } else { JoinOptions::default() };
            let author = Machine::new(&mut world).start().await.join_with(&Ticket::random(), options).await;
            let machine = Machine::new(&mut world);
            let options = with_options(&format!("{SMALL_LOG},delivery.in_order={in_order}"));
            let phone = machine.start().await.meet_with(&author, options).await;
            let (mut live, mut logged) = (phone.topic.subscribe(), phone.subscribe_after(0).await);
            sleep(seconds(10.0)).await;

            set_full(&machine, true);
            let ids = post_all(&author, numbered(0..100, SIZE)).await;
            receives_in_order(&mut live, 0..100).await;
            assert!(confirm(&author, ids[99], 1).await.is_err());
            assert!(timeout(seconds(1.0), next_delivery(&mut logged)).await.is_err());

            // The new messages reach the phone before those that its log lacks.
            set_full(&machine, false);
            for next in 100..120 {
                author.publish(numbered(next..next + 1, SIZE)).await;
                sleep(seconds(0.1)).await;
            }
            assert_eq!(confirm(&author, ids[99], 1).await, Ok(()));
            if in_order {
                receives_in_order(&mut live, 100..120).await;
                receives_in_order(&mut logged, 0..120).await;
            } else {
                for (events, expected) in [(&mut live, 100..120), (&mut logged, 0..120)] {
                    let mut numbers = Vec::new();
                    for _ in expected.clone() {
                        numbers.push(number(&next_message(events).await));
                    }
                    numbers.sort_unstable();
                    assert_eq!(numbers, Vec::from_iter(expected));
                }
            }
            receives_no_more(&mut live).await;
            receives_no_more(&mut logged).await;
        }
    });
}

#[test]
fn a_skipped_message_that_is_gone_is_missed_only_by_the_readers_of_the_log() {
    simulate(async |mut world| {
        let author = world.peer().await.join(&Ticket::random()).await;
        let machine = Machine::new(&mut world);
        let options = with_options(&format!("{SMALL_LOG},delivery.log_age=20s"));
        let phone = machine.start().await.meet_with(&author, options).await;
        let (mut live, mut logged) = (phone.topic.subscribe(), phone.subscribe_after(0).await);
        sleep(seconds(10.0)).await;
        set_full(&machine, true);
        author.publish(numbered(0..100, SIZE)).await;
        receives_in_order(&mut live, 0..100).await;
        author.exit().await;
        sleep(seconds(60.0)).await;

        set_full(&machine, false);
        let mut stored = 0;
        let count = loop {
            match timeout(LONG, next_delivery(&mut logged)).await.unwrap() {
                Event::Received(message) => assert_eq!(number(&message), stored),
                Event::Missed { count, .. } => break count,
                other => panic!("{other:?}"),
            }
            stored += 1;
        };
        // Memory keeps a session's last message for longer.
        assert_eq!(u64::from(stored) + count, 99);
        receives_in_order(&mut logged, 99..100).await;
        receives_no_more(&mut live).await;
    });
}

#[test]
fn a_full_reader_downloads_no_message_twice_and_completes_no_sync() {
    simulate(async |mut world| {
        let author = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        let phone = machine.start().await.meet_with(&author, with_options(SMALL_LOG)).await;
        let mut live = phone.topic.subscribe();
        sleep(seconds(10.0)).await;
        set_full(&machine, true);
        author.publish(numbered(0..100, SIZE)).await;
        receives_in_order(&mut live, 0..100).await;

        let before = world.cost().0;
        assert!(!sync(&phone).await);
        assert!(!sync(&author).await);
        sleep(seconds(120.0)).await;
        assert!(world.cost().0 - before < SIZE);

        set_full(&machine, false);
        assert!(sync(&author).await);
        assert_eq!(machine.durable(&author.ticket()).await, Vec::from_iter(0..100));
    });
}

#[test]
fn after_a_short_outage_the_log_takes_the_skipped_messages_from_memory() {
    simulate(async |mut world| {
        for (count, size) in [(100, SIZE), (600, 3000)] {
            let author = world.peer().await.join(&Ticket::random()).await;
            let machine = Machine::new(&mut world);
            let phone = machine.start().await.meet_with(&author, with_options(SMALL_LOG)).await;
            let (mut live, mut logged) = (phone.topic.subscribe(), phone.subscribe_after(0).await);
            sleep(seconds(10.0)).await;
            set_full(&machine, true);
            author.publish(numbered(0..count, size)).await;
            receives_in_order(&mut live, 0..count).await;
            author.exit().await;

            set_full(&machine, false);
            receives_in_order(&mut logged, 0..count).await;
            receives_no_more(&mut live).await;
        }
    });
}

#[test]
fn an_author_waits_for_a_full_reader_only_once() {
    simulate(async |mut world| {
        // The author retains 8 MiB, and publishes 12 MB.
        let options = with_options("delivery.max_payload=300KiB,timeouts.broadcast_timeout=60s");
        let author = world.peer().await.join_with(&Ticket::random(), options).await;
        let machine = Machine::new(&mut world);
        let phone = machine.start().await.meet_with(&author, with_options(SMALL_LOG)).await;
        let mut live = phone.topic.subscribe();
        sleep(seconds(10.0)).await;
        set_full(&machine, true);

        let mut waited = 0;
        for next in 0..48 {
            waited += millis(author.publish(numbered(next..next + 1, 250_000))).await;
            receives_in_order(&mut live, next..next + 1).await;
        }
        assert_within(waited, 0..31_000);
    });
}

/// With some seeds, the keeper sends a Have between its fetch of the last messages and their commit.
#[test]
fn the_sync_of_an_author_without_a_log_waits_for_a_full_keeper() {
    simulate_seeds(1..13, async |mut world| {
        let author = world.peer().await.join(&Ticket::random()).await;
        let machine = Machine::new(&mut world);
        let options = with_options(&format!("{SMALL_LOG},delivery.log_age=3s"));
        let keeper = machine.start().await.meet_with(&author, options).await;
        let _dashboard = world.peer().await.meet(&author).await;
        sleep(seconds(10.0)).await;
        set_full(&machine, true);
        author.publish(numbered(0..100, SIZE)).await;
        assert_eq!(sync_outcome(&author).await, SyncOutcome::TimedOut);

        set_full(&machine, false);
        assert!(sync(&author).await);
        assert_eq!(machine.durable(&keeper.ticket()).await, Vec::from_iter(0..100));
    });
}
