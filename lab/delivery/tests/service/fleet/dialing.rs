//! Nodes dial the peers that they need, and spare those that have left.

use dtt_core::Event;
use tokio::time::{sleep, timeout};

use super::{
    all_confirm, are_leaves_of, found_without_dht,
    healing::{HEALING, are_neighbors, ticket_of},
    introduce, start_together,
};
use crate::{script::*, values::values, world::*};

#[test]
fn a_swarm_that_a_log_has_visited_evicts_nobody_afterward() {
    simulate(async |mut world| {
        let laptop = Machine::new(&mut world);
        laptop.network.disturb_dht();
        let mut members = vec![world.peer().await.join(&dtt_core::Ticket::random()).await];
        for _ in 0..15 {
            members.push(world.peer().await.meet(&members[0]).await);
        }

        let visitor = laptop.meet(&members[0]).await;
        sleep(seconds(10.0)).await;
        visitor.exit().await;
        values(&members[15]).await.unwrap();
        sleep(seconds(30.0)).await;

        let mut events = members[0].topic.subscribe();
        while timeout(seconds(1.0), events.next()).await.is_ok() {}
        while let Ok(event) = timeout(seconds(300.0), events.next()).await {
            assert!(!matches!(event, Some(Event::NeighborDown(_))));
        }
    });
}

#[test]
fn a_member_with_few_neighbors_does_not_keep_joining_a_leaf_that_the_dht_names() {
    simulate(async |mut world| {
        let ticket = dtt_core::Ticket::random();
        let leaf = world.peer().await.join_with(&ticket, with_options(JOB)).await;
        sleep(seconds(5.0)).await;
        let keeper = Machine::new(&mut world).start().await.join_with(&ticket, with_log()).await;
        sleep(seconds(5.0)).await;

        let member = world.peer().await.join(&ticket).await;
        let mut events = member.topic.subscribe();
        sleep(seconds(300.0)).await;

        let departures = std::iter::from_fn(|| events.try_next()).filter(|it| matches!(it, Event::NeighborDown(_)));
        assert_eq!(departures.count(), 1);
        assert!(are_leaves_of(&keeper, &[leaf]));
    });
}

#[test]
fn a_keeper_rarely_dials_the_programs_that_have_closed() {
    simulate(async |mut world| {
        for (options, has_dashboard) in
            [(JOB, false), ("delivery.history=1", false), ("log.path=/log", false), ("log.path=/log", true)]
        {
            let (machine, keeper) = found_without_dht(&mut world).await;
            let _dashboard = if has_dashboard { Some(world.peer().await.meet(&keeper).await) } else { None };
            let mut device = Machine::new(&mut world);
            let mut keys = Vec::new();
            for _ in 0..5 {
                let run = device.start().await.meet_with(&keeper, with_options(options)).await;
                assert!(sync(&run).await);
                run.exit().await;
                keys.push(device.id());
                device.replace_key();
                sleep(seconds(30.0)).await;
            }

            let dials = || machine.network.failures().iter().filter(|failure| keys.contains(&failure.peer)).count();
            let before = dials();
            sleep(seconds(1800.0)).await;
            assert!(dials() - before <= 2, "{options}, {has_dashboard}: {}", dials() - before);
            keeper.kill();
        }
    });
}

#[test]
fn a_log_that_has_closed_costs_a_lone_keeper_about_three_dials_an_hour() {
    simulate(async |mut world| {
        let (machine, keeper) = found_without_dht(&mut world).await;
        let laptop = Machine::new(&mut world).meet(&keeper).await;
        assert!(sync(&laptop).await);
        laptop.exit().await;

        sleep(seconds(3.9 * 3600.0)).await;
        let dials = machine.network.failures().len();
        println!("{dials} dials");
        assert!((1..=15).contains(&dials), "{dials}");
    });
}

#[test]
fn a_device_finds_after_a_restart_the_keeper_that_has_replaced_that_of_its_ticket() {
    simulate(async |mut world| {
        let (_, old) = found_without_dht(&mut world).await;
        let ticket = old.invitation();
        let machine = Machine::new(&mut world);
        let sensor = machine.start().await.join_with(&ticket, with_options(OUTBOX)).await;
        let new = Machine::new(&mut world).meet(&old).await;
        sleep(seconds(10.0)).await;
        sensor.kill();
        old.exit().await;

        let sensors = [machine.start().await.join_with(&ticket, with_options(OUTBOX)).await];
        assert_within(millis(all_confirm(&sensors)).await, 0..1000);
        assert!(are_leaves_of(&new, &sensors));
    });
}

#[test]
fn gateways_that_have_met_go_on_dialing_the_keeper_in_their_ticket() {
    simulate(async |mut world| {
        let (machine, keeper) = found_without_dht(&mut world).await;
        let peers = [world.peer().await, world.peer().await];
        let plain = keeper.ticket();
        let ticket =
            plain.clone().with_nodes([&keeper.peer, &peers[0], &peers[1]].map(|peer| peer.node.addr())).unwrap();
        keeper.exit().await;

        let gateways = [peers[0].join(&ticket).await, peers[1].join(&ticket).await];
        let leaves = start_together(&mut world, &ticket, 1, JOB).await;
        sleep(seconds(300.0)).await;

        let keeper = machine.start().await.join_with(&plain, with_log()).await;
        sleep(seconds(HEALING)).await;
        assert!(are_leaves_of(&keeper, &leaves) && are_neighbors(&keeper, &gateways[0]));
    });
}

#[test]
fn leaves_return_from_a_laptop_to_the_keeper_that_their_ticket_or_their_options_name() {
    simulate(async |mut world| {
        for is_in_options in [false, true] {
            let (machine, keeper) = found_without_dht(&mut world).await;
            let laptop = Machine::new(&mut world).meet(&keeper).await;
            let (ticket, options) = match is_in_options {
                true => (ticket_of(&[&laptop, &keeper]), format!("{JOB},delivery.keepers={}", keeper.id())),
                false => (keeper.invitation(), JOB.to_owned()),
            };
            let leaves = start_together(&mut world, &ticket, 3, &options).await;
            sleep(seconds(10.0)).await;

            keeper.exit().await;
            sleep(seconds(300.0)).await;
            assert!(are_leaves_of(&laptop, &leaves));

            let keeper = machine.start().await.join_with(&laptop.ticket(), with_log()).await;
            sleep(seconds(HEALING)).await;
            assert!(are_leaves_of(&keeper, &leaves), "{options}");
        }
    });
}

#[test]
fn a_keeper_that_no_ticket_names_does_not_stay_apart() {
    simulate(async |mut world| {
        for keeps_disk in [true, false] {
            let (_, first) = found_without_dht(&mut world).await;
            let _second = Machine::new(&mut world).meet(&first).await;
            let mut machine = Machine::new(&mut world);
            let third = machine.start().await.join_with(&first.ticket(), with_log()).await;
            introduce(&third, &first).await;
            sleep(seconds(10.0)).await;

            if keeps_disk {
                third.exit().await;
            } else {
                third.kill();
                machine.disk = Default::default();
            }
            sleep(seconds(300.0)).await;

            let third = machine.start().await.join_with(&first.ticket(), with_log()).await;
            sleep(seconds(HEALING)).await;
            assert!(are_neighbors(&third, &first), "{keeps_disk}");
        }
    });
}

#[test]
fn a_leaf_dials_nobody_while_its_host_is_a_keeper_that_the_full_directory_lacks() {
    simulate(async |mut world| {
        let (_, first) = found_without_dht(&mut world).await;
        let keepers = start_together(&mut world, &first.invitation(), 10, "log.path=/log").await;
        sleep(seconds(30.0)).await;

        let mut leaves = Vec::new();
        for host in &keepers {
            leaves.push(world.peer().await.meet_with(host, with_options(JOB)).await);
        }
        sleep(seconds(60.0)).await;

        let before = world.cost().0;
        sleep(seconds(60.0)).await;
        assert_eq!(world.cost().0 - before, 0);
        all_confirm(&leaves).await;
    });
}
