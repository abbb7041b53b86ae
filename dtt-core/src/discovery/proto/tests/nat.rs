//! Nodes that a newcomer reaches only if they dial it, too.

use super::*;
use crate::wire::v2::{PERIOD, Period};

const POLL: Duration = Duration::from_secs(10);

fn start(poll: Option<Duration>, neighbors: u8) -> Bench {
    let mut bench =
        Bench::at(TopicConfig::default(), Now { mono: Duration::ZERO, unix: secs(1_000_000 * PERIOD + 100) });
    bench.own = true;
    bench.tracker.set_poll_interval(poll);
    (1..=neighbors).for_each(|n| bench.input(Input::NeighborUp(id(n))));
    bench
}

/// The slot shows this record alone from now on.
fn replace(bench: &mut Bench, publisher: u8, peers: &[u8]) {
    let slot = Period::at(bench.now.unix.as_secs()).number();
    bench.dht =
        BTreeMap::from([(slot, vec![SeenRecord { slot, ..record(bench.now.minute(), publisher, peers, &[]) }])]);
}

/// Lets time pass, in which DHT nodes take the tracker's records.
fn stand(bench: &mut Bench, seconds: u64) {
    for _ in 0..seconds {
        let before = bench.log.len();
        bench.run(secs(1));
        let stored =
            |(_, action): &(Duration, Action)| if let Action::Store { slot, .. } = action { Some(*slot) } else { None };
        if let Some(slot) = bench.log[before..].iter().find_map(stored) {
            bench.input(Input::StoreDone { slot, stored: true });
        }
    }
}

fn dials(bench: &Bench, peer: u8) -> usize {
    let joins = [JoinReason::Bootstrap, JoinReason::Bubble].into_iter().flat_map(|reason| bench.joins(reason));
    joins.filter(|(_, peers)| peers.contains(&id(peer))).count()
}

#[test]
fn a_latecomer_is_dialed_within_the_interval_at_any_time() {
    for neighbors in [0, 1, 5] {
        let mut bench = start(Some(POLL), neighbors);
        stand(&mut bench, 3_600);
        for latecomer in 100..120 {
            replace(&mut bench, latecomer, &[]);
            // The pauses of an isolated node have a quarter of jitter.
            stand(&mut bench, if neighbors == 0 { 13 } else { 11 });
            assert!(dials(&bench, latecomer) > 0, "{neighbors} neighbors, latecomer {latecomer}");
            bench.dht.clear();
            stand(&mut bench, 97);
        }
    }
}

#[test]
fn only_the_last_publisher_of_an_unreachable_swarm_polls() {
    let lookups_in_an_hour = |poll, neighbors, is_last: bool| {
        let mut bench = start(poll, neighbors);
        stand(&mut bench, 600);
        bench.forget();
        for _ in 0..720 {
            if !is_last {
                replace(&mut bench, 1, &[0, 2, 3, 4]);
            }
            stand(&mut bench, 5);
        }
        bench.lookups().len()
    };
    let reachable = lookups_in_an_hour(None, 5, true);
    assert!(reachable <= 60, "{reachable}");
    let last = lookups_in_an_hour(Some(POLL), 5, true);
    assert!((360..=400 + 60).contains(&last), "one in 9 to 10 s, beside those of any member: {last}");
    let other = lookups_in_an_hour(Some(POLL), 5, false);
    assert!(other <= 60, "{other}");
    let isolated = lookups_in_an_hour(Some(POLL), 0, true);
    assert!((360..=600).contains(&isolated), "{isolated}");
}

#[test]
fn a_record_is_dialed_once_and_a_flood_of_them_hardly_at_all() {
    let mut bench = start(Some(POLL), 5);
    stand(&mut bench, 600);
    replace(&mut bench, 9, &[]);
    stand(&mut bench, 300);
    assert_eq!(dials(&bench, 9), 1);
    bench.forget();
    let slot = Period::at(bench.now.unix.as_secs()).number();
    for n in 10..200 {
        bench.input(Input::Record(SeenRecord { slot, ..record(bench.now.minute(), n, &[], &[]) }));
    }
    assert_eq!(bench.joins(JoinReason::Bubble).len(), 4);
}

#[test]
fn polling_ends_with_a_pause_or_a_way_in() {
    let mut bench = start(Some(POLL), 5);
    stand(&mut bench, 600);
    bench.input(Input::Paused);
    bench.forget();
    replace(&mut bench, 9, &[]);
    bench.input(Input::Record(bench.dht.values().next().unwrap()[0].clone()));
    stand(&mut bench, 60);
    assert_eq!(bench.log, []);
    bench.tracker.set_poll_interval(None);
    bench.input(Input::Resumed);
    stand(&mut bench, 600);
    assert!(bench.lookups().len() <= 12 && dials(&bench, 9) == 0, "{:?}", bench.log);
}
