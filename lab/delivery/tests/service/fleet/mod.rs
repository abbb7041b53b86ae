//! Many devices and one keeper.

mod confirming;
mod leaves;
mod overload;
mod scaling;

use dtt_core::{Ticket, TopicStats};
use futures_util::future::join_all;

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

fn total(members: &[Member], statistic: impl Fn(TopicStats) -> u64) -> u64 {
    members.iter().map(|member| statistic(member.topic.stats())).sum()
}
