//! The first subscriber of a topic with a log goes on where the last run has stopped.

use std::ops::Range;

use dtt_core::{Event, Events, JoinOptions};
use tokio::time::{sleep, timeout};

use crate::{machine::lock, script::*, world::*};

const LOG: &str = "log.path=/log";
/// Its write buffer holds 1 MiB.
const SMALL_LOG: &str = "log.path=/log,log.size=4MiB";

fn set_full(machine: &Machine, is_full: bool) {
    let mut disk = lock(&machine.disk);
    disk.is_copy_on_write = true;
    disk.is_full = is_full;
}

struct Reader {
    member: Member,
    events: Events,
}

impl Reader {
    async fn start(machine: &Machine, keeper: &Member, options: JoinOptions) -> Self {
        let member = machine.start().await.join_with(&keeper.invitation(), options).await;
        let events = member.call(|topic| async move { topic.subscribe() }).await;
        Self { member, events }
    }

    /// Runs a step of the program in its process, since asking for an event writes to that process's disk.
    async fn run<F: Future<Output = Events> + Send + 'static>(self, step: impl FnOnce(Events) -> F) -> Self {
        let events = self.member.peer.run(step(self.events)).await;
        Self { member: self.member, events }
    }

    /// The next messages are these, in order and without a report.
    async fn takes(self, numbers: Range<u32>, replayed: bool) -> Self {
        self.run(async move |mut events| {
            for expected in numbers {
                let message = next_message(&mut events).await;
                assert_eq!((number(&message), message.replayed, message.late), (expected, replayed, false));
            }
            events
        })
        .await
    }

    /// Asks for a further message in vain.
    async fn takes_no_more(self) -> Self {
        self.run(async |mut events| {
            receives_no_more(&mut events).await;
            events
        })
        .await
    }

    async fn kill(self) {
        self.member.kill();
        std::mem::forget(self);
        sleep(seconds(10.0)).await;
    }
}

/// Publishes long enough before the next join for `delivery.recent` to play no part.
async fn publish_earlier(keeper: &Member, numbers: Range<u32>) {
    keeper.publish(numbered(numbers, 100)).await;
    sleep(seconds(10.0)).await;
}

/// A first run that has handled everything, and is then killed.
async fn first_run(machine: &Machine, keeper: &Member, options: &str) {
    Reader::start(machine, keeper, with_options(options)).await.takes_no_more().await.kill().await;
}

#[test]
fn a_restarted_reader_gets_its_downtime_and_repeats_only_the_message_that_it_was_handling() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        publish_earlier(&keeper, 0..5).await;
        let machine = Machine::new(&mut world);
        let reader = Reader::start(&machine, &keeper, with_options(LOG)).await.takes_no_more().await;
        keeper.publish(numbered(5..8, 100)).await;
        let reader = reader.takes(5..7, false).await;
        sleep(seconds(1.0)).await;
        reader.kill().await;

        publish_earlier(&keeper, 8..10).await;
        let reader = Reader::start(&machine, &keeper, with_options(LOG)).await.takes(6..10, true).await;
        let reader = reader.takes_no_more().await;
        keeper.publish(numbered(10..11, 100)).await;
        reader.takes(10..11, false).await.takes_no_more().await.kill().await;

        Reader::start(&machine, &keeper, with_options(LOG)).await.takes_no_more().await;
    });
}

#[test]
fn closing_marks_the_last_message_only_if_the_program_says_so() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        first_run(&machine, &keeper, LOG).await;
        publish_earlier(&keeper, 0..3).await;

        Reader::start(&machine, &keeper, with_options(LOG)).await.takes(0..1, true).await.member.exit().await;
        let reader = Reader::start(&machine, &keeper, with_options(LOG)).await.takes(0..2, true).await;
        let mark = async |events: Events| {
            events.mark_handled();
            events
        };
        reader.run(mark).await.member.exit().await;
        lock(&machine.disk).lose_power();
        Reader::start(&machine, &keeper, with_options(LOG)).await.takes(2..3, true).await;
    });
}

#[test]
fn a_quick_restart_does_not_get_the_last_seconds_again() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        let reader = Reader::start(&machine, &keeper, with_options(LOG)).await.takes_no_more().await;
        keeper.publish(numbered(0..2, 100)).await;
        reader.takes(0..2, false).await.member.exit().await;

        let reader = Reader::start(&machine, &keeper, with_options(LOG)).await;
        reader.takes(1..2, true).await.takes_no_more().await;
    });
}

#[test]
fn messages_from_before_the_first_subscription_do_not_come_when_the_log_fetches_them_later() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        publish_earlier(&keeper, 0..5).await;
        let machine = Machine::new(&mut world);
        machine.set_cut_off(true);
        first_run(&machine, &keeper, LOG).await;

        machine.set_cut_off(false);
        publish_earlier(&keeper, 5..7).await;
        let reader = Reader::start(&machine, &keeper, with_options(LOG)).await;
        let reader = reader.takes(5..7, true).await.takes_no_more().await;
        assert_eq!(reader.member.stored_after(0).await.len(), 7);
    });
}

#[test]
fn a_clock_that_was_ahead_at_the_first_subscription_hides_no_downtime() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        *lock(&machine.clock.0) = 600;
        first_run(&machine, &keeper, LOG).await;

        *lock(&machine.clock.0) = 0;
        publish_earlier(&keeper, 0..2).await;
        Reader::start(&machine, &keeper, with_options(LOG)).await.takes(0..2, true).await;
    });
}

#[test]
fn a_keeper_that_restarts_with_a_clock_that_is_ahead_hides_no_downtime() {
    simulate(async |mut world| {
        let keepers_machine = Machine::new(&mut world);
        let keeper = keepers_machine.found().await;
        let machine = Machine::new(&mut world);
        first_run(&machine, &keeper, LOG).await;
        publish_earlier(&keeper, 0..2).await;

        // The keeper takes the step of its clock for downtime, so its messages look older than the first subscription.
        let ticket = keeper.invitation();
        keeper.exit().await;
        *lock(&keepers_machine.clock.0) = 300;
        let keeper = keepers_machine.start().await.join_with(&ticket, with_options(LOG)).await;
        Reader::start(&machine, &keeper, with_options(LOG)).await.takes(0..2, true).await;
    });
}

#[test]
fn a_position_that_is_lost_with_the_side_files_is_reported() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        first_run(&machine, &keeper, LOG).await;
        for path in ["/log-wal", "/log-wal0"] {
            lock(&machine.disk).delete(path.as_ref());
        }

        publish_earlier(&keeper, 0..2).await;
        let reader = Reader::start(&machine, &keeper, with_options(LOG)).await;
        let has_lagged = async |mut events: Events| {
            while timeout(seconds(10.0), events.next()).await.expect("a report") != Some(Event::Lagged(None)) {}
            events
        };
        reader.run(has_lagged).await;
    });
}

#[test]
fn a_run_without_a_subscriber_neither_creates_nor_moves_the_position() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        for (numbers, owed) in [(0..2, 0..0), (2..4, 2..4)] {
            publish_earlier(&keeper, numbers).await;
            let publisher = machine.start().await.meet_with(&keeper, with_options(LOG)).await;
            publisher.publish(numbered(100..101, 100)).await;
            assert!(sync(&publisher).await);
            publisher.exit().await;
            sleep(seconds(10.0)).await;

            let reader = Reader::start(&machine, &keeper, with_options(LOG)).await;
            reader.takes(owed, true).await.takes_no_more().await.kill().await;
        }
    });
}

#[test]
fn own_messages_stay_hidden_under_any_key_and_a_later_subscriber_begins_at_the_present() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let mut machine = Machine::new(&mut world);
        let reader = Reader::start(&machine, &keeper, with_options(LOG)).await;
        reader.member.publish(numbered(100..103, 100)).await;
        sleep(seconds(1.0)).await;
        reader.kill().await;
        publish_earlier(&keeper, 0..2).await;

        machine.replace_key();
        let reader = Reader::start(&machine, &keeper, with_options(LOG)).await;
        let mut later = reader.member.topic.subscribe();
        reader.takes(0..2, true).await.takes_no_more().await;
        receives_no_more(&mut later).await;
    });
}

#[test]
fn the_command_neither_resumes_nor_moves_the_position() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        first_run(&machine, &keeper, LOG).await;
        publish_earlier(&keeper, 0..2).await;
        let command = Reader::start(&machine, &keeper, with_options(LOG).resumes(false)).await.takes_no_more().await;
        keeper.publish(numbered(2..4, 100)).await;
        command.takes(2..4, false).await.takes_no_more().await.kill().await;

        Reader::start(&machine, &keeper, with_options(LOG)).await.takes(0..4, true).await;
    });
}

#[test]
fn a_slow_reader_gets_more_than_its_queue_holds() {
    simulate(async |mut world| {
        for (count, size) in [(300, 100), (60, 300_000)] {
            let keeper = Machine::new(&mut world).found().await;
            let options = with_options("log.path=/log,event_capacity=16");
            let reader = Reader::start(&Machine::new(&mut world), &keeper, options).await.takes_no_more().await;
            keeper.publish(numbered(0..count, size)).await;
            sleep(seconds(30.0)).await;

            assert!(reader.member.topic.stats().queue_depth <= 16);
            reader.takes(0..count, false).await.takes_no_more().await;
        }
    });
}

/// A queue without a log holds these events too. They are too large for the log's cache, and the log then trims them or closes.
#[test]
fn a_burst_that_fits_into_the_queue_does_not_depend_on_the_log() {
    simulate(async |mut world| {
        const LARGE: &str = "delivery.max_payload=5MB";
        for (log_size, closes) in [("11MB", false), ("100MB", true)] {
            let author = world.peer().await.join_with(&dtt_core::Ticket::random(), with_options(LARGE)).await;
            let machine = Machine::new(&mut world);
            let options = with_options(&format!("{LOG},{LARGE},log.size={log_size}"));
            let reader = Reader::start(&machine, &author, options).await.takes_no_more().await;
            author.publish(numbered(0..4, 5_000_000)).await;
            sleep(seconds(30.0)).await;

            if closes {
                reader.member.call(|topic| async move { topic.close().await.unwrap() }).await;
            }
            reader.takes(0..4, false).await;
        }
    });
}

#[test]
fn messages_that_were_trimmed_unread_are_reported_before_the_later_ones() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        let small = "log.path=/log,log.size=20kB";
        first_run(&machine, &keeper, small).await;
        let idle = machine.start().await.meet_with(&keeper, with_options(small)).await;
        keeper.publish(numbered(0..100, 1000)).await;
        sleep(seconds(10.0)).await;
        idle.exit().await;

        let author = keeper.id();
        let read = async move |mut events| {
            let Event::Missed { first: 0, count, author: of, .. } = next_delivery(&mut events).await else { panic!() };
            assert_eq!(of, author);
            receives(&mut events, count as u32..100).await;
            events
        };
        Reader::start(&machine, &keeper, with_options(small)).await.run(read).await.takes_no_more().await;
    });
}

#[test]
fn a_full_disk_stops_no_delivery_and_none_is_skipped_after_a_kill() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        let reader = Reader::start(&machine, &keeper, with_options(SMALL_LOG)).await.takes_no_more().await;
        set_full(&machine, true);
        keeper.publish(numbered(0..100, 20_000)).await;
        reader.takes(0..90, false).await.kill().await;

        // The disk has taken no position, so the messages may come again. But none of the rest may be missing.
        set_full(&machine, false);
        let read = async |mut events| {
            let first = number(&next_message(&mut events).await);
            assert!(first < 90);
            receives(&mut events, first + 1..100).await;
            events
        };
        Reader::start(&machine, &keeper, with_options(SMALL_LOG)).await.run(read).await.takes_no_more().await;
    });
}

#[test]
fn a_backlog_that_a_full_disk_does_not_give_is_reported_and_comes_late() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        let reader = Reader::start(&machine, &keeper, with_options(SMALL_LOG)).await.takes_no_more().await;
        publish_earlier(&keeper, 0..3).await;
        reader.kill().await;

        let member = machine.start().await.meet_with(&keeper, with_options(SMALL_LOG)).await;
        sleep(seconds(5.0)).await;
        set_full(&machine, true);
        keeper.publish(numbered(3..100, 20_000)).await;
        sleep(seconds(5.0)).await;
        let mut events = member.call(|topic| async move { topic.subscribe() }).await;
        assert_eq!(next_delivery(&mut events).await, Event::Lagged(None));
        let reader = Reader { member, events }.takes(3..100, false).await;

        set_full(&machine, false);
        let read = async |mut events| {
            assert!(receives(&mut events, 0..3).await.late);
            events
        };
        reader.run(read).await.takes_no_more().await;
    });
}

#[test]
fn a_history_and_the_backlog_come_as_one_sequence() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        let options = || with_options("log.path=/log,delivery.history=5");
        publish_earlier(&keeper, 0..10).await;
        let reader = Reader::start(&machine, &keeper, options()).await.takes(5..10, true).await.takes_no_more().await;
        publish_earlier(&keeper, 10..12).await;
        reader.kill().await;

        // The history reaches back further than the backlog, and then the other way round.
        let reader = Reader::start(&machine, &keeper, options()).await.takes(7..12, true).await.takes_no_more().await;
        publish_earlier(&keeper, 12..15).await;
        reader.kill().await;
        publish_earlier(&keeper, 15..30).await;
        Reader::start(&machine, &keeper, options()).await.takes(12..30, true).await.takes_no_more().await;
    });
}

/// The backlog begins with a message of an author that the history lacks, and is longer than one read of the log.
#[test]
fn a_short_history_does_not_overtake_the_backlog_of_its_author() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let quiet = world.peer().await.meet(&keeper).await;
        let machine = Machine::new(&mut world);
        let reader = Reader::start(&machine, &keeper, with_options(LOG)).await.takes_no_more().await;
        publish_earlier(&quiet, 0..300).await;
        publish_earlier(&keeper, 300..310).await;
        reader.kill().await;

        let options = with_options("log.path=/log,delivery.history=2");
        let read = async |mut events| {
            let mut numbers = Vec::new();
            while numbers.len() < 310 {
                numbers.push(number(&next_message(&mut events).await));
            }
            numbers.retain(|number| *number >= 300);
            assert_eq!(numbers, Vec::from_iter(300..310));
            events
        };
        Reader::start(&machine, &keeper, options).await.run(read).await;
    });
}

/// The history alone exceeds what may wait in memory, and the reader begins late. The backlog is in the log, or has yet to be fetched.
#[test]
fn a_large_history_does_not_overtake_a_larger_backlog() {
    simulate(async |mut world| {
        for is_logged in [true, false] {
            let keeper = Machine::new(&mut world).found().await;
            let machine = Machine::new(&mut world);
            first_run(&machine, &keeper, LOG).await;
            keeper.publish(numbered(0..130, 100_000)).await;
            sleep(seconds(10.0)).await;
            if is_logged {
                let idle = machine.meet(&keeper).await;
                sync(&idle).await;
                idle.exit().await;
            }

            let reader = Reader::start(&machine, &keeper, with_options("log.path=/log,delivery.history=60")).await;
            sleep(seconds(3.0)).await;
            reader.takes(0..130, true).await.takes_no_more().await;
        }
    });
}

#[test]
fn a_loss_of_power_at_any_moment_skips_nothing() {
    simulate_seeds(1..4, async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        first_run(&machine, &keeper, LOG).await;
        let _publishing = keeper.call(|topic| async move {
            for content in numbered(0..400, 100) {
                topic.broadcast(content).await.unwrap();
                sleep(seconds(0.1)).await;
            }
        });

        let mut handled = 0;
        while handled < 400 {
            let Reader { member, mut events } = Reader::start(&machine, &keeper, with_options(LOG)).await;
            let read = async move {
                let mut next = handled;
                while next < (handled + 37).min(400) {
                    let got = number(&next_message(&mut events).await);
                    assert!(got <= next, "{next} is skipped");
                    next = next.max(got + 1);
                }
                std::mem::forget(events);
                next
            };
            handled = member.peer.run(read).await;
            member.kill();
            lock(&machine.disk).lose_power();
        }
    });
}

#[test]
fn saving_the_position_costs_no_flush() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machines = [Machine::new(&mut world), Machine::new(&mut world)];
        let _idle = machines[0].start().await.meet_with(&keeper, with_options(LOG)).await;
        let mut reader = Reader::start(&machines[1], &keeper, with_options(LOG)).await.takes_no_more().await;

        let flushes = || machines.each_ref().map(|machine| lock(&machine.disk).flushes.len());
        let before = flushes();
        for next in 0..20 {
            keeper.publish(numbered(next..next + 1, 100)).await;
            reader = reader.takes(next..next + 1, false).await.takes_no_more().await;
        }
        let after = flushes();
        assert_eq!(after[1] - before[1], after[0] - before[0]);
    });
}

/// Resumes an app in its first run, after its extension has fetched messages of an author whom the app has never heard of.
async fn resumed_after_an_extension(machine: &Machine, keeper: &Member, options: JoinOptions, count: u32) -> Reader {
    let app = Reader::start(machine, keeper, options).await.takes_no_more().await;
    app.member.set_suspended(true).await;
    publish_earlier(keeper, 0..count).await;
    let extension = machine.start().await.meet_with(keeper, with_options(LOG)).await;
    assert!(sync(&extension).await);
    extension.exit().await;
    // With an empty queue, the subscriber reads the log's new entries before their live copies come.
    let app = app.takes_no_more().await;
    app.member.set_suspended(false).await;
    app
}

#[test]
fn what_an_extension_has_fetched_does_not_overflow_the_queue_of_an_app_in_its_first_run() {
    simulate_seeds(1..5, async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        let options = with_options(&format!("{LOG},event_capacity=2"));
        let app = resumed_after_an_extension(&machine, &keeper, options, 30).await;
        sleep(seconds(10.0)).await;
        let read = async |mut events| {
            receives(&mut events, 0..30).await;
            events
        };
        app.run(read).await.takes_no_more().await;
    });
}

#[test]
fn what_an_extension_has_fetched_survives_a_kill_of_an_app_in_its_first_run() {
    simulate_seeds(1..5, async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        let app = resumed_after_an_extension(&machine, &keeper, with_options(LOG), 3).await;
        sleep(seconds(10.0)).await;
        app.kill().await;

        let app = Reader::start(&machine, &keeper, with_options(LOG)).await;
        app.takes(0..3, true).await.takes_no_more().await;
    });
}

/// A suspended app cannot save its first subscription, so the extension takes its own for the first one.
#[test]
fn a_first_subscription_during_a_suspension_precedes_the_later_one_of_an_extension() {
    simulate_seeds(1..5, async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        let member = machine.start().await.meet_with(&keeper, with_options(LOG)).await;
        member.set_suspended(true).await;
        let events = member.call(|topic| async move { topic.subscribe() }).await;
        let app = Reader { member, events };
        publish_earlier(&keeper, 0..3).await;

        let extension = machine.start().await.meet_with(&keeper, with_options(LOG)).await;
        assert!(sync(&extension).await);
        extension.exit().await;
        let extension = Reader::start(&machine, &keeper, with_options(LOG)).await;
        assert!(sync(&extension.member).await);
        extension.member.exit().await;

        app.member.set_suspended(false).await;
        sleep(seconds(10.0)).await;
        app.kill().await;
        Reader::start(&machine, &keeper, with_options(LOG)).await.takes(0..3, true).await;
    });
}

#[test]
fn what_an_extension_has_fetched_during_a_suspension_reaches_the_app() {
    simulate_seeds(1..13, async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let machine = Machine::new(&mut world);
        let app = resumed_after_an_extension(&machine, &keeper, with_options(LOG), 3).await;
        let read = async |mut events| {
            receives(&mut events, 0..3).await;
            assert!(timeout(seconds(30.0), next_delivery(&mut events)).await.is_err());
            events
        };
        app.run(read).await.kill().await;
        Reader::start(&machine, &keeper, with_options(LOG)).await.takes_no_more().await;
    });
}
