//! How long closing takes, and what it has done by then.

use dtt_core::{ErrorKind, Event, Ticket};
use tokio::time::sleep;

use crate::{machine::lock, script::*, world::*};

async fn set(member: &Member, key: &'static str) {
    member.call(move |topic| async move { topic.set(key, "on").await.unwrap() }).await;
}

/// The uplink carries one copy of the message within `close_timeout`. If the job were a neighbor of all five members, it would upload five
/// copies at once, and complete none.
#[test]
fn a_job_on_a_slow_uplink_reaches_a_small_group_although_it_closes_at_once() {
    simulate(async |mut world| {
        let mut members = vec![Machine::new(&mut world).found().await];
        while members.len() < 5 {
            members.push(Machine::new(&mut world).start().await.meet(&members[0]).await);
            sleep(seconds(0.5)).await;
        }
        let subscriptions = Vec::from_iter(members.iter().map(|member| member.topic.subscribe()));

        let machine = Machine::new(&mut world);
        let job = machine.start().await.meet(&members[0]).await;
        sleep(seconds(3.0)).await;
        machine.set_rate(125_000);
        job.publish(numbered(0..1, 100_000)).await;
        job.exit().await;

        for mut events in subscriptions {
            receives(&mut events, 0..1).await;
        }
    });
}

#[test]
fn closing_beside_a_silent_neighbor_returns_within_the_configured_time() {
    simulate(async |mut world| {
        for (close_timeout, whole_node) in [(2_000, true), (2_000, false), (300, true), (20_000, false)] {
            let mut machine = Machine::new(&mut world);
            machine.close_timeout = Some(seconds(close_timeout as f64 / 1000.0));
            let [neighbor] = world.swarm().await;
            let member = machine.start().await.meet(&neighbor).await;
            set(&member, "door").await;
            machine.set_cut_off(true);
            member.publish(numbered(0..1, 200_000)).await;
            set(&member, "lamp").await;
            assert_within(millis(member.close(whole_node)).await, close_timeout / 10..close_timeout);
            assert_eq!(member.topic.state(), None);
            machine.set_cut_off(false);
        }
    });
}

#[test]
fn a_dial_that_nobody_answers_does_not_hold_up_closing_and_the_neighbor_is_told() {
    simulate(async |mut world| {
        let [neighbor] = world.swarm().await;
        let mut machine = Machine::new(&mut world);
        machine.close_timeout = Some(seconds(30.0));
        let member = machine.start().await.meet(&neighbor).await;
        let gone = world.peer().await.join(&Ticket::random()).await;
        gone.kill();
        member.call(|topic| async move { topic.join_peers([gone.peer.node.addr()]).await.unwrap() }).await;
        // The grace period of 250 ms and nine round trips, in which a lost notice can be sent again.
        assert_within(millis(member.close(true)).await, 0..800);
        sleep(seconds(0.2)).await;
        assert!(neighbor.topic.neighbors().is_empty());
    });
}

#[test]
fn a_node_that_closes_right_after_its_last_neighbor_does_not_wait_for_it() {
    simulate(async |mut world| {
        for pause in [0.0, 0.02, 0.2] {
            let [neighbor] = world.swarm().await;
            let mut machine = Machine::new(&mut world);
            machine.close_timeout = Some(seconds(30.0));
            let member = machine.start().await.meet(&neighbor).await;
            neighbor.close(true).await;
            sleep(seconds(pause)).await;
            assert_within(millis(member.close(true)).await, 0..2_000);
        }
    });
}

#[test]
fn closing_waits_for_a_slow_disk_beyond_its_time_and_then_has_the_log() {
    simulate(async |mut world| {
        for whole_node in [true, false] {
            let mut machine = Machine::new(&mut world);
            machine.close_timeout = Some(seconds(0.1));
            let member = machine.found().await;
            lock(&machine.disk).is_slow = true;
            member.publish(numbered(0..5, 4)).await;
            assert_within(millis(member.close(whole_node)).await, 200..10_000);
            assert_eq!(Vec::from_iter(lock(&machine.disk).paths().cloned()), [std::path::Path::new("/log")]);
            lock(&machine.disk).is_slow = false;
            assert_eq!(machine.durable(&member.ticket()).await, [0, 1, 2, 3, 4]);
        }
    });
}

#[test]
fn a_topic_has_no_state_once_closing_has_made_a_call_fail() {
    simulate(async |mut world| {
        for whole_node in [true, false] {
            let machine = Machine::new(&mut world);
            let member = machine.found().await;
            // The slow disk keeps the log open for a while.
            lock(&machine.disk).is_slow = true;
            let publishing = member.call(|topic| async move {
                loop {
                    if let Err(error) = topic.broadcast("hello").await {
                        return (error.kind(), topic.state());
                    }
                    sleep(seconds(0.001)).await;
                }
            });
            let closing = async {
                sleep(seconds(0.1)).await;
                member.close(whole_node).await
            };
            let (failure, _) = tokio::join!(publishing, closing);
            assert_eq!(failure, (ErrorKind::Closed, None));
        }
    });
}

#[test]
fn a_full_disk_is_reported_by_the_first_close_only() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let member = machine.found().await;
        member.publish(numbered(0..1, 1000)).await;
        lock(&machine.disk).is_full = true;
        lock(&machine.disk).is_copy_on_write = true;
        for is_first in [true, false] {
            let node = member.peer.node.clone();
            let closed = member.peer.run(async move { node.begin_close().wait().await }).await;
            assert_eq!((closed.are_peers_told, closed.log.is_err()), (true, is_first));
        }
    });
}

#[test]
fn dropping_the_last_handles_hands_over_the_last_write() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let job = world.peer().await.meet(&keeper).await;
        set(&job, "lamp").await;
        job.peer.clone().run(async move { drop(job) }).await;
        sleep(seconds(2.0)).await;
        assert_eq!(keeper.topic.local_values("#").unwrap().len(), 1);
        assert!(keeper.topic.neighbors().is_empty());
    });
}

#[test]
fn a_join_right_after_closing_has_begun_gets_a_topic_that_works() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let [neighbor] = world.swarm().await;
        let mut member = machine.meet(&neighbor).await;
        for number in 0..4 {
            member.publish(numbered(number..number + 1, 4)).await;
            let Member { peer, topic } = member;
            if number % 2 == 0 {
                topic.begin_close();
            }
            drop(topic);
            member = peer.meet_with(&neighbor, with_log()).await;
        }
        let stored = member.stored_after(0).await;
        assert!(stored.len() == 4 && stored.iter().all(|event| matches!(event, Event::Received(_))), "{stored:?}");
    });
}
