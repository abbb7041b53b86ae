//! What each table and each watch has to show, and when.

use std::time::Duration;

use dtt_core::Role;

use super::Values;
use crate::{
    checker::progress::PROGRESS,
    trace::{OperationKind, Outcome},
    values::{Change, KEYS, Occasion, Reading, SLOW_PREFIX, Stamp},
};

pub(super) fn check(values: &Values<'_>) -> Vec<String> {
    let (trace, mut violations) = (values.model.trace, Vec::new());
    for reading in &trace.values.readings {
        let checks = [miscounted, gone_back, lost_from_log, diverged, stale_watch, wrong_after_removal, oversized];
        let found = checks.iter().filter_map(|check| check(values, reading));
        let found = found.chain(reading.table.values.iter().filter_map(|stamp| invented(values, stamp, reading.at)));
        let Reading { process, at, occasion, .. } = reading;
        violations.extend(found.map(|it| format!("{it}: process {process} at {at:.3?}, {occasion:?}")));
    }
    for change in trace.values.changes.iter().filter(|it| !values.model.may_report_void(&it.stamp, it.at)) {
        let found = invented(values, &change.stamp, change.at).or_else(|| old_deletion(values, change));
        let found = found.or_else(|| needless_deletion(values, change));
        violations.extend(found.map(|it| format!("{it}: {change:?}")));
    }
    violations.extend((0..trace.processes.len()).filter_map(|process| held_back(values, process)));
    violations
}

fn invented(values: &Values<'_>, stamp: &Stamp, at: Duration) -> Option<String> {
    let write = values.model.write_of(stamp).map(|it| &values.writes[it]);
    if write.is_some_and(|it| values.model.member(it.process).role == Role::Reader) {
        return Some(format!("values 9: a reader has written {stamp:?}"));
    }
    let is_genuine = write.is_some_and(|it| it.time.start <= at && it.has_happened != Some(false));
    (!is_genuine).then(|| format!("values: nobody has written {stamp:?}"))
}

fn miscounted(values: &Values<'_>, Reading { table, at, .. }: &Reading) -> Option<String> {
    if !table.is_consistent() {
        return Some(format!("values limits: no deleted keys explain the size of {table:?}"));
    }
    let key = table.deleted.iter().find(|key| values.model.deletions(key, *at).is_empty())?;
    Some(format!("values: nobody has deleted {key}"))
}

fn gone_back(values: &Values<'_>, reading: &Reading) -> Option<String> {
    let lacks = |write: &usize| !values.covers(&reading.table, *write, reading.at);
    if let Occasion::AfterWrite(write) = reading.occasion
        && values.writes[write].has_happened == Some(true)
        && lacks(&write)
    {
        return Some(format!("values 2: {} loses to what its node had", values.name(write)));
    }
    let write = values.lacking((reading.process, reading.at), &reading.table, reading.at)?;
    let guarantee = if values.writes[write].stamp.content.is_none() { 5 } else { 4 };
    Some(format!("values {guarantee}: the table has gone back behind {}", values.name(write)))
}

/// A log has the writes whose calls have returned, and all that its node had before a flush.
fn lost_from_log(values: &Values<'_>, reading: &Reading) -> Option<String> {
    let (model, trace) = (values.model, values.model.trace);
    let own = &trace.processes[reading.process];
    let is_judged = matches!(reading.occasion, Occasion::Start | Occasion::Settled);
    if !is_judged || model.member(reading.process).log.is_none() || !model.is_intact(own.member) {
        return None;
    }
    let lacks = |write: &usize| !values.covers(&reading.table, *write, reading.at);
    let since = if reading.occasion == Occasion::Start { own.started } else { reading.at };
    if let Some(write) = model.own_writes(reading.process, since).into_iter().find(lacks) {
        return Some(format!("values 6: the log has lost {}", values.name(write)));
    }
    let mut flushes = trace.operations.iter().filter(|it| {
        let is_done = it.kind == OperationKind::Flush && it.outcome == Outcome::Done && it.time.end < since;
        is_done && trace.processes[it.process].member == own.member
    });
    let write = flushes.find_map(|it| values.lacking((it.process, it.time.start), &reading.table, reading.at))?;
    Some(format!("values 4: the log has lost {}, which it had flushed", values.name(write)))
}

/// The last tables of the members that have the whole table.
pub(super) fn settled<'a>(values: &Values<'a>) -> impl Iterator<Item = &'a Reading> {
    let trace = values.model.trace;
    let is_settled = |it: &&Reading| it.occasion == Occasion::Settled && trace.processes[it.process].subscribes();
    trace.values.readings.iter().filter(is_settled)
}

fn diverged(values: &Values<'_>, reading: &Reading) -> Option<String> {
    if reading.occasion != Occasion::Settled || !values.model.do_values_spread() {
        return None;
    }
    let first = settled(values).next()?;
    if values.model.trace.processes[reading.process].subscribes() && first.table != reading.table {
        return Some(format!("values 1: process {} has {:?}, and not {:?}", first.process, first.table, reading.table));
    }
    let write = values.lacking((reading.process, reading.at), &first.table, reading.at)?;
    Some(format!("values 1: process {} lacks {}", first.process, values.name(write)))
}

/// A write that a process has lacked for longer than it may take, although it was connected to one that had it.
fn held_back(values: &Values<'_>, source: usize) -> Option<String> {
    let (model, trace) = (values.model, values.model.trace);
    let end = trace.samples.last().filter(|_| model.do_values_spread())?.at;
    for (seen, write) in model.sightings(source) {
        let starts = (0..).map(|round| seen + PROGRESS * round / 3).take_while(|start| *start + PROGRESS < end);
        for time in starts.map(|start| start..start + PROGRESS).take_while(|it| trace.was_sound(source, it.end..it.end))
        {
            let lacks = |it: &usize| {
                *it != source
                    && trace.processes[*it].subscribes()
                    && trace.were_connected(source, *it, time.clone())
                    && !values.has_shown(*it, write, time.end)
            };
            if let Some(process) = trace.living(time.clone()).find(lacks).filter(|_| !trace.was_congested(time.clone()))
            {
                let write = values.name(write);
                return Some(format!(
                    "values 1: {write} does not get from process {source} to {process} during {time:.1?}"
                ));
            }
            // Later times would show little more, and a run may last for hours.
            if time.start > seen + 4 * PROGRESS {
                break;
            }
        }
    }
    None
}

/// Each watch ends with what the table has.
fn stale_watch(values: &Values<'_>, reading: &Reading) -> Option<String> {
    if reading.occasion != Occasion::Settled || !values.model.trace.processes[reading.process].subscribes() {
        return None;
    }
    let keys = values.writes.iter().map(|write| &write.stamp.key);
    let (key, _) = keys.flat_map(|key| [(key, false), (key, true)]).find(|(key, is_slow)| {
        let last = values.model.last_change(reading.process, *is_slow, key, reading.at);
        let selected = reading.table.value(key).filter(|_| !is_slow || key.starts_with(SLOW_PREFIX));
        last.filter(|it| it.content.is_some()) != selected
    })?;
    Some(format!("values 7: a watch does not end with the value of {key}"))
}

fn old_deletion(values: &Values<'_>, change: &Change) -> Option<String> {
    let (model, trace, Change { process, stamp, .. }) = (values.model, values.model.trace, change);
    let (own, write) = (&trace.processes[*process], model.write_of(stamp).filter(|_| stamp.content.is_none())?);
    let is_new = model.member(*process).log.is_none() || model.processes_of(own.member).next() == Some(*process);
    // A member that had not seen the deletion may have given it a value first, which a watch may skip.
    let has_value = |other: usize| {
        let is_value = |it: &Stamp| it.key == stamp.key && it.content.is_some();
        let mut changes = trace.values.changes.iter().filter(|it| it.process == other && it.at >= own.started);
        let mut writes = values.writes.iter().filter(|it| it.process == other && it.time.start <= change.at);
        model.last_change(other, false, &stamp.key, own.started).is_some_and(is_value)
            || changes.any(|it| it.at <= change.at && is_value(&it.stamp))
            || !trace.processes[other].subscribes()
                && (model.member(other).log.is_some() || writes.any(|it| is_value(&it.stamp)))
    };
    let is_old = values.writes[write].time.end < own.started;
    (is_new && is_old && !trace.living(own.started.saturating_sub(PROGRESS)..change.at).any(has_value))
        .then(|| "values 7: a new member is told of an earlier deletion".to_owned())
}

/// The node must have had a value that ranks between the watch's last deletion and this one. A watch may skip that value.
fn needless_deletion(values: &Values<'_>, change: &Change) -> Option<String> {
    let (model, trace, Change { process, is_slow, at, stamp, .. }) = (values.model, values.model.trace, change);
    let write = model.write_of(stamp).filter(|_| stamp.content.is_none() && !model.may_go_back(&stamp.key, *at))?;
    let earlier = trace.values.changes.iter().take_while(|it| !std::ptr::eq(*it, change));
    let last =
        earlier.filter(|it| (it.process, it.is_slow) == (*process, *is_slow) && it.stamp.key == stamp.key).last();
    let last = last.and_then(|it| model.write_of(&it.stamp));
    let is_between = |value: usize| {
        !values.ranks.is_below(write, value) && last.is_none_or(|last| !values.ranks.is_below(value, last))
    };
    let may_have_had_value =
        model.writes_of(&stamp.key, *at).any(|(number, it)| it.stamp.content.is_some() && is_between(number));
    (values.writes[write].process != *process && !may_have_had_value)
        .then(|| "values 7: a watch is told of a deletion, and its node had no value".to_owned())
}

fn wrong_after_removal(values: &Values<'_>, reading: &Reading) -> Option<String> {
    let (model, trace) = (values.model, values.model.trace);
    let removal = trace.removal.as_ref().filter(|_| reading.occasion == Occasion::Settled && model.is_intact(0))?;
    let (ended, report) = removal.report.as_ref().filter(|_| trace.processes[reading.process].subscribes())?;
    let is_late = |it: &usize| values.writes[*it].stamp.author == removal.key && values.writes[*it].time.start > *ended;
    let winners = KEYS.iter().map(|key| model.winner(&reading.table, key, reading.at));
    let late = winners.filter(|one_of| one_of.iter().all(is_late)).flatten().next();
    if let Some(write) = late.filter(|_| !report.is_pending) {
        return Some(format!("values 9: {} was made after its author's removal", values.name(write)));
    }
    let owners = trace.values.readings.iter().find(|it| it.occasion == Occasion::BeforeRemoval)?;
    let kept = KEYS.iter().map(|key| model.winner(&owners.table, key, owners.at)).filter(|_| model.do_values_spread());
    let is_shown = |write: &usize| values.shows_at_least(&reading.table, *write, reading.at);
    let write = kept.filter(|one_of| !one_of.iter().any(is_shown)).flatten().next()?;
    Some(format!("values 9: {} is lost, although the owner had it at the removal", values.name(write)))
}

fn oversized(values: &Values<'_>, reading: &Reading) -> Option<String> {
    let limit = values.model.member(reading.process).values_size?;
    if reading.table.bytes > 2 * limit {
        return Some("values limits: the table exceeds twice values.size".to_owned());
    }
    // A call that waits for no keeper returns at the moment of its write.
    let Occasion::AfterWrite(number) = reading.occasion else { return None };
    let write = Some(&values.writes[number]).filter(|it| it.stores.is_none() && it.has_happened == Some(true))?;
    let mut others = values.model.writes_of(&write.stamp.key, reading.at).filter(|(other, _)| *other != number);
    let has_grown = others.all(|(_, other)| other.stamp.size() < write.stamp.size());
    (has_grown && reading.table.bytes > limit)
        .then(|| "values limits: a write grows the table beyond values.size".to_owned())
}
