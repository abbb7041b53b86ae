//! A reader with `log.reader` gets every message of its log, and none again that it has committed.

use std::collections::BTreeSet;

use dtt_core::MessageId;

use super::model::{Model, ids};
use crate::trace::{Harm, Process, Seen, short};

pub(super) fn check(model: &Model<'_>) -> Vec<String> {
    let commits = |member: &usize| model.scenario.members[*member].log.is_some_and(|log| log.commits);
    let readers = (0..model.scenario.members.len()).filter(commits);
    readers.flat_map(|member| [skipped(model, member), repeated(model, member)]).flatten().collect()
}

fn events(process: &Process) -> impl Iterator<Item = &Seen> {
    process.handled.iter().map(|(_, seen)| seen)
}

/// persistence.md: "After a crash or a loss of power, the reader gets every message after its last finished commit." A restored log
/// has its own position, so that is no excuse either.
fn skipped(model: &Model<'_>, member: usize) -> Option<String> {
    let processes = Vec::from_iter(model.processes_of(member).map(|process| &model.trace.processes[process]));
    let stored = &processes.iter().rfind(|process| process.reads_log)?.last.as_ref()?.stored;
    let seen = Vec::from_iter(processes.iter().flat_map(|process| events(process)));

    // A damaged entry is reported, and its repair takes the same place in the log.
    let is_damaged = model.trace.harms(member).any(|it| matches!(it.harm, Harm::Entry | Harm::Page));
    let is_reported = |id: &MessageId| is_damaged && seen.iter().any(|it| it.names(id) || matches!(it, Seen::Lagged));
    let handled = BTreeSet::from_iter(ids(seen.iter().copied()));
    let id = ids(stored).find(|id| !handled.contains(id) && !is_reported(id))?;
    Some(format!("position: {} is in the log of member {member}, and its reader never gets it", short(&id)))
}

/// Harm to a file may take a position back. A kill and a loss of power must not.
fn repeated(model: &Model<'_>, member: usize) -> Option<String> {
    let mut committed = BTreeSet::new();
    let mut harms = 0;
    for number in model.processes_of(member) {
        let process = &model.trace.processes[number];
        let earlier_harms = model.incidents_until_open(number).count();
        if std::mem::replace(&mut harms, earlier_harms) != earlier_harms {
            committed.clear();
        }

        if let Some(id) = ids(events(process)).find(|id| committed.contains(id)) {
            return Some(format!("position: {} was committed, and comes again in process {number}", short(&id)));
        }
        committed.extend(ids(events(process).take(process.committed)));
    }
    None
}
