//! Many devices and their keepers.

mod absent_keepers;
mod confirming;
mod dialing;
mod forwarding;
mod healing;
mod interest;
mod interrupted;
mod leaves;
mod outboxes;
mod overload;
mod readers;
mod refilling;
mod scaling;

use dtt_core::{Ticket, TopicStats};
use futures_util::future::join_all;
use tokio::time::sleep;

use crate::{script::*, world::*};

/// So many members with these options, which join at the same moment.
async fn start_together(world: &mut World, ticket: &Ticket, count: usize, options: &str) -> Vec<Member> {
    let mut peers = Vec::new();
    for _ in 0..count {
        peers.push(world.peer().await);
    }
    join_all(peers.iter().map(|peer| peer.join_with(ticket, with_options(options)))).await
}

/// Each member publishes a message, and waits until a keeper has stored it.
async fn all_confirm(members: &[Member]) {
    let confirm = |member: &Member| member.call(|it| async move { it.confirm(it.post("21.5").await?, 1, LONG).await });
    for confirmed in join_all(members.iter().map(confirm)).await {
        confirmed.unwrap();
    }
}

fn are_leaves_of(host: &Member, leaves: &[Member]) -> bool {
    leaves.iter().all(|leaf| leaf.topic.neighbors() == [host.id()].into())
}

/// The first keeper of a topic without a DHT, and its machine.
pub(crate) async fn found_without_dht(world: &mut World) -> (Machine, Member) {
    let machine = Machine::new(world);
    machine.network.disturb_dht();
    let keeper = machine.found().await;
    sleep(seconds(10.0)).await;
    (machine, keeper)
}

/// Stands for the discovery on a local network.
async fn introduce(one: &Member, other: &Member) {
    let address = other.peer.node.addr();
    one.call(|topic| async move { topic.join_peers(vec![address]).await.unwrap() }).await;
}

fn total(members: &[Member], statistic: impl Fn(TopicStats) -> u64) -> u64 {
    members.iter().map(|member| statistic(member.topic.stats())).sum()
}
