//! What a burst of small messages costs: on the wire by gossip and in a catch-up, and in the retransmission cache.

use dtt_core::Ticket;
use tokio::time::sleep;

use crate::{access::tamper, script::*, world::*};

const COUNT: u32 = 1000;
const SIZE: usize = 20;
/// The kind of the control request that fetches messages.
const WANT: u8 = 8;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Reader {
    Current,
    /// It does not say that it reads short forms, like a node of 0.1.12.
    Released,
}

async fn start(world: &mut World, reader: Reader) -> Peer {
    let peer = Machine::new(world).start().await;
    if reader == Reader::Released {
        tamper(&peer, |place, frame| {
            let states_capabilities = place.request.is_none() && frame.starts_with(&[1, 4]);
            let is_want = !place.is_response && frame.first() == Some(&WANT) && place.index == 0;
            (states_capabilities || is_want).then(|| frame[..frame.len() - 1].to_vec())
        });
    }
    peer
}

/// The bytes that a member needs for each message of a burst.
async fn cost_of_burst(world: &mut World, author: &Member, member: &Member) -> usize {
    let mut events = member.topic.subscribe();
    sleep(seconds(10.0)).await;
    let (before, _) = world.cost();
    author.publish(numbered(0..COUNT, SIZE)).await;
    receives(&mut events, 0..COUNT).await;
    (world.cost().0 - before) / COUNT as usize
}

/// The bytes for each message: by gossip, and in a catch-up.
async fn costs(world: &mut World, options: &str, reader: Reader) -> [usize; 2] {
    let author = world.peer().await.join_with(&Ticket::random(), with_options(options)).await;
    let member = start(world, reader).await.meet(&author).await;
    let by_gossip = cost_of_burst(world, &author, &member).await;
    member.exit().await;

    let keeper = Machine::new(world).meet(&author).await;
    receives(&mut keeper.subscribe_after(0).await, 0..COUNT).await;
    author.exit().await;
    sleep(seconds(10.0)).await;

    let (before, _) = world.cost();
    let newcomer = start(world, reader).await.meet_with(&keeper, with_log()).await;
    receives(&mut newcomer.subscribe_after(0).await, 0..COUNT).await;
    let by_catch_up = (world.cost().0 - before) / COUNT as usize;
    newcomer.exit().await;
    keeper.exit().await;
    [by_gossip, by_catch_up]
}

#[test]
fn shared_signatures_cost_a_current_reader_fewer_bytes_than_whole_envelopes_with_single_ones() {
    simulate(async |mut world| {
        let before = costs(&mut world, "delivery.batch_signatures=false", Reader::Released).await;
        let current = costs(&mut world, "", Reader::Current).await;
        let released = costs(&mut world, "", Reader::Released).await;

        for way in 0..2 {
            let case = format!("before {before:?}, current {current:?}, released {released:?}");
            assert!(current[way] + 40 < before[way], "{case}");
            assert!((before[way] + 120..before[way] + 170).contains(&released[way]), "whole proofs: {case}");
        }
    });
}

#[test]
fn a_member_without_a_log_holds_as_many_messages_with_shared_signatures_as_with_single_ones() {
    // With its envelope and the overhead of 128 bytes, each message counts for 314 bytes of the cache's 1 MiB.
    const HELD: u32 = 3339;
    simulate(async |mut world| {
        let author = world.peer().await.join(&Ticket::random()).await;
        let reader = world.peer().await.meet(&author).await;
        let mut events = reader.topic.subscribe();
        sleep(seconds(10.0)).await;

        reader.set_suspended(true).await;
        sleep(seconds(10.0)).await;
        author.publish(numbered(0..HELD, 64)).await;
        sleep(seconds(10.0)).await;
        assert_eq!(author.topic.stats().log_bytes, u64::from(HELD) * 314);
        reader.set_suspended(false).await;
        receives(&mut events, 0..HELD).await;
    });
}

/// Each new stream begins without a previous envelope, and a forwarder's stream mixes the bursts of several authors.
#[test]
fn bursts_of_all_members_arrive_whole_across_broken_connections() {
    simulate_seeds(1..4, async |mut world| {
        let machines = Vec::from_iter((0..8).map(|_| Machine::new(&mut world)));
        let mut members = vec![machines[0].found().await];
        for machine in &machines[1..] {
            members.push(machine.meet(&members[0]).await);
        }
        sleep(seconds(10.0)).await;

        for (round, machine) in (0..3).zip(&machines) {
            for member in &members {
                drop(member.publish(numbered(round * 100..(round + 1) * 100, SIZE)));
            }
            sleep(seconds(0.03)).await;
            machine.set_cut_off(true);
            sleep(seconds(40.0)).await;
            machine.set_cut_off(false);
            sleep(seconds(40.0)).await;
        }

        for (machine, member) in machines.iter().zip(&members) {
            assert_eq!(machine.durable(&member.ticket()).await.len(), 8 * 300);
            assert_eq!(member.topic.stats().messages_refused.signature, 0);
        }
    });
}
