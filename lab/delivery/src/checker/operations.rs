//! `post`, `flush`, `confirm` and `sync` tell the truth, and fail only for a reason.

use std::{collections::BTreeSet, time::Duration};

use dtt_core::{ErrorKind, MessageId};

use super::{
    delivery::{PROGRESS, REACHABLE},
    model::{Model, before, ids},
};
use crate::{
    scenario::Step,
    trace::{Operation, OperationKind, Seen, short},
};

pub(super) fn check(model: &Model<'_>) -> Vec<String> {
    let trace = model.trace;
    let operations = trace.operations.iter().filter(|it| !trace.processes[it.process].is_faulty);
    let mut violations: Vec<_> =
        operations.filter_map(|it| Some(format!("{}: {it:?}", violation(model, it)?))).collect();
    violations.extend((0..trace.processes.len()).filter_map(|process| lost(model, process)));
    violations.extend(trace.published.is_empty().then(|| "progress: nothing was published".to_owned()));
    violations
}

fn violation(model: &Model<'_>, operation: &Operation) -> Option<String> {
    let (Model { scenario, trace, .. }, Operation { process, kind, time, result }) = (model, operation);
    let member = trace.processes[*process].member;
    let own = trace.published.iter().filter(|(id, it)| {
        let is_remembered =
            model.keeps_all(member) && !it.may_be_lost && trace.processes[*process].id == Some(id.author);
        it.at <= time.start && (it.process == *process || is_remembered)
    });
    let last = own.max_by_key(|(_, it)| it.at).map(|(id, _)| id);
    match (kind, result) {
        (OperationKind::Publish | OperationKind::Flush, Ok(())) => None,
        (OperationKind::Publish | OperationKind::Flush, Err(error)) => {
            let is_disk_fault =
                |step: &Step| matches!(step, Step::FullDisk(who, _) | Step::SlowDisk(who, _) if *who == member);
            let may_fail = *error == ErrorKind::Timeout || scenario.steps.iter().any(|(_, step)| is_disk_fault(step));
            let was_calm = trace.was_calm(time.start.saturating_sub(REACHABLE)..time.end);
            (model.is_intact(member) && (was_calm || !may_fail))
                .then(|| "progress: a call fails without a fault".into())
        }
        (OperationKind::Confirm(id, stores), Ok(())) => false_confirmation(model, operation, id, *stores),
        (OperationKind::Confirm(id, stores), Err(_)) => {
            was_confirmable(model, operation, id, *stores).then(|| "progress: a held message is not confirmed".into())
        }
        (OperationKind::Sync, _) if scenario.has_faulty_member() => None,
        (OperationKind::Sync, Ok(())) => {
            last.and_then(|id| false_confirmation(model, operation, id, 0)).or_else(|| unfetched(model, operation))
        }
        (OperationKind::Sync, Err(_)) => {
            // An earlier process may have left a last message that the model does not know of.
            let has_published = trace.published.keys().any(|id| trace.processes[*process].id == Some(id.author));
            let is_confirmed = last.map_or(!has_published, |id| was_confirmable(model, operation, id, 0));
            (time.start >= trace.settled && is_confirmed).then(|| "progress: sync fails after convergence".into())
        }
    }
}

fn false_confirmation(model: &Model<'_>, operation: &Operation, id: &MessageId, stores: usize) -> Option<String> {
    let (trace, Operation { process, time, .. }) = (model.trace, operation);
    let others = || (0..model.scenario.members.len()).filter(|it| *it != trace.processes[*process].member);
    let logs = others().filter(|member| model.may_have_stored(*member, id, time.end)).count();
    // A newcomer has to find a keeper that its neighbors have long known.
    let published = trace.published[id].began;
    let has_keeper = (0..trace.processes.len()).any(|keeper| {
        let member = trace.processes[keeper].member;
        let time = published.saturating_sub(REACHABLE)..time.end;
        let is_steady = |it: usize| {
            it == *process || model.member(it).only_publishes || trace.were_connected(it, keeper, time.clone())
        };
        keeper != *process
            && model.keeps_all(member)
            && model.fits(member, id)
            && trace.were_connected(keeper, keeper, time.clone())
            && !trace.was_cut(time.clone())
            && trace.during(time.clone()).iter().all(|sample| !sample.has_fault)
            && trace.during(time.clone()).iter().flat_map(|sample| sample.components.keys()).all(|it| is_steady(*it))
    });
    let is_delivered = stores == 0 && !has_keeper && others().any(|it| model.has_delivered(it, id, time.end));
    (logs < stores.max(1) && !is_delivered)
        .then(|| format!("guarantee 7: {} is confirmed, and {logs} logs have it", short(id)))
}

fn was_confirmable(model: &Model<'_>, operation: &Operation, id: &MessageId, stores: usize) -> bool {
    let (Model { scenario, trace, .. }, Operation { process, time, .. }) = (model, operation);
    let member = trace.processes[*process].member;
    if stores > 0 || scenario.members.iter().enumerate().any(|(other, it)| other != member && it.log.is_some()) {
        let sources = model.sources(*process, id, before(time.end, PROGRESS));
        return sources.filter(|it| model.member(*it).log.is_some()).count() >= stores.max(1);
    }
    trace.processes.iter().enumerate().any(|(number, other)| {
        let Some(got) = model.delivered[number].get(id).filter(|got| **got + PROGRESS < time.end) else { return false };
        // A member acknowledges before it closes.
        let has_closed = other.closing.zip(other.closed).is_some_and(|(closing, closed)| {
            let until = trace.published[id].began.saturating_sub(Duration::from_millis(1));
            *got < closing
                && closing < until + Duration::from_secs(1)
                && trace.were_connected(*process, *process, *got..closed)
                && !trace.was_cut(*got..closed)
                && trace.were_neighbors(*process, number, before(until, REACHABLE))
        });
        has_closed || trace.were_neighbors(*process, number, before(time.end, PROGRESS))
    })
}

/// A message that a process lacks after `sync`, although it could have got it.
fn unfetched(model: &Model<'_>, operation: &Operation) -> Option<String> {
    let (trace, Operation { process, time, .. }) = (model.trace, operation);
    let (own, has_log) = (&trace.processes[*process], model.member(*process).log.is_some());
    let was_reported = |id: &MessageId| {
        own.plain.iter().any(|(at, seen)| {
            *at <= time.end && matches!(seen, Seen::Gap { author, session, numbers } if (*author, *session) == (id.author, id.session) && numbers.contains(&id.number))
        })
    };
    let has_lagged = |id: &MessageId| {
        own.plain
            .iter()
            .any(|(at, seen)| matches!(seen, Seen::Lagged) && (trace.published[id].at..=time.end).contains(at))
    };
    let lacks = |id: &MessageId| match has_log {
        true => !model.may_have_stored(own.member, id, time.end),
        false => {
            model.owes_live(*process, id)
                && !has_lagged(id)
                && !model.has_delivered(own.member, id, time.end)
                && !was_reported(id)
        }
    };
    let mut lacking = trace.published.keys().filter(|id| model.fits(own.member, id) && lacks(id));
    let id = lacking.find(|id| {
        model.source(*process, id, time.clone()).is_some() || model.is_everywhere(*process, id, time.clone())
    })?;
    Some(format!("guarantee 7: sync succeeds without {}", short(id)))
}

/// A durable message that a process has not found in its log when it started.
fn lost(model: &Model<'_>, process: usize) -> Option<String> {
    let (trace, own) = (model.trace, &model.trace.processes[process]);
    let recovered: BTreeSet<_> = ids(own.recovered.as_ref().filter(|_| model.keeps_all(own.member))?).collect();
    let flushes = trace.operations.iter().filter(|it| {
        let is_own = it.process < process && trace.processes[it.process].member == own.member;
        is_own && it.kind == OperationKind::Flush && it.result.is_ok()
    });
    let flushed = flushes.map(|it| it.time.start).max().unwrap_or_default();
    let is_own = |id| {
        let published = trace.published.get(id).filter(|it| !it.may_be_lost && it.process < process);
        published.is_some_and(|it| trace.processes[it.process].member == own.member)
    };
    let mut durable = model.stored[own.member].iter().filter(|(id, at)| **at < flushed || is_own(*id));
    let (id, _) = durable.find(|(id, _)| !recovered.contains(id))?;
    Some(format!("guarantee 5: process {process} does not find {} in its log", short(id)))
}
