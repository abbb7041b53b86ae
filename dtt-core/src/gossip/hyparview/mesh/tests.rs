use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use iroh_gossip::proto::{Command, Config, Event, PeerData};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IteratorRandom};

use super::*;

const SEEDS: Range<u64> = 0..24;

/// Members on a network with random delays, in virtual time. There is no discovery, which would mend a split.
struct Group {
    members: BTreeMap<u32, Swarm<u32>>,
    slots: usize,
    started: u32,
    rng: StdRng,
    begin: Instant,
    elapsed: Duration,
    /// By their time, and then in the order in which they were scheduled.
    due: BTreeMap<(Duration, u64), (u32, InEvent<u32>)>,
    scheduled: u64,
    delays: BTreeMap<(u32, u32), Duration>,
    connections: BTreeSet<(u32, u32)>,
    dials: usize,
}

impl Group {
    /// Each second, one more member joins.
    fn of(size: usize, slots: usize, seed: u64) -> Self {
        let mut group = Self {
            members: BTreeMap::new(),
            slots,
            started: 0,
            rng: StdRng::seed_from_u64(seed),
            begin: Instant::now(),
            elapsed: Duration::ZERO,
            due: BTreeMap::new(),
            scheduled: 0,
            delays: BTreeMap::new(),
            connections: BTreeSet::new(),
            dials: 0,
        };
        for _ in 0..size {
            group.add_member();
            group.run(1);
        }
        group
    }

    fn add_member(&mut self) {
        let mut config = Config::default();
        config.membership.active_view_capacity = self.slots;
        config.broadcast.cache_evict_interval = Duration::from_secs(3600);

        let contact = self.members.keys().copied().choose(&mut self.rng);
        let id = self.started;
        self.started += 1;
        self.members.insert(id, Swarm::new(id, PeerData::default(), config, self.rng.random()));
        self.schedule(Duration::ZERO, id, InEvent::Command(Command::Join(Vec::from_iter(contact))));
    }

    /// Each of its neighbors notices that within 10 s.
    fn kill_member(&mut self) {
        let id = self.members.keys().copied().choose(&mut self.rng).unwrap();
        self.members.remove(&id);
        for other in Vec::from_iter(self.members.keys().copied()) {
            let after = Duration::from_millis(self.rng.random_range(1000..10_000));
            self.schedule(after, other, InEvent::PeerDisconnected(id));
        }
    }

    fn let_member_leave(&mut self) {
        let id = self.members.keys().copied().choose(&mut self.rng).unwrap();
        self.handle(id, InEvent::Command(Command::Quit));
        self.members.remove(&id);
    }

    fn schedule(&mut self, after: Duration, member: u32, event: InEvent<u32>) {
        self.scheduled += 1;
        self.due.insert((self.elapsed + after, self.scheduled), (member, event));
    }

    fn run(&mut self, seconds: u64) {
        let end = self.elapsed + Duration::from_secs(seconds);
        while let Some(next) = self.due.first_entry().filter(|next| next.key().0 <= end) {
            let ((at, _), (member, event)) = next.remove_entry();
            self.elapsed = at;
            self.handle(member, event);
        }
        self.elapsed = end;
    }

    fn handle(&mut self, id: u32, event: InEvent<u32>) {
        let Some(member) = self.members.get_mut(&id) else { return };
        for output in member.handle(event, self.begin + self.elapsed) {
            match output {
                OutEvent::ScheduleTimer(after, timer) => self.schedule(after, id, InEvent::TimerExpired(timer)),
                OutEvent::SendMessage(to, message) => {
                    let pair = (id.min(to), id.max(to));
                    self.dials += usize::from(self.connections.insert(pair));
                    let draw_delay = || Duration::from_millis(self.rng.random_range(5..100));
                    let delay = *self.delays.entry(pair).or_insert_with(draw_delay);
                    self.schedule(delay, to, InEvent::RecvMessage(id, message));
                    if !self.members.contains_key(&to) {
                        self.schedule(Duration::from_secs(10), id, InEvent::PeerDisconnected(to));
                    }
                }
                OutEvent::EmitEvent(Event::NeighborDown(peer)) => {
                    self.connections.remove(&(id.min(peer), id.max(peer)));
                }
                _ => {}
            }
        }
    }

    fn neighbors(&self) -> BTreeMap<u32, BTreeSet<u32>> {
        let neighbors_of = |member: &Swarm<u32>| member.neighbors.iter().map(|neighbor| neighbor.peer).collect();
        self.members.iter().map(|(id, member)| (*id, neighbors_of(member))).collect()
    }

    /// Any two members that a chain of neighbors connects have to be neighbors themselves.
    #[track_caller]
    fn assert_one_hop(&self, seed: u64) {
        let all = self.neighbors();
        for (id, neighbors) in &all {
            for neighbor in neighbors {
                let theirs = all.get(neighbor).unwrap_or_else(|| panic!("seed {seed}: {neighbor} is gone: {all:?}"));
                let is_known = |peer: &u32| peer == id || neighbors.contains(peer);
                assert!(theirs.contains(id) && theirs.iter().all(is_known), "seed {seed}: {all:?}");
            }
        }
    }

    #[track_caller]
    fn assert_full_mesh(&self, seed: u64) {
        self.assert_one_hop(seed);
        let all = self.neighbors();
        assert!(all.values().all(|neighbors| neighbors.len() == all.len() - 1), "seed {seed}: {all:?}");
    }
}

#[test]
fn groups_of_up_to_six_connect_fully() {
    for seed in SEEDS {
        for size in 2..=6 {
            let mut group = Group::of(size, USUAL_SLOTS, seed);
            group.run(1);
            group.assert_full_mesh(seed);
        }
    }
}

/// The newcomer often arrives before the others have noticed the death, so their views overflow.
#[test]
fn a_group_of_six_connects_fully_after_each_replacement_of_a_member() {
    // With seed 461, the newcomer's contact evicts the dead member after all others have noticed the death.
    for seed in SEEDS.chain([461]) {
        let mut group = Group::of(6, USUAL_SLOTS, seed);
        for round in 0..4 {
            if round % 2 == 0 {
                group.kill_member();
            } else {
                group.let_member_leave();
            }
            group.run(seed % 12);
            group.add_member();
            group.run(if seed % 2 == 0 { 15 } else { 100 });
            group.assert_full_mesh(seed);
        }
    }
}

#[test]
fn a_larger_group_connects_fully_once_it_has_shrunk_and_when_it_grows_again() {
    for seed in SEEDS {
        let mut group = Group::of(12, USUAL_SLOTS, seed);
        group.run(100);
        while group.members.len() as u64 > 1 + seed % 6 {
            if group.rng.random() {
                group.kill_member();
            } else {
                group.let_member_leave();
            }
            let pause = group.rng.random_range(0..3) * 20;
            group.run(pause);
        }
        group.run(25);
        group.assert_one_hop(seed);

        while group.members.len() < 6 {
            group.add_member();
            group.run(2);
        }
        group.assert_one_hop(seed);
    }
}

/// Without any introductions, a join costs 12 dials, and the replacement of a member 24. If every node introduced, they would cost 23 and 38.
#[test]
fn a_large_swarm_makes_few_calls_to_full_views() {
    let mut group = Group::of(100, USUAL_SLOTS, 0);
    let dials_for_joins = std::mem::take(&mut group.dials);
    assert!(dials_for_joins < 100 * 15, "{dials_for_joins}");

    for _ in 0..100 {
        group.kill_member();
        group.add_member();
        group.run(5);
    }
    assert!(group.dials < 100 * 28, "{}", group.dials);
}

#[test]
fn light_members_send_no_list_of_their_neighbors() {
    let mut group = Group::of(4, 3, 0);
    group.run(5);
    for (id, neighbors) in group.neighbors() {
        let member = group.members.get_mut(&id).unwrap();
        let mut outputs = member.handle(InEvent::PeerDisconnected(*neighbors.first().unwrap()), group.begin);
        let join = SwarmMessage::Join { data: None }.encode().unwrap();
        outputs.extend(member.handle(InEvent::RecvMessage(100, join), group.begin));

        for output in outputs {
            let OutEvent::SendMessage(_, message) = output else { continue };
            let message = SwarmMessage::decode(&message);
            assert!(!matches!(message, Some(SwarmMessage::Shuffle { .. } | SwarmMessage::ShuffleReply { .. })));
        }
    }
}

#[test]
fn a_census_is_followed_only_if_the_view_has_room_for_all_that_it_names() {
    for (strangers, expected_calls) in [(3, 3), (4, 0)] {
        let mut group = Group::of(3, USUAL_SLOTS, 0);
        let peers = (100..100 + strangers).map(|peer| (peer, None)).collect();
        let census = SwarmMessage::Shuffle { origin: 1, peers, ttl: 0 }.encode().unwrap();
        let outputs = group.members.get_mut(&0).unwrap().handle(InEvent::RecvMessage(1, census), group.begin);

        let calls = outputs.iter().filter(|output| matches!(output, OutEvent::SendMessage(100.., _)));
        assert_eq!(calls.count(), expected_calls);
    }
}
