//! A full member of a managed topic dials known peers until it has three neighbors. Some of those peers are leaves.

use dtt_core::{Event, Role};
use tokio::time::sleep;

use super::scripted::{accept_with, invite, team};
use crate::{script::*, world::*};

#[test]
fn the_dials_of_a_named_leaf_that_has_another_host_back_off() {
    simulate(async |mut world| {
        let (_machines, [owner, keeper]) = team(&mut world, &[Role::Writer]).await;
        let invitation = invite(&owner, Role::Writer).await.unwrap();
        let options = with_options(&format!("{OUTBOX},delivery.keepers={}", keeper.id()));
        let leaf = accept_with(Machine::new(&mut world).start().await, &invitation, options).await.unwrap();
        sleep(seconds(30.0)).await;
        assert_eq!(leaf.topic.neighbors(), [keeper.id()].into());

        let mut events = owner.topic.subscribe();
        let address = leaf.peer.node.addr();
        owner.call(|topic| async move { topic.join_peers([address]).await.unwrap() }).await;
        sleep(seconds(120.0)).await;

        let all = std::iter::from_fn(|| events.try_next());
        let visits = all.filter(|event| *event == Event::NeighborUp(leaf.id())).count();
        // Without a backoff, there would be a dial every second.
        assert!((1..=30).contains(&visits), "{visits}");
    });
}
