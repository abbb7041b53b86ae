//! The client in a DHT like the public one, with counted packets.

mod bootstrap;
mod external_address;
mod nodes;
mod packets;
mod storing_nodes;
mod world;

use std::{
    collections::{HashMap, HashSet},
    net::SocketAddr,
    time::Duration,
};

use ed25519_dalek::{Signer, SigningKey};

use self::{nodes::Model, world::World};
use super::{
    Effort, Id, Item, Output, Place, Urgency,
    budget::{Budget, RoundTrips, Share, Verdict},
};
use crate::dht::fault::DhtFault;

const SECOND: Duration = Duration::from_secs(1);
/// A private DHT.
const SMALL: Model = Model { nodes: 200, fit: 1.0, dead: 0.0, no_items: 0.0, limited: 1.0 };

fn item(key: usize, seq: i64) -> (Place, Item) {
    let key = SigningKey::from_bytes(&std::array::from_fn(|at| (key as u64).to_le_bytes()[at % 8] ^ at as u8));
    let value = format!("value {seq}").into_bytes();
    let signed = [format!("3:seqi{seq}e1:v{}:", value.len()).as_bytes(), &value].concat();
    let (signature, key) = (key.sign(&signed).to_bytes(), key.verifying_key().to_bytes());
    (Place { key, salt: Vec::new() }, Item { key, seq, value: value.into(), signature })
}

/// The most packets of any span: to one node, and to all.
fn most(sent: &[(Duration, SocketAddr)], span: Duration) -> usize {
    let from = |at: usize| sent[at..].iter().take_while(|(time, _)| *time < sent[at].0 + span).count();
    (0..sent.len()).map(from).max().unwrap_or(0)
}

fn busiest(sent: &[(Duration, SocketAddr)], span: Duration) -> usize {
    let mut nodes: HashMap<SocketAddr, Vec<(Duration, SocketAddr)>> = HashMap::new();
    sent.iter().for_each(|packet| nodes.entry(packet.1).or_default().push(*packet));
    nodes.values().map(|sent| most(sent, span)).max().unwrap_or(0)
}

fn addresses(sent: &[(Duration, SocketAddr)], span: Duration) -> usize {
    let from = |at: usize| sent[at..].iter().take_while(move |(time, _)| *time < sent[at].0 + span);
    let step = (sent.len() / 50).max(1);
    (0..sent.len()).step_by(step).map(|at| from(at).map(|(_, to)| to).collect::<HashSet<_>>().len()).max().unwrap_or(0)
}

/// Searches while some of the nodes that have answered before are silent, and returns each diagnosis on the way.
fn faults_while_silent(every_nth: usize, delay: Duration) -> Vec<DhtFault> {
    let mut world = World::new(SMALL, 1);
    let client = world.client([9, 9, 9, 9]);
    let mut faults = Vec::new();
    for round in 0..20 {
        for topic in 0..4 {
            if round >= 5 && topic == 0 {
                let known = world.kad(client).nodes();
                world.down.extend(known.into_iter().step_by(every_nth));
            }
            world.read(client, &item(topic, 1).0, Urgency::Rest);
        }
        world.run(world.now + delay);
        world.down.clear();
        for _ in 0..10 {
            world.run(world.now + SECOND);
            let now = world.now;
            faults.extend(DhtFault::of(&world.kad(client).outcomes(now)));
        }
    }
    faults
}

#[test]
fn a_link_that_stalls_is_not_taken_for_a_ban() {
    let stalls = faults_while_silent(1, 4 * SECOND);
    assert!(stalls.iter().all(|fault| *fault == DhtFault::Unreachable), "{stalls:?}");
    assert!(faults_while_silent(2, 10 * SECOND).contains(&DhtFault::Blocked));
}

#[test]
fn a_first_search_takes_few_packets_and_the_next_one_fewer() {
    let (mut first, mut again, mut found, mut took) = (Vec::new(), Vec::new(), 0, Vec::new());
    let mut world = World::new(Model::PUBLIC, 1);
    let writer = world.client([9, 9, 9, 9]);
    for topic in 0..40 {
        let (place, item) = item(topic, 1);
        assert!(world.store_now(writer, &item).unwrap() >= 4);
        world.run(world.now + 60 * SECOND);
        // A new process, and its first search of all.
        let (reader, begin) = (world.client([8, 8, 8, topic as u8]), world.now);
        let (packets, is_found) = world.read_now(reader, &place);
        took.push(world.now - begin);
        first.push(packets);
        found += usize::from(is_found);
        world.run(world.now + 60 * SECOND);
        let (packets, is_found) = world.read_now(reader, &place);
        again.push(packets);
        found += usize::from(is_found);
    }
    first.sort_unstable();
    again.sort_unstable();
    took.sort_unstable();
    println!("first: {first:?} packets, half within {:?}; again: {again:?}", took[20]);
    assert!(first[36] <= 40 && again[36] <= 12, "nine of ten searches stay within the bounds");
    assert_eq!(found, 80, "each search finds the item");
}

/// How long a topic without neighbors rests after a round of lookups.
fn pause(round: usize) -> Duration {
    Duration::from_millis([187, 750, 3000, 12_000, 48_000].get(round).copied().unwrap_or(60_000))
}

/// Topics as the tracker looks for them while nobody is there, or somebody on each.
fn open_topics(model: Model, seed: u64, topics: usize, stored: bool, seconds: u32) -> (World, usize, Vec<Duration>) {
    let mut world = World::new(model, seed);
    let slots: Vec<_> = (0..topics).map(|topic| [item(topic, 1), item(topics + topic, 1)]).collect();
    if stored {
        // Whoever is there has looked for others, too.
        let other = world.client([9, 9, 9, 9]);
        for [slot, before] in &slots {
            world.read(other, &slot.0, Urgency::First);
            world.read(other, &before.0, Urgency::Rest);
            world.store(other, &slot.1, Urgency::Lonely);
        }
        world.run(world.now + 30 * SECOND);
    }
    let begin = world.now;
    let me = world.client([8, 8, 8, 8]);
    let (mut lookups, mut found) = (HashMap::new(), HashMap::new());
    let mut due: Vec<(Duration, usize, usize)> = (0..topics).map(|topic| (begin, topic, 0)).collect();
    while world.now < begin + seconds * SECOND {
        let now = world.now;
        for (_, topic, round) in due.extract_if(.., |(at, ..)| *at <= now) {
            let [slot, before] = &slots[topic];
            let urgency = if round == 0 { Urgency::First } else { Urgency::Rest };
            lookups.insert(world.read(me, &slot.0, urgency), (topic, Some(round)));
            if round % 2 == 1 {
                lookups.insert(world.read(me, &before.0, Urgency::Rest), (topic, None));
            }
            if round == usize::from(stored) {
                world.store(me, &slot.1, Urgency::Lonely);
            }
        }
        let next = due.iter().map(|(at, ..)| *at).min().unwrap_or(Duration::MAX);
        world.step(next.min(begin + seconds * SECOND));
        for (at, event) in world.events(me) {
            match event {
                // Whoever has found somebody stops looking.
                Output::Found(number, _) if stored => {
                    let Some((topic, _)) = lookups.get(&number).copied() else { continue };
                    found.insert(topic, at - begin);
                    lookups.extract_if(|_, (of, _)| *of == topic).for_each(|(number, _)| world.cancel(me, number));
                }
                Output::Searched(number, _) => {
                    let Some((topic, Some(round))) = lookups.remove(&number) else { continue };
                    due.push((at + pause(round), topic, round + 1));
                }
                _ => {}
            }
        }
    }
    let mut found: Vec<Duration> = found.into_values().collect();
    found.sort_unstable();
    (world, me, found)
}

#[test]
fn a_hundred_topics_at_once_overload_nobody() {
    let (world, me, _) = open_topics(Model::PUBLIC, 7, 100, false, 60);
    let sent = world.sent(me);
    let (busiest, most, addresses) = (busiest(sent, 10 * SECOND), most(sent, SECOND), addresses(sent, 30 * SECOND));
    println!(
        "{} packets; to one node in 10 s: {busiest}; in a second: {most}; addresses in 30 s: {addresses}",
        sent.len()
    );
    assert!(busiest <= 20 && most <= 400 && addresses <= 1500);
    assert!(world.nodes.blocked.is_empty());
}

#[test]
fn a_hundred_topics_at_once_are_all_found() {
    // Each node of a small DHT keeps many of the slots.
    for (name, model, seed) in [("public", Model::PUBLIC, 7), ("small", SMALL, 7), ("small", SMALL, 8)] {
        let (world, me, found) = open_topics(model, seed, 100, true, 30);
        let (half, all) = (found[found.len() / 2], found[found.len() - 1]);
        println!("{name} DHT: {} found, half after {half:?}, all after {all:?}", found.len());
        println!("{} packets, {} of them dropped", world.sent(me).len(), world.nodes.dropped);
        assert!(found.len() == 100 && all <= 10 * SECOND);
        assert!(world.nodes.blocked.is_empty());
    }
}

#[test]
fn fifty_readers_behind_one_address_burden_no_node() {
    let mut world = World::new(Model::PUBLIC, 11);
    let (place, item) = item(0, 1);
    let author = world.client([9, 9, 9, 9]);
    world.store_now(author, &item).unwrap();
    for _ in 0..50 {
        let reader = world.client([8, 8, 8, 8]);
        world.meet(reader);
        world.run(world.now + SECOND / 20);
        world.read(reader, &place, Urgency::First);
        world.run(world.now + SECOND / 20);
    }
    world.run(world.now + 10 * SECOND);
    let mut sent: Vec<_> = (1..=50).flat_map(|reader| world.sent(reader).to_vec()).collect();
    sent.sort_unstable();
    let is_found = |reader: &usize| world.events(*reader).iter().any(|(_, event)| matches!(event, Output::Found(..)));
    assert_eq!((1..=50).filter(is_found).count(), 50);
    println!("{} packets; to one node in 10 s: {}", sent.len(), busiest(&sent, 10 * SECOND));
    assert!(world.nodes.blocked.is_empty());
}

#[test]
fn short_looks_burden_no_node_and_find_what_is_there() {
    let mut world = World::new(Model::PUBLIC, 11);
    let (mut sent, (empty, _)) = (Vec::new(), item(0, 1));
    for _ in 0..50 {
        let reader = world.client([8, 8, 8, 8]);
        world.meet(reader);
        world.run(world.now + SECOND / 20);
        world.look(reader, &empty, Urgency::First, Effort::Little);
        world.run(world.now + SECOND / 20);
    }
    world.run(world.now + 10 * SECOND);
    (0..50).for_each(|reader| sent.extend_from_slice(world.sent(reader)));
    sent.sort_unstable();
    println!("{} packets; to one node in 10 s: {}", sent.len(), busiest(&sent, 10 * SECOND));
    assert!(world.nodes.blocked.is_empty());

    let (author, mut found) = (world.client([9, 9, 9, 9]), 0);
    for topic in 1..=100 {
        let (place, item) = item(topic, 1);
        world.store_now(author, &item).unwrap();
        let reader = world.client([7, 7, 7, topic as u8]);
        world.meet(reader);
        world.run(world.now + 2 * SECOND);
        world.look(reader, &place, Urgency::First, Effort::Little);
        world.run(world.now + 10 * SECOND);
        found += usize::from(world.events(reader).iter().any(|(_, event)| matches!(event, Output::Found(..))));
    }
    println!("{found} of 100 are found");
    assert!(found >= 98);
}

#[test]
fn a_search_that_spares_nodes_says_how_long_it_waits_and_ends() {
    let mut world = World::new(SMALL, 7);
    let me = world.client([8, 8, 8, 8]);
    let searches: HashSet<u64> = (0..400).map(|key| world.read(me, &item(key, 1).0, Urgency::Rest)).collect();
    world.run(300 * SECOND);
    let (mut waits, mut ended) = (HashSet::new(), HashSet::new());
    for (_, event) in world.events(me) {
        match event {
            Output::Waits(number, pause) => {
                assert!(pause <= 10 * SECOND, "{pause:?}");
                waits.insert(number);
            }
            Output::Searched(number, _) => drop(ended.insert(number)),
            _ => {}
        }
    }
    assert!(!waits.is_empty() && ended == searches, "{} waited, {} ended", waits.len(), ended.len());
}

#[test]
fn what_a_node_may_still_get_is_for_what_is_more_urgent() {
    let (mut budget, node) = (Budget::default(), SocketAddr::from(([10, 0, 0, 1], 6881)));
    let shares = [Share::Rest, Share::Store, Share::Urgent, Share::UrgentStore];
    let mut got = Vec::new();
    for share in shares {
        while budget.verdict(&node, share, SECOND) == Verdict::Now {
            budget.sent(node, SECOND);
            got.push(share);
        }
    }
    assert_eq!(shares.map(|share| got.iter().filter(|other| **other == share).count()), [10, 2, 3, 3]);
    for share in shares {
        let free = budget.free(&node, share);
        assert_eq!(free, 11 * SECOND);
        assert_eq!(budget.verdict(&node, share, free), Verdict::Now);
    }
}

#[test]
fn where_answers_come_soon_a_silent_node_holds_up_less() {
    let [least, most] = [50, 200].map(Duration::from_millis);
    let usual = |answers: &[u64]| {
        let mut round_trips = RoundTrips::default();
        answers.iter().for_each(|ms| round_trips.add(Duration::from_millis(*ms)));
        round_trips.usual(most)
    };
    assert_eq!(usual(&[]), most);
    assert!((least..least * 3 / 2).contains(&usual(&[55; 20])));
    assert_eq!(usual(&[1; 20]), least);
    assert_eq!(usual(&[30, 190, 50, 180, 40, 170]), most, "some nodes take long");
}

#[test]
fn a_few_slow_nodes_stretch_no_time_out() {
    let mut round_trips = RoundTrips::default();
    [100, 3900, 100].repeat(10).into_iter().for_each(|ms| round_trips.add(Duration::from_millis(ms)));
    assert_eq!((round_trips.usual(SECOND / 5), round_trips.query_timeout(SECOND)), (SECOND / 5, SECOND));
}

/// What a lookup of a topic without neighbors is for.
enum Look {
    /// The present slot, in this round.
    Round(usize),
    /// Another slot.
    Beside,
    /// A slot that has just begun, in which a record is to be stored.
    Anew,
}

/// When each record was stored that belongs to the next slots, if topics are opened so long before these begin.
fn slots_begin(world: &mut World, topics: usize, before: Duration, until: Duration) -> Vec<Duration> {
    let me = world.client([9, 9, 9, 9]);
    let (mut looks, mut stores, mut stored) = (HashMap::new(), HashMap::new(), HashMap::new());
    let mut rounds: Vec<(Duration, usize, usize)> = (0..topics).map(|topic| (Duration::ZERO, topic, 0)).collect();
    // Each topic has its turn within five seconds.
    let turn = |topic: usize| before + 5 * SECOND / topics as u32 * (topic * 37 % topics) as u32;
    let mut turns: Vec<(Duration, usize)> = (0..topics).map(|topic| (turn(topic), topic)).collect();
    while world.now < before + until {
        let now = world.now;
        let slot = if now >= before { NEXT } else { NEXT - 1 };
        let mut look = |topic: usize, slot: usize, look: Look| {
            let urgency = if matches!(look, Look::Round(0) | Look::Anew) { Urgency::First } else { Urgency::Rest };
            looks.insert(world.read(me, &item(topic + slot * topics, 1).0, urgency), (topic, slot, look));
        };
        for (_, topic, round) in rounds.extract_if(.., |(at, ..)| *at <= now) {
            look(topic, slot, Look::Round(round));
            let beside = [Some(slot - 1), Some(slot - 2), None, Some(slot + 1)].get(round).copied().flatten();
            beside.into_iter().for_each(|beside| look(topic, beside, Look::Beside));
        }
        turns.extract_if(.., |(at, _)| *at <= now).for_each(|(_, topic)| look(topic, slot, Look::Anew));
        let next = rounds.iter().map(|(at, ..)| *at).chain(turns.iter().map(|(at, _)| *at)).min();
        world.step(next.unwrap_or(Duration::MAX).min(before + until));
        for (at, event) in world.events(me) {
            match event {
                Output::Searched(number, _) => {
                    let Some((topic, slot, look)) = looks.remove(&number) else { continue };
                    if let Look::Round(round) = look {
                        rounds.push((at + pause(round), topic, round + 1));
                    }
                    if matches!(look, Look::Round(0) | Look::Anew) {
                        let item = item(topic + slot * topics, 1).1;
                        stores.insert(world.store(me, &item, Urgency::Lonely), (topic, slot));
                    }
                }
                Output::Stored(number, _) => {
                    if let Some((topic, NEXT)) = stores.get(&number) {
                        stored.insert(*topic, at - before);
                    }
                }
                _ => {}
            }
        }
    }
    stored.into_values().collect()
}

/// The number of the slots that begin.
const NEXT: usize = 4;

#[test]
fn a_hundred_topics_are_found_soon_after_their_slots_change() {
    let mut world = World::new(Model { nodes: 130, ..SMALL }, 5);
    let stored = slots_begin(&mut world, 100, 5 * SECOND, 20 * SECOND);
    println!("{} records stored, the last after {:?}", stored.len(), stored.iter().max());
    assert_eq!(stored.len(), 100);
    let newcomer = world.client([8, 8, 8, 8]);
    for topic in 0..100 {
        world.read(newcomer, &item(topic + NEXT * 100, 1).0, Urgency::First);
    }
    world.run(world.now + 5 * SECOND);
    let found = |(_, event)| if let Output::Found(number, _) = event { Some(number) } else { None };
    assert_eq!(world.events(newcomer).into_iter().filter_map(found).collect::<HashSet<u64>>().len(), 100);
}
