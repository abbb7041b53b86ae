//! How soon a swarm is whole again after a partition, and what trying costs.

use futures_util::future::join_all;
use tokio::time::sleep;

use crate::{script::*, world::*};

/// Milliseconds from the end of a partition until each of twelve members has all that the others published during it. A real DHT
/// splits too, so none helps here.
async fn healing(world: &mut World, age: f64, length: u32) -> u128 {
    let (members, (network, _)) = (world.swarm::<12>().await, world.next_machine());
    sleep(seconds(age)).await;
    let mut events = members.each_ref().map(|member| member.topic.subscribe());
    network.disturb_dht();
    network.partition((0..12).step_by(2).collect());
    let rounds = length / 5;
    for round in 0..rounds {
        join_all(members.iter().map(|member| member.publish(numbered(round..round + 1, 4)))).await;
        sleep(seconds(5.0)).await;
    }
    network.partition([].into());
    let receive_all = async |events: &mut dtt_core::Events| {
        for _ in 0..11 * rounds {
            next_message(events).await;
        }
    };
    millis(join_all(events.iter_mut().map(receive_all))).await
}

#[test]
fn a_young_swarm_heals_without_the_dht() {
    simulate_seeds(1..3, async |mut world| assert_within(healing(&mut world, 10.0, 90).await, 0..8000));
}

#[test]
fn a_settled_swarm_heals_without_the_dht() {
    simulate_seeds(1..3, async |mut world| assert_within(healing(&mut world, 100.0, 90).await, 0..8000));
}

/// Nothing is sent, so only the timeouts of the connections show the partition.
#[test]
fn a_young_and_silent_swarm_heals_without_the_dht() {
    simulate(async |mut world| {
        let (members, (network, _)) = (world.swarm::<12>().await, world.next_machine());
        let is_whole =
            || members[..6].iter().any(|one| members[6..].iter().any(|it| one.topic.neighbors().contains(&it.id())));
        sleep(seconds(10.0)).await;
        network.disturb_dht();
        network.partition((0..6).collect());
        sleep(seconds(240.0)).await;
        assert!(!is_whole());
        network.partition([].into());
        sleep(seconds(8.0)).await;
        assert!(is_whole());
    });
}

#[test]
fn newcomers_that_exit_together_are_no_partition() {
    simulate(async |mut world| {
        let (members, (network, _)) = (world.swarm::<6>().await, world.next_machine());
        network.disturb_dht();
        join_all(members[3..].iter().map(Member::exit)).await;
        let dials = || members[..3].iter().map(|member| member.topic.stats().dials_bubble).sum::<u64>();
        sleep(seconds(300.0)).await;
        let before = dials();
        sleep(seconds(300.0)).await;
        assert_eq!(dials(), before);
    });
}
