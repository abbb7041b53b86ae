use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::presence::timers;

const TOPIC: [u8; 32] = [7; 32];
/// How long a record takes from one member to a neighbor.
const LATENCY: Duration = Duration::from_millis(25);

fn key(n: usize) -> SigningKey {
    let mut seed = [1; 32];
    seed[..8].copy_from_slice(&(n as u64).to_le_bytes());
    SigningKey::from_bytes(&seed)
}

/// Some members, and what is in progress between them.
struct Swarm {
    members: BTreeMap<PeerId, Members>,
    /// Who reads whose records, with the number of the reading.
    reads: BTreeMap<(PeerId, PeerId), u64>,
    connected: BTreeSet<(PeerId, PeerId)>,
    under_way: Vec<(Duration, PeerId, PeerId, Bytes)>,
    now: Duration,
    frames: usize,
    reported: BTreeMap<PeerId, Vec<Output>>,
    /// Members that exchange no records.
    old: BTreeSet<PeerId>,
}

impl Swarm {
    fn new(size: usize) -> (Self, Vec<PeerId>) {
        let members = (0..size).map(|n| Members::new(TopicId::from_hash(&TOPIC), key(n), n as u64));
        let members: BTreeMap<_, _> = members.map(|member| (member.own.member, member)).collect();
        let ids = (0..size).map(|n| key(n).verifying_key().to_bytes()).collect();
        let swarm = Self {
            members,
            reads: BTreeMap::new(),
            connected: BTreeSet::new(),
            under_way: Vec::new(),
            now: Duration::from_secs(1000),
            frames: 0,
            reported: BTreeMap::new(),
            old: BTreeSet::new(),
        };
        (swarm, ids)
    }

    fn link(&mut self, one: PeerId, two: PeerId) {
        for (a, b) in [(one, two), (two, one)] {
            self.connected.insert((a, b));
            self.members.get_mut(&a).unwrap().neighbor_up(self.now, b);
        }
    }

    /// Two members are no neighbors anymore, and stay connected for a while.
    fn part(&mut self, one: PeerId, two: PeerId) {
        for (a, b) in [(one, two), (two, one)] {
            self.members.get_mut(&a).unwrap().neighbor_down(self.now, &b);
        }
    }

    /// This many records were made.
    fn records(&self) -> u64 {
        self.members.values().map(|member| member.own.number).sum()
    }

    fn cut(&mut self, one: PeerId, two: PeerId) {
        for (a, b) in [(one, two), (two, one)] {
            self.connected.remove(&(a, b));
            let reading = self.reads.remove(&(b, a));
            if let Some(member) = self.members.get_mut(&a) {
                member.neighbor_down(self.now, &b);
                reading.into_iter().for_each(|reading| member.stops_reading(reading));
            }
        }
    }

    /// A process ends without a word. Whoever is connected has noticed it.
    fn kill(&mut self, id: PeerId) {
        self.members.remove(&id);
        let connected: Vec<PeerId> = self.connected.iter().filter(|(one, _)| *one == id).map(|(_, two)| *two).collect();
        connected.into_iter().for_each(|peer| self.cut(id, peer));
    }

    /// Time passes, in small steps.
    fn run(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            let ids: Vec<PeerId> = self.members.keys().copied().collect();
            for id in &ids {
                let member = self.members.get_mut(id).unwrap();
                if member.next_deadline().is_some_and(|at| at <= self.now) {
                    member.handle_timeout(self.now);
                }
                while let Some(output) = self.members.get_mut(id).unwrap().next_output() {
                    match output {
                        Output::Ask(peer, wanted)
                            if self.connected.contains(&(*id, peer))
                                && !self.old.contains(&peer)
                                && !self.old.contains(id) =>
                        {
                            let Some(asked) = self.members.get_mut(&peer) else { continue };
                            match self.reads.get(&(*id, peer)) {
                                Some(reading) => asked.goes_on_reading(self.now, *reading, wanted),
                                None => {
                                    let reading = asked.begins_to_read(self.now, *id, wanted);
                                    self.reads.insert((*id, peer), reading);
                                }
                            }
                        }
                        Output::Ask(..) => {}
                        reported => self.reported.entry(*id).or_default().push(reported),
                    }
                }
            }
            for ((reader, from), reading) in self.reads.clone() {
                let member = self.members.get_mut(&from).unwrap();
                while let Some((records, _)) =
                    member.next_cards(self.now, reading).filter(|(records, _)| !records.is_empty())
                {
                    self.frames += records.len();
                    self.under_way.extend(records.into_iter().map(|record| (self.now + LATENCY, from, reader, record)));
                }
            }
            let arrived = self.under_way.extract_if(.., |(at, ..)| *at <= self.now).collect::<Vec<_>>();
            for (_, from, to, record) in arrived {
                if let Some(member) = self.members.get_mut(&to) {
                    member.take(self.now, from, record);
                }
            }
            self.now += Duration::from_millis(5);
        }
    }

    fn listed(&self, by: &PeerId) -> BTreeSet<PeerId> {
        self.members[by].list().into_iter().map(|member| member.id).collect()
    }
}

/// A ring with two chords for each member.
fn ring(size: usize) -> (Swarm, Vec<PeerId>) {
    let (mut swarm, ids) = Swarm::new(size);
    for n in 0..size {
        for step in [1, 7, size / 3 + 1] {
            if (n + step) % size != n {
                swarm.link(ids[n], ids[(n + step) % size]);
            }
        }
    }
    (swarm, ids)
}

#[test]
fn a_topic_in_which_nobody_asks_is_quiet() {
    let (mut swarm, ids) = ring(12);
    swarm.members.get_mut(&ids[3]).unwrap().describe(swarm.now, |own| own.status = b"busy".into());
    swarm.run(Duration::from_secs(5));
    assert_eq!((swarm.frames, swarm.reads.len()), (0, 0));
    assert!(swarm.members.values().all(|member| member.next_deadline().is_none()), "nobody has anything to do");
}

#[test]
fn whoever_asks_has_everybody_within_a_second() {
    for size in [2, 3, 30] {
        let (mut swarm, ids) = ring(size);
        swarm.members.get_mut(&ids[0]).unwrap().watch(swarm.now);
        assert!(!swarm.members[&ids[0]].is_complete(swarm.now));
        swarm.run(Duration::from_secs(1));
        let others: BTreeSet<PeerId> = ids[1..].iter().copied().collect();
        assert!(swarm.listed(&ids[0]) == others, "{size}");
        assert!(swarm.members[&ids[0]].is_complete(swarm.now), "{size}");
        assert_eq!(swarm.reported[&ids[0]].len(), size - 1, "each has joined once: {size}");
        assert!(swarm.reported.keys().all(|id| *id == ids[0]), "the others' programs do not ask");
        let frames = swarm.frames;
        let links = swarm.members.values().map(|member| member.neighbors.len()).sum::<usize>() / 2;
        assert!(
            2 * frames <= 3 * size * links,
            "most cards go over a link in one direction: {frames}, {size}, {links}"
        );
        swarm.run(Duration::from_secs(30));
        assert_eq!(swarm.frames, frames, "where nothing changes, nothing is sent");
    }
}

#[test]
fn a_large_list_is_complete_when_it_says_so() {
    const SIZE: usize = 2400;
    let topic = TopicId::from_hash(&TOPIC);
    let keys: Vec<SigningKey> = (0..SIZE).map(key).collect();
    let id = |n: usize| keys[n].verifying_key().to_bytes();
    // A tree, in which each member has twenty others below it.
    let neighbors = |n: usize| (20 * n + 1..SIZE.min(20 * n + 21)).chain((n > 0).then(|| (n - 1) / 20)).map(id);
    let (mut now, mut member) = (Duration::from_secs(1000), Members::new(topic, keys[0].clone(), 1));
    neighbors(0).for_each(|neighbor| member.neighbor_up(now, neighbor));
    let mut pass = |member: &mut Members| {
        now += Duration::from_millis(5);
        if member.next_deadline().is_some_and(|at| at <= now) {
            member.handle_timeout(now);
        }
        now
    };
    let begin = pass(&mut member);
    member.watch(begin);
    for half in [1..SIZE / 2, SIZE / 2..SIZE] {
        let now = pass(&mut member);
        for n in half {
            let neighbors = neighbors(n).collect();
            let record =
                PresenceRecord { member: id(n), session: 1, number: 1, neighbors, ..PresenceRecord::default() };
            assert!(member.take(now, id(1), record.sign(&topic, &keys[n])).is_some());
        }
        for _ in 0..10 {
            pass(&mut member);
        }
    }
    loop {
        let now = pass(&mut member);
        if member.is_complete(now) {
            break;
        }
    }
    assert_eq!(member.list().len(), SIZE - 1);
}

#[test]
fn changes_and_ends_are_told_once() {
    let (mut swarm, ids) = ring(12);
    swarm.members.get_mut(&ids[0]).unwrap().watch(swarm.now);
    swarm.run(Duration::from_secs(2));
    swarm.reported.clear();
    swarm.members.get_mut(&ids[5]).unwrap().describe(swarm.now, |own| own.nick = "Ada".into());
    swarm.run(Duration::from_secs(1));
    let Some([Output::Changed(member)]) = swarm.reported.get(&ids[0]).map(|reported| &reported[..]) else {
        panic!("{:?}", swarm.reported);
    };
    assert_eq!((member.id, &member.card.as_ref().unwrap().nick[..]), (ids[5], "Ada"));

    swarm.reported.clear();
    swarm.members.get_mut(&ids[5]).unwrap().leave(swarm.now);
    swarm.run(Duration::from_millis(500));
    assert!(
        matches!(&swarm.reported[&ids[0]][..], [Output::Left(member)] if member.id == ids[5]),
        "who leaves is gone at once"
    );

    swarm.reported.clear();
    swarm.kill(ids[7]);
    swarm.run(timers::UNREACHABLE_GRACE_PERIOD / 2);
    assert!(swarm.reported.is_empty(), "neighbors change, and nobody has gone");
    swarm.run(timers::UNREACHABLE_GRACE_PERIOD);
    assert!(matches!(&swarm.reported[&ids[0]][..], [Output::Left(member)] if member.id == ids[7]));
}

#[test]
fn a_member_that_repeats_its_session_is_listed_despite_its_farewell() {
    let (mut swarm, ids) = ring(3);
    swarm.members.get_mut(&ids[0]).unwrap().watch(swarm.now);
    swarm.run(Duration::from_secs(2));
    swarm.members.get_mut(&ids[2]).unwrap().leave(swarm.now);
    swarm.run(Duration::from_millis(500));
    swarm.kill(ids[2]);
    assert_eq!(swarm.listed(&ids[0]), [ids[1]].into());

    swarm.members.insert(ids[2], Members::new(TopicId::from_hash(&TOPIC), key(2), 2));
    swarm.link(ids[1], ids[2]);
    swarm.run(Duration::from_secs(2));
    assert_eq!(swarm.listed(&ids[0]), [ids[1], ids[2]].into());
}

#[test]
fn of_a_part_that_is_cut_off_all_members_go() {
    let (mut swarm, ids) = Swarm::new(8);
    for group in [&ids[..4], &ids[4..]] {
        for pair in group.windows(2) {
            swarm.link(pair[0], pair[1]);
        }
    }
    swarm.link(ids[0], ids[7]);
    swarm.members.get_mut(&ids[1]).unwrap().watch(swarm.now);
    swarm.run(Duration::from_secs(2));
    assert_eq!(swarm.listed(&ids[1]).len(), 7);
    swarm.cut(ids[0], ids[7]);
    swarm.run(timers::UNREACHABLE_GRACE_PERIOD + Duration::from_secs(2));
    assert_eq!(swarm.listed(&ids[1]), [ids[0], ids[2], ids[3]].into());
    swarm.link(ids[3], ids[4]);
    swarm.run(Duration::from_secs(2));
    assert_eq!(swarm.listed(&ids[1]).len(), 7, "they are back");
}

/// All members of a ring of twelve have other neighbors than their records say.
fn outdated() -> (Swarm, Vec<PeerId>) {
    let (mut swarm, ids) = ring(12);
    swarm.members.get_mut(&ids[0]).unwrap().watch(swarm.now);
    swarm.run(Duration::from_secs(2));
    swarm.reported.clear();
    let before = swarm.records();
    for (apart, together) in [(1, 2), (7, 4), (5, 1)] {
        (0..12).for_each(|n| swarm.link(ids[n], ids[(n + together) % 12]));
        (0..12).for_each(|n| swarm.part(ids[n], ids[(n + apart) % 12]));
        swarm.run(Duration::from_millis(250));
    }
    assert_eq!(swarm.records(), before, "a chain leads to everybody");
    (swarm, ids)
}

#[test]
fn neighbors_that_change_make_few_cards() {
    let (mut swarm, ids) = outdated();
    let before = swarm.records();
    swarm.run(Duration::from_secs(60));
    let new = swarm.records() - before;
    assert!((1..=24).contains(&new), "{new}: one or two for each member");
    assert!(!swarm.reported.contains_key(&ids[0]), "nobody has come or gone: {:?}", swarm.reported);
}

#[test]
fn while_a_topic_grows_large_old_names_stay_longer() {
    let (mut swarm, ids) = Swarm::new(250);
    let (first, later) = ids.split_at(10);
    first.windows(2).for_each(|pair| swarm.link(pair[0], pair[1]));
    swarm.link(first[0], first[2]);
    let now = swarm.now;
    swarm.members.get_mut(&first[0]).unwrap().watch(now);
    swarm.run(Duration::from_secs(1));
    // A chain still leads from each of them to the other.
    swarm.part(first[0], first[2]);
    swarm.run(Duration::from_millis(100));
    let changes_in = |swarm: &Swarm| swarm.members[&first[0]].neighbors_due.expect("an old name") - swarm.now;
    assert!(changes_in(&swarm) < Duration::from_secs(9));
    // The newcomers are a tree, so that all records come soon.
    later.iter().enumerate().for_each(|(n, id)| swarm.link(*id, if n == 0 { first[1] } else { later[(n - 1) / 6] }));
    swarm.run(Duration::from_secs(10));
    assert!(changes_in(&swarm) > Duration::from_secs(100));
}

#[test]
fn a_killed_member_is_gone_although_others_still_name_it() {
    let (mut swarm, ids) = outdated();
    swarm.kill(ids[7]);
    swarm.run(timers::PROBE_TIMEOUT + timers::UNREACHABLE_GRACE_PERIOD + Duration::from_secs(1));
    assert!(
        matches!(&swarm.reported[&ids[0]][..], [Output::Left(member)] if member.id == ids[7]),
        "{:?}",
        swarm.reported
    );
    let names = |member: &Members| member.records[&member.own.member].record.neighbors.contains(&ids[7]);
    assert!(!swarm.members.values().any(names));
}

#[test]
fn who_is_there_is_not_lost_with_a_connection() {
    let (mut swarm, ids) = ring(12);
    swarm.members.get_mut(&ids[0]).unwrap().watch(swarm.now);
    swarm.run(Duration::from_secs(4));
    swarm.reported.clear();
    swarm.cut(ids[4], ids[5]);
    swarm.run(timers::PROBE_TIMEOUT + timers::UNREACHABLE_GRACE_PERIOD * 2);
    assert!(swarm.reported.is_empty(), "{:?}", swarm.reported);
}

#[test]
fn a_member_without_cards_is_listed_by_its_id() {
    let (mut swarm, ids) = ring(5);
    swarm.old.insert(ids[2]);
    swarm.members.get_mut(&ids[0]).unwrap().watch(swarm.now);
    swarm.run(timers::RECORD_WAIT * 3);
    let listed = swarm.members[&ids[0]].list();
    assert_eq!(listed.len(), 4);
    assert!(listed.iter().all(|member| member.card.is_none() == (member.id == ids[2])));
    swarm.kill(ids[2]);
    swarm.run(timers::UNREACHABLE_GRACE_PERIOD + Duration::from_secs(1));
    assert_eq!(swarm.listed(&ids[0]).len(), 3);
}

#[test]
fn the_wish_for_the_list_ends_with_the_last_program_that_has_it() {
    let (mut swarm, ids) = ring(6);
    swarm.members.get_mut(&ids[0]).unwrap().watch(swarm.now);
    swarm.run(Duration::from_secs(1));
    assert!(swarm.members.values().all(|member| member.is_wanted(swarm.now)));
    swarm.kill(ids[0]);
    swarm.run(Duration::from_secs(5));
    swarm.now += timers::LEASE;
    swarm.run(Duration::from_secs(1));
    assert!(swarm.members.values().all(|member| !member.is_wanted(swarm.now)), "nobody keeps it alive for the others");
}

#[test]
fn a_claim_beyond_any_signed_record_removes_nobody() {
    for session in [u64::MAX, u64::MAX - 1] {
        let (mut swarm, ids) = Swarm::new(4);
        ids.windows(2).for_each(|pair| swarm.link(pair[0], pair[1]));
        swarm.members.get_mut(&ids[0]).unwrap().watch(swarm.now);
        swarm.run(Duration::from_secs(2));
        let before = swarm.members[&ids[3]].own.clone();
        let claims = vec![(ids[3], session, u64::MAX)];
        swarm.members.get_mut(&ids[1]).unwrap().describe(swarm.now, |own| own.lost = claims);
        swarm.run(timers::UNREACHABLE_GRACE_PERIOD * 3);
        assert_eq!(swarm.listed(&ids[0]).len(), 3);
        assert_eq!(swarm.members[&ids[3]].own, before, "it has nothing to refute");
    }
}

#[test]
fn the_last_moments_of_a_lease_are_not_passed_on() {
    for (lease_ms, is_passed_on) in [(0, false), (29_999, false), (30_000, true)] {
        let key = ed25519_dalek::SigningKey::from_bytes(&[1; 32]);
        let mut members = Members::new(crate::wire::TopicId::from_hash(&[7; 32]), key, 1);
        let now = Duration::from_secs(1);
        members.neighbor_up(now, [2; 32]);
        members.begins_to_read(now, [2; 32], Duration::from_millis(lease_ms));
        assert_eq!(matches!(members.next_output(), Some(Output::Ask(..))), is_passed_on, "{lease_ms}");
    }
}
