//! A watch tells old values from changes. All quotations are from "Replayed values" in values.md.

use super::Values;
use crate::{
    trace::{OperationKind, Outcome},
    values::Change,
};

pub(super) fn check(values: &Values<'_>) -> Vec<String> {
    let model = values.model;
    let mut violations = Vec::new();
    if !model.do_values_spread() || !model.are_clocks_right() {
        return violations;
    }

    for change in &model.trace.values.changes {
        let Some(write) = model.write_of(&change.stamp) else { continue };
        let fault = match change.is_replayed {
            true if is_news(values, change, write) => "is new, and has the flag",
            false if is_old(values, change, write) && !was_in_transit(values, change, write) => {
                "is old, and lacks the flag"
            }
            _ => continue,
        };
        violations.push(format!("values replayed: {} {fault}: {change:?}", values.name(write)));
    }
    violations
}

/// "Later changes lack the flag, even after an outage." A node has caught up at the latest when `values` returns, but "a leaf's catch-up
/// waits" for a full member.
fn is_news(values: &Values<'_>, change: &Change, write: usize) -> bool {
    let model = values.model;
    let mut calls = model.trace.operations.iter().filter(|it| it.process == change.process);
    calls.any(|call| {
        let mut full_members = model.trace.living(call.time.clone()).filter(|it| model.has_whole_table(*it));
        let has_host = full_members.any(|it| model.trace.were_neighbors(call.process, it, call.time.clone()));
        let has_caught_up = call.kind == OperationKind::Values && call.outcome == Outcome::Done;
        has_caught_up
            && call.time.end < values.writes[write].time.start
            && (has_host || model.has_whole_table(call.process))
    })
}

/// Whether a keeper that the watcher knew of had the write on its disk before the watcher started.
fn is_old(values: &Values<'_>, change: &Change, write: usize) -> bool {
    let model = values.model;
    let own = &model.trace.processes[change.process];
    let member = model.member(change.process);
    let is_followed = !member.has_filters() || member.selects(&change.stamp.key);
    if !is_followed || values.writes[write].time.end >= own.started || model.may_go_back(&change.stamp.key, change.at) {
        return false;
    }

    let mut known = model.scenario.ticket_members.clone();
    if model.names_keepers(change.process) {
        known.extend(&member.named_keepers);
    }
    for keeper in model.reachable_keepers(change.process, own.started..change.at) {
        known.push(model.trace.processes[keeper].member);
    }

    known.into_iter().any(|keeper| {
        let is_replaced = model.scenario.members.iter().any(|it| it.predecessor == Some(keeper));
        let has_write = || model.disks.values(keeper, own.started).values.contains(&change.stamp);
        model.is_intact(keeper) && !is_replaced && has_write()
    })
}

/// "Only a write that reaches the node at once lacks the flag: one of up to 4 KiB, between connected members."
///
/// Whether such a write was still passing between lasting neighbors after the watcher had started.
fn was_in_transit(values: &Values<'_>, change: &Change, write: usize) -> bool {
    let trace = values.model.trace;
    let write = &values.writes[write];
    if write.stamp.content.is_some_and(|(size, _)| size > 4096) {
        return false;
    }

    let is_arrival = |it: &&Change| it.stamp == change.stamp && !it.is_slow && !it.is_replayed && it.at <= change.at;
    let mut reached = vec![write.process];
    for arrival in trace.values.changes.iter().filter(is_arrival) {
        let is_sender = |sender: &usize| trace.were_neighbors(*sender, arrival.process, write.time.start..arrival.at);
        if arrival.process == change.process || !reached.iter().any(is_sender) {
            continue;
        }

        if arrival.at >= trace.processes[change.process].started {
            return true;
        }
        reached.push(arrival.process);
    }
    false
}
