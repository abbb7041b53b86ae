//! Each message that a subscriber is owed is delivered or reported, and each report names a loss.

use std::{collections::BTreeSet, time::Duration};

use dtt_core::{EndpointId, MessageId};

use super::{
    model::{INTRODUCTION, MOMENT, Model, REACHABLE, before, ids},
    subscriber::Subscriber,
    violation,
};
use crate::{trace::Seen, world::CONVERGENCE};

pub(super) fn check_event(model: &Model<'_>, subscriber: &Subscriber, at: Duration, seen: &Seen) -> Option<String> {
    match seen {
        Seen::Message { .. } => None,
        Seen::Overflow if model.closes_during_history(subscriber, at) => None,
        // Live subscribers read at once, and a cursor's queue never overflows.
        Seen::Overflow => Some("guarantee 3: a queue overflows".to_owned()),
        _ if !model.are_correct() => None,
        Seen::Gap { author, session, numbers } => {
            let id = |number| MessageId::new(*author, *session, number);
            let mut named = model.trace.published.range(id(numbers.start)..id(numbers.end));
            let last = id(numbers.end - 1);
            if !model.trace.published.contains_key(&last) && !has_unknown_messages(model, *author) {
                return violation(3, &last, "is missed, and was never published");
            }
            named.find_map(|(id, _)| false_report(model, subscriber, at, id))
        }
        Seen::Lagged => (!model.may_lag(subscriber, at)).then(|| "guarantee 3: lagged without a cause".to_owned()),
        Seen::HistoryEnd => early_end(model, subscriber, at),
    }
}

fn has_unknown_messages(model: &Model<'_>, author: EndpointId) -> bool {
    model.trace.attempts.iter().any(|it| it.author == author)
        || model.trace.processes.iter().any(|it| it.is_unsigned && it.id == Some(author))
}

fn false_report(model: &Model<'_>, subscriber: &Subscriber, at: Duration, id: &MessageId) -> Option<String> {
    let process = subscriber.process;
    if subscriber.got.contains_key(id) {
        return violation(3, id, "is missed, although the subscriber has had it");
    }
    let member = model.trace.processes[process].member;
    // One commit may bring a gap and then its late message.
    let earlier = at.saturating_sub(Duration::from_nanos(1));
    if subscriber.has_cursor && model.has_had(process, id, earlier) && !model.may_have_trimmed(member, id, at) {
        return violation(6, id, "has left the log before its limits allow that");
    }
    if subscriber.has_cursor
        && subscriber.has_passed_report(model, id)
        && model.keeps_all(member)
        && model.may_be_void(id).is_some()
    {
        return violation(3, id, "is void, and is reported twice");
    }
    if subscriber.was_told(id) || !subscriber.is_prompt(model) {
        return None;
    }
    if !subscriber.has_cursor && model.is_before_floor(process, id) {
        return violation(3, id, "is missed, and from long before the join");
    }
    let source = model.source(process, id, before(at, REACHABLE));
    let source = source.filter(|_| model.fits(member, id) && !model.is_saturated(at))?;
    violation(4, id, &format!("is missed, although process {source} has it"))
}

fn early_end(model: &Model<'_>, subscriber: &Subscriber, at: Duration) -> Option<String> {
    let (trace, process) = (model.trace, subscriber.process);
    let own = &trace.processes[process];
    let Some(joined) = own.joined.filter(|joined| *joined <= at) else {
        let is_alone = own.neighbor_ups.iter().all(|up| *up > at);
        return is_alone.then(|| "guarantee 7: the history ends while the node is alone".to_owned());
    };
    // `Lagged` stands for the messages of a keeper that has left, but not for those of a member that has stayed.
    let has_lagged = subscriber.lagged.last() >= Some(&own.started);
    let reached = reached_neighbor(model, process, at).filter(|(_, until)| *until == at || !has_lagged);
    let keepers = model.reachable_keepers(process, own.started..at);
    let is_owed = |id: &MessageId| {
        let is_held = reached.is_some_and(|(neighbor, until)| model.holds(neighbor, id, joined..until))
            || keepers.iter().any(|keeper| model.holds(*keeper, id, own.started..at))
            || model.is_everywhere(process, id, own.started..at);
        // persistence.md: "A trimmed message is never fetched again."
        let is_for_reader = subscriber.has_cursor
            || model.is_in_history(process, id)
                && own.id != Some(id.author)
                && !model.may_have_trimmed(own.member, id, at);
        let is_reported = || has_lagged && subscriber.has_lagged_for(model, id);
        trace.published[id].at < own.started && is_held && is_for_reader && !is_reported()
    };
    let lacking = trace.published.keys().find(|id| !subscriber.accounts_for(id) && is_owed(id))?;
    violation(7, lacking, "is missing at the end of the history")
}

/// The first neighbor of a process, if the history has to account for what that held up to the returned time.
fn reached_neighbor(model: &Model<'_>, process: usize, at: Duration) -> Option<(usize, Duration)> {
    let (trace, own) = (model.trace, &model.trace.processes[process]);
    let joined = own.joined?;
    let neighbor = trace.living(joined..joined).filter(|it| trace.processes[*it].id == own.first_neighbor).last()?;
    // The sample before the join does not show them as neighbors yet.
    let delay = model.scenario.delay + model.scenario.remote_site.1;
    let since = trace.samples.iter().find(|sample| sample.at > joined + 3 * delay)?.at;
    let stayed = |until: Duration| model.stays_source(process, neighbor, since + MOMENT..until.max(since + MOMENT));
    if stayed(at) {
        return Some((neighbor, at));
    }
    // No other keeper can have completed the history in its place.
    let mut keepers = trace.living(joined..at).filter(|it| *it != process && model.member(*it).is_keeper());
    let is_only_keeper = keepers.next() == Some(neighbor) && keepers.next().is_none();
    (is_only_keeper && stayed(since + INTRODUCTION)).then_some((neighbor, since + INTRODUCTION))
}

/// A message that a subscriber has neither got nor been told of when its process ends.
pub(super) fn check_losses(model: &Model<'_>, subscriber: &Subscriber) -> Option<String> {
    let (trace, process) = (model.trace, subscriber.process);
    let own = &trace.processes[process];
    let keeps_all = subscriber.has_cursor && model.keeps_all(own.member);
    let has_converged = own.last.is_some();
    let kept = if subscriber.has_cursor && has_converged { kept_to_the_end(model) } else { BTreeSet::new() };
    for id in trace.published.keys().filter(|id| !subscriber.got.contains_key(id)) {
        if keeps_all && kept.contains(id) && model.fits(own.member, id) && model.stays_valid(id) {
            return violation(4, id, "never came, although another log has it");
        }
        if subscriber.accounts_for(id) || subscriber.has_lagged_for(model, id) {
            continue;
        }
        let (first, last) = (subscriber.numbers(id).next(), subscriber.numbers(id).next_back());
        let has_begun = first.is_some_and(|first| first < id.number) || subscriber.has_cursor;
        let is_decided = has_converged || !subscriber.has_cursor && !model.is_unordered(process);
        let is_silent = || !subscriber.has_lagged_for_lost(model, id);
        if has_begun && last > Some(id.number) && is_decided && is_silent() {
            return violation(3, id, "was skipped in silence");
        }
        if kept.contains(id) {
            return violation(4, id, "never came");
        }
        if !has_converged || !model.are_correct() {
            continue;
        }
        let time = before(trace.settled, CONVERGENCE - Duration::from_secs(1));
        if !subscriber.has_cursor && model.owes_live(process, id) && model.source(process, id, time.clone()).is_some() {
            return violation(4, id, "never came");
        }
        let mut neighbors = trace.living(time.clone()).filter(|it| trace.were_neighbors(process, *it, time.clone()));
        if is_after_start(model, subscriber, id)
            && is_silent()
            && let Some(neighbor) = neighbors.find(|it| model.knows(*it, id, time.start))
        {
            return violation(3, id, &format!("is lost in silence, although process {neighbor} knows of it"));
        }
    }
    let has_ended = own.cursor.iter().any(|(_, seen)| matches!(seen, Seen::HistoryEnd));
    (subscriber.has_cursor && has_converged && !has_ended).then(|| "guarantee 7: the history never ends".to_owned())
}

/// What the keepers have at the end.
fn kept_to_the_end(model: &Model<'_>) -> BTreeSet<MessageId> {
    let keepers = model.trace.processes.iter().filter(|it| model.scenario.members[it.member].is_keeper());
    ids(keepers.flat_map(|it| &it.last).flat_map(|it| &it.stored)).collect()
}

/// Whether a subscriber has to be told of a message that nobody holds any more.
fn is_after_start(model: &Model<'_>, subscriber: &Subscriber, id: &MessageId) -> bool {
    let (trace, own) = (model.trace, &model.trace.processes[subscriber.process]);
    let began = trace.published[id].began.saturating_sub(model.extra_age(id));
    let had_joined = |process: usize| trace.processes[process].joined.is_some_and(|joined| joined < began);
    let has_met = |process: usize| {
        let meeting = trace.processes[process].joined.map(|joined| joined + INTRODUCTION / 3..joined + INTRODUCTION);
        meeting.is_some_and(|time| {
            time.end < began && trace.living(time.clone()).any(|it| trace.were_neighbors(process, it, time.clone()))
        })
    };
    let had_log = || model.is_intact(own.member) && model.processes_of(own.member).any(has_met);
    !model.may_have_wrong_age(id)
        && own.id != Some(id.author)
        && (had_joined(subscriber.process) || subscriber.has_cursor && had_log())
}
