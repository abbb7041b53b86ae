//! Several nodes that ask each other, over a network that loses, repeats and reorders.

use proptest::prelude::*;
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::*;
use crate::wire::v2::Wanted;

struct Swarm {
    now: u64,
    rng: StdRng,
    /// Messages are lost with this probability. Questions and answers are not: QUIC repeats what gets lost.
    loss: f64,
    nodes: Vec<Talk<Said>>,
    said: Vec<u64>,
    under_way: Vec<(u64, Packet)>,
    told: Vec<Vec<Output<Said>>>,
    asked: usize,
}

enum Packet {
    Message { to: usize, from: u8, heard: Heard },
    Question { to: usize, from: usize, wanted: Wanted },
    Answer { to: usize, from: usize, messages: Vec<Bytes>, history: bool },
}

/// The tests' own encoding: author, number.
fn encode(author: u8, number: u64) -> Bytes {
    [&[author][..], &number.to_le_bytes(), &[0; 100]].concat().into()
}

fn decode(bytes: &Bytes, now: Now) -> Heard {
    let number = u64::from_le_bytes(bytes[1..9].try_into().unwrap());
    Heard {
        voice: voice(bytes[0], 0),
        number,
        sent_ms: now.unix.as_millis() as u64,
        bytes: bytes.clone(),
        logged: false,
    }
}

impl Swarm {
    fn new(nodes: u8, loss: f64, seed: u64) -> Self {
        let mut swarm = Self {
            now: 0,
            rng: StdRng::seed_from_u64(seed),
            loss,
            nodes: (0..nodes).map(|n| talk(n, 0, DeliveryConfig::builder())).collect(),
            said: vec![0; nodes.into()],
            under_way: Vec::new(),
            told: (0..nodes).map(|_| Vec::new()).collect(),
            asked: 0,
        };
        for one in 0..nodes.into() {
            (0..nodes).filter(|other| usize::from(*other) != one).for_each(|other| swarm.up(one, other));
        }
        swarm
    }

    fn up(&mut self, one: usize, other: u8) {
        self.nodes[one].neighbor_up(at(self.now), [other; 32]);
    }

    fn say(&mut self, author: usize) {
        let (number, now) = (self.said[author], at(self.now));
        self.said[author] += 1;
        let bytes = encode(author as u8, number);
        self.nodes[author].say(now, number, bytes.clone());
        for to in (0..self.nodes.len()).filter(|to| *to != author) {
            for _ in 0..2 {
                if self.rng.random_bool(1.0 - self.loss) {
                    let packet = Packet::Message { to, from: author as u8, heard: decode(&bytes, now) };
                    self.send(packet);
                }
            }
        }
    }

    /// Node 0 says something that does not reach node 2.
    fn say_unheard(&mut self) {
        self.say(0);
        self.under_way.retain(|(_, packet)| !matches!(packet, Packet::Message { to: 2, .. }));
    }

    fn send(&mut self, packet: Packet) {
        let at = self.now + self.rng.random_range(1..120);
        self.under_way.push((at, packet));
    }

    /// One millisecond.
    fn step(&mut self) {
        self.now += 1;
        let now = at(self.now);
        let due = self.under_way.extract_if(.., |(at, _)| *at <= self.now).collect::<Vec<_>>();
        for (_, packet) in due {
            match packet {
                Packet::Message { to, from, heard } => {
                    let said = (heard.voice.author, heard.number);
                    self.nodes[to].hear(now, [from; 32], heard, Some(said));
                }
                Packet::Question { to, from, wanted } => {
                    let messages = self.nodes[to].answer(now, [from as u8; 32], &wanted);
                    let history = wanted.last > 0;
                    self.send(Packet::Answer { to: from, from: to, messages, history });
                }
                Packet::Answer { to, from, messages, history } => {
                    for message in messages {
                        let heard = Heard { logged: !history, ..decode(&message, now) };
                        let said = (heard.voice.author, heard.number);
                        match history {
                            true => drop(self.nodes[to].replay(heard, Some(said))),
                            false => drop(self.nodes[to].hear(now, [from as u8; 32], heard, Some(said))),
                        }
                    }
                    self.nodes[to].answered(now, [from as u8; 32], history);
                }
            }
        }
        for node in 0..self.nodes.len() {
            if self.nodes[node].next_deadline().is_some_and(|at| at <= now.mono) {
                self.nodes[node].handle_timeout(now);
            }
            for output in outputs(&mut self.nodes[node]) {
                match output {
                    Output::Ask { peer, wanted } => {
                        self.asked += 1;
                        self.send(Packet::Question { to: peer[0].into(), from: node, wanted });
                    }
                    output => self.told[node].push(output),
                }
            }
        }
    }

    fn run(&mut self, millis: u64) {
        (0..millis).for_each(|_| self.step());
    }

    /// What a node was told of an author.
    fn numbers(&self, node: usize, author: u8) -> Vec<u64> {
        let number = |output: &Output<Said>| match output {
            Output::Message((by, number)) if *by == [author; 32] => Some(*number),
            _ => None,
        };
        self.told[node].iter().filter_map(number).collect()
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    #[test]
    fn a_connected_swarm_with_long_logs_hears_everything_in_order(seed: u64, loss in 0.0..0.4, nodes in 2u8..6) {
        let mut swarm = Swarm::new(nodes, loss, seed);
        for _ in 0..300 {
            let author = swarm.rng.random_range(0..nodes.into());
            swarm.say(author);
            let pause = swarm.rng.random_range(1..20);
            swarm.run(pause);
        }
        // The last messages of each author have none after them. A neighbor is asked every ten seconds.
        swarm.run(50_000);
        for node in 0..nodes.into() {
            for author in (0..nodes).filter(|author| usize::from(*author) != node) {
                let (all, told) = (swarm.said[usize::from(author)], swarm.numbers(node, author));
                let lost: Vec<u64> = (0..all).filter(|number| !told.contains(number)).collect();
                prop_assert!(lost.is_empty() && told.is_sorted(), "{:?} of {} by {} at {}", lost, all, author, node);
            }
            prop_assert!(swarm.told[node].iter().all(|output| matches!(output, Output::Message(_))));
        }
    }
}

#[test]
fn a_newcomer_gets_the_history_and_a_quiet_topic_sends_nothing() {
    let mut swarm = Swarm::new(3, 0.0, 7);
    swarm.run(60_000);
    assert_eq!(swarm.asked, 0, "nobody has said anything");
    for _ in 0..50 {
        swarm.say(0);
        swarm.run(10);
    }
    swarm.run(100_000);
    let asked = swarm.asked;
    assert!((6..=30).contains(&asked), "each node compares every ten seconds for a minute: {asked}");
    swarm.run(600_000);
    assert_eq!(swarm.asked, asked, "an hour later, nobody asks anymore");

    for _ in 0..50 {
        swarm.say(0);
        swarm.run(10);
    }
    let config = DeliveryConfig::builder().history(20).build();
    swarm.nodes.push(Talk::new(voice(3, swarm.now), &config, 3, at(swarm.now)));
    swarm.said.push(0);
    swarm.told.push(Vec::new());
    for other in 0..3 {
        swarm.up(3, other);
        swarm.up(other.into(), 3);
    }
    swarm.run(300);
    swarm.say(0);
    swarm.run(15_000);
    assert_eq!(swarm.numbers(3, 0), (80..=100).collect::<Vec<_>>());
}

/// Cuts node 2 off from the other two, or connects it again.
fn cut(swarm: &mut Swarm, cut: bool) {
    for other in 0..2 {
        match cut {
            true => {
                (swarm.nodes[2].neighbor_down(&[other; 32]), swarm.nodes[usize::from(other)].neighbor_down(&[2; 32]))
            }
            false => (swarm.up(2, other), swarm.up(other.into(), 2)),
        };
    }
}

#[test]
fn whoever_was_cut_off_gets_what_the_others_said_as_far_as_their_logs_reach() {
    let mut swarm = Swarm::new(3, 0.0, 9);
    swarm.say(0);
    swarm.run(200);
    cut(&mut swarm, true);
    for step in 0..6000 {
        swarm.say_unheard();
        swarm.run(if step % 10 == 0 { 1 } else { 0 });
    }
    cut(&mut swarm, false);
    swarm.run(1000);
    swarm.say(0);
    swarm.run(5000);
    assert_eq!(super::order::check_order(&swarm.told[2], 0)[&[0; 32]], 6002, "every number is told, or missed");
    let (heard, reach) = (swarm.numbers(2, 0), (1 << 20) / (109 + 128));
    assert!((reach + 2..reach + 500).contains(&heard.len()), "{} came, each log has {reach}", heard.len());
    assert!(heard[heard.len() - reach..].is_sorted_by(|one, next| one + 1 == *next));
}

#[test]
fn a_listener_that_was_cut_off_gets_what_was_said_meanwhile_although_nobody_speaks_anymore() {
    let mut swarm = Swarm::new(3, 0.0, 3);
    swarm.run(5_000);
    // Node 1 hears node 0 alone, and node 2 hears nobody.
    for cut_off in [1, 2] {
        swarm.nodes[2].neighbor_down(&[cut_off % 2; 32]);
    }
    for _ in 0..10 {
        swarm.say_unheard();
        swarm.run(10);
    }
    // The last word was said long ago when they meet again.
    swarm.run(100_000);
    swarm.up(2, 1);
    swarm.up(1, 2);
    swarm.run(1_000);
    assert_eq!(swarm.numbers(2, 0), (0..10).collect::<Vec<_>>());
}

#[test]
fn whoever_was_away_for_long_is_told_what_it_has_missed_although_nobody_speaks_anymore() {
    let mut swarm = Swarm::new(3, 0.0, 5);
    swarm.say(0);
    swarm.run(200);
    cut(&mut swarm, true);
    for _ in 0..10 {
        swarm.say_unheard();
    }
    // The logs keep messages for ten minutes.
    swarm.run(700_000);
    assert_eq!(swarm.nodes[0].counts().log_bytes, 109 + 128, "the last message");
    cut(&mut swarm, false);
    swarm.run(60_000);
    assert_eq!(super::order::check_order(&swarm.told[2], 0)[&[0; 32]], 11, "every number is told, or missed");
    assert_eq!(swarm.numbers(2, 0), [0, 10]);
}
