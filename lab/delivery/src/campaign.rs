//! Runs many seeds, counts the rare paths that they reach, and reports the features that never met.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    process::Command,
    sync::{
        atomic::{AtomicUsize, Ordering},
        mpsc,
    },
    thread,
};

use dtt_core::simulation::RARE_PATHS;

use crate::{faulty, program::ACCESS_PATHS, scenario::Feature, trace::Harm, world::pages::PAGE_FAULTS};

/// Begins a line of a seed's output that goes on with a count and the name of a path.
pub(crate) const REACHED: &str = "reached ";
/// So many seeds have to reach every rare path.
const COVERING: usize = 1000;
/// A short campaign leaves hundreds of pairs apart.
const SHOWN_PAIRS: usize = 40;

/// Each seed has a process of its own, since the engine and its dependencies have counters that last as long as a process.
pub(crate) fn run(seeds: Range<u64>, wanted: &BTreeSet<Feature>) -> bool {
    let seeds: Vec<u64> = seeds.filter(|seed| Feature::draw(*seed).is_superset(wanted)).collect();
    let program = std::env::current_exe().expect("this program has a path");
    let (next, (sender, outputs)) = (AtomicUsize::new(0), mpsc::channel());
    let work = |sender: mpsc::Sender<_>| {
        while let Some(seed) = seeds.get(next.fetch_add(1, Ordering::Relaxed)).copied() {
            let output = Command::new(&program).arg(seed.to_string()).output().expect("this program can be started");
            sender.send((seed, output)).expect("the receiver outlives the threads");
        }
    };
    let (mut failed, mut coverage) = (Vec::new(), Coverage::new());
    thread::scope(|scope| {
        for sender in vec![sender; thread::available_parallelism().map_or(1, usize::from)] {
            scope.spawn(|| work(sender));
        }
        for (seed, output) in outputs {
            let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            coverage.add(&text);
            if !output.status.success() {
                text.lines().filter(|line| !line.starts_with(REACHED)).for_each(|line| println!("{line}"));
                println!("repeat it: cargo run --package dtt-lab-delivery -- {seed} --trace\n");
                failed.push(seed);
            }
        }
    });
    coverage.0.iter().for_each(|(path, count)| println!("{count:9} {path}"));
    let unreached = if wanted.is_empty() { coverage.unreached(seeds.len()) } else { Vec::new() };
    unreached.iter().for_each(|path| println!("no seed has reached: {path}"));
    let apart = never_met(seeds.iter().copied());
    apart.iter().take(SHOWN_PAIRS).for_each(|(one, other)| println!("never met: {one} and {other}"));
    println!("{} pairs of features could have met, and have not", apart.len());
    println!("{} seeds, {} with violations {failed:?}", seeds.len(), failed.len());
    !seeds.is_empty() && failed.is_empty() && unreached.is_empty()
}

/// The pairs of features that can meet, and that none of these seeds draws together.
fn never_met(seeds: impl Iterator<Item = u64>) -> BTreeSet<(Feature, Feature)> {
    let pairs = Feature::all().flat_map(|one| Feature::all().map(move |other| (one, other)));
    let mut apart: BTreeSet<_> = pairs.filter(|(one, other)| one < other && one.can_meet(*other)).collect();
    for features in seeds.map(Feature::draw) {
        for one in &features {
            features.iter().for_each(|other| _ = apart.remove(&(*one, *other)));
        }
    }
    apart
}

struct Coverage(BTreeMap<String, u64>);

impl Coverage {
    fn new() -> Self {
        Self(
            RARE_PATHS
                .iter()
                .chain(&faulty::LIES)
                .chain(&Harm::NAMES)
                .chain(&PAGE_FAULTS)
                .chain(&ACCESS_PATHS)
                .map(|path| (path.to_string(), 0))
                .collect(),
        )
    }

    fn add(&mut self, output: &str) {
        for (count, path) in output.lines().filter_map(|line| line.strip_prefix(REACHED)?.split_once(' ')) {
            *self.0.entry(path.to_owned()).or_default() += count.parse::<u64>().expect("it is a count");
        }
    }

    /// The paths that so many seeds should have reached, and have not.
    fn unreached(&self, seeds: usize) -> Vec<&str> {
        let must_cover = seeds >= COVERING;
        self.0.iter().filter(|(_, count)| must_cover && **count == 0).map(|(path, _)| path.as_str()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_pairs_of_features_meet_in_a_long_campaign() {
        assert!(never_met(0..40).len() > 100);
        assert_eq!(never_met(0..20_000), BTreeSet::new());
    }

    #[test]
    fn every_seed_draws_a_scenario() {
        assert!((0..4000).map(crate::scenario::Scenario::draw).all(|scenario| !scenario.steps.is_empty()));
    }

    #[test]
    fn a_long_campaign_has_to_reach_every_path() {
        let mut coverage = Coverage::new();
        RARE_PATHS[1..]
            .iter()
            .chain(&faulty::LIES)
            .chain(&Harm::NAMES)
            .chain(&PAGE_FAULTS)
            .chain(&ACCESS_PATHS)
            .for_each(|path| coverage.add(&format!("{REACHED}2 {path}")));
        assert_eq!(coverage.unreached(COVERING), RARE_PATHS[..1]);
        assert!(coverage.unreached(40).is_empty());
    }
}
