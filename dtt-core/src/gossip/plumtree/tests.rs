use std::collections::BTreeMap;

use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::*;
use crate::{
    gossip::timers,
    wire::v2::{Detached, Head},
};

const HOP: Duration = Duration::from_millis(50);

/// An envelope of this author, with a payload of this many bytes behind it.
fn content(author: usize, number: u64, payload: usize) -> Bytes {
    let (head, payload) = (Head { number, detached: payload > 0, ..Head::default() }, vec![7; payload]);
    let envelope = Envelope::claim(&[author as u8; 32], &head, &Detached::of(&payload).0.to_bytes());
    [&envelope[..], &payload].concat().into()
}

/// Nodes on links that keep the order, take [`HOP`] and up to 5 ms more, and carry a message each `spacing`. A push takes `push_time` longer.
struct World {
    nodes: Vec<Plumtree<usize>>,
    now: Duration,
    rng: StdRng,
    spacing: Duration,
    push_time: Duration,
    under_way: BTreeMap<(Duration, usize), (usize, usize, Message)>,
    last: BTreeMap<(usize, usize), Duration>,
    sent: Vec<(usize, usize, Message)>,
    delivered: Vec<(usize, Duration, Bytes)>,
}

impl World {
    fn new(are_v2: &[bool], links: &[(usize, usize)]) -> Self {
        let nodes = are_v2.iter().map(|is_v2| Plumtree::new(*is_v2, 4096)).collect();
        let (now, spacing, rng) = (Duration::ZERO, Duration::ZERO, StdRng::seed_from_u64(1));
        let (under_way, last) = (BTreeMap::new(), BTreeMap::new());
        let mut world = Self {
            nodes,
            now,
            rng,
            spacing,
            push_time: spacing,
            under_way,
            last,
            sent: Vec::new(),
            delivered: Vec::new(),
        };
        (0..are_v2.len()).for_each(|at| world.step(at, |node, _, out| node.set_max_push(MAX_PUSH, out)));
        for (one, other) in links.iter().flat_map(|(one, other)| [(*one, *other), (*other, *one)]) {
            world.step(one, |node, _, out| node.neighbor_up(other, out));
        }
        world.run(4 * HOP);
        world
    }

    /// Twelve nodes with four neighbors each, of which the first `old` know the shared tree alone. No path has more than three hops.
    fn dozen(old: usize) -> Self {
        let links: Vec<_> = (0..12).flat_map(|at| [(at, (at + 1) % 12), (at, (at + 3) % 12)]).collect();
        Self::new(&(0..12).map(|at| at >= old).collect::<Vec<_>>(), &links)
    }

    fn step(&mut self, at: usize, call: impl FnOnce(&mut Plumtree<usize>, Duration, &mut Vec<Output<usize>>)) {
        let mut out = Vec::new();
        call(&mut self.nodes[at], self.now, &mut out);
        for output in out {
            match output {
                Output::Deliver(_, gossip) => self.delivered.push((at, self.now, gossip.content)),
                Output::Send(to, message) => {
                    let last = self.last.entry((at, to)).or_default();
                    let earliest = self.now + HOP + Duration::from_micros(self.rng.random_range(0..5000));
                    *last = earliest.max(*last + self.spacing);
                    *last += self.push_time * u32::from(matches!(message, Message::Push(_)));
                    self.under_way.insert((*last, self.sent.len()), (at, to, message.clone()));
                    self.sent.push((at, to, message));
                }
            }
        }
    }

    fn publish(&mut self, at: usize, content: Bytes) {
        self.step(at, |node, now, out| node.broadcast(now, content, out));
    }

    fn run(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            let timers = self.nodes.iter().enumerate().filter_map(|(at, node)| Some((node.next_deadline()?, Some(at))));
            let next = timers.chain(self.under_way.keys().next().map(|(time, _)| (*time, None))).min();
            let Some((time, timer)) = next.filter(|(time, _)| *time <= end) else { break };
            self.now = self.now.max(time);
            if let Some(at) = timer {
                self.step(at, Plumtree::handle_timeout);
            } else if let Some((_, (from, to, message))) = self.under_way.pop_first() {
                self.step(to, |node, now, out| node.receive(now, from, message, out));
            }
        }
        self.now = end;
    }

    fn count(&self, kind: fn(&Message) -> bool) -> usize {
        self.sent.iter().filter(|(.., message)| kind(message)).count()
    }

    /// Everybody publishes at once. Returns how long the last delivery took.
    fn round(&mut self, number: u64) -> Duration {
        let begin = self.now;
        self.sent.clear();
        self.delivered.clear();
        (0..12).for_each(|author| self.publish(author, content(author, number, 0)));
        self.run(100 * HOP);
        let mut distinct: Vec<_> = self.delivered.iter().map(|(at, _, content)| (at, content)).collect();
        distinct.sort();
        distinct.dedup();
        assert_eq!((self.delivered.len(), distinct.len()), (12 * 11, 12 * 11), "round {number}");
        self.delivered.last().unwrap().1 - begin
    }
}

#[test]
fn authors_that_publish_at_once_each_get_a_tree_of_the_quickest_paths() {
    let mut world = World::dozen(0);
    world.round(0);
    for number in 1..10 {
        assert!(world.round(number) < 4 * HOP);
        assert_eq!(world.count(|it| matches!(it, Message::Gossip(_))), 12 * 11, "no duplicate");
        assert_eq!(world.count(|it| matches!(it, Message::Graft(..))), 0);
    }
}

#[test]
fn older_nodes_get_everything_in_messages_that_they_know() {
    for old in [1, 5, 12] {
        let mut world = World::dozen(old);
        for number in 0..5 {
            world.round(number);
            world.publish(11, content(11, 100 + number, if old < 12 { 9000 } else { 0 }));
            world.run(100 * HOP);
            let is_new =
                |it: &Message| matches!(it, Message::Capabilities(_) | Message::PruneAuthor(_) | Message::Push(_));
            assert!(world.sent.iter().all(|(_, to, message)| *to >= old || !is_new(message)));
            assert_eq!(world.delivered.len(), 13 * 11);
        }
    }
}

#[test]
fn trees_heal_when_links_are_lost() {
    let mut world = World::dozen(0);
    world.round(0);
    for at in 0..11 {
        world.nodes[at].neighbor_down((at + 3) % 12);
        world.nodes[(at + 3) % 12].neighbor_down(at);
        world.round(1 + at as u64);
    }
    (20..25).for_each(|number| _ = world.round(number));
    assert_eq!(world.count(|it| matches!(it, Message::Gossip(_))), 12 * 11);
}

#[test]
fn an_author_whose_eager_neighbors_have_gone_sends_its_message_whole() {
    let mut world = World::new(&[true, true], &[(0, 1)]);
    world.publish(0, content(0, 0, 0));
    world.step(0, |node, now, out| node.receive(now, 1, Message::PruneAuthor([0; 8]), out));

    world.sent.clear();
    world.publish(0, content(0, 1, 0));
    assert_eq!(world.count(|message| matches!(message, Message::Gossip(_))), 1);
}

/// The author reaches a chain of members through a hub, which fails unnoticed. All links of the chain are lazy. Messages that
/// follow each other within the time of a graft may still wait for several.
#[test]
fn each_message_waits_for_one_graft_however_many_lazy_links_are_on_its_way() {
    const PERIOD: Duration = Duration::from_millis(500);
    let chain = (2..9).map(|at| (at, at + 1));
    let links: Vec<_> = [(0, 1), (0, 2)].into_iter().chain((3..10).map(|at| (1, at))).chain(chain).collect();
    let mut world = World::new(&[true; 10], &links);
    let stream = |world: &mut World, numbers: std::ops::Range<u64>| {
        (world.sent, world.delivered) = (Vec::new(), Vec::new());
        for number in numbers {
            world.publish(0, content(0, number, 0));
            world.run(PERIOD);
        }
        world.run(100 * HOP);
    };
    stream(&mut world, 0..10);
    world.nodes[1] = Plumtree::new(true, 4096);
    let broken = world.now;
    stream(&mut world, 10..50);
    for number in 10..50 {
        let (_, at, _) = world.delivered.iter().find(|it| it.0 == 9 && it.2 == content(0, number, 0)).unwrap();
        let took = *at - broken - PERIOD * (number as u32 - 10);
        assert!(took < 11 * HOP + timers::ANNOUNCE_INTERVAL + timers::GRAFT_WAIT, "message {number}: {took:?}");
    }
    world.nodes.iter_mut().for_each(|node| node.neighbor_down(1));
    stream(&mut world, 50..60);
    assert_eq!(world.count(|it| matches!(it, Message::Gossip(_))), 10 * 8, "it is a tree again");
    assert_eq!(world.count(|it| matches!(it, Message::Graft(..))), 0);
}

#[test]
fn announcements_that_overtake_a_busy_link_cause_no_grafts() {
    let mut world = World::dozen(0);
    world.round(0);
    world.spacing = Duration::from_millis(5);
    world.sent.clear();
    // Node 1 gets them at a fifth of the rate at which they are announced.
    let mut out = Vec::new();
    (1..500).for_each(|number| world.nodes[0].broadcast(world.now, content(0, number, 0), &mut out));
    let ids = (1..500).map(|number| (blake3::hash(&content(0, number, 0)).into(), 1)).collect();
    world.step(0, |_, _, sent| *sent = out);
    world.step(2, |_, _, out| out.push(Output::Send(1, Message::IHave(ids))));
    world.run(200 * HOP);
    assert_eq!(world.count(|it| matches!(it, Message::Graft(..))), 0);
    assert_eq!(world.count(|it| matches!(it, Message::Gossip(_))), 499 * 11);
}

#[test]
fn payloads_that_are_slower_than_their_announcements_cause_no_grafts() {
    let mut world = World::dozen(0);
    world.push_time = Duration::from_millis(400);
    for number in 0..10 {
        world.publish(0, content(0, number, 100_000));
        world.run(100 * HOP);
    }
    world.sent.clear();
    (10..20).for_each(|number| world.publish(0, content(0, number, 100_000)));
    world.run(400 * HOP);
    assert_eq!(world.count(|it| matches!(it, Message::Graft(..) | Message::Gossip(_))), 0);
    assert_eq!(world.count(|it| matches!(it, Message::Push(_))), 10 * 11);
}

#[test]
fn a_payload_is_pushed_once_to_each_node_within_its_limit() {
    let mut world = World::dozen(0);
    let mut pushed = |number, size, limit| {
        world.step(1, |node, _, out| node.set_max_push(limit, out));
        world.run(2 * HOP);
        (world.sent, world.delivered) = (Vec::new(), Vec::new());
        world.publish(0, content(0, number, size));
        world.run(20 * HOP);
        assert_eq!(world.delivered.len(), 11);
        let whole = world.delivered.iter().filter(|(.., got)| *got == content(0, number, size));
        assert_eq!(whole.clone().count(), world.count(|it| matches!(it, Message::Push(_))));
        whole.map(|(at, ..)| *at).collect::<Vec<_>>()
    };
    assert_eq!(pushed(0, 9000, MAX_PUSH).len(), 4, "before there is a tree, only the author pushes");
    assert_eq!(pushed(1, MAX_PUSH, usize::MAX).len(), 11);
    assert_eq!(pushed(2, MAX_PUSH + 1, usize::MAX).len(), 0);
    assert!(pushed(3, 9000, 9000).contains(&1) && !pushed(4, 9001, 9000).contains(&1));
}

#[test]
fn a_message_to_neighbors_reaches_the_lazy_ones_too_and_nobody_else() {
    let mut world = World::dozen(12);
    world.round(0);
    world.delivered.clear();
    world.step(0, |node, _, out| node.broadcast_neighbors(Bytes::from_static(b"near"), out));
    world.run(20 * HOP);
    let mut got: Vec<_> = world.delivered.iter().map(|(at, ..)| *at).collect();
    got.sort_unstable();
    assert_eq!(got, [1, 3, 9, 11]);
}

#[test]
fn a_wrong_id_does_not_shut_the_right_message_out() {
    let (mut node, mut out, right) = (Plumtree::new(true, 4096), Vec::new(), content(1, 0, 0));
    for content in [content(2, 0, 0), right.clone()] {
        let gossip = Gossip { id: blake3::hash(&right).into(), content, scope: Scope::Swarm(u16::MAX) };
        node.receive(Duration::ZERO, 1, Message::Gossip(gossip), &mut out);
    }
    assert!(matches!(&out[..], [Output::Deliver(1, gossip)] if gossip.content == right), "{out:?}");
}

#[test]
fn a_copy_that_is_minutes_late_is_forwarded_again_only_after_its_id_has_expired() {
    for (is_v2, delay, is_new) in [(true, 599, false), (true, 600, true), (false, 89, false), (false, 90, true)] {
        let (mut tree, mut out, content) = (Plumtree::new(is_v2, 4096), Vec::new(), content(1, 0, 0));
        (1..3).for_each(|peer| tree.neighbor_up(peer, &mut out));
        let gossip = Gossip { id: blake3::hash(&content).into(), content, scope: Scope::Swarm(0) };
        tree.receive(Duration::ZERO, 1, Message::Gossip(gossip.clone()), &mut out);
        out.clear();
        tree.receive(Duration::from_secs(delay), 2, Message::Gossip(gossip), &mut out);
        let is_forwarded = out.iter().any(|output| matches!(output, Output::Send(1, Message::Gossip(_))));
        assert_eq!(is_forwarded, is_new, "version 2: {is_v2}, after {delay} s");
    }
}

#[test]
fn what_is_remembered_has_bounds_in_bytes_ids_and_time() {
    let id = |number: usize| std::array::from_fn(|at| number.to_le_bytes()[at % size_of::<usize>()]);
    for (count, size) in [(10, 4000), (20_000, 4000), (seen::MAX_IDS + 1, 0)] {
        let (mut seen, content) = (Seen::new(timers::DUPLICATE_PERIOD), Bytes::from(vec![0; size]));
        for number in 0..count {
            seen.add(Duration::ZERO, Gossip { id: id(number), content: content.clone(), scope: Scope::Swarm(0) });
        }
        let mut remembered = |now| {
            seen.expire(now);
            let whole = (0..count).filter(|number| seen.get(&id(*number)).is_some_and(|it| it.id == id(*number)));
            (whole.count(), (0..count).filter(|number| seen.contains(&id(*number))).count())
        };
        let ids = count.min(seen::MAX_IDS).min(seen::MAX_ID_BYTES / (size + size_of::<Gossip>()));
        assert_eq!(remembered(Duration::ZERO), (ids.min(seen::MAX_BYTES / (size + size_of::<Gossip>())), ids));
        assert_eq!(remembered(timers::GRAFT_PERIOD), (0, ids));
        assert_eq!(remembered(timers::DUPLICATE_PERIOD), (0, 0));
    }
}

#[cfg(feature = "net")]
#[test]
fn the_first_four_messages_are_those_of_iroh_gossip() {
    let gossip = |scope| Message::Gossip(Gossip { id: [1; 32], content: Bytes::from_static(b"ab"), scope });
    for (message, name) in [
        (gossip(Scope::Swarm(300)), "Swarm(Round(300))"),
        (gossip(Scope::Neighbors), "Neighbors"),
        (Message::Prune, "Prune"),
        (Message::Graft(Some([2; 32]), 300), "Graft"),
        (Message::IHave(vec![([3; 32], 300)]), "IHave"),
        (Message::IHave(Vec::new()), "IHave([])"),
    ] {
        let bytes = message.append_to(vec![1]);
        let theirs: iroh_gossip::proto::topic::Message<u32> = postcard::from_bytes(&bytes).unwrap();
        assert!(format!("{theirs:?}").contains(name), "{theirs:?}");
        assert_eq!(postcard::to_vec(&theirs).unwrap(), bytes);
        assert_eq!(Message::from_bytes(&bytes[1..]), Some(message));
    }
}
