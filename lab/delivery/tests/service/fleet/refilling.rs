//! Rules 2, 3 and 5 of the contract: what an outbox hands over, and what its `sync` says about that.

use dtt_core::SyncOutcome;
use tokio::time::sleep;

use super::{found_without_dht, healing::ticket_of};
use crate::{machine::lock, script::*, values::set, world::*};

/// The machine keeps its key, and its log becomes this backup, or is gone.
async fn restart_with_other_disk(machine: &Machine, keeper: Member, backup: Option<&str>) -> Member {
    let ticket = keeper.ticket();
    keeper.exit().await;
    lock(&machine.disk).delete("/log".as_ref());
    if let Some(path) = backup {
        lock(&machine.disk).rename(path.as_ref(), "/log".as_ref()).unwrap();
    }

    let keeper = machine.start().await.join_with(&ticket, with_log()).await;
    sleep(seconds(10.0)).await;
    keeper
}

fn fill_disk(machine: &Machine, is_full: bool) {
    lock(&machine.disk).is_copy_on_write = true;
    lock(&machine.disk).is_full = is_full;
}

#[test]
fn sync_waits_until_a_replaced_or_restored_keeper_has_the_runs_of_earlier_ids() {
    simulate(async |mut world| {
        for (names_keeper, backup, runs_with_new_key) in
            [(true, None, 8), (false, Some("/backup"), 8), (false, None, 5)]
        {
            let (server, keeper) = found_without_dht(&mut world).await;
            let named = if names_keeper { keeper.id().to_string() } else { "none".to_owned() };
            let options = || with_options(&format!("{OUTBOX},delivery.keepers={named}"));

            let mut device = Machine::new(&mut world);
            for number in 0..8 {
                if number == 3 {
                    keeper.call(|topic| async move { topic.backup("/backup").await.unwrap() }).await;
                }
                let run = device.start().await.meet_with(&keeper, options()).await;
                run.publish(numbered(number..number + 1, 20_000)).await;
                assert!(sync(&run).await);
                run.exit().await;
                if number < runs_with_new_key {
                    device.replace_key();
                }
            }

            let keeper = restart_with_other_disk(&server, keeper, backup).await;
            device.set_rate(30_000);
            let run = device.start().await.meet_with(&keeper, options()).await;
            assert!(sync(&run).await);
            assert_eq!(server.durable(&keeper.ticket()).await.len(), 8, "{named} {backup:?} {runs_with_new_key}");
        }
    });
}

#[test]
fn a_run_that_only_publishes_refills_a_distant_keeper_after_more_ids_than_a_watch_can_list() {
    simulate(async |mut world| {
        const RUNS: u32 = 260;
        let (server, keeper) = found_without_dht(&mut world).await;
        let mut device = Machine::new(&mut world);
        for number in 0..RUNS {
            let offline = device.start().await.join_with(&keeper.ticket(), with_options(OUTBOX)).await;
            offline.publish(numbered(number..number + 1, 4)).await;
            offline.exit().await;
            device.replace_key();
        }
        let run = device.start().await.meet_with(&keeper, with_options(OUTBOX)).await;
        run.publish(numbered(RUNS..RUNS + 1, 4)).await;
        assert!(sync(&run).await);
        run.exit().await;

        let keeper = restart_with_other_disk(&server, keeper, None).await;
        device.set_distance(seconds(0.025));
        let run = device.start().await.meet_with(&keeper, with_options(OUTBOX)).await;
        run.publish(numbered(RUNS + 1..RUNS + 2, 4)).await;
        run.exit().await;
        assert_eq!(server.durable(&keeper.ticket()).await.len(), RUNS as usize + 2);
    });
}

#[test]
fn the_receipt_of_a_keeper_that_is_gone_does_not_stand_for_the_keeper_that_answers() {
    simulate(async |mut world| {
        let (server, slow) = found_without_dht(&mut world).await;
        let gone = Machine::new(&mut world).meet(&slow).await;
        let laptop = Machine::new(&mut world).meet(&slow).await;
        sleep(seconds(10.0)).await;

        fill_disk(&server, true);
        let ids = post_all(&laptop, numbered(0..1, 4)).await;
        confirm(&laptop, ids[0], 1).await.unwrap();
        gone.exit().await;
        sleep(seconds(30.0)).await;

        fill_disk(&server, false);
        assert!(sync(&laptop).await);
        assert_eq!(server.durable(&slow.ticket()).await, [0]);
    });
}

#[test]
fn sync_waits_until_the_keeper_that_answers_has_the_unsigned_messages() {
    simulate(async |mut world| {
        let options = || with_options("log.path=/log,unsigned_messages=true");
        let server = Machine::new(&mut world);
        let slow = server.start().await.join_with(&dtt_core::Ticket::random(), options()).await;
        let gone = Machine::new(&mut world).start().await.meet_with(&slow, options()).await;
        let laptop = Machine::new(&mut world).start().await.meet_with(&slow, options()).await;
        sleep(seconds(10.0)).await;

        fill_disk(&server, true);
        let ids = post_all(&laptop, numbered(0..1, 4)).await;
        confirm(&laptop, ids[0], 1).await.unwrap();
        gone.exit().await;
        sleep(seconds(30.0)).await;
        // The only keeper that answers is full and lacks the message, so the node knows of no working keeper.
        assert_eq!(sync_outcome(&laptop).await, SyncOutcome::TimedOut);

        fill_disk(&server, false);
        assert!(sync(&laptop).await);
        assert_eq!(server.durable(&slow.ticket()).await, [0]);
    });
}

#[test]
fn a_full_host_does_not_hold_up_a_backlog_that_another_keeper_takes() {
    simulate(async |mut world| {
        for names_keepers in [false, true] {
            let (machine, host) = found_without_dht(&mut world).await;
            let server = Machine::new(&mut world);
            let other = server.meet(&host).await;
            let named = if names_keepers { format!("{},{}", host.id(), other.id()) } else { "none".to_owned() };
            let options = || with_options(&format!("{OUTBOX},delivery.keepers={named}"));

            let device = Machine::new(&mut world);
            let offline = device.start().await.join_with(&host.ticket(), with_options(OUTBOX)).await;
            offline.publish(numbered(0..1, 4)).await;
            offline.exit().await;
            sleep(seconds(10.0)).await;
            fill_disk(&machine, true);

            let sensor = device.start().await.join_with(&ticket_of(&[&host]), options()).await;
            sleep(seconds(2.0)).await;
            sensor.publish(numbered(1..2, 4)).await;
            assert_within(millis(async { assert!(sync(&sensor).await) }).await, 0..3000);
            assert_eq!(server.durable(&host.ticket()).await, [0, 1]);
        }
    });
}

#[test]
fn an_outbox_that_has_never_heard_of_a_keeper_calls_nothing_lost() {
    simulate(async |mut world| {
        let device = Machine::new(&mut world);
        device.network.disturb_dht();
        let ticket = dtt_core::Ticket::random();
        let offline = device.start().await.join_with(&ticket, with_options(OUTBOX)).await;
        offline.publish(numbered(0..5, 4)).await;
        offline.exit().await;
        sleep(seconds(60.0)).await;

        let display = world.peer().await.join(&ticket).await;
        let sensor = device.start().await.meet_with(&display, with_options(OUTBOX)).await;
        assert_eq!(sync_outcome(&sensor).await, SyncOutcome::TimedOut);

        let server = Machine::new(&mut world);
        let _keeper = server.meet(&display).await;
        assert!(sync(&sensor).await);
        assert_eq!(server.durable(&ticket).await.len(), 5);
    });
}

#[test]
fn a_keeper_with_a_full_table_declines_only_the_writes_that_do_not_fit() {
    simulate(async |mut world| {
        let small = with_options("log.path=/log,values.size=8KiB");
        let keeper = world.peer().await.join_with(&dtt_core::Ticket::random(), small).await;
        let sensor = world.peer().await.meet_with(&keeper, with_options(JOB)).await;
        let camera = world.peer().await.meet_with(&keeper, with_options(JOB)).await;
        set(&camera, "photo", vec![0; 30_000]).await.unwrap();
        assert_eq!(sync_outcome(&camera).await, SyncOutcome::ValuesUnconfirmed);

        for (device, key) in [(&sensor, "pressure"), (&camera, "photo")] {
            set(device, key, "small").await.unwrap();
            assert_eq!(sync_outcome(device).await, SyncOutcome::Complete);
        }
    });
}

#[test]
fn a_write_is_not_called_unconfirmed_when_its_keepers_disk_has_filled_since() {
    simulate(async |mut world| {
        let (machine, keeper) = found_without_dht(&mut world).await;
        let sensor = world.peer().await.meet_with(&keeper, with_options(JOB)).await;
        // This node asks for no receipt before its `sync`.
        let careless = with_options("delivery.publish_only=true,delivery.confirm_on_close=false");
        let careless = world.peer().await.meet_with(&keeper, careless).await;
        let other = world.peer().await.meet_with(&keeper, with_options(JOB)).await;
        set(&sensor, "pressure", "2.1").await.unwrap();
        set(&careless, "level", "3").await.unwrap();
        sleep(seconds(5.0)).await;

        fill_disk(&machine, true);
        other.publish(numbered(0..1, 4)).await;
        sleep(seconds(5.0)).await;
        assert_eq!(sync_outcome(&sensor).await, SyncOutcome::Complete);
        assert_eq!(sync_outcome(&careless).await, SyncOutcome::TimedOut);
        fill_disk(&machine, false);
        assert!(sync(&careless).await);
    });
}
