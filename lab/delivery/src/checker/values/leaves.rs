//! A leaf gets the values that its program has asked for, and no others. All quotations are from "Values on a leaf" in values.md.

use std::time::Duration;

use dtt_core::ErrorKind;

use super::{Values, tables};
use crate::{
    checker::{model::Model, progress::PROGRESS},
    trace::{OperationKind, Outcome},
    values::{KEYS, Occasion, Reading},
};

pub(super) fn check(values: &Values<'_>) -> Vec<String> {
    let model = values.model;
    let mut violations = Vec::new();
    let leaves = (0..model.trace.processes.len()).filter(|it| model.member(*it).only_publishes);
    for leaf in leaves.filter(|_| model.are_correct()) {
        let checks = [unasked, held_back, diverged, stale_after_sync, blocked_write];
        let found = checks.iter().filter_map(|check| check(values, leaf));
        violations.extend(found.map(|it| format!("values leaves: process {leaf} {it}")));
    }
    violations
}

impl Model<'_> {
    /// Whether a process with `values.keys` has to get the values of a key from this time on.
    pub(super) fn follows(&self, leaf: usize, key: &str, at: Duration) -> bool {
        let member = self.member(leaf);
        member.has_filters() && (member.selects(key) || self.has_written(leaf, key, at))
    }

    fn has_written(&self, process: usize, key: &str, at: Duration) -> bool {
        self.writes_of(key, at)
            .any(|(_, it)| it.process == process && it.has_happened == Some(true) && it.time.end <= at)
    }

    /// Whether a process, or an earlier one with its log, has begun a write of this key.
    fn may_have_written(&self, process: usize, key: &str, at: Duration) -> bool {
        let processes = &self.trace.processes;
        let has_log = self.member(process).log.is_some();
        let is_own = |it: usize| it == process || has_log && processes[it].member == processes[process].member;
        self.trace.values.writes.iter().any(|it| is_own(it.process) && it.stamp.key == key && it.time.start <= at)
    }
}

fn readings<'a>(values: &Values<'a>, leaf: usize) -> impl Iterator<Item = &'a Reading> {
    values.model.trace.values.readings.iter().filter(move |it| it.process == leaf)
}

/// With `values.keys`, a program sees no other values. Without it, a leaf that reads no values gets others only to forward them.
fn unasked(values: &Values<'_>, leaf: usize) -> Option<String> {
    let model = values.model;
    let member = model.member(leaf);
    if member.subscribes() {
        return None;
    }

    let calls = model.trace.operations.iter().filter(|it| it.process == leaf && it.kind == OperationKind::Values);
    let reads_since = calls.map(|it| it.time.start).min().unwrap_or(Duration::MAX);
    let (at, write) = model.sightings(leaf).into_iter().find(|(at, write)| {
        let write = &values.writes[*write];
        if member.selects(&write.stamp.key) || model.may_have_written(leaf, &write.stamp.key, *at) {
            return false;
        }
        member.has_filters() || *at < reads_since && model.has_nothing_to_forward(leaf, write.time.start..*at)
    })?;
    Some(format!("has {} at {at:.3?}, and has not asked for it", values.name(write)))
}

/// A write of a followed key that a watch has lacked for longer than it may take, although a connected full member had it.
fn held_back(values: &Values<'_>, leaf: usize) -> Option<String> {
    let model = values.model;
    let trace = model.trace;
    if !model.member(leaf).has_filters() || !model.do_values_spread() {
        return None;
    }
    for source in (0..trace.processes.len()).filter(|it| model.has_whole_table(*it)) {
        let sightings = model.sightings(source);
        for stretch in trace.samples.split(|it| it.is_congested || !it.are_connected(leaf, source)) {
            let [first, .., last] = stretch else { continue };
            for (seen, write) in sightings.iter().copied() {
                let since = seen.max(first.at);
                let due = since + PROGRESS;
                let is_owed = due < last.at && model.follows(leaf, &values.writes[write].stamp.key, since);
                if is_owed && !values.may_have_yielded(leaf, write, due) {
                    return Some(format!(
                        "lacks {} at {due:.1?}, although process {source} has it",
                        values.name(write)
                    ));
                }
            }
        }
    }
    None
}

/// For each followed key, the table and the watch end with the value of the full members.
fn diverged(values: &Values<'_>, leaf: usize) -> Option<String> {
    let model = values.model;
    let whole = tables::settled(values).next().filter(|_| model.do_values_spread())?;
    let own = readings(values, leaf).find(|it| it.occasion == Occasion::Settled)?;
    let mut followed = KEYS.into_iter().filter(|key| model.follows(leaf, key, own.at));
    let key = followed.find(|key| {
        let watched = model.last_change(leaf, false, key, own.at).filter(|it| it.content.is_some());
        own.table.value(key) != whole.table.value(key) || watched != whole.table.value(key)
    })?;
    Some(format!("does not end with the value of {key}"))
}

/// "A leaf fetches only the keys that it writes", and "Its `sync` waits for a member's newer values of those keys."
fn stale_after_sync(values: &Values<'_>, leaf: usize) -> Option<String> {
    let model = values.model;
    readings(values, leaf).find_map(|Reading { occasion, table, at, .. }| {
        let Occasion::Sync(began) = *occasion else { return None };
        let is_host = |it: &usize| model.has_whole_table(*it) && model.trace.were_neighbors(leaf, *it, began..*at);
        let host = model.trace.living(began..*at).find(is_host)?;
        let write = values.lacking_among(|key| model.has_written(leaf, key, began), (host, began), table, *at)?;
        Some(format!("lacks {} after sync at {at:.3?}", values.name(write)))
    })
}

/// A leaf "that has written once, and has no host, writes a new key at once, by its clock".
fn blocked_write(values: &Values<'_>, leaf: usize) -> Option<String> {
    let trace = values.model.trace;
    let own = values.writes.iter().enumerate().filter(|(_, it)| it.process == leaf);
    let mut later = own.skip_while(|(_, it)| it.has_happened != Some(true));
    let (write, _) = later.find(|(_, it)| {
        let is_blocked = it.outcome == Some(Outcome::Failed(ErrorKind::Timeout)) && it.has_happened == Some(false);
        let mut hosts = (0..trace.processes.len()).filter(|other| values.model.has_whole_table(*other));
        is_blocked
            && trace.was_sound(leaf, it.time.clone())
            && !hosts.any(|host| values.model.may_seem_connected(leaf, host, it.time.end..it.time.end))
    })?;
    Some(format!("waits for a host with {}", values.name(write)))
}
