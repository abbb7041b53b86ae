//! What members without a log receive: the history, and what was published while they stood still.

use std::time::Duration;

use dtt_core::{DeliveryConfig, Event, Ticket};
use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use crate::{
    machine::Status,
    script::*,
    world::{Member, seconds, simulate},
};

#[test]
fn a_newcomer_gets_the_last_messages_first_and_marked() {
    simulate(async |mut world| {
        let [author] = world.swarm().await;
        author.publish([numbered(0..30, 4), numbered(30..31, 300_000)].concat()).await;
        sleep(seconds(5.0)).await;
        let reader = world.peer().await.meet_with(&author, with(DeliveryConfig::builder().history(10))).await;
        let mut events = reader.topic.subscribe();
        let history = async {
            for expected in 21..31 {
                let message = next_message(&mut events).await;
                let origin = message.origin.unwrap();
                assert_eq!((number(&message), message.replayed), (expected, true));
                assert_eq!((origin.author, origin.number), (author.id(), expected.into()));
            }
            assert_eq!(events.next().await, Some(Event::HistoryEnd));
        };
        assert_within(millis(history).await, 0..500);
        author.publish(numbered(31..32, 4)).await;
        assert!(!receives(&mut events, 31..32).await.replayed);
        assert_eq!((reader.topic.stats().replayed, reader.topic.stats().missed), (10, 0));
        assert!(reader.topic.subscribe().next_batch(9).await.contains(&Event::HistoryEnd));
    });
}

#[test]
fn a_newcomer_gets_the_last_3_s_by_default() {
    simulate(async |mut world| {
        for (delivery, first) in [(DeliveryConfig::builder(), 1), (DeliveryConfig::builder().recent(Duration::ZERO), 2)]
        {
            let [author] = world.swarm().await;
            for (number, pause) in [(0, 1.5), (1, 2.5)] {
                author.publish(numbered(number..number + 1, 4)).await;
                sleep(seconds(pause)).await;
            }
            let mut events = world.peer().await.meet_with(&author, with(delivery)).await.topic.subscribe();
            author.publish(numbered(2..3, 4)).await;
            for expected in first..3 {
                assert_eq!(receives(&mut events, expected..expected + 1).await.replayed, expected < 2);
            }
        }
    });
}

#[test]
fn the_history_is_the_newest_messages_also_from_a_member_that_got_older_ones_last() {
    simulate(async |mut world| {
        let ([author], machine) = (world.swarm().await, Machine::new(&mut world));
        let member = machine.start().await.meet(&author).await;
        let mut events = member.topic.subscribe();
        author.publish(numbered(0..1, 4)).await;
        receives(&mut events, 0..1).await;
        // A paused member takes what gossip brings, and asks for nothing.
        member.set_paused(true).await;
        machine.set_cut_off(true);
        author.publish(numbered(1..20, 4)).await;
        sleep(seconds(20.0)).await;
        machine.set_cut_off(false);
        let address = author.peer.node.addr();
        member.call(|topic| async move { topic.join_peers([address]).await.unwrap() }).await;
        sleep(seconds(2.0)).await;
        author.publish(numbered(20..30, 4)).await;
        sleep(seconds(1.0)).await;
        assert_eq!(member.topic.stats().held_back, 10);
        member.set_paused(false).await;
        receives(&mut events, 1..30).await;
        author.exit().await;
        sleep(seconds(5.0)).await;
        let newcomer = world.peer().await.meet_with(&member, with(DeliveryConfig::builder().history(10))).await;
        assert!(receives(&mut newcomer.topic.subscribe(), 20..30).await.replayed);
    });
}

#[test]
fn nothing_is_repaired_or_cached_where_nobody_publishes() {
    simulate(async |mut world| {
        let members: [Member; 3] = world.swarm().await;
        sleep(seconds(120.0)).await;
        for stats in members.map(|member| member.topic.stats()) {
            assert_eq!((stats.repaired, stats.log_bytes, stats.held_back), (0, 0, 0));
        }
    });
}

/// Begins to publish five messages a second.
fn publish_slowly(member: &Member, count: u32) {
    drop(member.call(|topic| async move {
        for content in numbered(0..count, 4) {
            topic.broadcast(content).await.unwrap();
            sleep(seconds(0.2)).await;
        }
    }));
}

#[test]
fn members_that_are_stopped_beside_one_that_is_killed_receive_everything_in_order() {
    const COUNT: u32 = 100;
    simulate(async |mut world| {
        let (mut members, mut ticket) = (Vec::new(), Ticket::random());
        for _ in 0..6 {
            // A process is stopped for ten seconds, perhaps with a message that only it has.
            let options = with(DeliveryConfig::builder().gap_wait(seconds(15.0)));
            members.push(world.peer().await.join_with(&ticket, options).await);
            ticket = members[members.len() - 1].invitation();
            sleep(seconds(1.0)).await;
        }
        members.iter().for_each(|member| publish_slowly(member, COUNT));
        sleep(seconds(2.0)).await;
        members.pop().unwrap().kill();
        for (member, pause) in members.iter().zip([1.0, 10.0, 4.0]) {
            member.peer.process.set_status(Status::Stopped);
            sleep(seconds(pause)).await;
            member.peer.process.set_status(Status::Running);
            sleep(seconds(0.5)).await;
        }
        sleep(seconds(30.0)).await;
        for member in &members {
            let (mut events, mut all) = (member.topic.subscribe(), Vec::new());
            while let Ok(event) = timeout(Duration::ZERO, tokio::task::unconstrained(next_delivery(&mut events))).await
            {
                all.push(event);
            }
            for author in members.iter().map(Member::id).filter(|id| *id != member.id()) {
                let of_author = all.iter().filter_map(|event| match event {
                    Event::Received(message) => (message.origin.unwrap().author == author).then(|| number(message)),
                    Event::Missed { author: other, .. } if *other != author => None,
                    lost => panic!("{lost:?}"),
                });
                assert_eq!(of_author.collect::<Vec<_>>(), (0..COUNT).collect::<Vec<_>>());
            }
        }
    });
}

#[test]
fn a_member_that_was_stopped_for_45_s_is_back_within_seconds() {
    simulate(async |mut world| {
        let [others @ .., stopped] = world.swarm::<3>().await;
        let mut events = others.each_ref().map(|other| other.topic.subscribe());
        publish_slowly(&stopped, 20);
        join_all(events.iter_mut().map(|events| receives(events, 0..5))).await;
        stopped.peer.process.set_status(Status::Stopped);
        sleep(seconds(45.0)).await;
        assert!(others.iter().all(|other| other.topic.neighbors().len() == 1));
        stopped.peer.process.set_status(Status::Running);
        assert_within(millis(join_all(events.iter_mut().map(|events| receives(events, 5..6)))).await, 0..2000);
        join_all(events.iter_mut().map(|events| receives(events, 6..20))).await;
    });
}
