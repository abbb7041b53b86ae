//! What a keeper asks of its file system before it confirms something.

use dtt_core::SetOptions;
use tokio::time::sleep;

use crate::{machine::lock, script::*, world::*};

#[derive(Debug, PartialEq, Eq)]
struct Calls {
    lookups: usize,
    reads: usize,
    flushes: usize,
}

/// The calls that some work causes, also after it has returned.
async fn calls_of(machine: &Machine, work: impl Future<Output = ()>) -> Calls {
    let flushes = {
        let disk = &mut *lock(&machine.disk);
        disk.lookups = 0;
        disk.reads = 0;
        disk.flushes.len()
    };

    work.await;
    sleep(seconds(1.0)).await;

    let disk = lock(&machine.disk);
    Calls { lookups: disk.lookups, reads: disk.reads, flushes: disk.flushes.len() - flushes }
}

async fn store_message(sensor: &Member, number: u32) -> bool {
    let ids = post_all(sensor, numbered(number..number + 1, 100)).await;
    confirm(sensor, ids[0], 1).await.is_ok()
}

async fn store_value(sensor: &Member, number: u32) {
    let options = SetOptions::default().stores(1);
    sensor.call(move |topic| async move { topic.set_with("key", number.to_string(), options).await }).await.unwrap();
}

/// A keeper at rest, and a sensor whose message 0 it has.
async fn keeper_and_sensor(world: &mut World, machine: &Machine) -> (Member, Member) {
    let keeper = machine.found().await;
    let sensor = world.peer().await.meet_with(&keeper, with_options(JOB)).await;

    assert!(store_message(&sensor, 0).await);
    store_value(&sensor, 0).await;
    sleep(seconds(10.0)).await;
    (keeper, sensor)
}

/// Each check looks up a path and reads a header. That of the redo log also reads its last bytes.
#[test]
fn a_confirmation_takes_one_flush_two_checks_of_the_database_and_the_redo_log_and_one_of_the_journal() {
    const EXPECTED: Calls = Calls { lookups: 5, reads: 7, flushes: 1 };

    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let (_keeper, sensor) = keeper_and_sensor(&mut world, &machine).await;

        for number in 1..6 {
            let message = calls_of(&machine, async { assert!(store_message(&sensor, number).await) }).await;
            let value = calls_of(&machine, store_value(&sensor, number)).await;
            assert_eq!([message, value], [EXPECTED; 2]);
        }
    });
}

#[test]
fn a_message_is_not_confirmed_if_the_log_is_deleted_during_its_flush() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let (keeper, sensor) = keeper_and_sensor(&mut world, &machine).await;

        lock(&machine.disk).deleted_in_flush = Some("/log".into());
        assert!(!store_message(&sensor, 1).await);
        assert!(keeper.call(|topic| async move { topic.flush().await }).await.is_err());
    });
}

#[test]
fn a_side_file_that_is_deleted_during_a_flush_is_recreated_and_costs_no_confirmed_message() {
    simulate(async |mut world| {
        // Without room in the redo log, each commit is a checkpoint.
        for redo_bytes in [1 << 16, 0] {
            let machine = Machine::new(&mut world);
            machine.network.set_limits([("redo_bytes", redo_bytes)].into());
            let (keeper, sensor) = keeper_and_sensor(&mut world, &machine).await;

            for (number, path) in [(1, "/log-wal"), (2, "/log-wal0")] {
                lock(&machine.disk).deleted_in_flush = Some(path.into());
                assert!(store_message(&sensor, number).await);

                assert!(lock(&machine.disk).read(path.as_ref()).is_some(), "{path}, {redo_bytes}");
                assert_eq!(machine.durable(&keeper.ticket()).await, Vec::from_iter(0..=number));
            }
        }
    });
}
