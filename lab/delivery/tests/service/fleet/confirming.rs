//! What `confirm` costs a member that is not the keeper's neighbor.

use tokio::time::sleep;

use super::all_confirm;
use crate::{script::*, world::*};

/// A keeper, and members of which the first is not its neighbor.
async fn swarm_with_distant_member(world: &mut World, machine: &Machine) -> (Member, Vec<Member>) {
    let keeper = machine.found().await;
    let mut members = Vec::new();
    for _ in 0..12 {
        members.push(world.peer().await.meet(members.last().unwrap_or(&keeper)).await);
    }
    all_confirm(&members).await;
    sleep(seconds(60.0)).await;
    members.sort_by_key(|member| member.topic.neighbors().contains(&keeper.id()));
    assert!(!members[0].topic.neighbors().contains(&keeper.id()));
    (keeper, members)
}

#[test]
fn a_distant_keeper_is_asked_about_one_message_and_watches_nobody() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let (_keeper, members) = swarm_with_distant_member(&mut world, &machine).await;
        let mut costs = Vec::new();
        for confirms in [false, false, true] {
            let before = machine.network.traffic();
            let id = post(&members[0], "21.5").await;
            if confirms {
                assert_within(millis(async { confirm(&members[0], id, 1).await.unwrap() }).await, 0..500);
            }
            sleep(seconds(20.0)).await;
            let after = machine.network.traffic();
            assert_eq!(after.values, before.values);
            costs.push(after.replication - before.replication);
        }
        assert!(costs[2] < costs[1] + 400, "{costs:?}");
    });
}

#[test]
fn a_distant_keeper_fetches_a_message_that_gossip_has_not_brought() {
    simulate(async |mut world| {
        let contact =
            world.peer().await.join_with(&dtt_core::Ticket::random(), with_options("delivery.max_payload=0")).await;
        let machine = Machine::new(&mut world);
        machine.network.disturb_dht();
        let keeper = machine.meet(&contact).await;
        let leaf = world.peer().await.meet_with(&contact, with_options(JOB)).await;
        sleep(seconds(10.0)).await;
        let ids = post_all(&leaf, numbered(0..1, 200_000)).await;
        assert_eq!(confirm(&leaf, ids[0], 1).await, Ok(()));
        assert_eq!(machine.durable(&keeper.ticket()).await, [0]);
    });
}
