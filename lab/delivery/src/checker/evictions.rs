//! connectivity.md: "A calm swarm evicts nobody".

use std::{ops::Range, time::Duration};

use super::model::Model;
use crate::{
    redials::{PERSISTENCE, REUNION},
    scenario::Feature,
};

/// The default of `bubble_merge.min_neighbors`.
const ENOUGH_NEIGHBORS: usize = 4;
/// A join follows its lookup within this time, and so do the evictions that it causes.
const JOINING: Duration = Duration::from_secs(3);

pub(super) fn check(model: &Model<'_>) -> Option<String> {
    // Behind NATs, a member keeps trying to reach others. So do those that a managed topic refuses.
    if !model.scenario.nats.is_empty() || model.scenario.has(Feature::Managed) || !model.are_correct() {
        return None;
    }

    let mut last_step = Duration::ZERO;
    for (pause, _) in &model.scenario.steps {
        if let Some(violation) = eviction_in(model, last_step..last_step + *pause) {
            return Some(violation);
        }
        last_step += *pause;
    }
    None
}

/// No program makes a call in this time. After `PERSISTENCE`, a dial can be the late end of a long backoff.
fn eviction_in(model: &Model<'_>, idle: Range<Duration>) -> Option<String> {
    let trace = model.trace;
    let watched = idle.start + REUNION..idle.end.min(PERSISTENCE);

    for (number, process) in trace.processes.iter().enumerate() {
        for (at, peer) in &process.neighbor_downs {
            if watched.contains(at) && trace.was_calm(*at - REUNION..*at) && !follows_healing(model, *at) {
                return Some(format!(
                    "dialing: process {number} loses {} at {at:.1?} in a calm swarm",
                    peer.fmt_short()
                ));
            }
        }
    }
    None
}

/// Whether a full member may just have gained a neighbor, and had one of the two reasons for a join that connectivity.md excepts.
fn follows_healing(model: &Model<'_>, at: Duration) -> bool {
    let trace = model.trace;
    let Some(earlier) = trace.until(at - JOINING).last() else { return false };

    earlier.components.keys().any(|process| {
        let own = &trace.processes[*process];
        // Only a live subscriber shows each new neighbor. A join that evicts somebody at the other end succeeds a moment later.
        let has_joined = !own.reads_live || own.neighbor_ups.iter().any(|up| up.abs_diff(at) <= JOINING);

        let full_neighbors = earlier.neighbors_of(*process).filter(|it| !model.member(*it).only_publishes);
        let mut lookups = trace.lookups.iter().filter(|it| it.machine == own.member);
        let wants_more =
            full_neighbors.count() < ENOUGH_NEIGHBORS && lookups.any(|it| (at - JOINING..=at).contains(&it.began));

        let mut failures = trace.failures.iter().filter(|it| it.machine == own.member);
        let was_neighbor = |peer| {
            let mut neighbors = trace.until(at).iter().flat_map(|sample| sample.neighbors_of(*process));
            neighbors.any(|it| trace.processes[it].id == Some(peer))
        };
        let misses_neighbor = failures.any(|it| (at - REUNION..=at).contains(&it.time.start) && was_neighbor(it.peer));

        has_joined && !model.member(*process).only_publishes && (wants_more || misses_neighbor)
    })
}
