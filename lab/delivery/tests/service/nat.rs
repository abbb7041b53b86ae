//! Members behind NATs, without a relay.

use std::time::Duration;

use dtt_core::{DeliveryConfig, ErrorKind, Event, Ticket};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use crate::{
    machine::{
        Nat::{self, KeepsPorts, Symmetric},
        Status,
    },
    script::{numbered, receives, with},
    world::{Member, Peer, World, seconds, simulate},
};

async fn behind(world: &mut World, nat: Option<Nat>) -> Peer {
    let peer = world.peer().await;
    peer.process.set_nat(nat);
    peer
}

/// A reachable member, and one for each NAT that has joined it.
async fn swarm(world: &mut World, nats: &[Option<Nat>]) -> Vec<Member> {
    let mut members = vec![world.peer().await.join(&Ticket::random()).await];
    for nat in nats {
        members.push(behind(world, *nat).await.meet(&members[0]).await);
        sleep(seconds(2.0)).await;
    }
    members.iter().for_each(|member| member.echo(Duration::ZERO));
    sleep(seconds(30.0)).await;
    members
}

/// `None` without a connection.
fn is_forwarded(from: &Member, to: &Member) -> Option<bool> {
    from.peer.node.path(to.id()).map(|path| path.is_relayed)
}

async fn all_pairs_talk(members: &[Member]) {
    let mut readers: Vec<_> = members.iter().map(|member| member.topic.subscribe_beside()).collect();
    for from in members {
        let others = members.iter().filter(|to| to.id() != from.id());
        for answer in join_all(others.map(|to| from.ask(to.id(), vec![7; 5000]))).await {
            assert_eq!(answer.unwrap(), [7; 5000]);
        }
        let topic = from.topic.clone();
        from.peer.run(async move { topic.broadcast("hello").await }).await.unwrap();
    }
    for events in &mut readers {
        for _ in 1..members.len() {
            while !matches!(events.next().await.unwrap(), Event::Received(_)) {}
        }
    }
}

/// The reachable member has room for five neighbors.
#[test]
fn one_reachable_member_connects_all_pairs_behind_symmetric_nats() {
    simulate(async |mut world| {
        let members = swarm(&mut world, &[Some(Symmetric); 9]).await;
        all_pairs_talk(&members).await;
    });
}

/// Some of those that keep ports have only each other for neighbors.
#[test]
fn one_reachable_member_connects_all_pairs_behind_mixed_nats() {
    simulate(async |mut world| {
        let nats = [&[Some(KeepsPorts); 11][..], &[Some(Symmetric)]].concat();
        let members = swarm(&mut world, &nats).await;
        assert!(members[1..].iter().any(|member| is_forwarded(member, &members[0]).is_none()));
        // The one behind the symmetric NAT asks first.
        all_pairs_talk(&members.into_iter().rev().collect::<Vec<_>>()).await;
    });
}

#[test]
fn nats_that_keep_ports_need_no_forwarder_and_symmetric_ones_do() {
    simulate(async |mut world| {
        let members = swarm(&mut world, &[Some(KeepsPorts), Some(KeepsPorts), Some(Symmetric)]).await;
        all_pairs_talk(&members).await;
        assert_eq!([2, 3].map(|to| is_forwarded(&members[1], &members[to])), [Some(false), Some(true)]);
        members[0].close(true).await;
        sleep(seconds(5.0)).await;
        assert_eq!([2, 3].map(|to| is_forwarded(&members[1], &members[to])), [Some(false), None]);
        assert_eq!(members[1].ask(members[3].id(), vec![]).await.unwrap_err().kind(), ErrorKind::NotAMember);
    });
}

#[test]
fn another_member_takes_the_place_of_a_forwarder() {
    simulate(async |mut world| {
        for is_killed in [false, true] {
            let members = swarm(&mut world, &[Some(Symmetric); 2]).await;
            members[2].echo(seconds(60.0));
            let slow = members[1].ask(members[2].id(), vec![1]);
            let second = world.peer().await.meet(&members[0]).await;
            for home in &members[1..] {
                let (topic, address) = (home.topic.clone(), second.peer.node.addr());
                home.peer.run(async move { topic.join_peers([address]).await }).await.unwrap();
            }
            sleep(seconds(10.0)).await;
            if is_killed {
                members[0].peer.process.set_status(Status::Killed);
                sleep(seconds(20.0)).await;
                members[2].echo(Duration::ZERO);
                assert_eq!(members[1].ask(members[2].id(), vec![2]).await.unwrap(), [2]);
                std::mem::forget(members);
            } else {
                members[0].close(false).await;
                assert_eq!(slow.await.unwrap(), [1]);
            }
        }
    });
}

#[test]
fn a_tunnel_is_renewed_with_the_proofs_of_membership() {
    simulate(async |mut world| {
        let members = swarm(&mut world, &[Some(Symmetric); 2]).await;
        let (mut events, begin) = (members[1].topic.subscribe_beside(), Instant::now());
        assert!(members[1].topic.neighbors().contains(&members[2].id()));
        let lost = async { while !matches!(events.next().await.unwrap(), Event::NeighborDown(_)) {} };
        // A proof is valid for 2,700 s at most.
        assert!(tokio::time::timeout(seconds(2800.0), lost).await.is_err(), "after {:?}", begin.elapsed());
        all_pairs_talk(&members).await;
    });
}

#[test]
fn only_a_member_of_the_topic_forwards() {
    simulate(async |mut world| {
        let members = swarm(&mut world, &[Some(Symmetric); 2]).await;
        // All three stay connected by another topic each.
        let mut others = Vec::new();
        for home in &members[1..] {
            let other = members[0].peer.join(&Ticket::random()).await;
            others.extend([home.peer.meet(&other).await, other]);
        }
        members[1].ask(members[2].id(), vec![]).await.unwrap();
        members[0].close(false).await;
        sleep(seconds(5.0)).await;
        assert_eq!([0, 2].map(|to| is_forwarded(&members[1], &members[to])), [Some(false), None]);
        assert_eq!(members[1].ask(members[2].id(), vec![]).await.unwrap_err().kind(), ErrorKind::NotAMember);
    });
}

/// Presence is off, so nothing says that the author is behind a NAT. The payload is too large for all others.
#[test]
fn a_reachable_member_asks_an_author_behind_a_nat() {
    simulate(async |mut world| {
        let small = || with(DeliveryConfig::builder().max_payload(10_000));
        let hub = world.peer().await.join_with(&Ticket::random(), small()).await;
        let author = behind(&mut world, Some(Symmetric)).await.meet(&hub).await;
        let mut others = Vec::new();
        for _ in 0..4 {
            others.push(world.peer().await.meet_with(&hub, small()).await);
        }
        // Gossip may make the two neighbors at any time, also once the tunnel stands. Such a trial shows nothing.
        for trial in 0..10 {
            let reader = world.peer().await.meet(&hub).await;
            sleep(seconds(20.0)).await;
            if is_forwarded(&reader, &author).is_none() {
                let mut events = reader.topic.subscribe();
                author.publish(numbered(trial..trial + 1, 200_000)).await;
                receives(&mut events, trial..trial + 1).await;
                if !reader.topic.neighbors().contains(&author.id()) {
                    return std::mem::forget(others);
                }
            }
            reader.exit().await;
            sleep(seconds(5.0)).await;
            others.extend([reader, world.peer().await.meet_with(&hub, small()).await]);
        }
        panic!("the payload came only between neighbors");
    });
}

/// Until their tunnels stand, each join of the reachable member isolates another one.
#[test]
fn members_that_evict_each_other_rejoin_with_backoff() {
    simulate(async |mut world| {
        let mut members = vec![world.peer().await.join(&Ticket::random()).await];
        for _ in 0..12 {
            members.push(behind(&mut world, Some(Symmetric)).await.join(&members[0].invitation()).await);
        }
        sleep(seconds(10.0)).await;
        let isolations: Vec<u64> = members.iter().map(|member| member.topic.stats().alone).collect();
        println!("{isolations:?}");
        assert!(isolations.iter().max().is_some_and(|most| (3..10).contains(most)), "{isolations:?}");
        assert!(members.iter().all(|member| !member.topic.neighbors().is_empty()));
    });
}
