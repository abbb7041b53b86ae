//! What a log keeps when it reaches a limit: a backlog that it has just confirmed, and the only copies of its node's messages.

use std::{ops::Range, time::Duration};

use dtt_core::{ErrorKind, SyncOutcome, Ticket};
use tokio::time::sleep;

use crate::{script::*, world::*};

/// A small cache does not serve what the log has trimmed.
const SMALL_LOG: &str = "delivery.log_size=8KiB,log.path=/log,log.size=200000";
const LOG: &str = "log.path=/log";
/// It holds 30 messages of this size.
const DEFAULT_SIZE: usize = 100_000;
const SIZE: usize = 3000;
const BACKLOG: Range<u32> = 1000..1036;

fn has_all(numbers: &[u32], mut expected: Range<u32>) -> bool {
    expected.all(|number| numbers.contains(&number))
}

async fn connect(member: &Member, other: &Member) {
    let address = other.peer.node.addr();
    member.call(|topic| async move { topic.join_peers([address]).await.unwrap() }).await;
}

/// The backlog is older than every log except the tablet's, and takes more than half of each.
#[test]
fn a_backlog_stays_at_a_full_keeper_and_reaches_a_second_one_and_a_reader_with_a_full_log() {
    simulate(async |mut world| {
        let ticket = Ticket::random();
        let [tablet, first, second, reader] = [(); 4].map(|()| Machine::new(&mut world));
        let offline = tablet.start().await.join_with(&ticket, with_options(OUTBOX)).await;
        let ids = post_all(&offline, numbered(BACKLOG, SIZE)).await;
        offline.exit().await;
        sleep(seconds(1800.0)).await;

        let keeper = first.start().await.join_with(&ticket, with_options(SMALL_LOG)).await;
        let reading_leaf = format!("{SMALL_LOG},delivery.publish_only=true");
        let absent = [(&second, SMALL_LOG), (&reader, &reading_leaf)];
        let mut members = Vec::new();
        for (machine, options) in absent {
            members.push(machine.start().await.meet_with(&keeper, with_options(options)).await);
        }
        keeper.publish(numbered(0..200, SIZE)).await;
        sleep(seconds(20.0)).await;
        for member in members {
            member.exit().await;
        }

        let back = tablet.start().await.meet_with(&keeper, with_options(OUTBOX)).await;
        assert_eq!(confirm(&back, ids[0], 1).await, Ok(()));
        assert_eq!(sync_outcome(&back).await, SyncOutcome::Complete);
        back.exit().await;
        keeper.exit().await;
        assert!(has_all(&first.durable(&ticket).await, BACKLOG));

        let keeper = first.start().await.join_with(&ticket, with_options(SMALL_LOG)).await;
        for (machine, options) in absent {
            let member = machine.start().await.meet_with(&keeper, with_options(options)).await;
            assert!(sync(&member).await);
            member.exit().await;
            let held = machine.durable(&ticket).await;
            assert!(has_all(&held, BACKLOG) && has_all(&held, 190..200), "{held:?}");
        }
    });
}

#[test]
fn two_full_keepers_exchange_their_histories_once() {
    simulate(async |mut world| {
        let ticket = Ticket::random();
        let machines = [(); 2].map(|()| Machine::new(&mut world));
        let mut keepers = Vec::new();
        machines[1].set_cut_off(true);
        for (machine, numbers) in machines.iter().zip([0..200, 1000..1200]) {
            let keeper = machine.start().await.join_with(&ticket, with_options(SMALL_LOG)).await;
            keeper.publish(numbered(numbers, SIZE)).await;
            keepers.push(keeper);
        }
        machines[1].set_cut_off(false);
        connect(&keepers[0], &keepers[1]).await;
        sleep(seconds(300.0)).await;
        let held = machines[0].durable(&ticket).await;
        assert!(held.contains(&1199), "{held:?}");

        keepers[1].exit().await;
        let (bytes_before, _) = world.cost();
        let _restarted = machines[1].start().await.meet_with(&keepers[0], with_options(SMALL_LOG)).await;
        sleep(seconds(300.0)).await;
        assert_eq!(machines[0].durable(&ticket).await, held);
        assert!(world.cost().0 - bytes_before < 5 * SIZE, "{} bytes", world.cost().0 - bytes_before);
    });
}

/// Starts a process whose default limits are small.
async fn start_with_small_defaults(
    machine: &Machine,
    ticket: &Ticket,
    options: &str,
    keep: Option<Duration>,
) -> Member {
    let peer = machine.start().await;
    peer.process.set_default_log_limits(Some(DEFAULT_SIZE), keep);
    peer.join_with(ticket, with_options(options)).await
}

async fn try_to_publish(member: &Member, number: u32, size: usize) -> dtt_core::Result<()> {
    let content = numbered(number..number + 1, size).remove(0);
    member.call(|topic| async move { topic.broadcast(content).await }).await
}

/// Publishes from this number on until the log refuses a message. Returns that message's number.
async fn fill(member: &Member, first: u32, size: usize) -> u32 {
    fill_with_pauses(member, first, size, Duration::ZERO).await
}

async fn fill_with_pauses(member: &Member, first: u32, size: usize, pause: Duration) -> u32 {
    for number in first..first + 1000 {
        if !pause.is_zero() {
            sleep(pause).await;
        }
        if let Err(error) = try_to_publish(member, number, size).await {
            assert!(error.kind() == ErrorKind::System && error.to_string().contains("log.size"), "{error}");
            return number;
        }
    }
    panic!("the log never fills");
}

#[test]
fn a_log_full_of_only_copies_refuses_messages_until_a_keeper_has_them() {
    simulate(async |mut world| {
        for options in [LOG, OUTBOX] {
            let (ticket, mut machine) = (Ticket::random(), Machine::new(&mut world));
            let author = start_with_small_defaults(&machine, &ticket, options, None).await;
            assert_eq!(fill(&author, 0, SIZE).await, 30);
            author.exit().await;

            machine.replace_key();
            let author = start_with_small_defaults(&machine, &ticket, options, None).await;
            assert_eq!(fill(&author, 30, SIZE).await, 30);
            assert_eq!(machine.durable(&ticket).await, Vec::from_iter(0..30));

            let keeper = Machine::new(&mut world).start().await.join_with(&ticket, with_log()).await;
            connect(&author, &keeper).await;
            sleep(seconds(10.0)).await;
            for number in 30..100 {
                try_to_publish(&author, number, SIZE).await.unwrap();
                sleep(seconds(0.5)).await;
            }
            assert_eq!(keeper.stored_after(0).await.len(), 100);
            assert!(author.topic.stats().stored_bytes <= DEFAULT_SIZE as u64);
        }
    });
}

#[test]
fn confirmed_messages_make_room_for_as_many_only_copies_as_fit_whatever_their_sizes() {
    simulate(async |mut world| {
        for (confirmed_size, count, size, fitting) in [(SIZE, 30, 20, 360..380), (20, 300, SIZE, 30..32)] {
            let (ticket, machine) = (Ticket::random(), Machine::new(&mut world));
            let author = start_with_small_defaults(&machine, &ticket, OUTBOX, None).await;
            let keeper = Machine::new(&mut world).start().await.join_with(&ticket, with_log()).await;
            connect(&author, &keeper).await;
            author.publish(numbered(0..count, confirmed_size)).await;
            assert!(sync(&author).await);
            keeper.exit().await;

            // Only trimming makes the estimate exact, and a burst can outrun the disk.
            let end = fill_with_pauses(&author, 1000, size, seconds(0.1)).await;
            author.exit().await;
            assert!(fitting.contains(&(end - 1000)), "{end}");
            assert!(has_all(&machine.durable(&ticket).await, 1000..end));
        }
    });
}

#[test]
fn messages_that_a_keeper_declines_do_not_fill_the_log() {
    simulate(async |mut world| {
        let ticket = Ticket::random();
        let picky = with_options("log.path=/log,delivery.max_payload=5000");
        let keeper = Machine::new(&mut world).start().await.join_with(&ticket, picky).await;
        let author = start_with_small_defaults(&Machine::new(&mut world), &ticket, OUTBOX, None).await;
        connect(&author, &keeper).await;
        for number in 0..30 {
            sleep(seconds(3.0)).await;
            try_to_publish(&author, number, 10_000).await.unwrap();
        }
        assert_eq!(sync_outcome(&author).await, SyncOutcome::MessagesLost);
    });
}

#[test]
fn a_keeper_whose_own_messages_fill_its_log_keeps_what_it_confirms() {
    simulate(async |mut world| {
        let (ticket, machine) = (Ticket::random(), Machine::new(&mut world));
        let keeper = start_with_small_defaults(&machine, &ticket, LOG, None).await;
        let own = fill(&keeper, 0, SIZE).await;

        let job = world.peer().await.meet_with(&keeper, with_options(JOB)).await;
        for number in 1000..1040 {
            let ids = post_all(&job, numbered(number..number + 1, SIZE)).await;
            assert_eq!(confirm(&job, ids[0], 1).await, Ok(()));
            sleep(seconds(1.0)).await;
            let held = machine.durable(&ticket).await;
            assert!(has_all(&held, 0..own) && has_all(&held, (number - 5).max(1000)..number + 1), "{held:?}");
        }
        assert!(keeper.topic.stats().stored_bytes < DEFAULT_SIZE as u64 * 3 / 2);
    });
}

#[test]
fn expired_only_copies_outlast_a_meeting_with_another_member_and_go_once_a_keeper_has_them() {
    simulate(async |mut world| {
        let (ticket, machine, keep) = (Ticket::random(), Machine::new(&mut world), Some(seconds(600.0)));
        let device = start_with_small_defaults(&machine, &ticket, OUTBOX, keep).await;
        device.publish(numbered(0..20, SIZE)).await;
        sleep(seconds(1200.0)).await;

        let member = world.peer().await.join(&ticket).await;
        connect(&device, &member).await;
        sleep(seconds(60.0)).await;
        assert_eq!(machine.durable(&ticket).await, Vec::from_iter(0..20));

        let keeper = Machine::new(&mut world).meet(&member).await;
        assert!(sync(&device).await);
        receives(&mut keeper.subscribe_after(0).await, 0..20).await;
        sleep(seconds(120.0)).await;
        assert_eq!(machine.durable(&ticket).await, [0; 0]);
    });
}

#[test]
fn a_run_without_limits_deletes_nothing_that_an_earlier_runs_limits_keep() {
    simulate(async |mut world| {
        let (ticket, machine, keep) = (Ticket::random(), Machine::new(&mut world), Some(seconds(60.0)));
        let archive =
            start_with_small_defaults(&machine, &ticket, "log.path=/log,log.size=1MiB,log.keep=1h", keep).await;
        let author = world.peer().await.meet(&archive).await;
        author.publish(numbered(0..100, SIZE)).await;
        sleep(seconds(120.0)).await;
        archive.kill();

        let _visitor = start_with_small_defaults(&machine, &ticket, LOG, keep).await;
        sleep(seconds(120.0)).await;
        assert_eq!(machine.durable(&ticket).await, Vec::from_iter(0..100));
    });
}
