//! After a partition, a running node with a log reports the messages that are gone, and no others.

use dtt_core::Event;
use tokio::time::sleep;

use crate::{script::*, world::*};

/// Its host is its only neighbor.
const READING_LEAF: &str = "delivery.publish_only=true,log.path=/log";

async fn join_peer(member: &Member, other: &Member) {
    let address = other.peer.node.addr();
    member.call(|topic| async move { topic.join_peers([address]).await.unwrap() }).await;
}

/// A reader and its host are cut off together, while a contact sees six jobs. Returns how often the reader's cursor gets `Lagged`, and how
/// many messages it gets. `index_sessions` is the number of idle sessions that a member without a log remembers.
async fn reunite_at_host(world: &mut World, index_sessions: usize) -> (usize, usize) {
    let laptop = Machine::new(world);
    laptop.network.set_limits([("index_sessions", index_sessions)].into());
    laptop.network.disturb_dht();
    let [host, contact] = world.swarm().await;
    laptop.network.partition([0, 1].into());
    let reader = laptop.start().await.meet_with(&host, with_options(READING_LEAF)).await;
    let mut events = reader.subscribe_after(0).await;

    // A session is dropped after 30 idle minutes, when another one comes.
    for number in 0..6 {
        sleep(seconds(if number == 4 { 1900.0 } else { 30.0 })).await;
        run_job(world.peer().await, &contact, number, 4).await;
    }
    laptop.network.partition([].into());
    join_peer(&host, &contact).await;
    sleep(seconds(10.0)).await;

    // The host now drops a session that the reader has got. Its next Hello names that session.
    for number in 6..8 {
        run_job(world.peer().await, &contact, number, 4).await;
    }
    sleep(seconds(3700.0)).await;

    let all = Vec::from_iter(std::iter::from_fn(|| events.try_next()));
    let lags = all.iter().filter(|event| **event == Event::Lagged(None)).count();
    (lags, all.iter().filter(|event| matches!(event, Event::Received(_))).count())
}

#[test]
fn sessions_that_were_dropped_while_a_node_and_its_neighbor_were_cut_off_give_lagged() {
    simulate(async |mut world| assert_eq!(reunite_at_host(&mut world, 2).await, (1, 5)));
}

#[test]
fn a_partition_in_which_no_session_was_dropped_gives_no_report() {
    simulate(async |mut world| assert_eq!(reunite_at_host(&mut world, 100).await, (0, 8)));
}

/// An author without a log publishes the number 100, while the others see so many jobs that they drop the sessions of that time. Returns
/// the other events of a reader two hops away: the numbers of the author's messages, and `None` for each report of a loss.
async fn outlast_the_indexes(world: &mut World, jobs: u32, is_cut_off: bool) -> Vec<Option<u32>> {
    let laptop = Machine::new(world);
    laptop.network.set_limits([("index_sessions", 2)].into());
    laptop.network.disturb_dht();
    let [host] = world.swarm().await;
    let author = laptop.start().await.meet(&host).await;
    let reader = world.peer().await.meet_with(&host, with_options(JOB)).await;
    let mut events = reader.topic.subscribe();
    sleep(seconds(30.0)).await;

    laptop.set_cut_off(is_cut_off);
    sleep(seconds(30.0)).await;
    author.publish(numbered(100..101, 4)).await;
    sleep(seconds(900.0)).await;

    // A session is dropped after 30 idle minutes, when another one comes. The streams are renewed before the author returns.
    for number in 0..jobs {
        sleep(seconds(if number == jobs - 2 { 1900.0 } else { 5.0 })).await;
        run_job(world.peer().await, &host, number, 4).await;
    }
    sleep(seconds(1900.0)).await;
    laptop.set_cut_off(false);
    join_peer(&author, &host).await;
    sleep(seconds(60.0)).await;

    let mut seen = Vec::new();
    while let Some(event) = events.try_next() {
        match event {
            Event::Received(message) if number(&message) >= jobs => seen.push(Some(number(&message))),
            Event::Missed { .. } | Event::Lagged(_) => seen.push(None),
            _ => {}
        }
    }
    seen
}

#[test]
fn a_message_that_is_older_than_the_dropped_sessions_still_comes() {
    simulate(async |mut world| assert_eq!(outlast_the_indexes(&mut world, 6, true).await, [Some(100)]));
}

#[test]
fn a_message_that_is_older_than_the_remnants_of_dropped_sessions_is_reported() {
    simulate(async |mut world| assert_eq!(outlast_the_indexes(&mut world, 24, true).await, [None]));
}

#[test]
fn an_idle_author_whose_session_was_dropped_without_a_trace_causes_no_report() {
    simulate(async |mut world| assert_eq!(outlast_the_indexes(&mut world, 24, false).await, [Some(100)]));
}

/// A Have with too many holes offers a superset. The reader asks its host for such a message in vain, until it no longer believes the host.
#[test]
fn a_message_that_a_keeper_has_offered_before_it_had_it_is_not_missed() {
    simulate(async |mut world| {
        let [server, laptop, phone, archive] = [(); 4].map(|()| Machine::new(&mut world));
        server.network.set_limits([("have_parts", 2)].into());
        server.network.disturb_dht();
        let host = server.found().await;
        let reader = laptop.start().await.meet_with(&host, with_options(READING_LEAF)).await;
        let mut events = reader.topic.subscribe();
        sleep(seconds(5.0)).await;

        // Elsewhere, one member gets all messages, and another one only the small ones.
        server.network.partition([0, 1].into());
        let author = phone.start().await.join_with(&host.ticket(), with_log()).await;
        let has_all = archive.start().await.meet(&author).await;
        let has_small = world.peer().await.meet_with(&author, with_options("delivery.max_payload=10000")).await;
        for number in 0..5 {
            let size = if number % 2 == 0 { 100 } else { 20_000 };
            author.publish(numbered(number..number + 1, size)).await;
        }
        sleep(seconds(2.0)).await;
        author.kill();

        archive.set_cut_off(true);
        join_peer(&has_small, &host).await;
        sleep(seconds(30.0)).await;
        archive.set_cut_off(false);
        join_peer(&has_all, &host).await;
        receives(&mut events, 0..5).await;
    });
}
