//! Messages that are published as fast as `broadcast` takes them, and who waits for whom.

use dtt_core::{DeliveryConfig, Event, JoinOptions, TopicConfig};
use tokio::time::sleep;

use crate::{
    machine::Status,
    script::*,
    world::{Member, World, seconds, simulate},
};

/// Five times what the simulated stream window holds.
const MESSAGES: u32 = 2000;
/// Events that may wait for the reader.
const CAPACITY: usize = 100;

/// An author, and a reader with a small queue.
async fn pair(world: &mut World) -> (Member, Member) {
    let [author] = world.swarm().await;
    let options = JoinOptions::default().config(TopicConfig::builder().event_capacity(CAPACITY).build());
    let reader = world.peer().await.meet_with(&author, options).await;
    sleep(seconds(3.0)).await;
    (author, reader)
}

#[test]
fn a_reader_that_keeps_up_or_rests_for_a_moment_loses_nothing() {
    simulate(async |mut world| {
        let (author, reader) = pair(&mut world).await;
        let (mut events, published) = (reader.topic.subscribe(), author.publish(numbered(0..MESSAGES, 4)));
        assert_within(millis(receives(&mut events, 0..MESSAGES / 2)).await, 0..200);
        sleep(seconds(0.1)).await;
        assert_within(millis(receives(&mut events, MESSAGES / 2..MESSAGES)).await, 0..200);
        published.await;
    });
}

#[test]
fn a_slow_reader_is_told_exactly_how_many_it_missed() {
    simulate(async |mut world| {
        let (author, reader) = pair(&mut world).await;
        let (mut events, each) = (reader.topic.subscribe(), MESSAGES / 4);
        while events.try_next().is_some() {}
        let missed = each - CAPACITY as u32;
        for first in [0, each] {
            author.publish(numbered(first..first + each, 4)).await;
            sleep(seconds(2.0)).await;
            assert_eq!(events.next().await, Some(Event::Lagged(Some(missed.into()))));
            receives(&mut events, first + missed..first + each).await;
        }
        let stats = reader.topic.stats();
        assert_eq!((stats.lagged, stats.gossip_lagged), (2 * u64::from(missed), 0));
    });
}

#[test]
fn a_publisher_waits_3_s_for_a_neighbor_that_takes_nothing() {
    simulate(async |mut world| {
        let [author, reader] = world.swarm().await;
        let mut events = reader.topic.subscribe();
        reader.peer.process.set_status(Status::Stopped);
        assert_within(millis(author.publish(numbered(0..200, 3000))).await, 3000..4100);
        reader.peer.process.set_status(Status::Running);
        receives(&mut events, 0..200).await;
    });
}

#[test]
fn a_paused_neighbor_holds_up_no_pushed_payloads_and_gets_them_all_from_the_backlog() {
    const SIZE: usize = 30_000;
    simulate(async |mut world| {
        let [author, slow] = world.swarm().await;
        let options = DeliveryConfig::builder().max_payload(SIZE).log_size(SIZE);
        let relay = world.peer().await.meet_with(&author, with(options)).await;
        sleep(seconds(3.0)).await;
        slow.set_paused(true).await;
        sleep(seconds(1.0)).await;
        author.publish(numbered(0..40, SIZE)).await;
        assert_within(millis(receives(&mut relay.topic.subscribe(), 0..40)).await, 0..500);
        author.kill();
        sleep(seconds(30.0)).await;
        slow.set_paused(false).await;
        receives(&mut slow.topic.subscribe(), 0..40).await;
    });
}
