//! Entering the DHT by routers that know no items or are down, and over slow links.

use super::{Model, SECOND, Urgency, World, busiest, item};
use crate::kad::Output;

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
