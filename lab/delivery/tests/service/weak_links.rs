//! A phone whose connections share one weak link. Its team has a keeper and four readers on fast links.

use dtt_core::{Events, JoinOptions, Ticket};
use tokio::time::{Instant, sleep};

use crate::{
    machine::lock,
    script::*,
    values::{set, values},
    world::*,
};

struct Team {
    machine: Machine,
    phone: Member,
    /// The first one is the keeper.
    others: Vec<Member>,
}

impl Team {
    async fn new(world: &mut World, readers: usize, rate: u32, queue: f64) -> Self {
        let mut others = vec![Machine::new(world).found().await];
        for _ in 0..readers {
            others.push(world.peer().await.meet(&others[0]).await);
        }
        let machine = Machine::new(world);
        let phone = machine.meet(&others[0]).await;
        let addresses: Vec<_> = others.iter().map(|member| member.peer.node.addr()).collect();
        phone.call(|topic| async move { topic.join_peers(addresses).await.unwrap() }).await;
        sleep(seconds(30.0)).await;

        machine.set_weak_link(rate, queue);
        Self { machine, phone, others }
    }

    fn end(self) {
        self.others.iter().chain([&self.phone]).for_each(Member::kill);
    }
}

/// Returns the seconds until each reader has all messages. No reader is told of a loss.
async fn deliver(author: &Member, readers: &[Member], count: u32, size: usize) -> f64 {
    let subscriptions: Vec<Events> = readers.iter().map(|reader| reader.topic.subscribe()).collect();
    let begin = Instant::now();
    author.publish(numbered(0..count, size)).await;
    for mut events in subscriptions {
        receives_slowly(&mut events, count).await;
    }
    begin.elapsed().as_secs_f64()
}

async fn receives_slowly(events: &mut Events, count: u32) {
    for expected in 0..count {
        match next_delivery(events).await {
            dtt_core::Event::Received(message) => assert_eq!(number(&message), expected),
            lost => panic!("{lost:?}"),
        }
    }
}

/// The time is at most that of one copy and a half, and what finding the congestion and emptying the queue take.
#[track_caller]
fn assert_one_copy(took: f64, rate: u32, bytes: usize, queue: f64) {
    let one_copy = bytes as f64 / f64::from(rate);
    println!("{bytes} bytes at {rate} a second with a queue of {queue} s: {took:.1} s, one copy {one_copy:.1} s");
    assert!(took < 1.5 * one_copy + 2.0 + 2.0 * queue);
}

#[test]
fn one_copy_crosses_a_weak_uplink() {
    simulate(async |mut world| {
        let cases = [(8_000, 1, 120_000), (16_000, 1, 500_000), (64_000, 8, 100_000), (16_000, 100, 1000)];
        for (rate, count, size) in cases {
            let team = Team::new(&mut world, 4, rate, 1.0).await;
            let took = deliver(&team.phone, &team.others, count, size).await;
            assert_one_copy(took, rate, count as usize * size, 1.0);
            team.end();
        }
    });
}

#[test]
fn one_copy_crosses_a_weak_downlink() {
    simulate(async |mut world| {
        for (rate, count, size) in [(8_000, 3, 60_000), (64_000, 1, 1_000_000), (16_000, 100, 1000)] {
            let team = Team::new(&mut world, 4, rate, 1.0).await;
            let took = deliver(&team.others[4], std::slice::from_ref(&team.phone), count, size).await;
            assert_one_copy(took, rate, count as usize * size, 1.0);
            team.end();
        }
    });
}

#[test]
fn nobody_is_told_of_a_loss_behind_a_deep_queue_or_in_a_larger_team() {
    simulate(async |mut world| {
        for (readers, queue, count, size) in [(4, 4.0, 1, 120_000), (8, 4.0, 1, 200_000), (8, 0.1, 1, 60_000)] {
            let team = Team::new(&mut world, readers, 8_000, queue).await;
            deliver(&team.phone, &team.others, count, size).await;
            team.end();
        }
    });
}

#[test]
fn what_a_phone_has_published_offline_crosses_its_uplink_once() {
    simulate(async |mut world| {
        let team = Team::new(&mut world, 4, 32_000, 1.0).await;
        let subscriptions: Vec<Events> = team.others.iter().map(|reader| reader.topic.subscribe()).collect();
        team.machine.set_cut_off(true);
        sleep(seconds(40.0)).await;
        team.phone.publish(numbered(0..10, 100_000)).await;
        sleep(seconds(5.0)).await;

        let (before, _) = team.machine.weak_traffic();
        team.machine.set_cut_off(false);
        for mut events in subscriptions {
            receives_slowly(&mut events, 10).await;
        }
        assert_within((team.machine.weak_traffic().0 - before) as u128, 1_000_000..1_500_000);
    });
}

/// Each reader has a link of its own, so the readers must not take turns.
#[test]
fn a_fast_author_serves_weak_readers_side_by_side() {
    simulate(async |mut world| {
        for (count, size) in [(4, 100_000), (100, 1000), (1, 500_000)] {
            let author = Machine::new(&mut world).found().await;
            let machines: Vec<Machine> = (0..5).map(|_| Machine::new(&mut world)).collect();
            let mut readers = Vec::new();
            for machine in &machines {
                readers.push(machine.start().await.meet(&author).await);
            }
            sleep(seconds(30.0)).await;
            machines.iter().for_each(|machine| machine.set_weak_link(32_000, 1.0));

            let took = deliver(&author, &readers, count, size).await;
            assert_one_copy(took, 32_000, count as usize * size, 1.0);
            readers.iter().chain([&author]).for_each(Member::kill);
        }
    });
}

#[test]
fn the_others_get_a_message_although_the_member_that_fetches_it_dies() {
    simulate(async |mut world| {
        let team = Team::new(&mut world, 4, 16_000, 1.0).await;
        let keeper = team.others[0].clone();
        tokio::spawn(async move {
            sleep(seconds(5.0)).await;
            keeper.kill();
        });
        let took = deliver(&team.phone, &team.others[1..], 1, 120_000).await;
        assert_within(took as u128, 7..25);
    });
}

#[test]
fn the_others_are_told_of_the_loss_if_the_author_dies_in_the_middle() {
    simulate(async |mut world| {
        for readers in [3, 8] {
            let team = Team::new(&mut world, readers, 16_000, 1.0).await;
            let subscriptions: Vec<Events> = team.others.iter().map(|reader| reader.topic.subscribe()).collect();
            team.phone.publish(numbered(0..2, 300_000)).await;
            sleep(seconds(6.0)).await;
            team.phone.kill();

            // The readers need up to a minute to notice the death, and then wait two minutes for a weak author.
            let killed_at = Instant::now();
            for mut events in subscriptions.into_iter().skip(1) {
                assert!(matches!(next_delivery(&mut events).await, dtt_core::Event::Missed { .. }));
            }
            assert_within(killed_at.elapsed().as_millis(), 115_000..180_000);
            team.end();
        }
    });
}

#[test]
fn a_reader_that_is_slower_than_the_author_holds_nobody_up() {
    simulate(async |mut world| {
        let keeper_machine = Machine::new(&mut world);
        let keeper = keeper_machine.found().await;
        let machine = Machine::new(&mut world);
        let phone = machine.start().await.meet(&keeper).await;
        let reader = world.peer().await.meet(&phone).await;
        sleep(seconds(30.0)).await;
        keeper_machine.set_weak_link(2_000, 1.0);
        machine.set_weak_link(64_000, 1.0);

        let took = deliver(&phone, &[reader], 5, 100_000).await;
        assert_one_copy(took, 64_000, 500_000, 1.0);
    });
}

#[test]
fn large_requests_that_share_a_weak_link_are_answered() {
    simulate(async |mut world| {
        for (rate, count, size) in [(32_000, 4, 300_000), (8_000, 32, 20_000)] {
            let team = Team::new(&mut world, 0, rate, 1.0).await;
            team.others[0].echo(seconds(0.0));
            let keeper = team.others[0].id();
            let ask =
                |_| team.phone.call(move |it| async move { it.request(keeper, vec![7; size], seconds(600.0)).await });
            for response in Vec::from_iter((0..count).map(ask)) {
                assert_eq!(response.await.unwrap().len(), size);
            }
            team.end();
        }
    });
}

/// Each of the 256 requests gets a packet only every 40 s.
#[test]
fn a_weak_member_answers_the_requests_of_many_members_at_once() {
    simulate(async |mut world| {
        let team = Team::new(&mut world, 7, 8_000, 1.0).await;
        team.phone.echo(seconds(0.0));
        let phone = team.phone.id();
        let ask = |caller: &Member| {
            caller.call(move |it| async move { it.request(phone, vec![7; 3000], seconds(600.0)).await })
        };
        let callers = team.others.iter().flat_map(|caller| [caller; 32]);
        for response in Vec::from_iter(callers.map(ask)) {
            assert_eq!(response.await.unwrap().len(), 3000);
        }
    });
}

/// An idle connection has measured no queue. So to the caller, the first seconds of the photo look like the other member's death.
#[test]
fn a_request_outlasts_a_deep_queue_that_fills_at_once() {
    simulate(async |mut world| {
        let mut failed = Vec::new();
        for [uploads, downloads] in [[true, false], [false, true], [true, true]] {
            for (delay, phone_calls) in [0.0, 0.5, 1.5, 3.0].into_iter().flat_map(|it| [(it, false), (it, true)]) {
                let team = Team::new(&mut world, 3, 8_000, 4.0).await;
                for (author, _) in [(&team.phone, uploads), (&team.others[0], downloads)].iter().filter(|it| it.1) {
                    author.publish(numbered(0..1, 120_000)).await;
                }
                sleep(seconds(delay)).await;

                let mut calls = Vec::new();
                for other in &team.others {
                    let (caller, target) = if phone_calls { (&team.phone, other) } else { (other, &team.phone) };
                    target.echo(seconds(2.0));
                    let target = target.id();
                    calls.push(caller.call(move |it| async move { it.request(target, "hi", seconds(600.0)).await }));
                }
                for call in calls {
                    failed.extend(call.await.err().map(|error| (uploads, downloads, delay, phone_calls, error.kind())));
                }
                team.end();
            }
        }
        assert_eq!(failed, []);
    });
}

/// The connection to the dead keeper stays open for the request, since the phone's link is full. No other call may wait for that.
#[test]
fn an_open_request_to_a_dead_keeper_delays_no_lookup() {
    simulate(async |mut world| {
        let mut took = Vec::new();
        for has_request in [false, true] {
            let mut team = Team::new(&mut world, 1, 32_000, 0.5).await;
            let second_keeper = Machine::new(&mut world).meet(&team.others[1]).await;
            team.others.push(second_keeper);
            sleep(seconds(30.0)).await;
            team.others[0].echo(seconds(100.0));
            team.others[1].echo(seconds(0.0));

            let ask = |peer, size| {
                team.phone.call(move |it| async move { it.request(peer, vec![7; size], seconds(99.0)).await })
            };
            let _upload = ask(team.others[1].id(), 1_000_000);
            let _open = has_request.then(|| ask(team.others[0].id(), 1));
            sleep(seconds(3.0)).await;
            team.others[0].kill();

            let lookup = team.phone.call(|topic| async move { topic.values("#", seconds(60.0)).await.unwrap() });
            took.push(millis(lookup).await);
            team.end();
        }
        println!("{took:?}");
        assert_within(took[1], 0..took[0] + 1000);
    });
}

/// Without a request, the phone dials the keeper again and waits for that dial. The connection that a request keeps open gets as long.
#[test]
fn a_lookup_right_after_an_outage_hears_the_keeper_although_a_request_is_open() {
    simulate(async |mut world| {
        for (has_request, tenths) in [false, true].into_iter().flat_map(|it| (38..50).map(move |tenths| (it, tenths))) {
            let machine = Machine::new(&mut world);
            let keeper = machine.found().await;
            set(&keeper, "door", "open").await.unwrap();
            let other = world.peer().await.meet(&keeper).await;
            let phone = world.peer().await.meet(&keeper).await;
            keeper.echo(seconds(100.0));
            sleep(seconds(6.0)).await;
            assert_eq!(values(&phone).await.unwrap(), "door=open");

            let _open = has_request.then(|| phone.ask(keeper.id(), vec![]));
            sleep(seconds(1.0)).await;
            machine.set_cut_off(true);
            set(&keeper, "door", "locked").await.unwrap();
            post(&phone, "unheard").await;
            sleep(seconds(f64::from(tenths) / 10.0)).await;
            machine.set_cut_off(false);

            assert_eq!(values(&phone).await.unwrap(), "door=locked", "{has_request}, {tenths}");
            [keeper, other, phone].iter().for_each(Member::kill);
        }
    });
}

#[derive(Debug, Clone, Copy)]
enum Interruption {
    Outage,
    Pause,
    Suspension,
}

/// What a new connection costs in one direction.
const CONNECTION_BYTES: usize = 22_000;

/// About 90 kB have come at the interruption. Only unfinished pieces, what was in the queue, and the new handshakes may come twice.
#[test]
fn an_interrupted_download_goes_on_where_it_stopped() {
    simulate(async |mut world| {
        for case in [(true, 1, 120_000), (false, 1, 120_000), (true, 3, 200_000)] {
            let undisturbed = bytes_of_download(&mut world, case, None).await;
            for interruption in [Interruption::Outage, Interruption::Pause, Interruption::Suspension] {
                let received = bytes_of_download(&mut world, case, Some(interruption)).await;
                println!("{interruption:?}, {case:?}: {received} bytes in place of {undisturbed}");
                assert!(received < undisturbed + 55_000 + CONNECTION_BYTES);
            }
        }
    });
}

/// What crosses a phone's downlink until the phone has all messages. The unanswered dials during the interruption do not count.
async fn bytes_of_download(
    world: &mut World,
    (has_log, count, size): (bool, u32, usize),
    interruption: Option<Interruption>,
) -> usize {
    let keeper = Machine::new(world).found().await;
    let machine = Machine::new(world);
    let options = if has_log { with_log() } else { JoinOptions::default() };
    let phone = machine.start().await.meet_with(&keeper, options).await;
    sleep(seconds(30.0)).await;
    machine.set_weak_link(8_000, 1.0);

    let mut events = phone.topic.subscribe();
    keeper.publish(numbered(0..count, size)).await;
    sleep(seconds(12.0)).await;
    let (_, before) = machine.weak_traffic();
    if let Some(interruption) = interruption {
        interrupt(&machine, &phone, interruption).await;
    }
    let (_, after) = machine.weak_traffic();
    receives_slowly(&mut events, count).await;

    [keeper, phone].iter().for_each(Member::kill);
    machine.weak_traffic().1 - (after - before)
}

async fn interrupt(machine: &Machine, phone: &Member, interruption: Interruption) {
    let node = phone.peer.node.clone();
    match interruption {
        Interruption::Outage => machine.set_cut_off(true),
        Interruption::Pause => phone.set_paused(true).await,
        Interruption::Suspension => phone.peer.run(async move { node.suspend().await }).await,
    }
    sleep(seconds(20.0)).await;
    match interruption {
        Interruption::Outage => machine.set_cut_off(false),
        Interruption::Pause | Interruption::Suspension => phone.set_paused(false).await,
    }
}

/// Each run is a new process, as under a system's scheduler of background work.
#[test]
fn short_runs_that_end_in_the_middle_of_a_download_add_up() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        keeper.publish(numbered(0..1, 500_000)).await;
        let machine = Machine::new(&mut world);
        machine.set_weak_link(16_000, 1.0);

        for _ in 0..5 {
            let phone = machine.meet(&keeper).await;
            sleep(seconds(10.0)).await;
            phone.exit().await;
        }
        assert_eq!(machine.durable(&keeper.ticket()).await, [0]);
    });
}

/// Each sync could carry five pieces, but not if the team's requests share the link.
#[test]
fn short_syncs_of_a_suspended_phone_add_up_in_both_directions() {
    simulate(async |mut world| {
        for is_upload in [false, true] {
            let team = Team::new(&mut world, 2, 32_000, 1.0).await;
            let (author, reader) =
                if is_upload { (&team.phone, &team.others[0]) } else { (&team.others[1], &team.phone) };
            let received = || reader.topic.stats().received;
            author.publish(numbered(0..1, 256_000)).await;
            sleep(seconds(0.3)).await;
            let node = team.phone.peer.node.clone();
            team.phone.peer.run(async move { node.suspend().await }).await;

            for _ in 0..9 {
                let node = team.phone.peer.node.clone();
                let _ = team.phone.peer.run(async move { node.sync(seconds(3.0)).await }).await;
                sleep(seconds(2.0)).await;
            }
            assert_eq!(received(), 1, "upload: {is_upload}");
            team.end();
        }
    });
}

#[test]
fn two_members_without_a_dht_talk_again_right_after_a_short_outage() {
    simulate(async |mut world| {
        for outage in [13.0, 16.0, 19.0, 22.0, 25.0, 28.0] {
            let machine = Machine::new(&mut world);
            machine.network.disturb_dht();
            let ann = machine.start().await.join(&Ticket::random()).await;
            let bob = world.peer().await.meet(&ann).await;
            sleep(seconds(10.0)).await;

            let mut events = bob.topic.subscribe();
            machine.set_cut_off(true);
            for number in 0..outage as u32 {
                ann.publish(numbered(number..number + 1, 4)).await;
                bob.publish(numbered(number..number + 1, 4)).await;
                sleep(seconds(1.0)).await;
            }
            machine.set_cut_off(false);
            assert_within(millis(receives(&mut events, 0..1)).await, 0..2000);
            [ann, bob].iter().for_each(Member::kill);
        }
    });
}

/// Several downloads wait when one ends. If a later one began first, its requests would be canceled with their bytes on the way.
#[test]
fn a_series_of_photos_crosses_an_ordinary_mobile_link_once() {
    simulate(async |mut world| {
        for rate in [200_000, 100_000, 32_000] {
            let author = world.peer().await.join(&Ticket::random()).await;
            let machine = Machine::new(&mut world);
            let phone = machine.start().await.meet_with(&author, JoinOptions::default()).await;
            sleep(seconds(30.0)).await;

            machine.set_weak_link(rate, 1.0);
            let took = deliver(&author, &[phone], 20, 150_000).await;
            assert_one_copy(took, rate, 3_000_000, 1.0);
            assert_within(machine.weak_traffic().1 as u128, 3_000_000..3_600_000);
        }
    });
}

/// A download of several seconds saves its pieces on the way.
#[test]
fn a_slow_disk_delays_no_photo_for_a_subscriber_without_a_cursor() {
    simulate(async |mut world| {
        let mut took = Vec::new();
        for is_slow in [false, true] {
            let team = Team::new(&mut world, 0, 64_000, 1.0).await;
            lock(&team.machine.disk).is_slow = is_slow;
            took.push(deliver(&team.others[0], std::slice::from_ref(&team.phone), 1, 200_000).await);
            team.end();
        }
        assert!(took[1] < took[0] + 0.2, "{took:?}");
    });
}
