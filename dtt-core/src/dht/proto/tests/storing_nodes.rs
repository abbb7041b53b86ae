//! The nodes that a client remembers nearest to a slot.

use std::{collections::HashSet, net::SocketAddr};

use super::{Model, SECOND, SMALL, World, item};
use crate::dht::proto::{Output, Place, Urgency};

fn storers(world: &mut World, client: usize, place: &Place) -> HashSet<SocketAddr> {
    let slot = world.kad(client).slots.peek(&place.target()).expect("the slot is remembered");
    slot.storers[..slot.near].iter().map(|storer| storer.address).collect()
}

#[test]
fn a_keeper_that_is_late_once_stays_one() {
    let mut world = World::new(SMALL, 1);
    let (me, (place, _)) = (world.client([8, 8, 8, 8]), item(0, 1));
    for _ in 0..12 {
        world.read_now(me, &place);
        assert_eq!(storers(&mut world, me, &place).len(), 8);
        world.run(world.now + 60 * SECOND);
    }
}

#[test]
fn a_keeper_that_has_gone_is_given_up() {
    let mut world = World::new(SMALL, 1);
    let (me, (place, _)) = (world.client([8, 8, 8, 8]), item(0, 1));
    world.read_now(me, &place);
    let gone = storers(&mut world, me, &place).into_iter().min().unwrap();
    world.down.insert(gone);
    for _ in 0..2 {
        world.run(world.now + 60 * SECOND);
        world.read_now(me, &place);
    }
    assert!(!storers(&mut world, me, &place).contains(&gone));
}

#[test]
fn two_that_stored_at_different_nodes_find_each_other_with_the_next_look() {
    for seed in 0..5 {
        let mut world = World::new(Model { nodes: 2000, ..SMALL }, seed);
        let [one, two] = [[9, 9, 9, 9], [8, 8, 8, 8]].map(|ip| world.client(ip));
        let [(place, older), (_, newer)] = [item(0, 1), item(0, 2)];
        world.store_now(one, &newer).unwrap();
        // These are too slow for the other one's search, and answer soon after it.
        world.slow = storers(&mut world, one, &place);
        world.run(world.now + 10 * SECOND);
        world.store_now(two, &older).unwrap();
        assert!(storers(&mut world, two, &place).is_disjoint(&world.slow.clone()));
        world.slow.clear();
        world.run(world.now + 10 * SECOND);
        world.events(two);
        world.read(two, &place, Urgency::Rest);
        world.run(world.now + 2 * SECOND);
        let events = world.events(two);
        assert!(events.iter().any(|(_, event)| matches!(event, Output::Found(_, item) if *item == newer)), "{seed}");
    }
}

#[test]
fn a_store_tells_of_the_item_that_it_replaces() {
    let mut world = World::new(SMALL, 1);
    let [one, two] = [[9, 9, 9, 9], [8, 8, 8, 8]].map(|ip| world.client(ip));
    let [(_, replaced), (_, own)] = [item(0, 1), item(0, 2)];
    world.store_now(one, &replaced).unwrap();
    let job = world.store(two, &own, Urgency::Lonely);
    world.run(world.now + 10 * SECOND);
    let found = |(_, event)| if let Output::Found(of, item) = event { Some((of, item)) } else { None };
    assert_eq!(world.events(two).into_iter().filter_map(found).collect::<Vec<_>>(), [(job, replaced)]);
}
