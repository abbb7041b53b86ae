//! Teams in which each phone has a log, and is therefore a keeper.

use dtt_core::{Event, SyncOutcome, Ticket};
use tokio::time::sleep;

use crate::{
    machine::{Nat, lock},
    script::*,
    values::{set, set_suspended, values},
    world::*,
};

#[test]
fn sync_and_values_reach_a_restarted_server_that_cannot_dial_the_phones() {
    simulate_seeds(1..5, async |mut world| {
        for calls_in_outage in 0..3 {
            let ann = Machine::new(&mut world).found().await;
            let bob = Machine::new(&mut world).meet(&ann).await;
            let machine = Machine::new(&mut world);
            let server = machine.meet(&ann).await;
            sleep(seconds(10.0)).await;
            server.exit().await;
            sleep(seconds(2.0)).await;
            for _ in 0..calls_in_outage {
                assert_within(millis(async { assert!(sync(&bob).await) }).await, 0..15_000);
                sleep(seconds(12.0)).await;
            }

            for phone in [&ann, &bob] {
                phone.peer.process.set_nat(Some(Nat::Symmetric));
            }
            let server = machine.start().await.join_with(&ann.ticket(), with_log()).await;
            server.publish(numbered(0..1, 10)).await;
            set(&server, "plan", "new").await.unwrap();

            let (is_complete, table) = tokio::join!(sync(&bob), values(&bob));
            assert!(is_complete);
            assert_eq!(table.unwrap(), "plan=new");
            assert_eq!(bob.topic.stats().received, 1, "{calls_in_outage}");
        }
    });
}

/// Bob's connection still leads to the killed process. If he has published, his failure detector is already waiting for that process.
#[test]
fn sync_and_values_reach_a_server_that_was_killed_and_has_restarted_since() {
    simulate_seeds(1..3, async |mut world| {
        for publishes in [false, true] {
            for pause in [0.1, 0.7, 1.0, 1.2, 1.4, 2.0, 3.0, 5.0, 20.0] {
                let ann = Machine::new(&mut world).found().await;
                let bob = Machine::new(&mut world).meet(&ann).await;
                let machine = Machine::new(&mut world);
                let server = machine.meet(&ann).await;
                sleep(seconds(10.0)).await;
                assert!(sync(&bob).await);
                server.kill();
                if publishes {
                    bob.publish(numbered(0..1, 10)).await;
                }
                sleep(seconds(pause)).await;

                for phone in [&ann, &bob] {
                    phone.peer.process.set_nat(Some(Nat::Symmetric));
                }
                let server = machine.start().await.join_with(&ann.ticket(), with_log()).await;
                server.publish(numbered(1..2, 10)).await;
                set(&server, "plan", "new").await.unwrap();

                let (is_complete, table) = tokio::join!(sync(&bob), values(&bob));
                assert!(is_complete, "{publishes}, {pause}");
                assert_eq!(table.unwrap(), "plan=new", "{publishes}, {pause}");
                assert_eq!(bob.topic.stats().received, 1, "{publishes}, {pause}");
                for member in [ann, bob, server] {
                    member.kill();
                }
            }
        }
    });
}

/// A dead keeper's address is dialed while the failure detector is waiting, so the call takes no longer than the detector's verdict.
#[test]
fn a_killed_server_delays_a_sync_by_less_than_four_seconds() {
    simulate(async |mut world| {
        let ann = Machine::new(&mut world).found().await;
        let bob = Machine::new(&mut world).meet(&ann).await;
        let server = Machine::new(&mut world).meet(&bob).await;
        sleep(seconds(10.0)).await;
        server.kill();
        assert_within(millis(async { assert!(sync(&bob).await) }).await, 0..4000);
    });
}

#[test]
fn a_full_or_paused_teammate_blocks_a_sync_only_while_no_keeper_works() {
    simulate(async |mut world| {
        for (is_paused, restarts) in [(false, false), (true, false), (false, true), (true, true)] {
            let (anns, cats) = (Machine::new(&mut world), Machine::new(&mut world));
            let mut ann = anns.found().await;
            let bob = Machine::new(&mut world).meet(&ann).await;
            let cat = cats.meet(&ann).await;
            sleep(seconds(10.0)).await;
            cat.set_paused(is_paused).await;
            // Another full disk could still store the messages in pages that the log has freed.
            lock(&cats.disk).is_copy_on_write = true;
            lock(&cats.disk).is_full = !is_paused;
            sleep(seconds(1.0)).await;

            ann.publish(numbered(0..2, 10_000)).await;
            assert!(sync(&ann).await);
            set_suspended(&bob, true).await;
            if restarts {
                ann.exit().await;
                ann = anns.meet(&cat).await;
            }
            sleep(seconds(2.0)).await;
            assert_eq!(cats.durable(&ann.ticket()).await, [0; 0]);
            assert_eq!(sync_outcome(&ann).await, SyncOutcome::TimedOut);

            set_suspended(&bob, false).await;
            ann.publish(numbered(2..3, 10_000)).await;
            assert_within(millis(async { assert!(sync(&ann).await) }).await, 0..15_000);
            set_suspended(&bob, true).await;

            // Rule 2 applies again as soon as the teammate works.
            cat.set_paused(false).await;
            lock(&cats.disk).is_full = false;
            assert!(sync(&ann).await);
            assert_eq!(cats.durable(&ann.ticket()).await.len(), 3);
        }
    });
}

#[test]
fn an_old_receipt_does_not_stand_in_for_a_keeper_whose_disk_was_replaced() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let server = machine.found().await;
        let phone = Machine::new(&mut world).meet(&server).await;
        phone.publish(numbered(0..2, 10)).await;
        assert!(sync(&phone).await);
        server.exit().await;

        *lock(&machine.disk) = Default::default();
        let server = machine.start().await.join_with(&phone.ticket(), with_log()).await;
        lock(&machine.disk).is_full = true;
        assert_eq!(sync_outcome(&phone).await, SyncOutcome::TimedOut);
        assert_eq!(server.topic.stats().store_failing, 1);
    });
}

#[test]
fn an_absent_keeper_is_not_credited_with_the_receipt_of_a_replaced_disk() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let server = machine.found().await;
        let phone = Machine::new(&mut world).meet(&server).await;
        let laptop = Machine::new(&mut world).meet(&server).await;
        sleep(seconds(10.0)).await;
        laptop.exit().await;
        phone.publish(numbered(0..2, 10)).await;
        assert!(sync(&phone).await);
        server.exit().await;

        *lock(&machine.disk) = Default::default();
        let _server = machine.start().await.join_with(&phone.ticket(), with_log()).await;
        lock(&machine.disk).is_full = true;
        assert_eq!(sync_outcome(&phone).await, SyncOutcome::TimedOut);
    });
}

#[test]
fn a_sleeping_teammate_is_not_credited_with_the_receipt_of_an_earlier_run() {
    simulate(async |mut world| {
        let (anns, phones) = (Machine::new(&mut world), Machine::new(&mut world));
        let ann = anns.found().await;
        let phone = phones.meet(&ann).await;
        phone.publish(numbered(0..2, 10)).await;
        assert!(sync(&phone).await);
        phone.exit().await;
        ann.exit().await;

        *lock(&anns.disk) = Default::default();
        let ann = anns.start().await.join_with(&ann.ticket(), with_log()).await;
        let bob = Machine::new(&mut world).meet(&ann).await;
        sleep(seconds(10.0)).await;
        bob.exit().await;
        ann.set_paused(true).await;

        let phone = phones.meet(&ann).await;
        assert_eq!(sync_outcome(&phone).await, SyncOutcome::TimedOut);
    });
}

#[test]
fn sync_waits_for_a_keeper_whose_disk_was_freed_just_before_the_call() {
    simulate(async |mut world| {
        // The keeper repeats its commit each second, and the call begins at each part of that second.
        for delay in [0.0, 0.25, 0.5, 0.75] {
            let ann = Machine::new(&mut world).start().await;
            let ann = ann.join_with(&Ticket::random(), with_options("log.path=/log,delivery.gap_wait=1s")).await;
            let bob = Machine::new(&mut world).meet(&ann).await;
            let cats = Machine::new(&mut world);
            let _cat = cats.meet(&ann).await;
            sleep(seconds(10.0)).await;
            lock(&cats.disk).is_copy_on_write = true;
            lock(&cats.disk).is_full = true;
            ann.publish(numbered(0..2, 10_000)).await;
            assert!(sync(&ann).await);
            set_suspended(&bob, true).await;
            sleep(seconds(20.0 + delay)).await;

            lock(&cats.disk).is_slow = true;
            lock(&cats.disk).is_full = false;
            assert!(sync(&ann).await);
            assert_eq!(cats.durable(&ann.ticket()).await.len(), 2, "{delay}");
        }
    });
}

#[test]
fn an_outbox_with_a_paused_host_refills_a_distant_keeper_before_sync_completes() {
    simulate(async |mut world| {
        let host = Machine::new(&mut world).found().await;
        let sensor = Machine::new(&mut world).start().await.meet_with(&host, with_options(OUTBOX)).await;
        let machine = Machine::new(&mut world);
        let server = machine.meet(&host).await;
        sleep(seconds(10.0)).await;
        host.set_paused(true).await;
        sensor.publish(numbered(0..2, 200_000)).await;
        assert!(sync(&sensor).await);
        sleep(seconds(120.0)).await;
        server.exit().await;

        *lock(&machine.disk) = Default::default();
        machine.set_rate(100_000);
        let _server = machine.meet(&host).await;
        assert!(sync(&sensor).await);
        assert_eq!(machine.durable(&host.ticket()).await, [0, 1]);
    });
}

#[test]
fn the_messages_of_offline_runs_count_as_confirmed_without_a_sync() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        for (runs, keeps_key) in [(10, true), (10, false), (280, false)] {
            let mut sensor = Machine::new(&mut world);
            sensor.set_cut_off(true);
            for _ in 0..runs {
                let run = sensor.start().await.join_with(&keeper.ticket(), with_options(OUTBOX)).await;
                post(&run, "reading").await;
                run.exit().await;
                if !keeps_key {
                    sensor.replace_key();
                }
            }

            sensor.set_cut_off(false);
            let run = sensor.start().await.join_with(&keeper.invitation(), with_options(OUTBOX)).await;
            sleep(seconds(10.0)).await;
            assert_eq!(run.topic.stats().unconfirmed_messages, 0, "{runs} runs");
            run.exit().await;
        }
        assert_eq!(keeper.topic.stats().received, 300);
    });
}

#[test]
fn sync_reports_a_lost_side_file_once_unless_the_log_was_closed() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        for lost in [Some("/log-wal"), Some("/log-wal0"), None] {
            let sensor = Machine::new(&mut world);
            sensor.set_cut_off(true);
            let run = sensor.start().await.join_with(&keeper.ticket(), with_options(OUTBOX)).await;
            post(&run, "reading").await;
            sleep(seconds(0.5)).await;
            match lost {
                Some(path) => {
                    run.kill();
                    lock(&sensor.disk).delete(path.as_ref());
                }
                None => run.exit().await,
            }

            // The report outlasts a run that does not call `sync`.
            sensor.start().await.join_with(&keeper.ticket(), with_options(OUTBOX)).await.exit().await;
            sensor.set_cut_off(false);
            let run = sensor.start().await.meet_with(&keeper, with_options(OUTBOX)).await;
            let first = if lost.is_some() { SyncOutcome::MessagesLost } else { SyncOutcome::Complete };
            assert_eq!(
                [sync_outcome(&run).await, sync_outcome(&run).await],
                [first, SyncOutcome::Complete],
                "{lost:?}"
            );
            run.exit().await;
        }
    });
}

#[test]
fn a_member_with_a_larger_max_message_size_keeps_its_neighbor() {
    simulate(async |mut world| {
        let mut machine = Machine::new(&mut world);
        machine.max_message_size = 1 << 20;
        let author = machine.start().await.join(&Ticket::random()).await;
        let reader = world.peer().await.meet(&author).await;
        let (mut messages, mut events) = (reader.topic.subscribe(), reader.topic.subscribe());

        for (number, size) in (0..).zip([4000, 20_000, 1_000_000, 10]) {
            author.publish(numbered(number..number + 1, size)).await;
            assert_eq!(receives(&mut messages, number..number + 1).await.content.len(), size);
        }
        assert!(!std::iter::from_fn(|| events.try_next()).any(|event| matches!(event, Event::NeighborDown(_))));
    });
}

#[test]
fn without_a_keeper_a_job_does_not_ask_for_the_receipts_of_its_earlier_runs() {
    simulate(async |mut world| {
        let reader = world.peer().await.join(&Ticket::random()).await;
        reader.begin_reading();
        let machine = Machine::new(&mut world);
        sleep(seconds(10.0)).await;

        let mut costs = Vec::new();
        for _ in 0..60 {
            let before = world.cost().0;
            let options = with_options("log.path=/log,delivery.publish_only=true");
            let job = machine.start().await.meet_with(&reader, options).await;
            assert_eq!(confirm(&job, post(&job, "reading").await, 0).await, Ok(()));
            job.exit().await;
            costs.push(world.cost().0 - before);
        }
        // A receipt takes about 150 bytes. The job still offers each earlier run, in case that the reader has got a log.
        println!("{costs:?}");
        assert!(costs[59] - costs[9] < 50 * 150, "{costs:?}");
    });
}
