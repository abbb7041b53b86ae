//! Rules 1 and 7: a log keeps what it has confirmed, and what its saved limits keep.

use std::{collections::BTreeSet, time::Duration};

use dtt_core::MessageId;

use super::facts::Facts;
use crate::{
    scenario::LimitSource,
    trace::{Operation, OperationKind, Outcome, short},
};

/// The "reserve for quiet authors" is at most one part in this many of a log.
const RESERVE: usize = 4;

/// Rule 1: "When such a log is full, it first trims the messages that it had stored before this one, apart from its reserve for quiet
/// authors."
pub(super) fn trimmed_early(facts: &Facts<'_>, call: &Operation) -> Option<String> {
    let (OperationKind::Confirm(id, 1..), Outcome::Done) = (call.kind, call.outcome) else { return None };
    let began = facts.trace.published[&id].began;
    let is_other_keeper = |it: &usize| *it != facts.machine(call.process) && facts.scenario.members[*it].is_keeper();

    for keeper in (0..facts.scenario.members.len()).filter(is_other_keeper) {
        let is_trimmed_early = [call.time.end, facts.end()].iter().any(|at| has_only_earlier(facts, keeper, &id, *at));
        if is_trimmed_early && facts.disks.ever_had(keeper, &id, began..call.time.end, call.time.end) {
            let id = short(&id);
            return Some(format!(
                "contract 1: member {keeper} has trimmed {id} before messages that it had stored earlier"
            ));
        }
    }
    None
}

/// Whether a keeper's log lacks a message, and holds more of the messages that it had stored before than its reserve can explain.
fn has_only_earlier(facts: &Facts<'_>, keeper: usize, id: &MessageId, at: Duration) -> bool {
    let Some(log) = facts.scenario.members[keeper].log.filter(|_| facts.is_unharmed(keeper)) else { return false };
    let Some(size) = log.size else { return false };
    let held = facts.disks.log(keeper, at);
    if held.contains(id) {
        return false;
    }

    // Rule 9 forbids the log to trim its own unacknowledged messages, so those cannot be meant.
    let may_be_spared = |other: &MessageId| log.has_default_limits() && facts.is_own(keeper, other);
    let earlier = stored_before(facts, keeper, id);
    let kept = earlier.iter().filter(|other| held.contains(other) && !may_be_spared(other));
    kept.map(|other| facts.trace.size_of(other)).sum::<usize>() > size / RESERVE
}

/// A subscriber with a cursor gets the messages in the order in which its log has stored them, and a report in place of a trimmed one.
fn stored_before(facts: &Facts<'_>, keeper: usize, id: &MessageId) -> BTreeSet<MessageId> {
    let events: Vec<_> = facts.processes_of(keeper).flat_map(|it| &it.cursor).map(|(_, seen)| seen).collect();
    let delivery = events.iter().position(|seen| seen.message() == Some(id));
    let place = delivery.or_else(|| events.iter().position(|seen| seen.names(id)));
    events[..place.unwrap_or(0)].iter().filter_map(|seen| seen.message().copied()).collect()
}

/// Rule 7: "A log also saves a program's limit, if that exceeds the saved one. Whoever opens a log and gives no limit deletes nothing that
/// the saved limits keep." The limits of the first run keep all that a run publishes.
pub(super) fn deleted_within_saved_limits(facts: &Facts<'_>, machine: usize) -> Option<String> {
    facts.scenario.members[machine]
        .log
        .filter(|log| log.source == LimitSource::FirstRun && facts.is_unharmed(machine))?;
    let held = facts.disks.log(machine, facts.end());
    for process in facts.processes_of(machine) {
        if let Some(id) = facts.disks.log(machine, process.started).difference(&held).next() {
            return Some(format!(
                "contract 7: member {machine} has deleted {}, which its saved limits keep",
                short(id)
            ));
        }
    }
    None
}
