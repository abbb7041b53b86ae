//! Each answer of `set`, `delete`, `values` and `sync` is true, and no call fails without a reason. Stores are looked up on the disks.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use dtt_core::{ErrorKind, Role};

use super::Values;
use crate::{
    checker::{
        model::{MOMENT, REACHABLE, before},
        progress::PROGRESS,
    },
    redials::REUNION,
    trace::{Operation, OperationKind, Outcome},
    values::{Occasion, Reading},
};

/// Much less than `close_timeout`.
const EARLY: Duration = Duration::from_millis(500);

pub(super) fn check(values: &Values<'_>) -> Vec<String> {
    let (trace, mut violations) = (values.model.trace, Vec::new());
    for (number, write) in values.writes.iter().enumerate() {
        violations.extend(judge_write(values, number).map(|it| format!("{it}: write {number}, {write:?}")));
    }
    for (number, call) in trace.operations.iter().enumerate() {
        violations.extend(judge_call(values, number, call).map(|it| format!("{it}: {call:?}")));
    }
    violations.extend((0..trace.processes.len()).filter_map(|process| not_handed_over(values, process)));
    for reading in trace.values.readings.iter().filter(|_| values.model.are_correct()) {
        let Reading { process, at, occasion, .. } = reading;
        let found = not_caught_up(values, reading);
        violations.extend(found.map(|it| format!("{it}: process {process} at {at:.3?}, {occasion:?}")));
    }
    violations
}

fn judge_write(values: &Values<'_>, number: usize) -> Option<String> {
    let (model, write) = (values.model, &values.writes[number]);
    let (process, own, time) = (write.process, &model.trace.processes[write.process], write.time.clone());
    if model.is_removed(process, time.end) {
        let knew = own.knows_removal.is_some_and(|since| since < time.start);
        return (knew && write.has_happened == Some(true)).then(|| "values 9: a removed member writes".to_owned());
    }
    let is_reader = model.member(process).role == Role::Reader;
    if is_reader && write.has_happened == Some(true) {
        return Some("values 9: a reader writes".to_owned());
    }
    let is_wrong = match write.outcome? {
        Outcome::Done => {
            let stores = write.stores.filter(|_| model.are_correct())?;
            return false_confirmation(values, process, number, stores, time);
        }
        // Its own lies, such as a wrong proof of membership, make the others refuse it.
        _ if model.member(process).is_faulty => false,
        _ if !model.is_intact(own.member) || model.has_full_disk(own.member) => false,
        Outcome::Failed(ErrorKind::Refused) => !is_reader && !lacks_room(values, number),
        Outcome::Failed(ErrorKind::Timeout) => {
            let neighbors = steady_neighbors(values, process, time.end);
            let keepers = neighbors.iter().filter(|it| is_sound_keeper(values, **it)).count();
            match write.stores.filter(|_| write.has_happened == Some(true)) {
                Some(0) if model.scenario.needs_keeper(own.member) => keepers > 0,
                Some(0) => neighbors.iter().any(|it| !model.member(*it).only_publishes),
                Some(stores) => keepers >= stores,
                None if model.member(process).log.is_some() => model.trace.was_sound(process, time),
                None => !neighbors.is_empty(),
            }
        }
        _ => true,
    };
    is_wrong.then(|| "values progress: a write fails without a reason".to_owned())
}

/// Whether a write would have grown its node's table beyond `values.size` at the moment when its call failed.
fn lacks_room(values: &Values<'_>, number: usize) -> bool {
    let (model, write) = (values.model, &values.writes[number]);
    let reading = model.trace.values.readings.iter().find(|it| it.occasion == Occasion::AfterWrite(number));
    model.member(write.process).values_size.zip(reading).is_some_and(|(limit, Reading { table, .. })| {
        let growth = write.stamp.size().saturating_sub(table.size_of(&write.stamp.key));
        growth > 0 && table.bytes + growth > limit
    })
}

fn judge_call(values: &Values<'_>, number: usize, call: &Operation) -> Option<String> {
    let (model, Operation { process, time, .. }) = (values.model, call);
    let member = model.trace.processes[*process].member;
    if values.writes.is_empty() || model.is_removed(*process, time.end) {
        return None;
    }
    let own = model.own_writes(*process, time.start + MOMENT).into_iter();
    let mut own = own.filter(|write| values.writes[*write].earlier_operations <= number);
    match (call.kind, call.outcome) {
        (OperationKind::Flush, Outcome::Done) if model.is_intact(member) => {
            let stored = model.disks.values(member, time.end);
            let write = own.find(|write| !values.covers(&stored, *write, time.end));
            let write = write.or_else(|| values.lacking((*process, time.start), &stored, time.end))?;
            Some(format!("values 6: {} is not on the disk after a flush", values.name(write)))
        }
        _ if !model.are_correct() => None,
        (_, Outcome::Done) if lacks_source(values, call) => Some("values answers: a catch-up has no source".to_owned()),
        (OperationKind::Sync, Outcome::Done) => own.find_map(|write| {
            false_confirmation(values, *process, write, 0, time.clone())
                .or_else(|| not_at_named_keeper(values, call, write))
        }),
        (OperationKind::Values, Outcome::Failed(error)) => {
            let is_wrong = match error {
                ErrorKind::Timeout => {
                    !steady_neighbors(values, *process, time.end).is_empty()
                        && !may_await_ticket_member(values, *process, time.end)
                        && !model.may_await_keeper(*process, time.clone())
                        && !model.lacks_named_keeper(*process, before(time.end, PROGRESS))
                        && !model.lacks_marked_keeper(*process, before(time.end, PROGRESS))
                }
                ErrorKind::Refused => {
                    model.member(*process).values_size.is_none_or(|it| model.largest_table() <= 2 * it)
                }
                _ => true,
            };
            is_wrong.then(|| "values progress: values fails without a reason".to_owned())
        }
        _ => None,
    }
}

fn not_at_named_keeper(values: &Values<'_>, call: &Operation, write: usize) -> Option<String> {
    let model = values.model;
    if !model.names_keepers(call.process) || model.may_go_back(&values.writes[write].stamp.key, call.time.end) {
        return None;
    }

    let since_write = model.trace.living(values.writes[write].time.start..call.time.end);
    let mut named = since_write.filter(|it| model.is_named_by(call.process, *it));
    let is_stored = named.any(|keeper| has_stored(values, keeper, write, call.time.end));
    (!is_stored).then(|| format!("values answers: {} is at no named keeper after sync", values.name(write)))
}

/// values.md: "A leaf's answer proves only what that leaf holds", so a node with an unreached contact waits for a full member.
fn lacks_source(values: &Values<'_>, call: &Operation) -> bool {
    let model = values.model;
    let follows_values = model.has_whole_table(call.process) || model.member(call.process).has_filters();
    let catches_up = call.kind == OperationKind::Values || call.kind == OperationKind::Sync && follows_values;
    let may_suffice = |it: &usize| model.ends_catch_up(call.process, *it) || !model.has_keeper_in_ticket(call.process);
    let mut sources = (0..model.trace.processes.len()).filter(may_suffice);
    catches_up && !sources.any(|it| model.may_seem_connected(call.process, it, call.time.clone()))
}

/// The neighbors from which a process can get values, if nothing has disturbed the topic for long before this time.
fn steady_neighbors(values: &Values<'_>, process: usize, end: Duration) -> Vec<usize> {
    let (trace, time) = (values.model.trace, before(end, PROGRESS));
    let is_calm = values.model.do_values_spread() && trace.was_calm(time.clone());
    let sources = trace.living(time.clone()).filter(|it| values.model.ends_catch_up(process, *it));
    sources.filter(|it| is_calm && trace.were_neighbors(process, *it, time.clone())).collect()
}

/// While a member of the ticket has not answered, values.md lets `values` wait "if all answering leaves have `values.keys`". "Only a keeper
/// whose log has caught up before, in any run, is exempt."
fn may_await_ticket_member(values: &Values<'_>, process: usize, end: Duration) -> bool {
    let (model, trace) = (values.model, values.model.trace);
    let own = trace.processes[process].member;
    let neighbors = steady_neighbors(values, process, end);
    let are_all_filtered = neighbors.iter().all(|neighbor| model.member(*neighbor).has_filters());

    let has_answered = |member: usize| neighbors.iter().any(|neighbor| trace.processes[*neighbor].member == member);
    let is_silent = |member: usize| !has_answered(member) && !is_within_reach(values, process, member, end);
    let has_silent_member = model.scenario.ticket_members.iter().any(|member| *member != own && is_silent(*member));

    let earlier_samples = trace.during(Duration::ZERO..end.saturating_sub(PROGRESS));
    let has_met = |other: usize| {
        model.processes_of(own).any(|run| earlier_samples.iter().any(|sample| sample.are_neighbors(run, other)))
    };
    let mut full_members = (0..trace.processes.len()).filter(|other| model.has_whole_table(*other));
    let has_caught_up = is_sound_keeper(values, process) && full_members.any(has_met);

    are_all_filtered && has_silent_member && !has_caught_up
}

/// Whether any dial of a process would have reached a member, for as long before this time as the process may take to redial it.
fn is_within_reach(values: &Values<'_>, process: usize, member: usize, end: Duration) -> bool {
    let (model, trace) = (values.model, values.model.trace);
    let own = &trace.processes[process];
    let time = end.saturating_sub(REUNION).max(own.started)..end;

    let is_public = model.scenario.nats.get(member).is_none_or(Option::is_none);
    let is_network_open = !trace.was_cut(time.clone()) && !trace.was_congested(time.clone());
    let has_failed_dial = |other: usize| trace.failed_to_reach(other, time.clone()).any(|dialer| dialer == own.member);
    let answers_dials = |other: usize| trace.was_sound(other, time.clone()) && !has_failed_dial(other);
    is_public && is_network_open && model.processes_of(member).any(answers_dials)
}

fn is_sound_keeper(values: &Values<'_>, process: usize) -> bool {
    values.model.member(process).is_keeper() && values.model.is_intact(values.model.trace.processes[process].member)
}

/// Whether the disk of a process had a write by this time, or by the end of that process.
fn has_stored(values: &Values<'_>, keeper: usize, write: usize, at: Duration) -> bool {
    let (model, process) = (values.model, &values.model.trace.processes[keeper]);
    let at = process.killed.map_or(at, |killed| at.min(killed.saturating_sub(MOMENT)));
    let is_on_disk = |at| values.covers(&model.disks.values(process.member, at), write, at);
    model.times_of_evidence(keeper, at).into_iter().any(is_on_disk)
        || model.has_flushed_behind_damage(keeper, values.writes[write].time.start..at, &|_, table| {
            values.covers(table, write, at)
        })
}

fn false_confirmation(
    values: &Values<'_>,
    process: usize,
    write: usize,
    stores: usize,
    time: Range<Duration>,
) -> Option<String> {
    let (model, trace, made) = (values.model, values.model.trace, values.writes[write].time.start);
    if model.may_go_back(&values.writes[write].stamp.key, time.end) {
        return None;
    }
    let is_other = |it: &usize| trace.processes[*it].member != trace.processes[process].member;
    let others: Vec<usize> = trace.living(made..time.end).filter(is_other).collect();
    let keepers = others.iter().rev().copied().filter(|it| model.member(*it).is_keeper());
    let mut counted = BTreeSet::new();
    for keeper in keepers.filter(|it| stores == 0 || model.may_seem_connected(process, *it, time.end..time.end)) {
        counted.extend(has_stored(values, keeper, write, time.end).then_some(trace.processes[keeper].id));
        if counted.len() >= stores.max(1) {
            return None;
        }
    }
    let known = time.start.saturating_sub(REACHABLE)..time.end;
    let would_accept = |it: &usize| is_sound_keeper(values, *it) && trace.were_neighbors(process, *it, known.clone());
    let is_in_memory = others.iter().any(|it| values.has_watched(*it, write, time.end));
    let is_keeper_ready =
        model.do_values_spread() && !trace.was_congested(known.clone()) && others.iter().any(would_accept);
    let is_true = stores == 0 && is_in_memory && !is_keeper_ready;
    let write = values.name(write);
    (!is_true).then(|| format!("values answers: {write} is confirmed, and {} keepers have stored it", counted.len()))
}

/// A closing node waits until a neighbor has its writes. If the call has returned early, it has not given up.
fn not_handed_over(values: &Values<'_>, process: usize) -> Option<String> {
    let (model, trace, own) = (values.model, values.model.trace, &values.model.trace.processes[process]);
    let (began, ended) = own.closing.zip(own.closed).filter(|(began, ended)| *ended < *began + EARLY)?;
    // No later sample shows the neighbors of a closing process.
    let known = before(began.saturating_sub(EARLY * 2), REACHABLE);
    let would_take = |it: &usize| {
        let is_ready = !model.member(*it).only_publishes && model.is_intact(trace.processes[*it].member);
        is_ready && trace.were_neighbors(process, *it, known.clone()) && trace.was_sound(*it, known.end..ended)
    };
    let is_undisturbed = model.do_values_spread() && !trace.was_cut(known.start..ended) && own.interrupted.is_none();
    trace.living(began..ended).find(would_take).filter(|_| is_undisturbed && !model.is_removed(process, ended))?;
    // No watch shows what an extension has.
    let may_have = |other: usize, write: usize| match trace.processes[other].subscribes() {
        true => values.has_watched(other, write, ended),
        false => model.has_whole_table(other),
    };
    let mut own =
        values.writes.iter().enumerate().filter(|(_, it)| it.process == process && it.has_happened == Some(true));
    let (write, _) = own.find(|(write, it)| {
        !trace.living(it.time.start..ended).any(|other| other != process && may_have(other, *write))
    })?;
    Some(format!("values answers: process {process} closes before a neighbor has {}", values.name(write)))
}

/// What a neighbor or a reachable keeper had when a call began, and the table lacks after the call.
fn not_caught_up(values: &Values<'_>, reading: &Reading) -> Option<String> {
    let (model, trace, process) = (values.model, values.model.trace, reading.process);
    let has_filters = model.member(process).has_filters();
    let began = match reading.occasion {
        Occasion::Values(began) => began,
        Occasion::Sync(began) if model.has_whole_table(process) || has_filters => began,
        _ => return None,
    };
    let time = began..reading.at;
    let keepers = model.reachable_keepers(process, time.clone());
    let is_source = |it: &usize| {
        trace.had_neighbor(process, *it, time.clone())
            || model.stays_source(process, *it, time.clone())
            || keepers.contains(it)
    };
    let mut sources = trace.living(time.clone()).filter(is_source);
    let is_owed = |key: &str| !has_filters || model.follows(process, key, began);
    let write =
        sources.find_map(|source| values.lacking_among(is_owed, (source, began), &reading.table, reading.at))?;
    Some(format!("values answers: {} is missing after a catch-up", values.name(write)))
}
