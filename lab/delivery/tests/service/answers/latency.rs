//! How many round trips and flushes each call takes in a healthy swarm. `docs/reference/limits.md` has the same table.

use std::time::Duration;

use dtt_core::SetOptions;
use tokio::time::{Instant, sleep};

use crate::{script::*, world::*};

/// The time on the wire is rounded up to a millisecond in each direction.
const ROUND_TRIP: Duration = DELAY.saturating_add(Duration::from_millis(1)).saturating_mul(2);
/// The longest flush of a simulated disk.
const FLUSH: Duration = Duration::from_millis(9);
const AUTHORS: [&str; 4] = ["delivery.history=0", JOB, "log.path=/log", "delivery.publish_only=true,log.path=/log"];

/// Afterward, the swarm comes to rest.
async fn takes(name: &str, round_trips: u32, flushes: u32, call: impl Future) {
    let begin = Instant::now();
    call.await;
    let limit = ROUND_TRIP * round_trips + FLUSH * flushes;
    assert!(begin.elapsed() <= limit, "{name} took {:?} of {limit:?}", begin.elapsed());
    sleep(seconds(1.0)).await;
}

async fn publish_and_confirm(author: &Member, count: u32, size: usize, stores: usize) {
    let ids = post_all(author, numbered(0..count, size)).await;
    assert_eq!(confirm(author, ids[ids.len() - 1], stores).await, Ok(()));
}

async fn publish_and_sync(author: &Member) {
    post(author, "21.5").await;
    assert!(sync(author).await);
}

async fn set(author: &Member) {
    author.call(|it| async move { it.set_with("key", "21.5", SetOptions::default().stores(1)).await }).await.unwrap();
}

async fn values(member: &Member) {
    member.call(|it| async move { it.values("#", LONG).await }).await.unwrap();
}

async fn request_any(member: &Member) {
    member.call(|it| async move { it.request_any("ping", LONG).await }).await.unwrap();
}

async fn settled_keeper(world: &mut World) -> Member {
    let keeper = Machine::new(world).found().await;
    keeper.echo(Duration::ZERO);
    sleep(seconds(10.0)).await;
    keeper
}

#[test]
fn beside_a_keeper_each_call_takes_one_round_trip() {
    simulate(async |mut world| {
        for options in AUTHORS {
            println!("{options}");
            let keeper = settled_keeper(&mut world).await;
            let author = world.peer().await.meet_with(&keeper, with_options(options)).await;
            set(&author).await;
            sleep(seconds(10.0)).await;
            for stores in [1, 0, 1] {
                takes("confirm", 1, 1, publish_and_confirm(&author, 1, 100, stores)).await;
            }
            takes("confirm after a burst", 1, 1, publish_and_confirm(&author, 10, 100, 1)).await;
            takes("confirm of a pushed payload", 1, 1, publish_and_confirm(&author, 1, 5_000, 1)).await;
            takes("sync", 1, 2, publish_and_sync(&author)).await;
            takes("sync without news", 1, 1, async { assert!(sync(&author).await) }).await;
            takes("set", 1, 1, set(&author)).await;
            takes("values", 1, 0, values(&author)).await;
            takes("request", 1, 0, async { author.ask(keeper.id(), vec![1]).await.unwrap() }).await;
            takes("the first request_any", 2, 0, request_any(&author)).await;
            takes("request_any", 1, 0, request_any(&author)).await;
        }
    });
}

#[test]
fn without_a_keeper_a_delivery_is_confirmed_in_one_round_trip() {
    simulate(async |mut world| {
        let [author, reader, _other] = world.swarm().await;
        reader.begin_reading();
        sleep(seconds(10.0)).await;
        for count in [1, 1, 10, 1] {
            takes("confirm", 1, 0, publish_and_confirm(&author, count, 100, 0)).await;
        }
        takes("sync", 1, 0, publish_and_sync(&author)).await;
    });
}

#[test]
fn a_distant_keeper_adds_only_the_hops_of_gossip() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        machine.network.disturb_dht();
        let [host] = world.swarm().await;
        let _keeper = machine.meet(&host).await;
        sleep(seconds(10.0)).await;
        let leaf = world.peer().await.meet_with(&host, with_options(JOB)).await;
        // Otherwise the leaf would move to the keeper.
        machine.network.set_limits([("leaves", 0)].into());
        sleep(seconds(10.0)).await;
        publish_and_confirm(&leaf, 1, 100, 1).await;
        takes("confirm by a request", 2, 1, publish_and_confirm(&leaf, 1, 100, 1)).await;
        publish_and_sync(&leaf).await;
        takes("sync", 2, 1, publish_and_sync(&leaf)).await;
        takes("confirm over the link", 2, 1, publish_and_confirm(&leaf, 1, 100, 1)).await;
        assert_eq!(leaf.topic.neighbors(), [host.id()].into());
    });
}

#[test]
fn a_newcomer_waits_for_no_timer() {
    simulate(async |mut world| {
        for options in ["delivery.history=0", JOB] {
            let keeper = settled_keeper(&mut world).await;
            let mut join = async || world.peer().await.meet_with(&keeper, with_options(options)).await;
            takes("request_any", 2, 0, request_any(&join().await)).await;
            takes("confirm", 2, 1, publish_and_confirm(&join().await, 1, 100, 1)).await;
        }
    });
}

#[test]
fn a_watch_outlasts_the_limit_on_the_frames_of_other_responses() {
    simulate(async |mut world| {
        world.next_machine().0.set_limits([("response_frames", 10)].into());
        let keeper = settled_keeper(&mut world).await;
        let author = world.peer().await.meet_with(&keeper, with_options(JOB)).await;
        set(&author).await;
        sleep(seconds(10.0)).await;
        for _ in 0..15 {
            takes("confirm", 1, 1, publish_and_confirm(&author, 1, 100, 1)).await;
            takes("set", 1, 1, set(&author)).await;
        }
    });
}
