//! A member that was away gets what it has missed, in order and from whoever has it.

use dtt_core::{Event, Ticket};
use tokio::time::{sleep, timeout};

use crate::{script::*, world::*};

/// Reconciliation splits a range into 16 parts. The reader lacks the last session of the last one, which is shorter.
#[test]
fn reconciliation_finds_the_newest_of_many_sessions() {
    simulate(async |mut world| {
        let (server, laptop) = (Machine::new(&mut world), Machine::new(&mut world));
        let (keeper, mut cursor) = (keeper_of_sessions(&server, 0..34, 4).await, 0);
        for numbers in [0..35, 35..36, 36..37] {
            run_job(world.peer().await, &keeper, numbers.end - 1, 4).await;
            sleep(seconds(60.0)).await;
            let reader = laptop.meet(&keeper).await;
            cursor = receives(&mut reader.subscribe_after(cursor).await, numbers).await.cursor.unwrap();
            reader.exit().await;
        }
    });
}

/// The payload of the first session is still being fetched when the second session is complete.
#[test]
fn a_session_does_not_overtake_its_authors_earlier_one() {
    simulate(async |mut world| {
        let ([holder], [laptop, cron]) = (world.swarm().await, [(); 2].map(|()| Machine::new(&mut world)));
        let reader = laptop.start().await.meet(&holder).await;
        let mut events = reader.topic.subscribe();
        sleep(seconds(5.0)).await;
        laptop.set_cut_off(true);
        sleep(seconds(30.0)).await;
        for (number, size) in [(0, 200_000), (1, 4)] {
            let author = cron.meet(&holder).await;
            author.publish(numbered(number..number + 1, size)).await;
            sleep(seconds(2.0)).await;
            author.exit().await;
        }
        laptop.set_rate(100_000);
        laptop.set_cut_off(false);
        for number in 0..2 {
            assert!(!receives(&mut events, number..number + 1).await.late);
        }
    });
}

/// The reader is a leaf for which the keeper has no room, so that its contact stays its only neighbor. The contact caches nothing,
/// and the author is gone.
#[test]
fn a_keeper_that_is_no_neighbor_is_asked_before_a_message_is_given_up() {
    simulate(async |mut world| {
        let contact = world.peer().await.join_with(&Ticket::random(), with_options("delivery.log_size=0")).await;
        let [server, laptop] = [(); 2].map(|()| Machine::new(&mut world));
        server.network.disturb_dht();
        let keeper = server.meet(&contact).await;
        server.network.set_limits([("leaves", 1)].into());
        let _other_leaf = world.peer().await.meet_with(&keeper, with_options(JOB)).await;
        sleep(seconds(5.0)).await;
        let options = with_options("delivery.publish_only=true,delivery.gap_wait=2s");
        let reader = laptop.start().await.meet_with(&contact, options).await;
        let mut events = reader.topic.subscribe();
        sleep(seconds(5.0)).await;
        laptop.set_cut_off(true);
        sleep(seconds(30.0)).await;
        run_job(world.peer().await, &contact, 0, 3000).await;
        sleep(seconds(30.0)).await;
        server.set_rate(1000);
        laptop.set_cut_off(false);
        assert_eq!(receives(&mut events, 0..1).await.delivered_from, keeper.id());
        assert_eq!(reader.topic.neighbors(), [contact.id()].into());
    });
}

#[test]
fn an_absence_that_is_longer_than_the_indexes_remember_gives_lagged() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        machine.network.set_limits([("index_sessions", 2)].into());
        let [contact] = world.swarm().await;
        let reader = machine.start().await.meet(&contact).await;
        let mut events = reader.topic.subscribe();
        sleep(seconds(5.0)).await;
        machine.set_cut_off(true);
        // A session is dropped after 30 idle minutes, when another one comes.
        for number in 0..6 {
            sleep(seconds(if number == 4 { 1900.0 } else { 30.0 })).await;
            run_job(world.peer().await, &contact, number, 4).await;
        }
        machine.set_cut_off(false);
        let address = contact.peer.node.addr();
        reader.call(|topic| async move { topic.join_peers([address]).await.unwrap() }).await;
        let mut all = Vec::new();
        while let Ok(event) = timeout(LONG, next_delivery(&mut events)).await {
            all.push(event);
        }
        assert!(all.contains(&Event::Lagged(None)), "{all:?}");
    });
}

/// Both are leaves of a member that declines the payload.
#[test]
fn a_member_fetches_from_an_author_that_it_has_never_met() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        machine.network.disturb_dht();
        let contact = machine.start().await.join_with(&Ticket::random(), with_options("delivery.max_payload=0")).await;
        let reader = world.peer().await.meet_with(&contact, with_options(JOB)).await;
        let author = world.peer().await.meet_with(&contact, with_options(JOB)).await;
        sleep(seconds(5.0)).await;
        author.publish(numbered(0..1, 200_000)).await;
        receives(&mut reader.topic.subscribe(), 0..1).await;
    });
}

/// The message is from before the join of all members between the two keepers, so none of those wants it.
#[test]
fn what_a_keeper_fetches_reaches_a_keeper_that_is_no_neighbor() {
    simulate(async |mut world| {
        let (ticket, mut machines) = (Ticket::random(), [(); 10].map(|()| Machine::new(&mut world)));
        machines[0].network.disturb_dht();
        let job = world.peer().await.join_with(&ticket, with_options(JOB)).await;
        let cache = world.peer().await.meet_with(&job, with_options(JOB)).await;
        job.publish(numbered(0..1, 4)).await;
        receives(&mut cache.topic.subscribe(), 0..1).await;
        job.exit().await;
        sleep(seconds(60.0)).await;
        machines.iter_mut().for_each(|machine| machine.neighbors = 3);
        let mut members = vec![machines[0].start().await.join_with(&ticket, with_log()).await];
        for machine in &machines[1..9] {
            members.push(machine.start().await.meet(members.last().unwrap()).await);
        }
        let far = loop {
            let keeper = machines[9].meet(&members[8]).await;
            sleep(seconds(30.0)).await;
            if !keeper.topic.neighbors().contains(&members[0].id()) {
                break keeper;
            }
            keeper.exit().await;
        };
        let (mut events, near) = (far.subscribe_after(0).await, members[0].peer.node.addr());
        cache.call(|topic| async move { topic.join_peers([near]).await.unwrap() }).await;
        receives(&mut members[0].subscribe_after(0).await, 0..1).await;
        cache.kill();
        assert_within(millis(receives(&mut events, 0..1)).await, 0..5000);
    });
}
