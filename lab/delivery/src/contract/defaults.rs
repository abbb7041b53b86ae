//! Rule 9: the defaults lose nothing in silence.

use std::time::Duration;

use dtt_core::{MessageId, SyncOutcome};

use super::facts::Facts;
use crate::trace::{Process, short};

/// "A log deletes no message of its own node that nobody has acknowledged, unless that message was declined, voided or reported as lost."
pub(super) fn deleted_only_copy(facts: &Facts<'_>, machine: usize) -> Option<String> {
    let log = facts.scenario.members[machine].log?;
    let may_be_voided = facts.trace.removal.as_ref().is_some_and(|removal| removal.member == machine);
    if log.is_ample() || !log.has_default_limits() || !facts.is_unharmed(machine) || may_be_voided {
        return None;
    }

    for (id, message) in facts.trace.published.iter().filter(|(id, _)| facts.is_own(machine, id)) {
        let alone_until = first_contact(facts, machine, message.began);
        let is_missing = |at: Duration| message.at < at && !facts.disks.log(machine, at).contains(id);
        let deleted_by = if is_missing(alone_until) {
            alone_until
        } else if is_missing(facts.end()) && !may_have_answer(facts, machine, id) {
            facts.end()
        } else {
            continue;
        };

        let was_stored = || facts.disks.ever_had(machine, id, message.began..deleted_by, message.at);
        if !may_be_reported(facts, machine, message.began, deleted_by) && was_stored() {
            return Some(format!(
                "contract 9: member {machine} has deleted {}, which nobody has acknowledged",
                short(id)
            ));
        }
    }
    None
}

/// The first moment from `since` on at which a machine had a connection. Nobody can acknowledge or decline a message without one.
fn first_contact(facts: &Facts<'_>, machine: usize, since: Duration) -> Duration {
    let contacts = facts.trace.contacts.iter().filter(|it| it.machine == machine && since <= it.open.end);
    contacts.map(|it| it.open.start.max(since)).fold(facts.end(), Duration::min)
}

/// Whether another member has had a message, or has had a reason to decline it.
fn may_have_answer(facts: &Facts<'_>, machine: usize, id: &MessageId) -> bool {
    let has_got = |process: &Process| {
        let events = [&process.plain, &process.cursor, &process.steady];
        process.is_faulty || events.into_iter().flatten().any(|(_, seen)| seen.message() == Some(id))
    };
    let may_have_decided = |keeper: usize| {
        let may_decline = !facts.is_unharmed(keeper) || !facts.has_room(keeper, id, facts.end());
        may_decline || facts.disks.log(keeper, facts.end()).contains(id)
    };

    let mut others = (0..facts.scenario.members.len()).filter(|other| *other != machine);
    facts.trace.processes.iter().any(|process| process.member != machine && has_got(process))
        || others.any(|other| facts.scenario.members[other].is_keeper() && may_have_decided(other))
}

/// A report of `sync` does not name the lost messages.
fn may_be_reported(facts: &Facts<'_>, machine: usize, published: Duration, until: Duration) -> bool {
    facts.trace.syncs.iter().any(|sync| {
        let is_report = sync.outcome == SyncOutcome::MessagesLost && facts.machine(sync.process) == machine;
        is_report && (published..=until).contains(&sync.time.end)
    })
}
