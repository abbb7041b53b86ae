//! What a member with `delivery.publish_only` costs, and what it gets.

use dtt_core::{Error, Event, Ticket};
use futures_util::future::join_all;
use tokio::time::sleep;

use super::{all_confirm, are_leaves_of, start_together, total};
use crate::{script::*, world::*};

const JOB_WITH_LOG: &str = "delivery.publish_only=true,log.path=/log";

#[test]
fn five_hundred_leaves_start_at_once_and_one_beyond_the_limit_is_refused() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        // The overlay's own test holds the real limit.
        machine.network.set_limits([("leaves", 512)].into());
        let keeper = machine.found().await;
        sleep(seconds(10.0)).await;
        let mut leaves = start_together(&mut world, &keeper.invitation(), 500, JOB).await;
        join_all(leaves.iter().map(|leaf| leaf.publish(numbered(0..1, 100)))).await;
        assert!(join_all(leaves.iter().map(sync)).await.into_iter().all(|is_synced| is_synced));
        let (bytes, connections) = world.cost();
        println!("{bytes} bytes, {connections} connections");
        assert!(connections == 500 && bytes < 500 * 3000);
        assert_eq!((keeper.topic.stats().received, total(&leaves, |it| it.received)), (500, 0));

        leaves.extend(start_together(&mut world, &keeper.invitation(), 12, JOB).await);
        sleep(seconds(1.0)).await;
        let last = world.peer().await.join_with(&keeper.invitation(), with_options(JOB)).await;
        let refused = last.call(|it| async move { it.joined_within(seconds(5.0)).await }).await;
        let Err(Error::NotJoined { why, .. }) = refused else { panic!("{refused:?}") };
        assert!(why.contains("2000") && why.contains("delivery.publish_only"), "{why}");
        assert!(are_leaves_of(&keeper, &leaves) && total(&leaves, |it| it.alone) == 0);
        assert_eq!(world.cost().1, 513);
    });
}

#[test]
fn leaves_return_to_a_keeper_that_restarts_and_still_get_nothing() {
    simulate(async |mut world| {
        const COUNT: usize = 60;
        let mut machine = Machine::new(&mut world);
        let mut keeper = machine.found().await;
        let ticket = keeper.ticket();
        sleep(seconds(10.0)).await;
        let leaves = start_together(&mut world, &keeper.invitation(), COUNT, JOB).await;
        all_confirm(&leaves).await;
        for (outage, has_new_key, limit) in [(1.0, false, 30.0), (40.0, false, 70.0), (40.0, true, 200.0)] {
            keeper.kill();
            let before = world.cost().1;
            sleep(seconds(outage)).await;
            if has_new_key {
                machine.replace_key();
            }
            keeper = machine.start().await.join_with(&ticket, with_log()).await;
            all_confirm(&leaves).await;
            sleep(seconds(limit)).await;
            let connections = world.cost().1 - before;
            println!("{connections} connections after {outage} s");
            assert!(are_leaves_of(&keeper, &leaves));
            assert!(connections <= COUNT * 12);
            assert_eq!(total(&leaves, |it| it.received), 0);
        }
    });
}

#[test]
fn a_leaf_that_subscribes_catches_up_from_its_join() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        keeper.publish(numbered(0..2, 4)).await;
        sleep(seconds(60.0)).await;
        let leaf = world.peer().await.meet_with(&keeper, with_options(JOB)).await;
        sleep(seconds(5.0)).await;
        keeper.publish(numbered(2..5, 4)).await;
        sleep(seconds(900.0)).await;
        assert!(sync(&leaf).await);
        assert_eq!(leaf.topic.stats().received, 0);
        let mut events = leaf.call(|it| async move { it.subscribe() }).await;
        receives(&mut events, 2..5).await;
        sleep(seconds(1.0)).await;
        keeper.publish(numbered(5..6, 4)).await;
        assert_within(millis(receives(&mut events, 5..6)).await, 20..30);
    });
}

#[test]
fn a_leaf_that_subscribes_is_told_what_is_gone() {
    simulate(async |mut world| {
        let [host] = world.swarm().await;
        let leaf = world.peer().await.meet_with(&host, with_options(JOB)).await;
        sleep(seconds(5.0)).await;
        host.publish(numbered(0..3, 4)).await;
        // Memory keeps only the last message of a session for longer than ten minutes.
        sleep(seconds(900.0)).await;
        let mut events = leaf.call(|it| async move { it.subscribe() }).await;
        let missed = next_delivery(&mut events).await;
        assert!(matches!(missed, Event::Missed { first: 0, count: 2, .. }), "{missed:?}");
        receives(&mut events, 2..3).await;
    });
}

#[test]
fn a_leaf_with_a_log_goes_on_catching_up() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let leaf = Machine::new(&mut world).start().await.meet_with(&keeper, with_options(JOB_WITH_LOG)).await;
        keeper.publish(numbered(0..3, 4)).await;
        sleep(seconds(5.0)).await;
        assert_eq!(leaf.topic.stats().received, 3);
    });
}

#[test]
fn an_outbox_hands_over_the_messages_of_an_earlier_key_and_takes_none_until_it_is_read() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        keeper.publish(numbered(0..3, 4)).await;
        let mut machine = Machine::new(&mut world);
        machine.set_cut_off(true);
        let outbox = || with_options(&format!("{JOB_WITH_LOG},log.outbox=true"));
        let offline = machine.start().await.join_with(&keeper.invitation(), outbox()).await;
        offline.publish(numbered(3..4, 4)).await;
        offline.exit().await;
        machine.set_cut_off(false);
        machine.replace_key();
        let online = machine.start().await.meet_with(&keeper, outbox()).await;
        assert!(sync(&online).await);
        assert_eq!((keeper.topic.stats().received, online.topic.stats().replayed), (1, 0));
        let mut events = online.subscribe_after(0).await;
        receives(&mut events, 3..4).await;
        receives(&mut events, 0..3).await;
    });
}

#[test]
fn a_member_without_room_sends_a_leaf_to_another_one_and_evicts_nobody() {
    simulate(async |mut world| {
        let (members, (network, _)) = (world.swarm::<3>().await, world.next_machine());
        network.set_limits([("leaves", 4)].into());
        network.disturb_dht();
        let leaves = start_together(&mut world, &members[0].invitation(), 13, JOB).await;
        sleep(seconds(10.0)).await;
        assert_eq!(members.each_ref().map(|member| member.topic.neighbors().len()), [2 + 4; 3]);
        assert_eq!(total(&leaves, |it| it.neighbors), 12);
        assert_eq!(total(&leaves, |it| it.alone), 0);
    });
}

#[test]
fn leaves_alone_answer_requests_and_pass_messages_to_one_that_reads() {
    simulate(async |mut world| {
        let first = world.peer().await.join_with(&Ticket::random(), with_options(JOB)).await;
        world.next_machine().0.disturb_dht();
        let mut chain = vec![first];
        for earlier in 0..4 {
            chain.push(world.peer().await.meet_with(&chain[earlier], with_options(JOB)).await);
        }
        chain[0].echo(seconds(0.0));
        assert_eq!(chain[4].members().await.len(), 4);
        assert_eq!(chain[4].ask(chain[0].id(), vec![7]).await.unwrap(), [7]);
        chain[0].publish(numbered(0..1, 4)).await;
        sleep(seconds(5.0)).await;
        assert_eq!(total(&chain, |it| it.received), 0);
        receives(&mut chain[4].call(|it| async move { it.subscribe() }).await, 0..1).await;
    });
}

#[test]
fn whoever_knows_only_a_leaf_ends_up_at_its_host() {
    simulate(async |mut world| {
        let [host] = world.swarm().await;
        world.next_machine().0.disturb_dht();
        let leaf = world.peer().await.meet_with(&host, with_options(JOB)).await;
        let other_leaf = world.peer().await.meet_with(&leaf, with_options(JOB)).await;
        assert!(are_leaves_of(&host, std::slice::from_ref(&other_leaf)));
        let member = world.peer().await.meet(&leaf).await;
        let mut events = member.topic.subscribe();
        sleep(seconds(1.0)).await;
        assert!(member.topic.neighbors().contains(&host.id()));
        other_leaf.publish(numbered(0..1, 4)).await;
        receives(&mut events, 0..1).await;
        assert_eq!(leaf.topic.stats().received, 0);
    });
}

#[test]
fn a_member_lists_more_leaves_than_a_presence_record_names() {
    simulate(async |mut world| {
        let [host, other] = world.swarm().await;
        world.next_machine().0.disturb_dht();
        let leaves = start_together(&mut world, &host.invitation(), 40, JOB).await;
        sleep(seconds(1.0)).await;
        other.members().await;
        sleep(seconds(5.0)).await;
        assert_eq!(other.members().await.len(), 41);
        leaves.iter().step_by(2).for_each(Member::kill);
        sleep(seconds(15.0)).await;
        assert_eq!(other.members().await.len(), 21);
    });
}

#[test]
fn a_value_costs_the_same_work_beside_ten_and_beside_sixty_leaves() {
    simulate(async |mut world| {
        let mut costs = Vec::new();
        for count in [10, 60] {
            let machine = Machine::new(&mut world);
            let keeper = machine.found().await;
            let leaves = start_together(&mut world, &keeper.invitation(), count, JOB).await;
            let write = |leaf: &Member| {
                let options = dtt_core::SetOptions::default().stores(1);
                leaf.call(move |it| async move { it.set_with("reading", "21.5", options).await.unwrap() })
            };
            write(&leaves[0]).await;
            sleep(seconds(30.0)).await;
            let before = machine.network.processor.turns();
            for _ in 0..20 {
                write(&leaves[0]).await;
            }
            costs.push(machine.network.processor.turns() - before);
            assert_eq!(total(&leaves, |it| it.value_keys), 1);
            leaves.iter().chain([&keeper]).for_each(Member::kill);
        }
        assert!(costs[1] < costs[0] * 3 / 2, "{costs:?}");
    });
}
