//! Rule 4: "If the ticket marks another member as a keeper, then no member without a log stands in for a keeper: `sync`, `values`,
//! `HistoryEnd` and `confirm(stores=0)` wait for some keeper."

use std::{ops::Range, time::Duration};

use dtt_core::MessageId;

use super::facts::Facts;
use crate::trace::{Operation, OperationKind, Outcome, Seen};

pub(super) fn answer_without_keeper(facts: &Facts<'_>, call: &Operation) -> Option<String> {
    if call.outcome != Outcome::Done || !facts.scenario.needs_keeper(facts.machine(call.process)) {
        return None;
    }
    let has_keeper = match call.kind {
        OperationKind::Sync | OperationKind::Values => has_reached_keeper(facts, call.process, &call.time),
        OperationKind::Confirm(id, 0) => was_stored(facts, &id, call.time.end),
        _ => true,
    };
    (!has_keeper).then(|| "contract 4: a call succeeds without a keeper, although the ticket marks one".to_owned())
}

pub(super) fn history_without_keeper(facts: &Facts<'_>, process: usize) -> Option<String> {
    let own = &facts.trace.processes[process];
    if !facts.scenario.needs_keeper(own.member) {
        return None;
    }
    let events = own.plain.iter().chain(&own.steady).chain(&own.cursor);
    let ended = events.filter(|(_, seen)| matches!(seen, Seen::HistoryEnd)).map(|(at, _)| *at).min()?;
    let has_keeper = has_reached_keeper(facts, process, &(own.started..ended));
    (!has_keeper).then(|| format!("contract 4: the history of process {process} ends without a keeper"))
}

fn has_reached_keeper(facts: &Facts<'_>, process: usize, time: &Range<Duration>) -> bool {
    facts.peers(process, time).into_iter().any(|peer| facts.options(peer).is_keeper())
}

/// A log that was harmed may have lost the evidence.
fn was_stored(facts: &Facts<'_>, id: &MessageId, at: Duration) -> bool {
    let began = facts.trace.published[id].began;
    let mut keepers = (0..facts.scenario.members.len()).filter(|machine| facts.scenario.members[*machine].is_keeper());
    keepers.any(|keeper| facts.disks.ever_had(keeper, id, began..at, at) || !facts.is_unharmed(keeper))
}
