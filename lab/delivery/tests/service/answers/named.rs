//! `delivery.keepers` says whose receipts `sync` needs, and holds up no write.

use super::*;
use crate::{machine::lock, values::set};

#[test]
fn sync_waits_for_the_named_keeper_although_another_has_confirmed() {
    simulate(async |mut world| {
        for role in ["", JOB] {
            let machine = Machine::new(&mut world);
            let server = machine.found().await;
            let laptop = Machine::new(&mut world).meet(&server).await;
            let options = format!("delivery.keepers={},{role}", machine.id());
            let author = world.peer().await.meet_with(&laptop, with_options(options.trim_end_matches(','))).await;
            set(&author, "door", "open").await.unwrap();
            sleep(seconds(10.0)).await;
            lock(&machine.disk).is_slow = true;
            author.publish(numbered(0..1, 4)).await;
            assert_eq!(report(&author).await, (SyncOutcome::Complete, true));
            assert_eq!(machine.durable(&server.ticket()).await, [0], "{role}");
            set(&author, "door", "locked").await.unwrap();
            assert!(sync(&author).await);
            server.kill();
            lock(&machine.disk).lose_power();
            machine.set_cut_off(true);
            let server = restart(&machine, &laptop.ticket(), with_log()).await;
            assert_eq!(server.topic.get("door").unwrap().unwrap().content.unwrap(), "locked", "{role}");
        }
    });
}

#[test]
fn a_named_keeper_that_is_offline_holds_up_only_sync() {
    simulate(async |mut world| {
        let options = format!("delivery.keepers={}", Machine::new(&mut world).id());
        let laptop = Machine::new(&mut world).found().await;
        let author = world.peer().await.meet_with(&laptop, with_options(&options)).await;
        set(&author, "door", "open").await.unwrap();
        assert_eq!(confirm(&author, post(&author, "open").await, 1).await, Ok(()));
        assert_eq!(report(&author).await, (SyncOutcome::TimedOut, true));
    });
}

#[test]
fn what_an_outbox_has_trimmed_is_lost_whoever_else_has_seen_it() {
    simulate(async |mut world| {
        for visitor in ["delivery.history=0", "log.path=/log"] {
            let machine = Machine::new(&mut world);
            let keeper = machine.found().await;
            let ticket = keeper.invitation();
            let options = format!("{OUTBOX},log.size=32KiB,delivery.log_size=8KiB,delivery.keepers={}", machine.id());
            let sensor = world.peer().await.meet_with(&keeper, with_options(&options)).await;
            keeper.exit().await;

            let visitor = world.peer().await.meet_with(&sensor, with_options(visitor)).await;
            sleep(seconds(5.0)).await;
            sensor.publish(numbered(0..30, 3000)).await;
            assert_eq!(report(&sensor).await.0, SyncOutcome::TimedOut);
            visitor.exit().await;

            let _keeper = restart(&machine, &ticket, with_log()).await;
            assert_eq!(report(&sensor).await, (SyncOutcome::MessagesLost, true));
            let stored = machine.durable(&ticket).await;
            assert!(!stored.contains(&0) && stored.contains(&29), "{stored:?}");
        }
    });
}

#[test]
fn a_named_keeper_with_a_full_disk_leaves_sync_waiting() {
    simulate(async |mut world| {
        for has_dashboard in [true, false] {
            let machine = Machine::new(&mut world);
            let keeper = machine.found().await;
            let options = format!("{JOB},delivery.keepers={}", machine.id());
            let author = world.peer().await.meet_with(&keeper, with_options(&options)).await;
            let writer = world.peer().await.meet_with(&keeper, with_options(&options)).await;
            let _dashboard = if has_dashboard { Some(world.peer().await.meet(&keeper).await) } else { None };
            sleep(seconds(10.0)).await;

            lock(&machine.disk).is_copy_on_write = true;
            lock(&machine.disk).is_full = true;
            author.publish(numbered(0..3, 400_000)).await;
            assert_eq!(report(&author).await.0, SyncOutcome::TimedOut);
            set(&writer, "door", "open").await.unwrap();
            assert_eq!(report(&writer).await.0, SyncOutcome::TimedOut);

            lock(&machine.disk).is_full = false;
            assert!(sync(&author).await && sync(&writer).await);
            assert_eq!(machine.durable(&keeper.ticket()).await, [0, 1, 2]);
        }
    });
}

#[test]
fn a_message_is_lost_only_when_each_named_keeper_has_declined_it() {
    simulate(async |mut world| {
        for (second, outcome) in [("log.path=/log", SyncOutcome::Complete), (PICKY_KEEPER, SyncOutcome::MessagesLost)] {
            let machine = Machine::new(&mut world);
            let first = world.peer().await.join_with(&Ticket::random(), with_options(PICKY_KEEPER)).await;
            let _dashboard = world.peer().await.meet(&first).await;
            let options = format!("log.path=/log,delivery.keepers={},{}", first.id(), machine.id());
            let author = world.peer().await.meet_with(&first, with_options(&options)).await;

            author.publish(numbered(0..1, LARGE)).await;
            assert_eq!(report(&author).await.0, SyncOutcome::TimedOut);

            let _second = machine.start().await.meet_with(&first, with_options(second)).await;
            assert_eq!(report(&author).await.0, outcome);
        }
    });
}
