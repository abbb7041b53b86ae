//! connectivity.md: "A calm swarm evicts nobody".

use std::{ops::Range, time::Duration};

use super::model::Model;
use crate::{
    redials::{PERSISTENCE, REUNION},
    scenario::Feature,
};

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
            if watched.contains(at) && trace.was_calm(*at - REUNION..*at) {
                return Some(format!(
                    "dialing: process {number} loses {} at {at:.1?} in a calm swarm",
                    peer.fmt_short()
                ));
            }
        }
    }
    None
}
