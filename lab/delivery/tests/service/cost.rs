//! Budgets of bytes, connections and disk writes.

use dtt_core::{DeliveryConfig, Event};
use futures_util::future::join_all;
use tokio::time::sleep;

use crate::{
    machine::lock,
    script::*,
    values::{set, values},
    world::*,
};

/// The bytes of streams and the connections that something takes.
async fn cost_of(world: &mut World, work: impl AsyncFnOnce(&mut World)) -> (usize, usize) {
    let before = world.cost();
    work(world).await;
    let cost = (world.cost().0 - before.0, world.cost().1 - before.1);
    println!("{cost:?}");
    cost
}

fn job() -> dtt_core::JoinOptions {
    with(DeliveryConfig::builder().publish_only(true))
}

#[test]
fn a_settled_swarm_opens_no_connection_also_with_presence() {
    simulate(async |mut world| {
        let members = world.swarm::<20>().await;
        members[0].publish(numbered(0..1, 4)).await;
        assert_eq!(members[0].members().await.len(), 19);
        sleep(seconds(300.0)).await;
        let (bytes, connections) = cost_of(&mut world, async |_| sleep(seconds(1200.0)).await).await;
        assert_eq!(connections, 0);
        assert!(bytes / 20 * 72 < 1_000_000, "a member sends more than 1 MB a day");
    });
}

#[test]
fn a_job_takes_one_connection_and_changes_no_neighbors() {
    simulate(async |mut world| {
        let members = world.swarm::<20>().await;
        members.iter().for_each(Member::begin_reading);
        sleep(seconds(300.0)).await;
        let neighbors = || members.each_ref().map(|member| member.topic.neighbors());
        let before = neighbors();
        let (bytes, connections) = cost_of(&mut world, async |world| {
            let job = world.peer().await.join_with(&members[0].topic.ticket(false).unwrap(), job()).await;
            job.topic.joined().await.unwrap();
            job.call(|it| async move { it.confirm(it.post("done").await?, 0, LONG).await }).await.unwrap();
            job.exit().await;
            sleep(seconds(10.0)).await;
        })
        .await;
        assert!(connections == 1 && bytes < 45_000);
        assert!(members.iter().all(|member| member.topic.stats().received == 1));
        assert_eq!(neighbors(), before);
    });
}

#[test]
fn a_host_hears_its_leaves_and_tells_them_when_it_leaves() {
    simulate(async |mut world| {
        let ([host], mut jobs) = (world.swarm().await, Vec::new());
        for _ in 0..16 {
            jobs.push(world.peer().await.meet_with(&host, job()).await);
        }
        join_all(jobs.iter().map(|job| job.publish(numbered(0..1, 4)))).await;
        sleep(seconds(10.0)).await;
        assert_eq!(host.topic.stats().received, 16);
        host.exit().await;
        assert!(jobs.iter().all(|job| !job.topic.neighbors().contains(&host.id())));
    });
}

#[test]
fn with_room_for_all_each_message_takes_one_hop() {
    simulate(async |mut world| {
        for (count, pause) in [(12, 1.0), (12, 0.0), (33, 0.1)] {
            let mut members: Vec<Member> = Vec::new();
            while members.len() < count {
                let mut machine = Machine::new(&mut world);
                machine.neighbors = count - 1;
                let ticket = members.get(members.len() / 2).map_or_else(dtt_core::Ticket::random, Member::invitation);
                members.push(machine.start().await.join(&ticket).await);
                sleep(seconds(pause)).await;
            }
            sleep(seconds(5.0)).await;
            assert_eq!(members.iter().map(|it| it.topic.neighbors().len()).collect::<Vec<_>>(), vec![count - 1; count]);
            let mut events: Vec<_> = members[1..].iter().map(|member| member.topic.subscribe()).collect();
            members[0].publish(numbered(0..1, 4)).await;
            assert_within(millis(join_all(events.iter_mut().map(|events| receives(events, 0..1)))).await, 20..30);
        }
    });
}

#[test]
fn a_lone_message_costs_a_log_two_pages_and_survives_a_loss_of_power() {
    const COUNT: u32 = 700;
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        let keeper = machine.found().await;
        let (sensor, ticket) = (world.peer().await.meet(&keeper).await, keeper.topic.ticket(false).unwrap());
        let before = lock(&machine.disk).written;
        for number in 0..COUNT {
            sensor.publish(numbered(number..number + 1, 100)).await;
            sleep(seconds(0.25)).await;
        }
        let each = (lock(&machine.disk).written - before) / COUNT as usize;
        println!("{each} bytes");
        assert!(each <= 8000);
        let cursors = async |member: &Member| {
            let events = member.stored_after(0).await.into_iter();
            events.filter_map(|it| if let Event::Received(it) = it { it.cursor } else { None }).collect::<Vec<_>>()
        };
        let stored = cursors(&keeper).await;
        [keeper, sensor].iter().for_each(Member::kill);
        lock(&machine.disk).lose_power();
        assert_eq!(stored.len(), COUNT as usize);
        assert_eq!(cursors(&machine.start().await.join_with(&ticket, with_log()).await).await, stored);
    });
}

#[test]
fn shared_signatures_add_no_delay_and_pass_through_a_log() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let (author, mut events) = (world.peer().await.meet(&keeper).await, keeper.topic.subscribe());
        sleep(seconds(3.0)).await;
        for number in 0..2 {
            author.publish(numbered(number..number + 1, 4)).await;
            assert_within(millis(receives(&mut events, number..number + 1)).await, 20..25);
        }
        let (bytes, _) = cost_of(&mut world, async |_| {
            author.publish(numbered(2..100, 4)).await;
            receives(&mut events, 2..100).await;
        })
        .await;
        assert!(bytes < 98 * 122, "{bytes} bytes are fewer than those of whole envelopes with single signatures");
        // On both sides of the room for a proof, and of an envelope.
        let sizes = [(100..140, 3742), (140..180, 3743), (180..182, 3936), (182..200, 4)];
        author.publish(sizes.into_iter().flat_map(|(numbers, size)| numbered(numbers, size)).collect()).await;
        let last = numbered(200..201, 4).remove(0);
        author.call(|it| async move { it.confirm(it.post(last).await?, 1, LONG).await }).await.unwrap();
        author.exit().await;
        let newcomer = Machine::new(&mut world).meet(&keeper).await;
        assert_eq!(receives(&mut newcomer.subscribe_after(0).await, 0..200).await.content.len(), 4);
    });
}

/// By the end of the partition, nobody dials its former neighbors anymore.
#[test]
fn a_silent_swarm_still_heals_a_long_partition() {
    simulate(async |mut world| {
        let (members, (network, _)) = (world.swarm::<16>().await, world.next_machine());
        let is_whole =
            || members[..8].iter().any(|one| members[8..].iter().any(|it| one.topic.neighbors().contains(&it.id())));
        sleep(seconds(100.0)).await;
        network.partition((0..8).collect());
        sleep(seconds(1000.0)).await;
        assert!(!is_whole());
        network.partition([].into());
        let healing = async {
            while !is_whole() {
                sleep(seconds(1.0)).await;
            }
        };
        assert_within(millis(healing).await, 0..300_000);
    });
}

#[test]
fn the_haves_of_many_busy_authors_are_paced() {
    simulate(async |mut world| {
        let (members, (network, _)) = (world.swarm::<12>().await, world.next_machine());
        let mut before = 0;
        for turn in 0..12 * 50 {
            if turn == 12 * 10 {
                before = network.traffic().replication;
            }
            members[turn % 12].publish(numbered(0..1, 256)).await;
            sleep(seconds(0.2) / 12).await;
        }
        let each = (network.traffic().replication - before) / (12 * 40 * 11);
        println!("{each} bytes");
        assert!(each < 200, "{each} bytes for each delivery");
    });
}

#[test]
fn a_watch_of_a_keeper_that_is_no_neighbor_keeps_its_connection() {
    simulate(async |mut world| {
        let [host] = world.swarm().await;
        let job = world.peer().await.meet_with(&host, job()).await;
        sleep(seconds(60.0)).await;
        let machine = Machine::new(&mut world);
        // Otherwise the job would move to the keeper.
        machine.network.set_limits([("leaves", 0)].into());
        let keeper = machine.meet(&host).await;
        sleep(seconds(60.0)).await;
        let id = post(&job, "waits for a second keeper").await;
        let _waits = job.call(move |topic| async move { topic.confirm(id, 2, LONG).await });
        sleep(seconds(10.0)).await;
        assert!(!job.topic.neighbors().contains(&keeper.id()));
        let (_, connections) = cost_of(&mut world, async |_| sleep(seconds(100.0)).await).await;
        assert_eq!(connections, 0);
    });
}

#[test]
fn a_failed_dial_costs_no_visit_to_the_sessions() {
    simulate(async |mut world| {
        let (machine, other) = (Machine::new(&mut world), Machine::new(&mut world));
        let author = keeper_of_sessions(&machine, 0..50, 4).await;
        let keeper = other.meet(&author).await;
        assert!(sync(&keeper).await);
        keeper.kill();
        sleep(seconds(60.0)).await;
        let id = post(&author, "waits for the keeper").await;
        let steps = || machine.network.reached()["index step"];
        let before = steps();
        assert!(confirm(&author, id, 1).await.is_err());
        assert!(steps() - before < 50, "{} steps", steps() - before);
    });
}

#[test]
fn a_follow_up_that_waits_for_a_slow_link_ends_no_watch() {
    simulate(async |mut world| {
        let (machine, other) = (Machine::new(&mut world), Machine::new(&mut world));
        let author = machine.found().await;
        let keeper = other.meet(&author).await;
        set(&author, "key", "first").await.unwrap();
        sleep(seconds(60.0)).await;
        let before = machine.network.traffic().replication;
        // The request and its answer occupy the link for 20 s. The second round's follow-up waits until the first one has passed.
        other.set_rate(100);
        author.echo(seconds(0.0));
        keeper.ask(author.id(), vec![7; 900]).await.unwrap();
        for _ in 0..2 {
            assert_eq!(values(&keeper).await.unwrap(), "key=first");
        }
        sleep(seconds(60.0)).await;
        assert_eq!(machine.network.traffic().replication, before);
    });
}
