//! A slow member falls behind alone.

use dtt_core::{DeliveryConfig, Event, JoinOptions, SlowMembers, Ticket, generate_secret_key};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{script::*, world::*};

/// Bytes a second: of the slow link, and of the author.
const SLOW: u32 = 250_000;
const OFFERED: f64 = 640_000.0;

/// With the least window, 8 MiB.
fn mode(slow_members: SlowMembers) -> JoinOptions {
    with(DeliveryConfig::builder().max_payload(1 << 19).slow_members(slow_members))
}

#[derive(Debug)]
struct Outcome {
    /// Seconds by which the author, and any fast member, was behind the schedule at most.
    author_delay: f64,
    fast_delay: f64,
    /// Of the slow member.
    missed: u64,
    traffic_percent: u64,
}

/// One of so many members publishes for this long. If there is one, it is no neighbor of the slow member.
async fn run(world: &mut World, options: JoinOptions, fast: usize, size: usize, time: f64) -> Outcome {
    let mut members = vec![world.peer().await.join_with(&Ticket::random(), options.clone()).await];
    while members.len() < fast {
        members.push(world.peer().await.meet_with(&members[0], options.clone()).await);
    }
    let mut machine = Machine::new(world);
    machine.neighbors = 3;
    let slow = machine.start().await.meet(&members[0]).await;
    sleep(seconds(60.0)).await;
    machine.set_rate(SLOW);
    members.sort_by_key(|member| slow.topic.neighbors().contains(&member.id()));
    let (begin, count) = (Instant::now(), (time * OFFERED) as u32 / size as u32);
    let due = move |number: u32| begin + seconds(f64::from(number) * size as f64 / OFFERED);
    let author = members[0].call(move |topic| async move {
        let mut delay = 0f64;
        for number in 0..count {
            sleep_until(due(number)).await;
            topic.broadcast(numbered(number..number + 1, size).remove(0)).await.unwrap();
            delay = delay.max(due(number).elapsed().as_secs_f64());
        }
        delay
    });
    let read = move |topic: dtt_core::Topic| async move {
        let (mut events, mut next, mut delay, mut missed) = (topic.subscribe(), 0, 0f64, 0);
        while next < count {
            match next_delivery(&mut events).await {
                Event::Received(message) if number(&message) == next => {
                    (delay, next) = (delay.max(due(next).elapsed().as_secs_f64()), next + 1);
                }
                Event::Missed { first, count, .. } if first == next.into() => {
                    (missed, next) = (missed + count, next + count as u32)
                }
                other => panic!("{other:?} in place of {next}"),
            }
        }
        (delay, missed)
    };
    let (readers, slow_reader): (Vec<_>, _) = (members[1..].iter().map(|it| it.call(read)).collect(), slow.call(read));
    let (author_delay, mut fast_delay) = (author.await, 0f64);
    for reader in readers {
        let (delay, missed) = reader.await;
        assert_eq!(missed, 0);
        fast_delay = fast_delay.max(delay);
    }
    let (_, missed) = slow_reader.await;
    let traffic_percent = slow.peer.process.received_bytes() * 100 / ((u64::from(count) - missed) * size as u64);
    members.iter().chain([&slow]).for_each(Member::kill);
    let outcome = Outcome { author_delay, fast_delay, missed, traffic_percent };
    println!("{fast} members, {size} bytes: {outcome:?}");
    outcome
}

#[test]
fn nobody_waits_while_memory_retains_what_it_lacks() {
    simulate(async |mut world| {
        for (fast, size) in [(3, 3000), (3, 16_000), (5, 16_000), (3, 200_000)] {
            let it = run(&mut world, JoinOptions::default(), fast, size, 15.0).await;
            assert!(it.author_delay < 0.1 && it.fast_delay < 1.0 && it.missed == 0 && it.traffic_percent < 150);
        }
    });
}

#[test]
fn nobody_waits_while_a_log_retains_what_it_lacks() {
    simulate(async |mut world| {
        let log = dtt_core::LogConfig::builder().path(Some("/log".into())).build();
        let config =
            dtt_core::TopicConfig::builder().log(log).delivery(DeliveryConfig::builder().max_payload(1 << 19).build());
        for size in [60_000, 200_000] {
            let it = run(&mut world, JoinOptions::default().config(config.clone().build()), 2, size, 35.0).await;
            assert!(it.author_delay < 0.1 && it.fast_delay < 1.0 && it.missed == 0);
        }
    });
}

#[test]
fn beyond_that_the_author_waits_and_nothing_is_lost() {
    simulate(async |mut world| {
        for (fast, size) in [(2, 3900), (3, 16_000), (5, 16_000), (3, 200_000)] {
            let it = run(&mut world, mode(SlowMembers::Wait), fast, size, if fast == 5 { 60.0 } else { 30.0 }).await;
            assert!(it.author_delay > 5.0 && it.missed == 0);
        }
    });
}

#[test]
fn with_skip_it_is_told_what_it_has_missed() {
    simulate(async |mut world| {
        for size in [16_000, 200_000] {
            let it = run(&mut world, mode(SlowMembers::Skip), 3, size, 60.0).await;
            assert!(it.author_delay < 0.1 && it.fast_delay < 1.0 && it.missed > 0);
        }
    });
}

#[test]
fn an_author_whose_neighbors_are_all_slow_waits_even_with_skip() {
    simulate(async |mut world| {
        for size in [16_000, 200_000] {
            let it = run(&mut world, mode(SlowMembers::Skip), 1, size, 30.0).await;
            assert!(it.author_delay > 5.0 && it.missed == 0);
        }
    });
}

/// Gossip has skipped a part of the burst, and only the closing author retains that part.
#[test]
fn a_closing_author_waits_until_its_slow_neighbor_has_the_end_of_a_burst() {
    simulate(async |mut world| {
        for (count, rate) in [(700, 100_000), (680, 100_000), (700, SLOW)] {
            let mut machine = Machine::new(&mut world);
            machine.close_timeout = Some(seconds(120.0));
            let author = machine.start().await.join(&Ticket::random()).await;
            let machine = Machine::new(&mut world);
            let slow = machine.start().await.meet(&author).await;
            let fast = world.peer().await.meet_with(&author, with_options("delivery.log_size=0")).await;
            sleep(seconds(5.0)).await;
            machine.set_rate(rate);
            let mut events = slow.topic.subscribe();
            let reader = slow.peer.run(async move {
                for next in 0..count {
                    let event = next_delivery(&mut events).await;
                    assert!(matches!(&event, Event::Received(it) if number(it) == next), "{next}: {event:?}");
                }
            });
            author.publish(numbered(0..count, 3900)).await;
            author.close(false).await;
            author.close(true).await;
            // Otherwise the fast member's gossip would bring the rest.
            [author, fast].iter().for_each(Member::kill);
            reader.await;
            slow.kill();
        }
    });
}

/// The Haves overtake the gossip by minutes, and gossip skips the end of the burst.
#[test]
fn gossip_that_is_minutes_late_does_not_hide_the_messages_behind_it() {
    simulate(async |mut world| {
        for clock_offset in [0, 300] {
            let peer = world.peer_with(generate_secret_key(), clock_offset).await;
            let author = peer.join_with(&Ticket::random(), mode(SlowMembers::Skip)).await;
            let machine = Machine::new(&mut world);
            let slow = machine.start().await.meet(&author).await;
            let fast = world.peer().await.meet_with(&author, mode(SlowMembers::Skip)).await;
            sleep(seconds(5.0)).await;
            machine.set_rate(16_000);
            let mut events = slow.topic.subscribe();
            let reader = slow.peer.run(async move { receives(&mut events, 0..330).await });
            author.publish(numbered(0..330, 3900)).await;
            reader.await;
            [author, slow, fast].iter().for_each(Member::kill);
        }
    });
}

/// Each request has a stream of its own. If new streams could exceed the link's rate, they would stall the stream of gossip.
#[test]
fn many_short_streams_keep_to_the_rate_of_a_slow_link_and_stall_no_neighbor() {
    simulate(async |mut world| {
        let [reader] = world.swarm().await;
        let machine = Machine::new(&mut world);
        let slow = machine.start().await.meet(&reader).await;
        reader.serve(async |request| request.answer(Vec::new()).unwrap());
        machine.set_rate(32_000);
        let requests = async {
            for _ in 0..20 {
                let batch: Vec<_> = (0..32).map(|_| slow.ask(reader.id(), vec![0; 4_000])).collect();
                for response in batch {
                    response.await.unwrap();
                }
            }
        };
        // The contents take 80 s, of which 5 s may still be in the link's queue.
        assert_within(millis(requests).await, 75_000..90_000);
        let mut events = reader.topic.subscribe();
        for number in 0..2 {
            slow.publish(numbered(number..number + 1, 4)).await;
            assert_within(millis(receives(&mut events, number..number + 1)).await, 0..10_000);
        }
    });
}
