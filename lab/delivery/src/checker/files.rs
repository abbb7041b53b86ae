//! What becomes of a log's files: a closed log is one file, a backup is whole, and a loss is reported where it can be noticed.

use std::{collections::BTreeSet, time::Duration};

use dtt_core::{ErrorKind, MessageId};

use super::{
    model::{MOMENT, Model, ids},
    violation,
};
use crate::{
    scenario::{Conduct, Feature},
    trace::{Harm, Incident, Operation, OperationKind, Outcome, Seen},
};

pub(super) fn check(model: &Model<'_>) -> Vec<String> {
    let mut violations = Vec::new();
    for process in 0..model.trace.processes.len() {
        let checks = [refused_join, scattered_log, silent_loss, silent_damage, false_alarm, missing_list];
        let found = checks.iter().filter_map(|check| check(model, process));
        violations.extend(found.map(|it| format!("{it}: process {process}")));
    }
    for (member, at) in model
        .trace
        .rebuilds
        .iter()
        .filter(|(member, _)| !model.is_damaged(*member) && !model.has_damaged_list(*member, Duration::MAX))
    {
        violations.push(format!("files: a log is rebuilt at {at:?}, and nothing is damaged: member {member}"));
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
    // errors.md has these errors for a node that joins with an invitation.
    let is_error_of_guests = match kind {
        ErrorKind::Refused | ErrorKind::NotAMember | ErrorKind::Lost => true,
        ErrorKind::System => model.has_full_disk(0) && error.contains("owner's disk"),
        _ => false,
    };
    let is_turned_away = model.member(process).conduct == Conduct::Guest && is_error_of_guests;
    (!is_removed && !is_turned_away && !model.may_be_unusable(process, error))
        .then(|| format!("files: a join fails with \"{error}\""))
}

/// files.md: "a closed log is always one file".
fn scattered_log(model: &Model<'_>, process: usize) -> Option<String> {
    let own = &model.trace.processes[process];
    // A suspended node has let go of its log. The side files are then those of an extension that was killed.
    let extension = model.processes_of(own.member).filter(|it| Some(model.trace.processes[*it].started) <= own.closing);
    let was_last_killed = extension.last().is_some_and(|last| last > process && !model.has_closed_log(last));
    let is_judged =
        model.has_closed_log(process) && !was_last_killed && !model.trace.is_detached(process, Duration::MAX);
    (is_judged && own.leaves_side_files).then(|| "files: a closed log has side files".to_owned())
}

/// The first process after the loss of a side file has each message that the log had before, or reports that it has not.
fn silent_loss(model: &Model<'_>, process: usize) -> Option<String> {
    let (trace, own) = (model.trace, &model.trace.processes[process]);
    let recovered = own.recovered.as_ref().filter(|_| model.member(process).log.is_some_and(|log| log.is_ample()))?;
    let previous = model.processes_of(own.member).filter(|it| *it < process).last()?;
    let is_new = |it: &&Incident| it.next_process > previous && !matches!(it.harm, Harm::State | Harm::List);
    let first = model.incidents_before(process).find(is_new)?;
    // Two faults may add up to one that cannot be noticed, and a damaged entry is reported only when it is read.
    if model.incidents_before(process).filter(is_new).count() > 1
        || !model.is_noticeable(first.harm)
        || model.is_damaged(own.member)
    {
        return None;
    }
    let mut had = BTreeSet::clone(&model.disks.log(own.member, first.at.saturating_sub(MOMENT)));
    // An app publishes again after its extension has had the log.
    let published = trace.published.iter().filter(|(_, it)| it.process == previous && it.began <= own.started);
    let published = published.filter(|(_, it)| !it.may_be_lost);
    had.extend(published.map(|(id, _)| *id));
    ids(recovered).for_each(|id| _ = had.remove(&id));
    if let Some(id) = had.iter().find(|id| !is_reported(recovered, id)) {
        return violation(3, id, "is lost with a side file, and readers are not told");
    }
    // A running process may have counted the loss itself.
    let id = had.first().filter(|_| own.damage_at_start == 0 && first.process.is_none())?;
    violation(3, id, "is lost with a side file, and stored_damaged does not rise")
}

pub(super) fn is_reported(read: &[Seen], id: &MessageId) -> bool {
    read.iter().any(|seen| matches!(seen, Seen::Lagged) || seen.names(id))
}

/// damage.md: if the file's "internal structure is damaged, so that some stored messages cannot be found", "A subscriber gets `Missed`
/// for those messages, and continues with the next ones." The exceptions concern logs that trim.
fn silent_damage(model: &Model<'_>, process: usize) -> Option<String> {
    let own = &model.trace.processes[process];
    let recovered = own.recovered.as_ref().filter(|_| model.member(process).log.is_some_and(|log| log.is_ample()))?;
    let mut harms = model.trace.harms(own.member);
    let damage = harms.next().filter(|it| it.harm == Harm::Page && it.next_process <= process)?;
    if harms.next().is_some_and(|it| it.next_process <= process || it.process == Some(process)) {
        return None;
    }
    let (had, read) =
        (model.disks.log(own.member, damage.at.saturating_sub(MOMENT)), BTreeSet::from_iter(ids(recovered)));
    let id = had.difference(&read).find(|id| !is_reported(recovered, id))?;
    violation(3, id, "is lost with a damaged page, and readers are not told")
}

/// access.md: if a log has messages but no list, "the node serves nobody, publishes nothing and saves no list until it has one that it
/// can trust". That is the list of the owner, or of a member that the operator has named.
fn missing_list(model: &Model<'_>, process: usize) -> Option<String> {
    let (trace, own) = (model.trace, &model.trace.processes[process]);
    let previous = model.processes_of(own.member).filter(|it| *it < process).last();
    let Some(until) = own.lacks_list_until else {
        let last = model.incidents_before(process).last();
        let has_lost_list = last.is_some_and(|it| it.harm == Harm::List && Some(it.next_process) > previous);
        let is_overlooked =
            has_lost_list && ids(own.recovered.iter().flatten()).next().is_some() && !own.has_list_source;
        return is_overlooked.then(|| "files: a log has messages but no list, and its node does not notice".to_owned());
    };
    let has_met_owner =
        |joined| trace.living(own.started..joined).any(|it| trace.processes[it].member == 0 && own.member != 0);
    let problem = if model.incidents_before(process).all(|it| it.harm == Harm::State) {
        "has lost its list, and nothing is damaged"
    } else if own.serves_without_list {
        "has no list, and its node has a neighbor"
    } else if trace.published.values().any(|it| it.process == process && it.at < until) {
        "has no list, and its node publishes"
    } else if own.joined.is_some_and(|joined| !own.has_list_source && !has_met_owner(joined)) {
        "takes its list from a member that nobody has named"
    } else {
        return None;
    };
    Some(format!("files: a log {problem}"))
}

fn false_alarm(model: &Model<'_>, process: usize) -> Option<String> {
    let own = &model.trace.processes[process];
    let may_be_torn = [Feature::PowerLoss, Feature::PowerCut, Feature::Fleets].iter().any(|it| model.scenario.has(*it));
    let is_intact = model.is_intact(own.member) && model.incidents_until_open(process).all(|it| it.harm != Harm::List);
    let is_false = own.damage_at_start > 0 && is_intact && !may_be_torn;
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
