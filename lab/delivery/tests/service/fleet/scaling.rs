//! A message or a value costs a keeper the same, however many leaves it has.

use dtt_core::SetOptions;
use tokio::time::{Instant, sleep};

use super::{all_confirm, start_together};
use crate::{machine::lock, script::*, world::*};

const READINGS: u64 = 20;

#[derive(Debug, Clone, Copy)]
enum Reading {
    Message,
    Value,
}

async fn report(sensor: &Member, reading: Reading) {
    let stored = sensor.call(|topic| async move {
        match reading {
            Reading::Message => topic.confirm(topic.post("21.5").await?, 1, LONG).await,
            Reading::Value => topic.set_with("key", "21.5", SetOptions::default().stores(1)).await,
        }
    });
    stored.await.unwrap();
    sleep(seconds(0.25)).await;
}

/// The visits of a peer's state and the polls of tasks on all nodes, and the writes that the keeper's disk has flushed.
async fn cost(machine: &Machine, sensor: &Member, reading: Reading) -> [u64; 3] {
    let counts = || {
        let flushed = lock(&machine.disk).version(Instant::now()) as u64;
        [machine.network.reached()["peer step"], machine.network.processor.turns(), flushed]
    };
    report(sensor, reading).await;
    let before = counts();
    for _ in 0..READINGS {
        report(sensor, reading).await;
    }
    let after = counts();
    std::array::from_fn(|at| after[at] - before[at])
}

#[test]
fn a_reading_costs_the_same_among_five_leaves_and_among_a_hundred() {
    simulate(async |mut world| {
        let mut costs = Vec::new();
        for count in [5, 100] {
            let machine = Machine::new(&mut world);
            let keeper = machine.found().await;
            sleep(seconds(10.0)).await;
            let leaves = start_together(&mut world, &keeper.invitation(), count, JOB).await;
            all_confirm(&leaves).await;
            sleep(seconds(20.0)).await;
            for reading in [Reading::Message, Reading::Value] {
                let [visits, polls, flushed] = cost(&machine, &leaves[0], reading).await;
                println!("{count} leaves, {reading:?}: {visits} visits, {polls} polls, {flushed} writes");
                // The database file is also flushed when it grows.
                assert!((READINGS..=READINGS + 2).contains(&flushed));
                costs.push((visits, polls));
            }
        }
        let (among_few, among_many) = costs.split_at(2);
        for ((visits, polls), (more_visits, more_polls)) in among_few.iter().zip(among_many) {
            // One step for each leaf and reading would add 1,900. The leaves' own timers add some polls.
            assert!(*visits > 0 && *more_visits <= visits + READINGS && *more_polls < polls + 500, "{costs:?}");
        }
    });
}
