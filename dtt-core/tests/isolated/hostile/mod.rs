//! DHT nodes that lie, next to every slot of a topic. A node that can read an honest record still meets its writer.

mod liars;
mod members;

use std::{
    collections::BTreeMap,
    sync::{
        LazyLock,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use dtt_core::{Node, Testnet, Topic};
use liars::{Liars, Lie};
use members::Members;

use crate::common::*;

/// Only a defect reaches this bound. The error says how far the node came. In version 1, a record that the liars keep from a
/// newcomer may come only with another minute.
const MEET: Duration = Duration::from_secs(240);
const VERSIONS: [&str; 2] = ["v1", "v2"];

/// Panics of any thread since the first test, including those that are caught.
static PANICS: LazyLock<&AtomicU64> = LazyLock::new(|| {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        COUNT.fetch_add(1, Ordering::Relaxed);
        usual(panic);
    }));
    &COUNT
});

/// The turn of a test. Until its end, nothing may panic.
struct Turn {
    _guard: tokio::sync::MutexGuard<'static, ()>,
    panics: u64,
}

impl Turn {
    async fn take() -> Self {
        Self { _guard: ONE_AT_A_TIME.lock().await, panics: PANICS.load(Ordering::Relaxed) }
    }

    fn end(self) {
        assert_eq!(PANICS.load(Ordering::Relaxed), self.panics, "something panicked meanwhile");
    }
}

/// A topic in one version of the protocol, and the DHT where its members look for each other.
struct Scene {
    protocol: &'static str,
    name: &'static str,
    testnet: Testnet,
}

impl Scene {
    fn new(protocol: &'static str, name: &'static str) -> Self {
        Self { protocol, name, testnet: Testnet::new().unwrap() }
    }

    /// One liar for each lie.
    async fn liars(&self, lies: &[Lie], names: usize) -> Liars {
        Liars::start(Members::new(self.protocol, self.name, SECRET), lies, names).await
    }

    /// A member whose node enters the DHT by liars as well as by honest nodes.
    async fn join(&self, liars: &Liars) -> Member {
        let bootstrap = [&self.testnet.bootstrap()[..2], &liars.bootstrap()].concat();
        let node = Node::spawn(Testnet::node_config_for(&bootstrap).build()).await.expect("a node starts on loopback");
        let topic = join_as(self.protocol, &node, self.name).await;
        Member { node, topic }
    }

    /// A member whose record was stored before anyone lied.
    async fn standing_member(&self) -> Member {
        let member = self.join(&self.liars(&[], 0).await).await;
        until("the record stands", async || member.topic.stats().stores > 0).await;
        member
    }
}

/// Two members that have met although liars answered them.
struct Meeting {
    first: Member,
    second: Member,
    /// When the second one started.
    start: Instant,
    _dht: (Scene, Liars),
}

/// The first member starts with the second one, or `stands` before there are liars. Whether a lookup comes to a liar depends on the random
/// ids of the honest nodes, so each attempt has another DHT.
async fn meet(protocol: &'static str, name: &'static str, lies: &[Lie], names: usize, stands: bool) -> Meeting {
    for _ in 0..20 {
        let scene = Scene::new(protocol, name);
        let liars = scene.liars(lies, names).await;
        let first = if stands { scene.standing_member().await } else { scene.join(&liars).await };
        let (start, second) = (Instant::now(), scene.join(&liars).await);
        tokio::try_join!(first.topic.joined_within(MEET), second.topic.joined_within(MEET)).unwrap();
        let (asked, questions) = liars.asked();
        println!("{protocol}, {name}: met after {:?}; {asked} liars answered {questions} questions", start.elapsed());
        if asked > 0 {
            return Meeting { first, second, start, _dht: (scene, liars) };
        }
    }
    panic!("{protocol}, {name}: no node met a liar");
}

/// A node and its topic.
struct Member {
    node: Node,
    topic: Topic,
}

#[tokio::test(flavor = "multi_thread")]
async fn lies_that_any_dht_node_can_tell_are_not_even_read() {
    let turn = Turn::take().await;
    use Lie::*;
    let lies = [Signature, Key, Salt, Noise, Nested, Types, ReadOnly, Elsewhere, Transaction, Silent];
    for protocol in VERSIONS {
        let meeting = meet(protocol, "wire lies", &lies, 10, false).await;
        for member in [&meeting.first, &meeting.second] {
            assert_eq!(member.topic.stats().records_refused.total(), 0, "{protocol}");
        }
    }
    turn.end();
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_bad_value_is_refused_and_counted() {
    let turn = Turn::take().await;
    use Lie::*;
    let lies = [Oversized, Malformed, Sealed, OtherTopic, OtherMinute, Moved, Forged, BadHints];
    for protocol in VERSIONS {
        let (mut counted, start) = (BTreeMap::new(), Instant::now());
        // A client goes on asking the nodes that it has found, and these need not be all liars. Each scene has another client.
        while counted.len() < 6 {
            assert!(start.elapsed() < Duration::from_secs(120), "{protocol}: only these were refused: {counted:?}");
            let Meeting { second: two, .. } = &meet(protocol, "value lies", &lies, 10, false).await;
            for _ in 0..10 {
                let stats = two.topic.stats();
                let refused = stats.records_refused;
                let counts = [
                    ("malformed", refused.malformed),
                    ("sealed", refused.sealed),
                    ("topic", refused.topic),
                    ("minute", refused.minute),
                    ("signature", refused.signature),
                    ("hints", stats.hints_malformed),
                ];
                counted.extend(counts.into_iter().filter(|(_, count)| *count > 0));
                two.node.network_changed().await;
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
    }
    turn.end();
}

/// What this process holds.
#[derive(Debug, Clone, Copy)]
struct Held {
    threads: usize,
    resident_kib: usize,
}

impl Held {
    fn now() -> Self {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let of = |name: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(name)).unwrap();
            line.split_whitespace().next().unwrap().parse().unwrap()
        };
        Self { threads: of("Threads:"), resident_kib: of("VmRSS:") }
    }
}

/// Watches a member under a flood for a while. The values that it judges stay within its budget, and what it holds
/// within bounds.
async fn stands_a_flood(name: &str, member: &Member, joined_at: Instant) {
    let before = Held::now();
    let until = Instant::now() + Duration::from_secs(12);
    while Instant::now() < until {
        // Each of these calls makes the member look again at once.
        member.node.network_changed().await;
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    let (after, stats) = (Held::now(), member.topic.stats());
    let judged = stats.records_refused.total() + stats.records_accepted;
    println!("{name}: {judged} values judged in {:?}; {before:?}, then {after:?}", joined_at.elapsed());
    assert!(judged as f64 <= 256.0 + 200.0 * joined_at.elapsed().as_secs_f64(), "{judged} values judged");
    assert!(after.threads <= before.threads + 8, "{before:?}, then {after:?}");
    assert!(after.resident_kib <= before.resident_kib + 64 * 1024, "{before:?}, then {after:?}");
}

/// A newcomer among the liars joins a standing member, and then withstands a flood itself.
async fn newcomer_joins(name: &'static str, lies: &[Lie], names: usize) {
    let turn = Turn::take().await;
    for protocol in VERSIONS {
        let meeting = meet(protocol, name, lies, names, true).await;
        stands_a_flood(name, &meeting.second, meeting.start).await;
    }
    turn.end();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newcomer_joins_through_a_flood_of_noise() {
    // There are more liars than values that may be judged at once, and each liar names the next ones.
    newcomer_joins("noise", &[Lie::Sealed; 600], 12).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newcomer_joins_through_records_of_nodes_that_do_not_exist() {
    newcomer_joins("inventions", &[Lie::Invented; 14], 14).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newcomer_joins_through_hundreds_of_records_of_one_member() {
    newcomer_joins("chatter", &[Lie::Chatter; 200], 12).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_nodes_meet_although_invented_records_fill_every_slot() {
    let turn = Turn::take().await;
    for protocol in VERSIONS {
        // Each liar also names as many nodes that do not exist. With 20 of each, no honest node would be among the nearest
        // ones, where stores and lookups go: an attacker that controls a part of the DHT can hide what is stored there.
        meet(protocol, "invented", &[Lie::Invented; 7], 7, false).await;
    }
    turn.end();
}
