//! Seeded runs of several replicas, with the checker's rules. `DTT_REPLICA_SEEDS=A..B` runs other seeds.

use std::{fmt::Write, ops::Range, panic};

use rand::{Rng, SeedableRng, rngs::StdRng};

use crate::delivery::harness::{Tally, play};

const SEEDS: u64 = 100;

fn seeds(default: Range<u64>) -> Range<u64> {
    let Ok(text) = std::env::var("DTT_REPLICA_SEEDS") else { return default };
    let (first, end) = text.split_once("..").expect("a range such as 0..1000");
    first.parse().unwrap()..end.parse().unwrap()
}

/// A run that fails is printed as the shortest prefix of its steps that still fails.
fn run(seed: u64, may_lie: bool) -> Option<Tally> {
    let mut bytes = [0; 400];
    StdRng::seed_from_u64(seed).fill_bytes(&mut bytes);
    let attempt = |length: usize| {
        let mut steps = String::new();
        let run = || play(&bytes[..length], may_lie, &mut |step| writeln!(steps, "{step}").unwrap());
        (panic::catch_unwind(panic::AssertUnwindSafe(run)).ok(), steps)
    };
    let (tally, _) = attempt(bytes.len());
    if tally.is_none() {
        let lengths: Vec<usize> = (0..=bytes.len()).collect();
        let shortest = lengths.partition_point(|length| attempt(*length).0.is_some());
        eprintln!("seed {seed} in short:\n{}", attempt(shortest).1);
    }
    tally
}

fn run_all(seeds: Range<u64>, may_lie: bool) -> Vec<Tally> {
    seeds.map(|seed| run(seed, may_lie).unwrap_or_else(|| panic!("seed {seed} fails"))).collect()
}

#[test]
fn correct_members_keep_the_guarantees() {
    let tallies = run_all(seeds(0..SEEDS), false);
    type Count = fn(&Tally) -> u64;
    let counts: [(&str, Count); 8] = [
        ("a fetch", |it| it.fetched),
        ("a gap", |it| it.gaps),
        ("a late message", |it| it.late),
        ("HistoryEnd", |it| it.history_ends),
        ("a confirmation", |it| it.confirmed),
        ("a confirmation of two stores", |it| it.confirmed_twice),
        ("a true sync", |it| it.synced),
        ("a false sync", |it| it.not_synced),
    ];
    for (name, count) in counts {
        assert!(tallies.len() < SEEDS as usize || tallies.iter().any(|it| count(it) > 0), "no run has reached {name}");
    }
}

#[test]
fn a_faulty_member_causes_no_duplicate_disorder_or_panic() {
    run_all(seeds(0..SEEDS / 2), true);
}
