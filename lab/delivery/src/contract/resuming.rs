//! Rule 9: "Suppose that a program has a log, and subscribes once in each run. Over all its runs, it gets every message that others have
//! published since its first subscription, and that its node learns of. If one is lost, a report comes before that author's later messages."

use std::{collections::BTreeSet, time::Duration};

use dtt_core::MessageId;

use super::facts::Facts;
use crate::trace::{Process, Seen, short};

/// A disk that works has saved the first subscription after so long.
const SAVING: Duration = Duration::from_secs(2);

pub(super) fn skipped(facts: &Facts<'_>, machine: usize) -> Option<String> {
    let trace = facts.trace;
    let all = Vec::from_iter((0..trace.processes.len()).filter(|process| facts.machine(*process) == machine));
    let runs = Vec::from_iter(all.iter().copied().filter(|process| trace.processes[*process].resumed.is_some()));
    // A log that was replaced is another log, and its program begins anew.
    if !facts.is_member(*runs.first()?) || trace.harms(machine).any(|it| it.harm.is_to_whole_log()) {
        return None;
    }
    if let Some(violation) = runs.iter().find_map(|run| repeated(facts, *run)) {
        return Some(violation);
    }

    let is_saved = |run: &usize| trace.processes[*run].opened.is_some_and(|at| facts.works(*run, &(at..at + SAVING)));
    let since = trace.processes[runs.iter().copied().find(is_saved)?].opened?;
    let is_owed = |id: &MessageId| {
        trace.published.get(id).is_some_and(|it| it.began > since && facts.machine(it.process) != machine)
    };

    let events = Vec::from_iter(runs.iter().flat_map(|run| trace.processes[*run].resumed.iter().flatten()));
    let got: BTreeSet<MessageId> = ids(events.iter().map(|(_, seen)| seen)).collect();
    let learned = all.iter().flat_map(|process| learned(&trace.processes[*process]));
    // Only a run that lives to the end has had the time to read everything.
    let has_finished = trace.processes[*runs.last()?].last.is_some();

    for id in learned.filter(|id| is_owed(id) && !got.contains(id)) {
        let is_report = |(at, seen): &&(Duration, Seen)| {
            seen.names(&id) || matches!(seen, Seen::Lagged | Seen::Overflow) && *at > trace.published[&id].began
        };
        let is_later = |(_, seen): &&(Duration, Seen)| {
            seen.message().is_some_and(|it| (it.author, it.session) == (id.author, id.session) && it.number > id.number)
        };
        let report = events.iter().position(is_report);
        let later = events.iter().position(is_later).filter(|_| !facts.options(runs[0]).is_unordered);
        if has_finished && report.is_none() {
            return Some(format!("contract 9: the program of member {machine} never gets {}", short(&id)));
        }
        if has_finished && later.is_some() && later < report {
            return Some(format!("contract 9: member {machine} hears of {} only after a later message", short(&id)));
        }
    }
    None
}

/// A message may come again in the next run, but not in the same one.
fn repeated(facts: &Facts<'_>, run: usize) -> Option<String> {
    let mut got = BTreeSet::new();
    let events = facts.trace.processes[run].resumed.iter().flatten();
    let id = ids(events.map(|(_, seen)| seen)).find(|id| !got.insert(*id))?;
    Some(format!("contract 9: the first subscriber of process {run} gets {} twice", short(&id)))
}

/// What the process's other subscribers have got, and what its log has at the end.
fn learned(process: &Process) -> impl Iterator<Item = MessageId> {
    let read = process.plain.iter().chain(&process.cursor).map(|(_, seen)| seen);
    ids(read.chain(process.last.iter().flat_map(|answers| &answers.stored)))
}

fn ids<'a>(events: impl Iterator<Item = &'a Seen>) -> impl Iterator<Item = MessageId> {
    events.filter_map(Seen::message).copied()
}
