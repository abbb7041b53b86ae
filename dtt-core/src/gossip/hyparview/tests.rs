use std::time::Duration;

use iroh_gossip::proto::Command;

use super::*;
use crate::gossip::timers;

/// Nodes on a network without latency, with a manual clock.
struct World {
    nodes: Vec<Swarm<u32>>,
    now: Instant,
}

impl World {
    fn new(nodes: u32) -> Self {
        let mut world = Self { nodes: Vec::new(), now: Instant::now() };
        (0..nodes).for_each(|_| world.start());
        world
    }

    fn start(&mut self) {
        let id = self.nodes.len() as u32;
        let seed = std::array::from_fn(|at| id.to_le_bytes()[at % 4]);
        self.nodes.push(Swarm::new(id, PeerData::default(), Config::default(), seed));
    }

    fn join(&mut self, who: u32, whom: u32) {
        self.happen(vec![(who, InEvent::Command(Command::Join(vec![whom])))]);
    }

    fn happen(&mut self, mut events: Vec<(u32, InEvent<u32>)>) {
        while let Some((at, event)) = events.pop() {
            for output in self.nodes[at as usize].handle(event, self.now) {
                if let OutEvent::SendMessage(to, message) = output {
                    events.insert(0, (to, InEvent::RecvMessage(at, message)));
                }
            }
        }
    }

    fn neighbors(&self, of: u32) -> Vec<u32> {
        self.nodes[of as usize].neighbors.iter().map(|neighbor| neighbor.peer).collect()
    }
}

#[test]
fn whom_this_module_draws_is_who_goes() {
    for index in 0..5 {
        let mut world = World::new(7);
        (1..6).for_each(|peer| world.join(peer, 0));
        let before = world.neighbors(0);
        assert_eq!(before.len(), 5);
        world.nodes[0].set_silent(&before[index], true);
        // The outputs are not delivered, since they would trigger further requests.
        for output in world.nodes[6].handle(InEvent::Command(Command::Join(vec![0])), world.now) {
            if let OutEvent::SendMessage(to, message) = output {
                world.nodes[to as usize].handle(InEvent::RecvMessage(6, message), world.now);
            }
        }
        let after = world.neighbors(0);
        assert!(after.contains(&6) && after.len() == 5, "{after:?}");
        assert!(!after.contains(&before[index]), "{index}: {before:?} {after:?}");
    }
}

#[test]
fn newcomers_take_the_places_of_newcomers() {
    let mut world = World::new(6);
    (1..6).for_each(|peer| world.join(peer, 0));
    world.now += timers::NEWCOMER_AGE;
    for newcomer in 6..300 {
        world.start();
        world.join(newcomer, 0);
        world.now += Duration::from_millis(50);
        let stay = world.neighbors(0).iter().filter(|peer| **peer < 6).count();
        assert!(stay >= 5 - NEWCOMER_SLOTS, "{newcomer}: {:?}", world.neighbors(0));
    }
}

#[test]
fn neighbors_that_are_lost_are_replaced() {
    let mut world = World::new(40);
    (1..40).for_each(|peer| world.join(peer, peer / 2));
    world.now += timers::NEIGHBOR_HANDSHAKE;
    // Each node loses a neighbor, and later another one.
    for one in (0..40).chain(0..40) {
        let Some(other) = world.neighbors(one).first().copied() else { continue };
        world.happen(vec![(one, InEvent::PeerDisconnected(other)), (other, InEvent::PeerDisconnected(one))]);
        world.now += timers::NEIGHBOR_HANDSHAKE;
    }
    let slots: usize = (0..40).map(|node| world.neighbors(node).len()).sum();
    assert!(slots >= 150, "40 nodes have {slots} neighbors");
}

#[test]
fn nobody_waits_for_an_answer_that_was_given() {
    let mut world = World::new(8);
    (1..8).for_each(|peer| world.join(peer, peer / 2));
    // Some are lost, and are back at once.
    for one in 0..8 {
        let Some(other) = world.neighbors(one).first().copied() else { continue };
        world.happen(vec![(one, InEvent::PeerDisconnected(other)), (other, InEvent::PeerDisconnected(one))]);
        world.join(one, other);
    }
    world.now += timers::NEIGHBOR_HANDSHAKE;
    for node in &mut world.nodes {
        node.forget_old_requests(world.now);
        let state = format!("{:?}", node.state);
        assert!(state.contains("pending_neighbor_requests: {}"), "{state}");
    }
}

#[test]
fn who_has_lost_most_neighbors_finds_room_where_there_is_none() {
    let mut world = World::new(200);
    (1..200).for_each(|peer| world.join(peer, peer / 2));
    world.now += timers::NEIGHBOR_HANDSHAKE;
    let mut alone = 0;
    for node in 0..200 {
        for lost in world.neighbors(node).into_iter().skip(1) {
            world.happen(vec![(node, InEvent::PeerDisconnected(lost)), (lost, InEvent::PeerDisconnected(node))]);
        }
        alone += u32::from(world.neighbors(node).len() <= 2);
    }
    // A few of the last ones know nobody else.
    assert!(alone < 10, "{alone} of 200 nodes have hardly any neighbor");
}

#[test]
fn neighbors_that_greet_each_other_again_soon_stop() {
    let mut world = World::new(2);
    world.join(1, 0);
    for _ in 0..20 {
        let mut messages = 0;
        let mut events = vec![(1, InEvent::Command(Command::Join(vec![0])))];
        while let Some((at, event)) = events.pop() {
            // A round trip takes longer than it takes to be neighbors.
            world.now += Duration::from_millis(100);
            for output in world.nodes[at as usize].handle(event, world.now) {
                if let OutEvent::SendMessage(to, message) = output {
                    events.insert(0, (to, InEvent::RecvMessage(at, message)));
                    messages += 1;
                }
            }
            assert!(messages < 10, "they never stop");
        }
        assert_eq!(world.neighbors(0), [1]);
        assert_eq!(world.neighbors(1), [0]);
    }
}

#[test]
fn a_crowd_that_joins_one_node_at_once_soon_agrees() {
    let mut world = World::new(30);
    let mut under_way: Vec<_> = (1..30).map(|peer| (peer, InEvent::Command(Command::Join(vec![0])))).collect();
    let (begin, mut messages) = (world.now, 0);
    while !under_way.is_empty() {
        world.now += Duration::from_millis(50);
        for (at, event) in std::mem::take(&mut under_way) {
            for output in world.nodes[at as usize].handle(event, world.now) {
                if let OutEvent::SendMessage(to, message) = output {
                    under_way.push((to, InEvent::RecvMessage(at, message)));
                    messages += 1;
                }
            }
        }
        assert!(world.now - begin < 2 * timers::NEIGHBOR_HANDSHAKE, "{messages} messages so far");
    }
    assert!(messages < 30 * 200, "{messages} messages");
    for node in 0..30 {
        assert!(!world.neighbors(node).is_empty(), "{node} is isolated");
    }
}

/// The limit on repeated `Neighbor` messages does not apply here, since a round trip takes longer than `NEIGHBOR_HANDSHAKE`.
#[test]
fn a_crowd_behind_a_congested_link_stops_replacing_its_neighbors() {
    let mut world = World::new(16);
    let mut under_way: Vec<_> = (1..16).map(|peer| (peer, InEvent::Command(Command::Join(vec![0])))).collect();
    for hop in 0..200 {
        world.now += timers::NEIGHBOR_HANDSHAKE;
        for (at, event) in std::mem::take(&mut under_way) {
            for output in world.nodes[at as usize].handle(event, world.now) {
                match output {
                    OutEvent::SendMessage(to, message) => under_way.push((to, InEvent::RecvMessage(at, message))),
                    OutEvent::EmitEvent(Event::NeighborDown(peer)) => assert!(hop < 100, "{at} loses {peer}"),
                    _ => {}
                }
            }
        }
    }
    for node in 0..16 {
        assert!(!world.neighbors(node).is_empty(), "{node} is isolated");
    }
}

/// Node 0 has room for two of the three others. Without node 0, each of those has only two neighbors.
fn three_around_a_small_node() -> World {
    let mut world = World::new(4);
    let mut config = Config::default();
    config.membership.active_view_capacity = 2;
    world.nodes[0] = Swarm::new(0, PeerData::default(), config, [0; 32]);
    [(2, 1), (3, 2), (1, 0), (2, 0), (3, 0)].into_iter().for_each(|(who, whom)| world.join(who, whom));
    world
}

/// The node that is no neighbor of node 0 gets a list of peers, as after a shuffle. Returns that node.
fn remind_outsider(world: &mut World) -> u32 {
    world.now += timers::NEIGHBOR_HANDSHAKE.max(timers::PEER_LIST_WINDOW);
    let outsider = (1..4).find(|node| !world.neighbors(0).contains(node)).unwrap();
    let list = SwarmMessage::ShuffleReply { peers: vec![(0, None)] }.encode().unwrap();
    world.happen(vec![(outsider, InEvent::RecvMessage(world.neighbors(outsider)[0], list))]);
    outsider
}

#[test]
fn nodes_with_few_neighbors_stop_displacing_each_other_at_a_full_node() {
    let mut world = three_around_a_small_node();
    remind_outsider(&mut world);
    let since = |world: &World| Vec::from_iter(world.nodes[0].neighbors.iter().map(|it| (it.peer, it.since)));
    let settled = since(&world);
    for _ in 0..10 {
        remind_outsider(&mut world);
        assert_eq!(since(&world), settled);
    }
}

#[test]
fn an_evicted_node_that_loses_another_neighbor_is_urgent_again() {
    let mut world = three_around_a_small_node();
    remind_outsider(&mut world);
    let outsider = remind_outsider(&mut world);
    world.now += timers::NEIGHBOR_HANDSHAKE;
    let lost = world.neighbors(outsider)[0];
    let outputs = world.nodes[outsider as usize].handle(InEvent::PeerDisconnected(lost), world.now);
    let is_urgent = |it: &OutEvent<u32>| match it {
        OutEvent::SendMessage(0, it) => {
            matches!(SwarmMessage::decode(it), Some(SwarmMessage::Neighbor { priority: Priority::High, .. }))
        }
        _ => false,
    };
    assert!(outputs.iter().any(is_urgent), "{outputs:?}");
}

/// Each accepts the request of the one before it, and so has no room for the answer of the one after it.
#[test]
fn nodes_that_ask_in_a_circle_for_their_last_slot_come_to_rest() {
    let mut world = World::new(3);
    let mut under_way = Vec::new();
    for id in 0..3 {
        let mut config = Config::default();
        config.membership.active_view_capacity = 3;
        let mut node = Swarm::new(id, PeerData::default(), config, [id as u8; 32]);
        for stable in [10, 11] {
            let request = SwarmMessage::Neighbor { priority: Priority::High, data: None };
            node.handle(InEvent::RecvMessage(stable, request.encode().unwrap()), world.now);
        }
        world.nodes[id as usize] = node;
        let list = SwarmMessage::ShuffleReply { peers: vec![((id + 1) % 3, None)] };
        under_way.push((id, InEvent::RecvMessage(10, list.encode().unwrap())));
    }
    let (begin, mut refusals) = (world.now, 0);
    while !under_way.is_empty() {
        assert!(world.now - begin < Duration::from_secs(1), "they never stop");
        world.now += Duration::from_millis(10);
        for (at, event) in std::mem::take(&mut under_way) {
            for output in world.nodes[at as usize].handle(event, world.now) {
                if let OutEvent::SendMessage(to @ 0..3, message) = output {
                    refusals += usize::from(message.is_disconnect());
                    under_way.push((to, InEvent::RecvMessage(at, message)));
                }
            }
        }
    }
    assert!(refusals >= 3, "the requests did not cross");
    for id in 0..3 {
        let neighbors = world.neighbors(id);
        assert!(neighbors.contains(&10) && neighbors.contains(&11), "{id}: {neighbors:?}");
        assert!(neighbors.iter().all(|other| *other >= 10 || world.neighbors(*other).contains(&id)));
    }
}
