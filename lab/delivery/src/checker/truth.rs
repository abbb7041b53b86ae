//! Each answer of `confirm`, `sync` and `holders` is true of every message that it concerns. Stores are looked up on the disks.

use std::{collections::BTreeSet, time::Duration};

use dtt_core::{ErrorKind, MessageId, SyncOutcome};

use super::{
    files,
    model::{MOMENT, Model, REACHABLE, before, ids},
    violation,
};
use crate::{
    scenario::Conduct,
    trace::{Operation, OperationKind, Outcome, Published, Seen},
};

pub(super) fn check(model: &Model<'_>) -> Vec<String> {
    let trace = model.trace;
    let mut violations: Vec<String> = (0..trace.processes.len()).filter_map(|it| lost_at_start(model, it)).collect();
    violations.extend(false_holder(model));
    for call in trace.operations.iter().filter(|_| model.are_correct()) {
        let found = match (call.kind, call.outcome) {
            (OperationKind::Confirm(id, stores), Outcome::Done) => false_confirmation(model, call, &id, stores),
            (OperationKind::Sync, Outcome::Done) => unheard_keeper(model, call).or_else(|| false_sync(model, call)),
            (OperationKind::Values, Outcome::Done) => unheard_keeper(model, call),
            (OperationKind::Sync, Outcome::Loss) => false_loss(model, call).or_else(|| loss_of_logged(model, call)),
            _ => None,
        };
        violations.extend(found.map(|it| format!("{it}: {call:?}")));
    }
    violations
}

/// The processes of other keepers that have started before a call has ended, the last one first.
fn keepers(model: &Model<'_>, call: &Operation) -> Vec<usize> {
    let (processes, own) = (&model.trace.processes, &model.trace.processes[call.process]);
    let is_other = |it: &usize| processes[*it].member != own.member && model.member(*it).is_keeper();
    (0..processes.len()).rev().filter(|it| processes[*it].started <= call.time.end).filter(is_other).collect()
}

/// Whether the log of a process had stored a message by this time, or by the end of that process.
fn has_stored(model: &Model<'_>, keeper: usize, id: &MessageId, at: Duration) -> bool {
    let process = &model.trace.processes[keeper];
    let at = process.killed.map_or(at, |killed| at.min(killed.saturating_sub(MOMENT)));
    let began = model.trace.published[id].began;
    if began > at || !model.fits(process.member, id) {
        return false;
    }
    let is_on_disk = |at| model.disks.log(process.member, at).contains(id);
    model.times_of_evidence(keeper, at).into_iter().any(is_on_disk)
        || model.has_flushed_behind_damage(keeper, began..at, &|messages, _| messages.contains(id))
        || model.may_have_trimmed(process.member, id, at) && was_ever_stored(model, keeper, id, at)
}

/// replication.md: "The keeper still confirms a trimmed message when asked". So an earlier state of its disk has the message.
fn was_ever_stored(model: &Model<'_>, keeper: usize, id: &MessageId, at: Duration) -> bool {
    let member = model.trace.processes[keeper].member;
    let began = model.trace.published[id].began;
    let deliveries = model.processes_of(member).filter_map(|it| model.delivered[it].get(id));
    let likely = deliveries.chain(model.stored[member].get(id)).min().unwrap_or(&began);
    model.disks.ever_had(member, id, began..at, *likely)
}

/// Whether a log lacks a message for which it has room. Only a log that may have trimmed a message may decline it as old history.
fn should_have_stored(model: &Model<'_>, process: usize, id: &MessageId, at: Duration) -> bool {
    let member = model.trace.processes[process].member;
    model.fits(member, id) && !model.may_have_trimmed(member, id, at) && !has_stored(model, process, id, at)
}

fn false_confirmation(model: &Model<'_>, call: &Operation, id: &MessageId, stores: usize) -> Option<String> {
    let (trace, end, keepers) = (model.trace, call.time.end, keepers(model, call));
    let has_stored = |keeper: &&usize| has_stored(model, **keeper, id, end);
    let mut counted = BTreeSet::new();
    let counts = |keeper: &&usize| {
        let member = trace.processes[**keeper].member;
        let has_lost_file = model.has_withdrawn_all(**keeper, call.process, end);
        let has_rebuilt =
            model.has_withdrawn_lost(**keeper, call.process, end) && !model.may_have_trimmed(member, id, end);
        let has_withdrawn = (has_lost_file || has_rebuilt) && !model.disks.log(member, end).contains(id);
        model.may_seem_connected(call.process, **keeper, end..end) && !has_withdrawn
    };
    for keeper in keepers.iter().filter(counts).filter(has_stored) {
        counted.insert(trace.processes[*keeper].id);
        if counted.len() >= stores {
            return None;
        }
    }
    let was_stored = || keepers.iter().any(|keeper| has_stored(&keeper));
    let is_true = match stores {
        0 => {
            was_stored() || was_delivered(model, call, id) && !keepers.iter().any(|it| would_take(model, call, *it, id))
        }
        1 => was_stored() && !keepers.iter().any(|keeper| is_connected(model, call.process, *keeper, end)),
        _ => false,
    };
    if is_true {
        return None;
    }
    violation(7, id, &format!("is confirmed, and {} connected keepers have stored it", counted.len()))
}

/// Whether a process knows at this time that a keeper is its neighbor.
fn is_connected(model: &Model<'_>, process: usize, keeper: usize, at: Duration) -> bool {
    let time = before(at, REACHABLE);
    model.trace.were_neighbors(process, keeper, time.clone()) && !model.trace.was_congested(time)
}

fn was_delivered(model: &Model<'_>, call: &Operation, id: &MessageId) -> bool {
    let mut others = (0..model.trace.processes.len()).filter(|it| *it != call.process);
    others.any(|it| model.member(it).log.is_none() && model.has_delivered(it, id, call.time.end))
}

/// Whether a keeper has been in reach since long before a message was published, and takes it.
fn would_take(model: &Model<'_>, call: &Operation, keeper: usize, id: &MessageId) -> bool {
    let (trace, member) = (model.trace, model.trace.processes[keeper].member);
    let time = trace.published[id].began.saturating_sub(REACHABLE)..call.time.end;
    let samples = trace.during(time.clone());
    // A newcomer has to find a keeper that its neighbors have long known.
    let is_steady = |it: &usize| {
        *it == call.process || model.member(*it).only_publishes || trace.were_connected(*it, keeper, time.clone())
    };
    let is_findable = || {
        model.is_listed(keeper, time.clone())
            && model.scenario.nats.is_empty()
            && trace.was_sound(keeper, time.clone())
            && samples.iter().all(|sample| !sample.has_fault && !sample.is_cut && !sample.is_congested)
            && samples.iter().flat_map(|sample| sample.components.keys()).all(is_steady)
    };
    call.time.end < model.kept_until(member, id)
        && model.stored[member].contains_key(id)
        && (trace.were_neighbors(call.process, keeper, time.clone()) && !trace.was_congested(time.clone())
            || is_findable())
}

/// confirming.md: `sync` is false if "the only keeper went away before it had said what it holds", and `values` keeps waiting.
fn unheard_keeper(model: &Model<'_>, call: &Operation) -> Option<String> {
    let keeper = model.silent_keeper(call.process, call.time.clone())?;
    Some(format!("guarantee 7: a catch-up succeeds without its only keeper, process {keeper}"))
}

fn false_sync(model: &Model<'_>, call: &Operation) -> Option<String> {
    let knows_removal = model.trace.processes[call.process].knows_removal.is_some_and(|since| since < call.time.start);
    let keeps_rules = model.member(call.process).conduct == Conduct::Correct;
    if knows_removal && keeps_rules && model.is_removed(call.process, call.time.start) {
        return unreported_removal(model, call);
    }

    let mut concerned = unanswered(model, call);
    concerned
        .find_map(|id| false_confirmation(model, call, id, 0).or_else(|| not_at_named_keeper(model, call, id)))
        .or_else(|| keeper_left_behind(model, call))
        .or_else(|| unfetched(model, call))
}

/// results.md: a topic that has closed by itself gives `topic_closed` once, but "While the node has no open topic, every call gives
/// `topic_closed`".
fn unreported_removal(model: &Model<'_>, call: &Operation) -> Option<String> {
    let since = model.trace.processes[call.process].knows_removal?;
    let is_report =
        |it: &Operation| it.process == call.process && it.kind == OperationKind::Sync && it.outcome != Outcome::Done;
    let was_reported =
        model.trace.operations.iter().any(|it| is_report(it) && (since..=call.time.end).contains(&it.time.end));

    let is_due = model.scenario.topics <= 1 || !was_reported;
    is_due.then(|| "guarantee 7: sync is complete after a removal".to_owned())
}

fn not_at_named_keeper(model: &Model<'_>, call: &Operation, id: &MessageId) -> Option<String> {
    let mut named = keepers(model, call).into_iter().filter(|it| model.is_named_by(call.process, *it));
    if !model.names_keepers(call.process) || named.any(|keeper| has_stored(model, keeper, id, call.time.end)) {
        return None;
    }
    violation(7, id, "is at no named keeper after sync")
}

/// results.md: with `log.outbox` or `delivery.keepers`, `sync` waits for a message that the log holds if "The node knows of a keeper that has
/// not declined the message", or if the ticket "lists members to contact, and none of those members has answered yet".
fn loss_of_logged(model: &Model<'_>, call: &Operation) -> Option<String> {
    let own = &model.trace.processes[call.process];
    let member = model.member(call.process);
    let known = match model.names_keepers(call.process) {
        true => &member.named_keepers,
        false if member.is_outbox => &model.scenario.ticket_members,
        false => return None,
    };

    let takes_all =
        |keeper: &usize| model.keeps_all(*keeper) && model.scenario.members[*keeper].max_payload >= member.max_payload;
    let is_replaced = model.scenario.members.iter().any(|it| it.predecessor.is_some());
    let holds_all = model.keeps_all(own.member) && !member.begins_unsigned && !is_replaced;
    let is_safe = holds_all && !known.is_empty() && known.iter().all(takes_all);
    let mut reports = model.trace.syncs.iter().filter(|it| it.process == call.process && it.time == call.time);
    (is_safe && reports.any(|it| it.outcome == SyncOutcome::MessagesLost))
        .then(|| "guarantee 7: sync reports the loss of a message that the log holds for a keeper".to_owned())
}

/// The calls of `sync` on the same machine that had returned when this one began.
fn earlier_syncs<'a>(model: &Model<'a>, call: &'a Operation) -> impl Iterator<Item = &'a Operation> {
    let processes = &model.trace.processes;
    let earlier = model.trace.operations.iter().take_while(move |it| !std::ptr::eq(*it, call));
    earlier
        .filter(|it| it.kind == OperationKind::Sync && it.time.end <= call.time.start)
        .filter(|it| processes[it.process].member == processes[call.process].member)
}

/// The node's own messages for which no earlier `sync` can have answered.
fn unanswered<'a>(model: &'a Model<'a>, call: &'a Operation) -> impl Iterator<Item = &'a MessageId> {
    let (trace, own) = (model.trace, &model.trace.processes[call.process]);
    // With several topics, a timeout may be that of another one.
    let is_timeout = |it: &Operation| it.outcome == Outcome::Failed(ErrorKind::Timeout) && model.scenario.topics <= 1;
    let answered = earlier_syncs(model, call).filter(|it| !is_timeout(it)).map(|it| it.time.end);
    // A process may have been killed between an answer and the return of its call.
    let killed = model.processes_of(own.member).map(|it| &trace.processes[it]).filter(|it| it.pending > 0);
    let killed = killed.filter(|it| it.interrupted.is_some() || model.scenario.topics > 1);
    let since = answered.chain(killed.filter_map(|it| it.killed).filter(|at| *at <= call.time.start)).max();
    model.own_messages(call.process, call.time.start).filter(move |id| Some(trace.published[id].began) > since)
}

/// `sync` waits until one reachable keeper has this key's messages of earlier processes, whoever has confirmed them before.
fn keeper_left_behind(model: &Model<'_>, call: &Operation) -> Option<String> {
    let (trace, end) = (model.trace, call.time.end);
    let is_near = |it: &usize| model.may_seem_connected(call.process, *it, call.time.clone());
    // logs.md: after the loss of its log's file, "the node stores and confirms no messages".
    let has_file = |it: &usize| !trace.is_detached(*it, end);
    let keepers: Vec<usize> = keepers(model, call).into_iter().filter(is_near).filter(has_file).collect();
    // The catch-up has ended with somebody.
    let mut others = trace.living(Duration::ZERO..end).filter(|it| *it != call.process).filter(is_near);
    let has_reached_keeper = others.all(|it| keepers.contains(&it))
        || keepers.iter().any(|keeper| trace.were_neighbors(call.process, *keeper, call.time.clone()));
    if !has_reached_keeper || !model.keeps_all(trace.processes[call.process].member) {
        return None;
    }
    let caller = &trace.processes[call.process];
    let is_earlier = |id: &&MessageId| caller.id == Some(id.author) && trace.published[*id].at <= caller.started;
    let mut lacking = None;
    for keeper in keepers {
        let mut own = model.own_messages(call.process, call.time.start).filter(is_earlier);
        lacking = Some(own.find(|id| should_have_stored(model, keeper, id, end))?);
    }
    violation(7, lacking?, "is in its author's log, and sync leaves the keepers without it")
}

/// A message that a process lacks after `sync`, although it could have got it.
fn unfetched(model: &Model<'_>, call: &Operation) -> Option<String> {
    let (trace, Operation { process, time, .. }) = (model.trace, call);
    let own = &trace.processes[*process];
    let was_reported = |id: &MessageId| {
        own.plain.iter().filter(|(at, _)| *at <= time.end).any(|(at, seen)| match seen {
            Seen::Lagged => *at >= trace.published[id].at,
            _ => seen.names(id),
        })
    };
    let lacks = |id: &MessageId| match model.member(*process).log {
        Some(_) => model.member(*process).gets_messages() && should_have_stored(model, *process, id, time.end),
        None => {
            own.reads_live
                && model.owed_live_since(*process, id).is_some_and(|since| since <= time.end)
                && !model.has_delivered(*process, id, time.end)
                && !was_reported(id)
        }
    };
    let keepers = model.reachable_keepers(*process, time.clone());
    let is_asked = |other: usize| model.stays_source(*process, other, time.clone()) || keepers.contains(&other);
    // confirming.md lets a report stand for a message. A node that its neighbors refuse, as for its clock, has only that.
    let mut others = trace.living(time.clone()).filter(|other| other != process);
    let is_refused_by_all = others.all(|other| model.may_refuse_for_clock(other, time.clone()));
    let is_excused =
        |id: &MessageId| was_reported(id) && (is_refused_by_all || !trace.was_sound(*process, time.clone()));
    let offers = |other: usize, id: &MessageId| {
        let is_refused = was_reported(id) && model.may_refuse_for_clock(other, time.clone());
        is_asked(other) && model.holds(other, id, time.clone()) && !is_refused
    };
    let was_obtainable = |id: &MessageId| {
        trace.living(time.clone()).any(|other| offers(other, id))
            || model.is_everywhere(*process, id, time.clone()) && !is_excused(id)
    };
    let id = trace.published.keys().find(|id| model.fits(own.member, id) && was_obtainable(id) && lacks(id))?;
    violation(7, id, "is missing after sync")
}

/// `sync` reports a loss only if there is one, and only once.
fn false_loss(model: &Model<'_>, call: &Operation) -> Option<String> {
    let (trace, own) = (model.trace, &model.trace.processes[call.process]);
    let time = call.time.start.saturating_sub(REACHABLE)..call.time.end;
    let is_own_key = |key| model.processes_of(own.member).any(|it| trace.processes[it].id == Some(key));
    let has_unknown = trace.attempts.iter().any(|it| is_own_key(it.author));
    // A disk that refuses the flush fails the call, too.
    let has_other_cause = |it: &Operation| {
        !trace.was_sound(it.process, it.time.clone())
            || model.may_have_lost_keeper(it.process, it.time.clone())
            || model.may_values_fail_sync(it.process, it.time.clone())
    };
    if has_other_cause(call) || has_unknown || model.member(call.process).begins_unsigned {
        return None;
    }
    let is_answer = |it: &&Operation| match it.outcome {
        Outcome::Done => true,
        Outcome::Loss => !has_other_cause(it),
        _ => false,
    };
    let answers = earlier_syncs(model, call).filter(|it| it.process == call.process).filter(is_answer);
    let since = answers.map(|it| it.time.start).max();
    if since.is_none() && model.may_have_lost_unconfirmed(call.process) {
        return None;
    }
    if model.may_have_lost_side_file(own.member, since.unwrap_or_default()..call.time.end) {
        return None;
    }
    let is_taken = |id: &MessageId| {
        keepers(model, call).into_iter().any(|keeper| {
            let member = trace.processes[keeper].member;
            trace.were_neighbors(call.process, keeper, time.clone())
                && model.counts_for_sync(call.process, keeper)
                && time.end < model.kept_until(member, id)
                && model.stored[member].contains_key(id)
        })
    };
    let is_own =
        |id: &MessageId, it: &Published| own.id == Some(id.author) || trace.processes[it.process].member == own.member;
    // A call answers for the messages that the log knows when the call begins. A damaged log learns of the others as it fetches them.
    let is_known_since = |id: &MessageId, it: &Published| {
        let is_of_session = |other: &MessageId| (other.author, other.session) == (id.author, id.session);
        let is_fetched_again = |(at, seen): &(Duration, Seen)| {
            Some(*at) >= since && matches!(seen, Seen::Message { id, .. } if is_of_session(id))
        };
        let was_lost = it.process != call.process && !model.is_intact(own.member);
        Some(it.at) >= since || was_lost && own.cursor.iter().any(is_fetched_again)
    };
    let mut own = trace.published.iter().filter(|(id, it)| is_own(id, it) && it.began <= call.time.end);
    let may_be_lost = own.any(|(id, it)| is_known_since(id, it) && !is_taken(id));
    (!may_be_lost).then(|| "guarantee 7: sync reports a loss, and there is no new one".to_owned())
}

/// A durable message that a process has not found in its log when it started.
fn lost_at_start(model: &Model<'_>, process: usize) -> Option<String> {
    let (trace, own) = (model.trace, &model.trace.processes[process]);
    let read = own.recovered.as_ref().filter(|_| model.keeps_all(own.member))?;
    let recovered: BTreeSet<_> = ids(read).collect();
    // guarantees.md: `stored_after` ends with `Lagged` "if a full disk has kept the newest messages out of the log's file".
    let awaits_disk = model.has_full_disk(own.member) && matches!(read.last(), Some(Seen::Lagged));
    let is_earlier = |other: usize| other < process && trace.processes[other].member == own.member;
    let flushes = trace
        .operations
        .iter()
        .filter(|it| is_earlier(it.process) && it.kind == OperationKind::Flush && it.outcome == Outcome::Done);
    let flushed = flushes.map(|it| it.time.start).max().unwrap_or_default().min(own.started);
    let is_own = |id| {
        let published = trace.published.get(id);
        published.is_some_and(|it| !it.may_be_lost && is_earlier(it.process) && it.at < own.started)
    };
    let mut durable = model.stored[own.member].iter().filter(|(id, at)| **at < flushed || is_own(*id) && !awaits_disk);
    let (id, _) = durable.find(|(id, _)| !recovered.contains(id))?;
    violation(5, id, &format!("is not in the log when process {process} starts"))
}

fn false_holder(model: &Model<'_>) -> Option<String> {
    let living = || model.trace.processes.iter().filter_map(|it| Some((it, it.last.as_ref()?)));
    for (id, holders) in living().flat_map(|(_, answers)| &answers.holders) {
        for (holder, answers) in living().filter(|(it, _)| it.id.is_some_and(|it| holders.contains(&it))) {
            let holds = match model.scenario.members[holder.member].log {
                // The log is read after the answer, which may be the first time that the node meets the damage.
                Some(_) if model.is_damaged(holder.member) && files::is_reported(&answers.stored, id) => true,
                Some(_) => ids(&answers.stored).any(|it| it == *id),
                None => {
                    ids(holder.plain.iter().map(|(_, seen)| seen)).any(|it| it == *id) || holder.id == Some(id.author)
                }
            };
            if !holds {
                return violation(7, id, &format!("is not at member {}, which is named as its holder", holder.member));
            }
        }
    }
    None
}
