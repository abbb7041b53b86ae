//! A processor that is too slow for a while. Work that has failed must not cause more work.

use std::time::Duration;

use dtt_core::Event;
use tokio::time::sleep;

use super::{all_confirm, start_together, total};
use crate::{machine::Status, script::*, world::*};

/// About thirty times what a poll takes on a real processor.
const TURN: Duration = Duration::from_millis(1);

#[test]
fn members_that_start_together_on_a_slow_processor_settle() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        sleep(seconds(10.0)).await;
        machine.network.processor.slow_down(TURN);
        let members = start_together(&mut world, &keeper.invitation(), 30, "").await;
        let mut events: Vec<_> = members.iter().map(|member| member.topic.subscribe()).collect();
        let mut lost = Vec::new();
        for _ in 0..12 {
            sleep(seconds(10.0)).await;
            let all = events.iter_mut().flat_map(|events| std::iter::from_fn(|| events.try_next()));
            lost.push(all.filter(|event| matches!(event, Event::NeighborDown(_))).count());
        }
        assert!(lost.ends_with(&[0, 0]), "{lost:?}");
        assert!(members.iter().all(|member| member.topic.is_joined()));
    });
}

#[test]
fn jobs_that_start_together_on_a_slow_processor_take_about_one_connection_each() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        sleep(seconds(10.0)).await;
        machine.network.processor.slow_down(TURN);
        let jobs = start_together(&mut world, &keeper.invitation(), 80, JOB).await;
        all_confirm(&jobs).await;
        sleep(seconds(30.0)).await;
        assert!(world.cost().1 <= 88, "{} connections", world.cost().1);
        assert_eq!(total(&jobs, |it| it.alone), 0);
    });
}

/// The keeper's machine is the slow one, so its leaf sees no delay in its own tasks.
#[test]
fn a_keeper_that_stalls_again_and_again_is_suspected_ever_more_rarely() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        sleep(seconds(10.0)).await;
        let leaves = start_together(&mut world, &keeper.invitation(), 1, JOB).await;
        all_confirm(&leaves).await;
        for _ in 0..8 {
            keeper.peer.process.set_status(Status::Stopped);
            for leaf in &leaves {
                post(leaf, "21.5").await;
            }
            sleep(seconds(5.0)).await;
            keeper.peer.process.set_status(Status::Running);
            sleep(seconds(3.0)).await;
        }
        let alone = total(&leaves, |it| it.alone);
        assert!((1..=2).contains(&alone), "{alone}");
        assert_eq!(keeper.topic.stats().received, 9);
    });
}
