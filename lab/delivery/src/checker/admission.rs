//! The guarantees of `docs/reference/guarantees.md` that say who is on a managed topic's list, and what the others get. A message of a
//! stranger or a reader is not in the trace, so `order.rs` finds it.

use dtt_core::EndpointId;

use super::model::Model;
use crate::{
    scenario::{Conduct, Invitation},
    trace::{Call, Seen, short},
};

pub(super) fn check(model: &Model<'_>) -> Vec<String> {
    let mut violations = Vec::new();
    for process in 0..model.trace.processes.len() {
        let checks = [stranger_admitted, stranger_informed, older_list, invitation_reused];
        let found = checks.iter().filter_map(|check| check(model, process));
        violations.extend(found.map(|it| format!("{it}: process {process}")));
    }
    let served = model.trace.calls.iter().filter(|call| model.concerns_stranger(call) && is_served(model, call));
    violations
        .extend(served.map(|call| format!("access 1: a request passes between a member and a stranger: {call:?}")));
    violations.extend(different_lists(model));
    violations
}

fn stranger_admitted(model: &Model<'_>, process: usize) -> Option<String> {
    let own = &model.trace.processes[process];
    let is_admitted = |stranger: &EndpointId| {
        own.neighbors.contains(stranger) || own.lists.iter().any(|list| list.members.contains(stranger))
    };
    let keeps_rules = !matches!(model.member(process).conduct, Conduct::Stranger | Conduct::IgnoresRemoval);
    (keeps_rules && model.keys_of(Conduct::Stranger).iter().any(is_admitted))
        .then(|| "access 1: a stranger is a neighbor, or is on the list".to_owned())
}

/// guarantees.md: the guarantees "hold for members that run unmodified code". So only a member that breaks the rules may send it anything.
fn stranger_informed(model: &Model<'_>, process: usize) -> Option<String> {
    let own = &model.trace.processes[process];
    if model.member(process).conduct != Conduct::Stranger {
        return None;
    }
    let accomplices = model.keys_of(Conduct::IgnoresRemoval);
    own.plain.iter().find_map(|(_, seen)| match seen {
        Seen::Message { id, from, .. } if Some(*from) != own.id && !accomplices.contains(from) => {
            Some(format!("access 1: {} has reached a stranger", short(id)))
        }
        _ => None,
    })
}

fn is_served(model: &Model<'_>, call: &Call) -> bool {
    call.handled.is_some_and(|(by, _)| model.member(by).conduct != Conduct::IgnoresRemoval)
}

/// A process is held against its member's earlier ones only if nothing has happened to the files in between.
fn older_list(model: &Model<'_>, process: usize) -> Option<String> {
    let own = &model.trace.processes[process];
    let is_earlier = |other: &usize| {
        *other < process && model.incidents_before(process).all(|incident| incident.next_process <= *other)
    };
    let previous = model.processes_of(own.member).filter(is_earlier).last();
    // An extension runs while its app is suspended, and the app sees later lists afterward.
    let previous =
        previous.map(|it| &model.trace.processes[it]).filter(|it| it.killed.is_some_and(|at| at <= own.started));
    // access.md: a log without a list "saves no list" until it has one that it can trust.
    let previous = previous.filter(|it| !it.still_lacks_list);
    let lists: Vec<_> = previous.and_then(|it| it.lists.last()).into_iter().chain(&own.lists).collect();
    let pair = lists.windows(2).find(|pair| {
        pair[1].version < pair[0].version || pair[0].removed.iter().any(|key| !pair[1].removed.contains(key))
    })?;
    Some(format!("access 6: the list goes back from version {} to {}", pair[0].version, pair[1].version))
}

/// guarantees.md: "Restoring the owner from a backup can make an invitation usable again". threats.md: "The owner's clock decides
/// when an invitation expires."
fn invitation_reused(model: &Model<'_>, process: usize) -> Option<String> {
    let (invitation, _) = model.trace.invitation.as_ref().filter(|_| model.has_untouched_files(0))?;
    let most = match invitation {
        Invitation::Valid => 1,
        Invitation::Expired => usize::from(!model.are_clocks_right()),
        Invitation::Canceled => 0,
    };
    let guests = model.keys_of(Conduct::Guest);
    let lists = model.trace.processes[process].lists.iter();
    let admitted = lists.map(|list| guests.iter().filter(|guest| list.members.contains(guest)).count()).max()?;
    (admitted > most).then(|| format!("access 8: the invitation is {invitation:?}, and admits {admitted} keys"))
}

fn different_lists(model: &Model<'_>) -> Option<String> {
    let mut lists = model.trace.processes.iter().flat_map(|process| &process.last).map(|answers| &answers.list);
    let first = lists.next()?;
    let other = lists.find(|list| *list != first)?;
    Some(format!("access 7: the members end with different lists: {first:?} and {other:?}"))
}

impl Model<'_> {
    /// Whether a stranger has sent a request, or was to get it. Only the first topic is managed, so the others have no strangers.
    pub(super) fn concerns_stranger(&self, call: &Call) -> bool {
        let is_stranger = |process: &usize| self.member(*process).conduct == Conduct::Stranger;
        call.plan.topic == 0 && [call.from, call.to].iter().any(is_stranger)
    }

    /// Whether nothing has happened to any file of a member.
    pub(super) fn has_untouched_files(&self, member: usize) -> bool {
        self.trace.incidents.iter().all(|incident| incident.member != member)
    }

    fn keys_of(&self, conduct: Conduct) -> Vec<EndpointId> {
        let processes = self.trace.processes.iter().filter(|it| self.scenario.members[it.member].conduct == conduct);
        let mut keys: Vec<_> = processes.filter_map(|process| process.id).collect();
        keys.sort();
        keys.dedup();
        keys
    }
}
