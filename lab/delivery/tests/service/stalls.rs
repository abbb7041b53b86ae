//! Readers that stall, vanish or return during a flow of messages.

use dtt_core::{ErrorKind, Ticket};
use tokio::time::sleep;

use crate::{machine::Status, script::*, world::*};

const MB: usize = 1_000_000;

/// Returns how often `broadcast` has timed out.
fn publish(author: &Member, count: u32, size: usize) -> impl Future<Output = u32> + use<> {
    author.call(move |topic| async move {
        let mut timeouts = 0;
        for number in 0..count {
            while let Err(error) = topic.broadcast(numbered(number..number + 1, size).remove(0)).await {
                assert_eq!(error.kind(), ErrorKind::Timeout);
                timeouts += 1;
            }
        }
        timeouts
    })
}

/// An author, and a reader with its machine.
async fn pair(world: &mut World) -> (Member, Machine, Member) {
    let author = world.peer().await.join(&Ticket::random()).await;
    let machine = Machine::new(world);
    let reader = machine.start().await.meet(&author).await;
    sleep(seconds(10.0)).await;
    (author, machine, reader)
}

#[test]
fn the_only_reader_loses_no_large_message_in_a_short_outage() {
    simulate(async |mut world| {
        for (before, outage) in [(0, 7.0), (0, 15.0), (5, 15.0)] {
            let (author, machine, reader) = pair(&mut world).await;
            let mut events = reader.topic.subscribe();
            machine.set_rate(4_000_000);
            let flow = publish(&author, 50, MB);
            if before > 0 {
                receives(&mut events, 0..before).await;
            }

            machine.set_cut_off(true);
            sleep(seconds(outage)).await;
            machine.set_cut_off(false);

            receives(&mut events, before..50).await;
            flow.await;
        }
    });
}

#[test]
fn an_author_waits_for_a_vanished_reader_only_before_an_eviction_and_for_30_s_at_most() {
    simulate(async |mut world| {
        for is_killed in [true, false] {
            let (author, _, reader) = pair(&mut world).await;
            if is_killed {
                reader.kill()
            } else {
                reader.exit().await
            }
            while !author.topic.neighbors().is_empty() {
                sleep(seconds(0.1)).await;
            }

            assert_within(millis(publish(&author, 33, MB)).await, 0..100);
            assert_within(millis(publish(&author, 100, 100)).await, 0..100);
            assert_within(millis(publish(&author, 5, MB)).await, if is_killed { 29_000..30_200 } else { 0..100 });
        }
    });
}

#[test]
fn a_member_that_returns_gets_32_mib_of_large_messages() {
    simulate(async |mut world| {
        let (author, machine, reader) = pair(&mut world).await;
        let mut events = reader.topic.subscribe();
        machine.set_cut_off(true);
        sleep(seconds(90.0)).await;

        assert_eq!(publish(&author, 32, 1 << 20).await, 0);
        machine.set_cut_off(false);
        sleep(seconds(90.0)).await;
        receives(&mut events, 0..32).await;
    });
}

#[test]
fn a_stalled_reader_fails_no_broadcast_while_another_keeps_up() {
    simulate(async |mut world| {
        for size in [100_000, MB] {
            for cause in ["pause", "stop", "outage", "trickle"] {
                let (author, machine, stalled) = pair(&mut world).await;
                let reader = world.peer().await.meet(&author).await;
                let mut events = reader.topic.subscribe();
                sleep(seconds(10.0)).await;

                let count = (24 * MB / size) as u32;
                machine.set_rate(if cause == "trickle" { 5000 } else { 4_000_000 });
                let flow = publish(&author, count, size);
                sleep(seconds(0.7)).await;
                match cause {
                    "pause" => stalled.set_paused(true).await,
                    "stop" => stalled.peer.process.set_status(Status::Stopped),
                    "outage" => machine.set_cut_off(true),
                    _ => {}
                }

                assert_eq!(flow.await, 0, "{cause}, {size} bytes");
                receives(&mut events, 0..count).await;
                for member in [author, reader, stalled] {
                    member.kill();
                }
            }
        }
    });
}

#[test]
fn a_reader_just_above_the_least_rate_loses_nothing_although_it_downloads_from_several_members() {
    simulate(async |mut world| {
        let (author, machine, slow) = pair(&mut world).await;
        let _fast = [world.peer().await.meet(&author).await, world.peer().await.meet(&author).await];
        let mut events = slow.topic.subscribe();
        sleep(seconds(10.0)).await;

        machine.set_rate(60_000);
        publish(&author, 40, MB).await;
        sleep(seconds(600.0)).await;
        receives(&mut events, 0..40).await;
    });
}

#[test]
fn such_a_reader_loses_no_pushed_message_either() {
    simulate(async |mut world| {
        for size in [20_000, 100_000] {
            // With the least backlog, 8 MiB.
            let options = with_options("delivery.max_payload=128KiB");
            let author = world.peer().await.join_with(&Ticket::random(), options.clone()).await;
            let machine = Machine::new(&mut world);
            let slow = machine.start().await.meet(&author).await;
            let _fast = world.peer().await.meet_with(&author, options).await;
            let mut events = slow.topic.subscribe();
            sleep(seconds(10.0)).await;

            let count = (16 * MB / size) as u32;
            machine.set_rate(60_000);
            publish(&author, count, size).await;
            sleep(seconds(300.0)).await;
            receives(&mut events, 0..count).await;
        }
    });
}
