//! A phone that joins a team over its weak link. It ends up with one neighbor, and the others do not dial around that neighbor.

use dtt_core::{ErrorKind, Event, Events, SecretKey};
use tokio::time::{Instant, sleep, timeout_at};

use crate::{access::tamper, fleet::found_without_dht, machine::Nat, script::*, world::*};

const RATE: u32 = 8_000;
const PHOTO_BYTES: usize = 120_000;
/// The time of one copy of the photo.
const PHOTO_SECONDS: f64 = PHOTO_BYTES as f64 / RATE as f64;

#[derive(Debug, Clone, Copy)]
struct Shape {
    members: usize,
    keepers: usize,
    /// Everybody but the first keeper is behind it.
    nat: Option<Nat>,
}

const TWELVE: Shape = Shape { members: 12, keepers: 1, nat: None };

struct Team {
    machine: Machine,
    phone: Member,
    /// The keepers come first.
    others: Vec<Member>,
}

impl Team {
    async fn new(world: &mut World, shape: Shape, rate: u32) -> Self {
        let mut others = vec![Machine::new(world).found().await];
        while others.len() + 1 < shape.members {
            let peer = Machine::new(world).start().await;
            peer.process.set_nat(shape.nat);
            let options = if others.len() < shape.keepers { with_log() } else { Default::default() };
            others.push(peer.meet_with(&others[0], options).await);
        }
        sleep(seconds(30.0)).await;

        let machine = Machine::new(world);
        machine.set_weak_link(rate, 1.0);
        let peer = machine.start().await;
        peer.process.set_nat(shape.nat);
        let phone = peer.meet_with(&others[0], with_log()).await;
        Self { machine, phone, others }
    }

    /// Like [`Team::new`], when the phone has found out that its link is weak.
    async fn settled(world: &mut World) -> Self {
        let team = Self::new(world, TWELVE, RATE).await;
        sleep(seconds(20.0)).await;
        deliver_photo(&team.phone, &team.others).await;
        assert_eq!(team.phone.topic.neighbors().len(), 1);
        team
    }

    fn members(&self) -> impl Iterator<Item = &Member> {
        self.others.iter().chain([&self.phone])
    }

    /// Each member publishes a short text every 10 s.
    fn begin_chat(&self) {
        for (place, member) in self.members().enumerate() {
            drop(member.call(|topic| async move {
                sleep(seconds(0.5 * place as f64)).await;
                while topic.broadcast(vec![0; 200]).await.is_ok() {
                    sleep(seconds(10.0)).await;
                }
            }));
        }
    }

    fn end(self) {
        self.members().for_each(Member::kill);
    }
}

/// Returns the seconds until each reader has the photo.
async fn deliver_photo(author: &Member, readers: &[Member]) -> f64 {
    let subscriptions: Vec<Events> = readers.iter().map(|reader| reader.topic.subscribe()).collect();
    let begin = Instant::now();
    // A member does not fetch a payload that it has already, so each author's photo differs.
    let number = u32::from_le_bytes(*author.id().as_bytes().first_chunk().unwrap()) / 2;
    author.publish(numbered(number..number + 1, PHOTO_BYTES)).await;
    for mut events in subscriptions {
        receives_photo(&mut events, author).await;
    }
    begin.elapsed().as_secs_f64()
}

/// Nothing is lost before the photo.
async fn receives_photo(events: &mut Events, author: &Member) {
    loop {
        match next_delivery(events).await {
            Event::Received(message)
                if message.content.len() == PHOTO_BYTES
                    && message.origin.is_some_and(|it| it.author == author.id()) =>
            {
                return;
            }
            Event::Received(_) => {}
            lost => panic!("{lost:?}"),
        }
    }
}

#[test]
fn a_photo_crosses_a_weak_link_during_a_chat_in_a_large_team() {
    simulate(async |mut world| {
        let shapes = [
            TWELVE,
            Shape { keepers: 11, ..TWELVE },
            Shape { members: 20, ..TWELVE },
            Shape { members: 20, keepers: 1, nat: Some(Nat::KeepsPorts) },
            Shape { members: 20, keepers: 1, nat: Some(Nat::Symmetric) },
        ];
        for shape in shapes {
            let team = Team::new(&mut world, shape, RATE).await;
            team.begin_chat();
            sleep(seconds(20.0)).await;

            let upload = deliver_photo(&team.phone, &team.others).await;
            let download = deliver_photo(&team.others[1], std::slice::from_ref(&team.phone)).await;
            println!(
                "{shape:?}: {upload:.1} s up, {download:.1} s down, {} neighbors",
                team.phone.topic.neighbors().len()
            );
            assert!(upload.max(download) < 4.0 * PHOTO_SECONDS);
            team.end();
        }
    });
}

#[test]
fn nobody_dials_a_member_that_has_joined_over_a_weak_link() {
    simulate_seeds(1..4, async |mut world| {
        let team = Team::new(&mut world, TWELVE, RATE).await;
        let mut events = team.phone.topic.subscribe();
        let ends_at = Instant::now() + seconds(30.0);
        while let Ok(event) = timeout_at(ends_at, events.next()).await {
            assert!(!matches!(event, Some(Event::NeighborUp(peer)) if peer != team.others[0].id()));
        }
    });
}

/// Its first handshake is as slow as that of a weak member.
#[test]
fn a_far_member_with_a_fast_link_gets_its_neighbors_within_seconds() {
    simulate_seeds(1..4, async |mut world| {
        let team = Team::new(&mut world, TWELVE, 10_000_000).await;
        let machine = Machine::new(&mut world);
        machine.set_distance(seconds(0.15));
        let far = machine.start().await.meet_with(&team.others[0], Default::default()).await;
        sleep(seconds(4.0)).await;
        assert!(far.topic.neighbors().len() >= 3, "{}", far.topic.neighbors().len());
    });
}

#[test]
fn the_first_sync_of_a_far_member_with_a_fast_link_reaches_five_keepers_at_once() {
    simulate_seeds(1..4, async |mut world| {
        let team = Team::new(&mut world, Shape { keepers: 5, ..TWELVE }, 10_000_000).await;
        let machine = Machine::new(&mut world);
        machine.set_distance(seconds(0.15));
        let far = machine.start().await.join_with(&team.others[0].invitation(), with_log()).await;
        assert_within(millis(sync(&far)).await, 0..4000);
    });
}

#[test]
fn a_team_of_far_members_stays_together_when_the_member_in_their_ticket_dies() {
    simulate_seeds(1..4, async |mut world| {
        let (_, founder) = found_without_dht(&mut world).await;
        let mut members = Vec::new();
        for _ in 0..6 {
            let machine = Machine::new(&mut world);
            machine.set_distance(seconds(0.15));
            members.push(machine.start().await.meet(&founder).await);
        }
        sleep(seconds(20.0)).await;
        founder.kill();

        let took = deliver_photo(&members[0], &members[1..]).await;
        assert!(took < 15.0, "{took}");
    });
}

#[test]
fn weak_members_that_join_together_stay_together_when_the_member_in_their_ticket_dies() {
    simulate_seeds(1..4, async |mut world| {
        let (machine, founder) = found_without_dht(&mut world).await;
        machine.set_weak_link(2 * RATE, 1.0);
        let mut members = Vec::new();
        for _ in 0..4 {
            let machine = Machine::new(&mut world);
            machine.set_weak_link(2 * RATE, 1.0);
            members.push(machine.start().await.join(&founder.invitation()).await);
        }
        sleep(seconds(40.0)).await;
        founder.kill();

        let subscriptions: Vec<Events> = members[1..].iter().map(|member| member.topic.subscribe()).collect();
        members[0].publish(numbered(0..1, 200)).await;
        for mut events in subscriptions {
            assert_within(millis(receives(&mut events, 0..1)).await, 0..15_000);
        }
    });
}

/// Their first handshakes are slow too, and no DHT introduces them to each other.
#[test]
fn fast_members_that_join_through_a_weak_keeper_become_each_others_neighbors() {
    simulate_seeds(1..4, async |mut world| {
        let (machine, keeper) = found_without_dht(&mut world).await;
        machine.set_weak_link(RATE, 1.0);
        let mut members = Vec::new();
        for _ in 0..6 {
            members.push(world.peer().await.meet(&keeper).await);
            sleep(seconds(10.0)).await;
        }
        sleep(seconds(60.0)).await;

        let took = deliver_photo(&members[0], &members[1..]).await;
        assert!(took < 2.0, "{took}");
    });
}

/// The first readers that dial the phone find its link busy with the new neighbor.
#[test]
fn nobody_misses_the_backlog_of_a_weak_author_that_connects_anew() {
    simulate_seeds(1..5, async |mut world| {
        let team = Team::settled(&mut world).await;
        let subscriptions: Vec<Events> = team.others.iter().map(|member| member.topic.subscribe()).collect();
        team.phone.publish(numbered(1..41, 5000)).await;
        sleep(seconds(15.0)).await;
        team.phone.set_suspended(true).await;
        team.phone.set_suspended(false).await;
        for mut events in subscriptions {
            receives(&mut events, 1..41).await;
        }
    });
}

#[test]
fn nobody_misses_a_photo_whose_weak_author_has_an_outage_of_a_minute() {
    simulate_seeds(1..3, async |mut world| {
        let team = Team::settled(&mut world).await;
        let subscriptions: Vec<Events> = team.others.iter().map(|member| member.topic.subscribe()).collect();
        team.phone.publish(numbered(1..2, PHOTO_BYTES)).await;
        sleep(seconds(3.0)).await;
        team.machine.set_cut_off(true);
        sleep(seconds(60.0)).await;
        team.machine.set_cut_off(false);

        let returned_at = Instant::now();
        for mut events in subscriptions {
            receives_photo(&mut events, &team.phone).await;
        }
        println!("{:.1?} after the outage", returned_at.elapsed());
    });
}

#[test]
fn a_photo_is_missed_two_minutes_after_its_weak_author_has_died() {
    simulate(async |mut world| {
        let team = Team::settled(&mut world).await;
        let mut events = team.others[5].topic.subscribe();
        team.phone.publish(numbered(1..2, PHOTO_BYTES)).await;
        sleep(seconds(3.0)).await;
        team.phone.kill();

        let report = async { assert_missed(next_delivery(&mut events).await, team.phone.id(), 1..2) };
        assert_within(millis(report).await, 115_000..150_000);
    });
}

#[test]
fn requests_pass_in_both_directions_during_a_photo() {
    simulate(async |mut world| {
        for nat in [None, Some(Nat::KeepsPorts), Some(Nat::Symmetric)] {
            let team = Team::new(&mut world, Shape { members: 20, keepers: 1, nat }, RATE).await;
            team.members().for_each(|member| member.echo(seconds(0.0)));
            sleep(seconds(20.0)).await;
            team.phone.publish(numbered(0..1, PHOTO_BYTES)).await;
            sleep(seconds(2.0)).await;

            let outgoing = team.phone.ask(team.others[17].id(), vec![1; 100]);
            let incoming = team.others[18].ask(team.phone.id(), vec![2; 100]);
            assert_eq!(outgoing.await.unwrap(), [1; 100], "{nat:?}");
            assert_eq!(incoming.await.unwrap(), [2; 100], "{nat:?}");
            team.end();
        }
    });
}

#[test]
fn requests_that_wait_for_a_connection_share_their_dials() {
    simulate_seeds(1..5, async |mut world| {
        let shape = Shape { members: 4, keepers: 1, nat: Some(Nat::Symmetric) };
        let team = Team::new(&mut world, shape, RATE).await;
        team.members().for_each(|member| member.echo(seconds(0.0)));
        sleep(seconds(60.0)).await;
        team.phone.publish(numbered(0..1, PHOTO_BYTES)).await;
        sleep(seconds(2.0)).await;

        let requests = Vec::from_iter((0..40).map(|_| team.phone.ask(team.others[2].id(), vec![1; 8])));
        for response in requests {
            assert_eq!(response.await.unwrap(), [1; 8]);
        }
    });
}

/// A relay's connection can stall, and then shows no queue. A neighbor whose records are spoiled looks the same to presence.
#[test]
fn a_weak_caller_takes_nobody_for_absent_while_it_lacks_the_records_of_others() {
    const MEMBERS: u8 = 3;
    simulate(async |mut world| {
        for (are_records_held_up, expected) in [(false, ErrorKind::NotAMember), (true, ErrorKind::Timeout)] {
            let team = Team::settled(&mut world).await;
            for member in team.others.iter().filter(|_| are_records_held_up) {
                tamper(&member.peer, |place, _| (place.is_response && place.request == Some(MEMBERS)).then(Vec::new));
            }
            let unknown = SecretKey::generate().public();
            let request = team.phone.call(move |topic| async move { topic.request(unknown, "?", seconds(30.0)).await });
            assert_eq!(request.await.unwrap_err().kind(), expected);
        }
    });
}

/// In a small team, all members have fewer neighbors than they want.
#[test]
fn a_small_team_stops_joining_its_weak_member() {
    simulate_seeds(1..5, async |mut world| {
        let team = Team::new(&mut world, Shape { members: 4, keepers: 1, nat: None }, RATE).await;
        team.begin_chat();
        deliver_photo(&team.phone, &team.others).await;
        let mut events = team.phone.topic.subscribe();
        let settled_at = Instant::now() + seconds(120.0);
        while timeout_at(settled_at, events.next()).await.is_ok() {}

        // A member that has never been the phone's neighbor learns of the weak link by one join.
        let mut joined = Vec::new();
        let ends_at = Instant::now() + seconds(600.0);
        while let Ok(event) = timeout_at(ends_at, events.next()).await {
            if let Some(Event::NeighborUp(peer)) = event {
                assert!(!joined.contains(&peer), "a second join");
                joined.push(peer);
            }
        }
    });
}

#[test]
fn short_syncs_beside_five_keepers_add_up() {
    simulate(async |mut world| {
        for is_upload in [true, false] {
            let team = Team::new(&mut world, Shape { members: 6, keepers: 5, nat: None }, 10_000_000).await;
            assert!(sync(&team.phone).await);
            team.machine.set_cut_off(true);
            let author = if is_upload { &team.phone } else { &team.others[4] };
            author.publish(numbered(0..1, 300_000)).await;
            team.phone.set_suspended(true).await;
            sleep(seconds(12.0)).await;
            team.machine.set_weak_link(32_000, 1.0);
            team.machine.set_cut_off(false);

            let mut syncs = 0;
            while team.members().all(|member| member.id() == author.id() || member.topic.stats().received == 0)
                || (!is_upload && team.phone.topic.stats().received == 0)
            {
                assert!(syncs < 24, "upload: {is_upload}");
                let node = team.phone.peer.node.clone();
                let _ = team.phone.peer.run(async move { node.sync(seconds(3.0)).await }).await;
                sleep(seconds(2.0)).await;
                syncs += 1;
            }
            println!("upload: {is_upload}, {syncs} syncs");
            team.end();
        }
    });
}

#[test]
fn short_syncs_with_nothing_to_transfer_complete_beside_five_keepers() {
    simulate(async |mut world| {
        let team = Team::new(&mut world, Shape { members: 6, keepers: 5, nat: None }, 10_000_000).await;
        assert!(sync(&team.phone).await);
        team.phone.set_suspended(true).await;
        team.machine.set_weak_link(96_000, 1.0);

        for _ in 0..6 {
            sleep(seconds(60.0)).await;
            let node = team.phone.peer.node.clone();
            assert!(team.phone.peer.run(async move { node.sync(seconds(3.0)).await }).await.unwrap());
        }
    });
}

#[test]
fn dead_keepers_do_not_hold_up_the_sync_of_a_weak_member() {
    simulate(async |mut world| {
        let team = Team::new(&mut world, Shape { members: 10, keepers: 9, nat: None }, 2 * RATE).await;
        sleep(seconds(120.0)).await;
        deliver_photo(&team.phone, &team.others).await;
        team.others[..8].iter().for_each(Member::kill);

        let begin = Instant::now();
        post(&team.phone, "after").await;
        assert!(sync(&team.phone).await);
        assert!(begin.elapsed() < seconds(15.0), "{:?}", begin.elapsed());
    });
}

/// The member has left these keepers as neighbors, and still watches them on its old connections.
#[test]
fn dead_keepers_that_were_neighbors_do_not_hold_up_the_values_of_a_weak_member() {
    simulate_seeds(1..9, async |mut world| {
        let team = Team::new(&mut world, Shape { members: 8, keepers: 5, nat: None }, 10_000_000).await;
        sleep(seconds(10.0)).await;
        team.machine.set_weak_link(4 * RATE, 1.0);
        team.begin_chat();
        deliver_photo(&team.phone, &team.others).await;
        deliver_photo(&team.others[6], std::slice::from_ref(&team.phone)).await;
        team.others[..4].iter().for_each(Member::kill);

        let begin = Instant::now();
        team.phone.call(|topic| async move { topic.values("#", seconds(60.0)).await }).await.unwrap();
        println!("{:?}", begin.elapsed());
        assert!(begin.elapsed() < seconds(15.0));
    });
}

#[test]
fn a_photo_goes_on_and_is_confirmed_when_the_only_neighbor_dies() {
    simulate(async |mut world| {
        let team = Team::new(&mut world, Shape { keepers: 3, ..TWELVE }, RATE).await;
        sleep(seconds(20.0)).await;
        deliver_photo(&team.phone, &team.others).await;
        let [anchor] = Vec::from_iter(team.phone.topic.neighbors())[..] else {
            panic!("the phone has no single neighbor")
        };
        let (dying, living): (Vec<&Member>, Vec<&Member>) = team.others.iter().partition(|it| it.id() == anchor);

        let subscriptions: Vec<Events> = living.iter().map(|member| member.topic.subscribe()).collect();
        team.phone.publish(numbered(1..2, PHOTO_BYTES)).await;
        sleep(seconds(5.0)).await;
        dying[0].kill();
        let died_at = Instant::now();
        for mut events in subscriptions {
            receives_photo(&mut events, &team.phone).await;
        }
        // Rule 3 allows 15 s beside the transfer.
        assert!(died_at.elapsed() < seconds(15.0 + PHOTO_SECONDS), "{:?}", died_at.elapsed());

        let id = post(&team.phone, "after").await;
        assert_eq!(confirm(&team.phone, id, 1).await, Ok(()));
    });
}

#[test]
fn a_weak_member_that_closes_right_after_a_broadcast_delivers_it() {
    simulate(async |mut world| {
        let team = Team::settled(&mut world).await;
        let subscriptions: Vec<Events> = team.others.iter().map(|member| member.topic.subscribe()).collect();
        team.phone.publish(numbered(1..2, 2000)).await;
        team.phone.try_close(true).await.unwrap();
        for mut events in subscriptions {
            receives(&mut events, 1..2).await;
        }
    });
}

#[test]
fn a_member_gets_its_neighbors_back_when_its_link_recovers() {
    simulate(async |mut world| {
        let team = Team::settled(&mut world).await;
        team.machine.set_weak_link(10_000_000, 1.0);
        sleep(seconds(120.0)).await;
        assert!(team.phone.topic.neighbors().len() >= 3);
    });
}

#[test]
fn a_team_in_which_every_member_is_weak_stays_connected() {
    simulate(async |mut world| {
        let machines: Vec<Machine> = (0..8).map(|_| Machine::new(&mut world)).collect();
        machines.iter().for_each(|machine| machine.set_weak_link(2 * RATE, 1.0));
        let mut members = vec![machines[0].found().await];
        for machine in &machines[1..] {
            members.push(machine.start().await.meet_with(&members[0], Default::default()).await);
        }
        sleep(seconds(60.0)).await;

        for _ in 0..members.len() {
            members.rotate_left(1);
            deliver_photo(&members[0], &members[1..]).await;
        }
    });
}

#[test]
fn a_weak_keeper_confirms_the_messages_of_members_that_are_not_its_neighbors() {
    simulate(async |mut world| {
        let machine = Machine::new(&mut world);
        machine.set_weak_link(RATE, 1.0);
        let keeper = machine.found().await;
        let mut others = vec![world.peer().await.meet(&keeper).await];
        for _ in 0..8 {
            others.push(world.peer().await.meet(&others[0]).await);
        }
        sleep(seconds(30.0)).await;
        deliver_photo(&keeper, &others).await;

        for member in &others {
            let id = post(member, "hello").await;
            assert_eq!(confirm(member, id, 1).await, Ok(()));
        }
    });
}

/// Such a keeper sees a queue on each of its paths, as a weak member does.
#[test]
fn a_fast_keeper_keeps_its_weak_neighbors() {
    simulate(async |mut world| {
        let keeper = Machine::new(&mut world).found().await;
        let mut readers = Vec::new();
        for _ in 0..4 {
            let machine = Machine::new(&mut world);
            machine.set_weak_link(2 * RATE, 1.0);
            readers.push(machine.start().await.meet_with(&keeper, Default::default()).await);
        }
        sleep(seconds(30.0)).await;

        let took = deliver_photo(&keeper, &readers).await;
        assert!(took < PHOTO_SECONDS, "{took}");
        assert_eq!(keeper.topic.neighbors().len(), readers.len());
    });
}

#[test]
fn a_bulk_transfer_that_fills_a_fast_link_costs_no_neighbor() {
    simulate(async |mut world| {
        let team = Team::new(&mut world, TWELVE, 1_000_000).await;
        sleep(seconds(60.0)).await;
        let before = team.phone.topic.neighbors();

        let mut events = team.others[0].topic.subscribe();
        team.phone.publish(numbered(0..100, 300_000)).await;
        receives(&mut events, 0..100).await;
        assert!(before.len() >= 3);
        assert!(team.phone.topic.neighbors().len() >= before.len());
    });
}
