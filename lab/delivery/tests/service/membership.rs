//! The neighbors of a swarm settle.

use std::sync::Arc;

use dtt_core::{Node, Testnet, Ticket, simulation::run_on};
use futures_util::future::join_all;
use tokio::time::sleep;

use crate::{
    machine::Process,
    world::{Member, Peer, World, seconds, simulate_seeds},
};

async fn light_peer(world: &mut World) -> Peer {
    let (network, number) = world.next_machine();
    let process = Process::new(number, network, Arc::default(), Arc::default());
    let config = Testnet::node_config_for(&["127.0.0.1:1".into()]).light(true).build();
    Peer { node: run_on(process.clone(), Node::spawn(config)).await.unwrap(), process }
}

/// Each light member has both ordinary ones as neighbors, and asks another light one for its last slot at the same moment.
#[test]
fn light_members_that_join_at_once_come_to_rest() {
    simulate_seeds(1..40, async |mut world| {
        let first = world.peer().await.join(&Ticket::random()).await;
        let mut peers = vec![world.peer().await];
        for _ in 0..3 {
            peers.push(light_peer(&mut world).await);
        }
        let members = join_all(peers.iter().map(|peer| peer.meet(&first))).await;
        sleep(seconds(3.0)).await;
        let (before, _) = world.cost();
        sleep(seconds(2.0)).await;
        let bytes = world.cost().0 - before;
        assert!(bytes < 5_000, "{bytes} bytes in two idle seconds");
        assert!(members.iter().all(|member| member.topic.neighbors().len() >= 2));
    });
}

#[track_caller]
fn assert_full_mesh(members: &[Member]) {
    let counts: Vec<usize> = members.iter().map(|member| member.topic.neighbors().len()).collect();
    assert_eq!(counts, vec![members.len() - 1; members.len()]);
}

#[test]
fn a_group_of_up_to_six_connects_fully_also_after_it_has_been_larger() {
    simulate_seeds(0..4, async |mut world| {
        let mut members = vec![world.peer().await.join(&Ticket::random()).await];
        while members.len() < 10 {
            members.push(world.peer().await.meet(&members[0]).await);
            sleep(seconds(2.0)).await;
            if members.len() <= 6 {
                assert_full_mesh(&members);
            }
        }

        sleep(seconds(40.0)).await;
        members.remove(1).exit().await;
        members.remove(3).kill();
        members.remove(5).exit().await;
        members.remove(6).kill();
        sleep(seconds(30.0)).await;
        assert_full_mesh(&members);
    });
}
