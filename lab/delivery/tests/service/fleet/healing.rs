//! Without a DHT, devices and keepers find each other again, and each leaf has one host.

use dtt_core::Ticket;
use rand::seq::SliceRandom;
use tokio::time::sleep;

use super::{all_confirm, are_leaves_of, found_without_dht, introduce, start_together, total};
use crate::{script::*, world::*};

/// The manual's limit, from a keeper's return on.
pub(super) const HEALING: f64 = 90.0;

pub(super) fn ticket_of(members: &[&Member]) -> Ticket {
    members[0].ticket().with_nodes(members.iter().map(|member| member.peer.node.addr())).unwrap()
}

pub(super) fn are_neighbors(one: &Member, other: &Member) -> bool {
    one.topic.neighbors().contains(&other.id())
}

#[test]
fn devices_that_meet_each_other_first_go_on_dialing_their_keeper() {
    simulate(async |mut world| {
        for options in [JOB, "delivery.publish_only=false", "log.path=/log"] {
            let (machine, keeper) = found_without_dht(&mut world).await;
            let ticket = keeper.invitation();
            keeper.exit().await;
            let devices = start_together(&mut world, &ticket, 2, options).await;
            introduce(&devices[0], &devices[1]).await;
            introduce(&devices[1], &devices[0]).await;
            sleep(seconds(600.0)).await;
            assert!(are_neighbors(&devices[0], &devices[1]));
            let keeper = machine.start().await.join_with(&ticket, with_log()).await;
            sleep(seconds(HEALING)).await;
            assert_eq!(keeper.topic.neighbors().len(), 2, "{options}");
        }
    });
}

#[test]
fn a_keeper_that_restarts_is_found_by_members_that_have_other_neighbors() {
    simulate(async |mut world| {
        for (options, of_neighbor) in [
            ("log.path=/log", JOB),
            ("log.path=/log", "log.path=/log"),
            ("delivery.publish_only=false", "delivery.publish_only=false"),
        ] {
            let (machine, mut first) = found_without_dht(&mut world).await;
            let second = world.peer().await.meet_with(&first, with_options(options)).await;
            let _neighbor = world.peer().await.meet_with(&second, with_options(of_neighbor)).await;
            let ticket = first.ticket();
            for is_killed in [false, true] {
                sleep(seconds(10.0)).await;
                if is_killed {
                    first.kill()
                } else {
                    first.exit().await
                }
                sleep(seconds(120.0)).await;
                first = machine.start().await.join_with(&ticket, with_log()).await;
                sleep(seconds(HEALING)).await;
                assert!(are_neighbors(&first, &second), "{options}");
            }
        }
    });
}

#[test]
fn a_leaf_moves_to_a_keeper_that_its_ticket_does_not_name() {
    simulate(async |mut world| {
        let (_, first) = found_without_dht(&mut world).await;
        let second = Machine::new(&mut world).meet(&first).await;
        let leaves = start_together(&mut world, &first.invitation(), 4, JOB).await;
        sleep(seconds(20.0)).await;
        assert!(are_leaves_of(&first, &leaves));
        first.exit().await;
        sleep(seconds(3.0)).await;
        assert!(are_leaves_of(&second, &leaves));
        all_confirm(&leaves).await;
    });
}

#[test]
fn a_leaf_leaves_another_member_for_a_keeper() {
    simulate(async |mut world| {
        let (_, keeper) = found_without_dht(&mut world).await;
        let member = world.peer().await.meet(&keeper).await;
        let leaves = start_together(&mut world, &member.invitation(), 4, JOB).await;
        sleep(seconds(10.0)).await;
        assert!(are_leaves_of(&keeper, &leaves));
        assert_eq!(total(&leaves, |it| it.alone), 0);
    });
}

#[test]
fn two_keepers_host_twice_the_leaves() {
    simulate(async |mut world| {
        let (machine, first) = found_without_dht(&mut world).await;
        machine.network.set_limits([("leaves", 10)].into());
        let second = Machine::new(&mut world).meet(&first).await;
        let leaves = start_together(&mut world, &ticket_of(&[&first, &second]), 20, JOB).await;
        sleep(seconds(20.0)).await;
        assert!(leaves.iter().all(|leaf| leaf.topic.neighbors().len() == 1));
        assert_eq!([&first, &second].map(|keeper| keeper.topic.neighbors().len()), [1 + 10; 2]);
    });
}

#[test]
fn a_further_host_keeps_a_leaf_until_it_has_another_neighbor() {
    simulate(async |mut world| {
        let (machine, keeper) = found_without_dht(&mut world).await;
        let leaf = world.peer().await.meet_with(&keeper, with_options(JOB)).await;
        // The introduction takes its time.
        machine.set_distance(seconds(0.4));
        let member = world.peer().await.meet(&leaf).await;
        sleep(seconds(0.5)).await;
        assert_eq!(member.topic.neighbors(), [leaf.id()].into());
        sleep(seconds(10.0)).await;
        assert_eq!(member.topic.neighbors(), [keeper.id()].into());
        assert_eq!(member.topic.stats().alone, 0);
    });
}

#[test]
fn after_power_cuts_in_any_order_each_device_has_a_keeper() {
    simulate_seeds(1..5, async |mut world| {
        let (machine, first) = found_without_dht(&mut world).await;
        let mut machines = vec![machine];
        machines.extend((0..5).map(|_| Machine::new(&mut world)));
        let second = machines[1].meet(&first).await;
        let ticket = ticket_of(&[&first, &second]);
        let options = |number: usize| if number < 2 { with_log() } else { with_options(JOB) };
        let mut members = vec![first, second];
        for machine in &machines[2..] {
            members.push(machine.start().await.join_with(&ticket, with_options(JOB)).await);
        }
        let mut order = [0, 1, 2, 3];
        order.shuffle(&mut rand::rng());
        for number in order {
            sleep(seconds(rand::random_range(1.0..30.0))).await;
            members[number].kill();
        }
        introduce(&members[4], &members[5]).await;
        sleep(seconds(rand::random_range(0.0..240.0))).await;
        order.shuffle(&mut rand::rng());
        let mut running = vec![4, 5];
        for number in order {
            members[number] = machines[number].start().await.join_with(&ticket, options(number)).await;
            running.push(number);
            introduce(&members[4], &members[number.max(2)]).await;
            sleep(seconds(HEALING)).await;
            let (keepers, devices): (Vec<usize>, Vec<usize>) = running.iter().partition(|number| **number < 2);
            for device in devices.into_iter().filter(|_| !keepers.is_empty()) {
                let hosts = keepers.iter().filter(|keeper| are_neighbors(&members[**keeper], &members[device]));
                assert_eq!(hosts.count(), 1, "device {device} of {running:?}");
            }
        }
        assert!(are_neighbors(&members[0], &members[1]));
    });
}

#[test]
fn a_settled_swarm_of_a_hundred_makes_no_joins() {
    simulate(async |mut world| {
        let (machine, keeper) = found_without_dht(&mut world).await;
        let mut members = Vec::new();
        for _ in 0..99 {
            members.push(world.peer().await.meet(&keeper).await);
        }
        sleep(seconds(20.0)).await;
        let redials = || machine.network.reached().get("contact_dialed").copied();
        let before = redials();
        sleep(seconds(70.0)).await;
        assert_eq!(redials(), before);
        // The keeper has evicted nearly all of them. Only its last neighbors take its end for a loss.
        keeper.exit().await;
        sleep(seconds(1.0)).await;
        assert!((1..=10).contains(&(redials().unwrap() - before.unwrap_or(0))));
    });
}

#[test]
fn a_contact_that_is_gone_for_good_is_dialed_rarely_after_fifteen_minutes() {
    simulate(async |mut world| {
        let (machine, keeper) = found_without_dht(&mut world).await;
        let (ticket, plain) = (keeper.invitation(), keeper.ticket());
        keeper.exit().await;
        let device = world.peer().await.join(&ticket).await;
        let other = world.peer().await.join(&plain).await;
        introduce(&device, &other).await;
        let mut dials = Vec::new();
        for minutes in [15.0, 45.0, 120.0] {
            sleep(seconds(minutes * 60.0)).await;
            dials.push(machine.network.reached()["contact_dialed"]);
        }
        assert!((15..=30).contains(&dials[0]) && (3..=8).contains(&(dials[2] - dials[1])), "{dials:?}");
    });
}
