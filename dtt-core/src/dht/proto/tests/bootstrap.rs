//! Entering the DHT by routers that know no items or are down, and over slow links.

use std::{net::SocketAddr, time::Duration};

use super::{Model, SECOND, SMALL, Urgency, World, busiest, item};
use crate::dht::proto::Output;

/// A smaller DHT is made sooner.
const PUBLIC: Model = Model { nodes: 10_000, ..Model::PUBLIC };

/// A client whose only entry ignores `get`, as Transmission and aria2 do.
fn client_of_bep5_entry(world: &mut World, ip: [u8; 4]) -> usize {
    let (client, entry) = (world.client(ip), world.nodes.entries()[0]);
    world.bep5_only.insert(entry);
    world.kad(client).enter_by(vec![entry]);
    client
}

#[test]
fn a_node_that_knows_no_items_does_as_an_entry() {
    let mut world = World::new(PUBLIC, 1);
    for pair in 0..10 {
        let (place, item) = item(pair.into(), 1);
        let writer = client_of_bep5_entry(&mut world, [9, 9, 9, pair]);
        assert!(world.store_now(writer, &item).is_ok_and(|nodes| nodes >= 4));
        let (reader, begin) = (client_of_bep5_entry(&mut world, [8, 8, 8, pair]), world.now);
        let (packets, is_found) = world.read_now(reader, &place);
        assert!(is_found && packets <= 40, "{packets} packets");
        assert!(world.now - begin < 2 * SECOND, "{:?}", world.now - begin);
    }
}

#[test]
fn a_hundred_topics_enter_by_one_node_that_knows_no_items() {
    let mut world = World::new(PUBLIC, 2);
    let me = client_of_bep5_entry(&mut world, [8, 8, 8, 8]);
    (0..100).for_each(|topic| _ = world.read(me, &item(topic, 1).0, Urgency::First));
    // Full searches of this many topics need more different nodes than half a minute allows.
    world.run(40 * SECOND);
    let is_answered = |(_, event): &(_, Output)| matches!(event, Output::Searched(_, answers) if *answers >= 8);
    assert_eq!(world.events(me).into_iter().filter(is_answered).count(), 100);
    assert!(busiest(world.sent(me), 10 * SECOND) <= 18);
}

/// A DHT with an item, a client that has read it, and one that only recalls the nodes of that one. Both enter by the same routers.
fn with_routers(seed: u64) -> (World, Vec<SocketAddr>, [usize; 2]) {
    let mut world = World::new(PUBLIC, seed);
    let [writer, old, new] = [[9, 9, 9, 9], [8, 8, 8, 8], [7, 7, 7, 7]].map(|ip| world.client(ip));
    let routers = world.nodes.entries();
    [old, new].into_iter().for_each(|client| world.kad(client).enter_by(routers.clone()));
    let (place, item) = item(0, 1);
    world.store_now(writer, &item).unwrap();
    assert!(world.read_now(old, &place).1);
    world.run(world.now + 10 * SECOND);
    let nodes = world.kad(old).nodes();
    world.kad(new).recall(nodes);
    (world, routers, [old, new])
}

#[test]
fn doubted_nodes_are_the_way_in_while_the_routers_are_down() {
    let (mut world, routers, clients) = with_routers(3);
    world.down.extend(routers);
    for client in clients {
        for _ in 0..3 {
            world.kad(client).doubt();
            assert!(world.kad(client).knows_others() && world.read_now(client, &item(0, 1).0).1);
            world.run(world.now + 15 * SECOND);
        }
    }
}

#[test]
fn doubted_nodes_are_not_asked_while_the_routers_lead_to_others() {
    let (mut world, _, [_, client]) = with_routers(3);
    let doubted: Vec<_> = (1..=20).map(|node| SocketAddr::from(([5, 5, 5, node], 6881))).collect();
    world.kad(client).recall(doubted.clone());
    world.kad(client).doubt();
    assert!(world.read_now(client, &item(0, 1).0).1);
    assert!(world.sent(client).iter().all(|(_, to)| !doubted.contains(to)));
}

#[test]
fn nodes_outlive_an_outage_after_which_the_routers_are_down() {
    let (mut world, routers, [client, _]) = with_routers(4);
    let asked: Vec<_> = world.sent(client).iter().map(|(_, to)| *to).collect();
    world.down.extend(routers.iter().chain(&asked));
    while !world.kad(client).nodes().is_empty() {
        assert!(!world.read_now(client, &item(0, 1).0).1);
        world.run(world.now + 10 * SECOND);
    }
    world.down.retain(|node| routers.contains(node));
    assert!(world.read_now(client, &item(0, 1).0).1);
}

#[test]
fn a_small_dht_does_not_wait_for_a_former_node_in_every_search() {
    let mut world = World::new(Model { nodes: 3, ..SMALL }, 1);
    let (me, former) = (world.client([8, 8, 8, 8]), SocketAddr::from(([5, 5, 5, 5], 6881)));
    world.kad(me).recall(vec![former]);
    world.kad(me).doubt();
    for topic in 0..5 {
        world.read_now(me, &item(topic, 1).0);
        world.run(world.now + 10 * SECOND);
    }
    assert_eq!(world.sent(me).iter().filter(|(_, to)| *to == former).count(), 1);
}

#[test]
fn time_outs_follow_a_slow_link() {
    for delay in [600, 1000, 2500].map(Duration::from_millis) {
        let (mut world, mut packets) = (World::new(PUBLIC, 5), Vec::new());
        world.delay = delay;
        for pair in 0..10 {
            let (place, item) = item(pair.into(), 1);
            let [writer, reader] = [[9, 9, 9, pair], [8, 8, 8, pair]].map(|ip| world.client(ip));
            // The first answers tell how slow the link is.
            [writer, reader].into_iter().for_each(|client| world.meet(client));
            world.run(world.now + 3 * SECOND);
            assert!(world.store_now(writer, &item).is_ok_and(|nodes| nodes >= 4), "{delay:?}");
            let (sent, is_found) = world.read_now(reader, &place);
            assert!(is_found, "{delay:?}");
            packets.push(sent);
        }
        println!("{delay:?} more: {packets:?} packets");
        assert!(packets.iter().all(|packets| *packets <= 40));
    }
}

#[test]
fn a_link_that_becomes_slow_is_noticed() {
    let (mut world, _, [client, _]) = with_routers(6);
    world.delay = 2 * SECOND;
    world.read_now(client, &item(0, 1).0);
    world.run(world.now + 3 * SECOND);
    assert!(world.read_now(client, &item(0, 1).0).1);
}
