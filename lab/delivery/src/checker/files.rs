//! What becomes of a log's files: a closed log is one file, a backup is whole, and a loss is reported where it can be noticed.

use std::{collections::BTreeSet, time::Duration};

use dtt_core::{ErrorKind, MessageId};

use super::{
    model::{MOMENT, Model, ids},
    violation,
};
use crate::{
    scenario::Feature,
    trace::{Harm, Incident, Operation, OperationKind, Outcome, Seen},
};

pub(super) fn check(model: &Model<'_>) -> Vec<String> {
    let mut violations = Vec::new();
    for process in 0..model.trace.processes.len() {
        let checks = [refused_join, scattered_log, silent_loss, false_alarm];
        let found = checks.iter().filter_map(|check| check(model, process));
        violations.extend(found.map(|it| format!("{it}: process {process}")));
    }
    for call in &model.trace.operations {
        let found = match (call.kind, call.outcome) {
            (OperationKind::Backup, Outcome::Done) => incomplete_backup(model, call),
            _ => None,
        };
        violations.extend(found.map(|it| format!("{it}: {call:?}")));
    }
    violations
}

/// Whatever happens to its side files, a log opens.
fn refused_join(model: &Model<'_>, process: usize) -> Option<String> {
    let (kind, error) = model.trace.processes[process].join_error.as_ref()?;
    let is_removed = *kind == ErrorKind::Refused && model.is_removed(process, Duration::MAX);
    (!is_removed && !model.may_be_unusable(process, error)).then(|| format!("files: a join fails with \"{error}\""))
}

fn scattered_log(model: &Model<'_>, process: usize) -> Option<String> {
    let own = &model.trace.processes[process];
    let is_judged = model.has_closed_log(process) && !model.trace.is_detached(process, Duration::MAX);
    (is_judged && own.leaves_side_files).then(|| "files: a closed log has side files".to_owned())
}

/// The first process after the loss of a side file has each message that the log had before, or reports that it has not.
fn silent_loss(model: &Model<'_>, process: usize) -> Option<String> {
    let (trace, own) = (model.trace, &model.trace.processes[process]);
    let recovered = own.recovered.as_ref().filter(|_| model.member(process).log.is_some_and(|log| log.is_ample()))?;
    let previous = model.processes_of(own.member).filter(|it| *it < process).last()?;
    let is_new = |it: &&Incident| it.next_process > previous && it.harm != Harm::State;
    let first = model.incidents_before(process).find(is_new)?;
    // Two faults may add up to one that cannot be noticed, and a damaged entry is reported only when it is read.
    if model.incidents_before(process).filter(is_new).count() > 1
        || !model.is_noticeable(first.harm)
        || model.is_damaged(own.member)
    {
        return None;
    }
    let mut had = BTreeSet::clone(&model.disks.log(own.member, first.at.saturating_sub(MOMENT)));
    let published = trace.published.iter().filter(|(_, it)| it.process == previous && !it.may_be_lost);
    had.extend(published.map(|(id, _)| *id));
    ids(recovered).for_each(|id| _ = had.remove(&id));
    let is_reported = |id: &MessageId| recovered.iter().any(|seen| matches!(seen, Seen::Lagged) || seen.names(id));
    if let Some(id) = had.iter().find(|id| !is_reported(id)) {
        return violation(3, id, "is lost with a side file, and readers are not told");
    }
    // A running process may have counted the loss itself.
    let id = had.first().filter(|_| own.damage_at_start == 0 && first.process.is_none())?;
    violation(3, id, "is lost with a side file, and stored_damaged does not rise")
}

fn false_alarm(model: &Model<'_>, process: usize) -> Option<String> {
    let own = &model.trace.processes[process];
    let may_be_torn = model.scenario.has(Feature::PowerLoss) || model.scenario.has(Feature::PowerCut);
    let is_false = own.damage_at_start > 0 && model.is_intact(own.member) && !may_be_torn;
    is_false.then(|| "files: stored_damaged rises, and nothing is damaged".to_owned())
}

fn incomplete_backup(model: &Model<'_>, call: &Operation) -> Option<String> {
    let member = model.trace.processes[call.process].member;
    if !model.keeps_all(member) {
        return None;
    }
    let backup = model.disks.backup(member, call.time.end);
    let (id, _) = model.stored[member].iter().find(|(id, at)| **at < call.time.start && !backup.contains(id))?;
    violation(5, id, "is not in the backup")
}
