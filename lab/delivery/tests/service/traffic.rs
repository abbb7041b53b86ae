//! A backlog crosses a member's links once, however many members have it.

use dtt_core::Event;
use tokio::time::sleep;

use crate::{
    script::*,
    world::{Member, World, seconds, simulate},
};

const MESSAGES: u32 = 3000;
const SIZE: usize = 3000;

/// Members with a log. The first one is the author.
async fn keepers<const N: usize>(world: &mut World) -> [Member; N] {
    let mut members = vec![Machine::new(world).found().await];
    for _ in 1..N {
        members.push(Machine::new(world).meet(&members[0]).await);
    }
    sleep(seconds(3.0)).await;
    members.try_into().ok().unwrap()
}

/// A member has received less than so many percent of the messages' bytes, once the swarm is quiet.
async fn assert_traffic(member: &Member, percent: u64) {
    sleep(seconds(15.0)).await;
    let received = member.peer.process.received_bytes() * 100 / (u64::from(MESSAGES) * SIZE as u64);
    println!("{received} %");
    assert!((100..percent).contains(&received), "{received} %");
}

#[test]
fn a_new_log_fetches_the_history_once_while_the_author_goes_on() {
    simulate(async |mut world| {
        let [author, ..] = &keepers::<3>(&mut world).await;
        author.publish(numbered(0..MESSAGES, SIZE)).await;
        sleep(seconds(15.0)).await;
        let newcomer = Machine::new(&mut world).meet(author).await;
        for number in MESSAGES..MESSAGES + 20 {
            author.publish(numbered(number..number + 1, 4)).await;
            sleep(seconds(0.02)).await;
        }
        receives(&mut newcomer.subscribe_after(0).await, 0..MESSAGES + 20).await;
        assert_traffic(&newcomer, 130).await;
    });
}

#[test]
fn a_member_without_a_log_fetches_a_long_absence_once() {
    simulate(async |mut world| {
        let ([author, ..], machine) = (&keepers::<3>(&mut world).await, Machine::new(&mut world));
        let reader = machine.start().await.meet(author).await;
        let mut events = reader.topic.subscribe();
        author.publish(numbered(0..1, SIZE)).await;
        receives(&mut events, 0..1).await;
        machine.set_cut_off(true);
        sleep(seconds(60.0)).await;
        while events.try_next().is_some_and(|event| !matches!(event, Event::Received(_))) {}
        author.publish(numbered(1..MESSAGES, SIZE)).await;
        sleep(seconds(15.0)).await;
        machine.set_cut_off(false);
        receives(&mut events, 1..MESSAGES).await;
        assert_traffic(&reader, 130).await;
    });
}

/// Until its tree is pruned, a member gets a message from each of its neighbors.
#[test]
fn a_steady_author_costs_each_member_little_more_than_one_copy() {
    simulate(async |mut world| {
        let [author, readers @ ..] = &world.swarm::<6>().await;
        sleep(seconds(20.0)).await;
        let (before, _) = world.cost();
        for content in numbered(0..40, SIZE) {
            author.publish(vec![content]).await;
            sleep(seconds(0.4)).await;
        }
        for reader in readers {
            receives(&mut reader.topic.subscribe(), 0..40).await;
        }
        let percent = (world.cost().0 - before) * 100 / (40 * SIZE * readers.len());
        assert!((100..140).contains(&percent), "{percent} %");
    });
}
