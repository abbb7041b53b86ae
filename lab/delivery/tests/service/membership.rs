//! The neighbors of a swarm settle.

use std::sync::Arc;

use dtt_core::{Node, Testnet, Ticket, simulation::run_on};
use futures_util::future::join_all;
use tokio::time::sleep;

use crate::{
    machine::Process,
    world::{Peer, World, seconds, simulate_seeds},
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
