//! A message comes soon after it can, a call ends soon after its condition holds, and nothing fails without a reason.

use std::{collections::BTreeSet, time::Duration};

use dtt_core::{DeliveryConfig, ErrorKind, MessageId};

use super::{
    model::{INLINE, Model, REACHABLE, before},
    subscriber::Subscriber,
    violation,
};
use crate::{
    machine::WINDOW,
    scenario::Step,
    trace::{Operation, OperationKind, Outcome, Sample},
    world::AUTHOR_WAIT,
};

/// What "soon" and "within seconds" mean here.
pub(super) const PROGRESS: Duration = Duration::from_secs(15);
/// A payload is given up after so long without a piece.
const PAYLOAD_WAIT: Duration = Duration::from_secs(30);
/// replication.md: payloads that no neighbor holds may come "only four a second from each author".
const FAR_DOWNLOAD: Duration = Duration::from_millis(250);

pub(super) fn check_calls(model: &Model<'_>) -> Vec<String> {
    let trace = model.trace;
    let is_member =
        |it: &&Operation| !trace.processes[it.process].is_faulty && !model.is_removed(it.process, it.time.end);
    let calls = trace.operations.iter().filter(is_member);
    let mut violations: Vec<_> =
        calls.filter_map(|it| Some(format!("progress: {}: {it:?}", delay(model, it)?))).collect();
    violations.extend(trace.published.is_empty().then(|| "progress: nothing was published".to_owned()));
    violations
}

fn delay(model: &Model<'_>, call: &Operation) -> Option<&'static str> {
    match (call.kind, call.outcome) {
        (OperationKind::Publish, Outcome::Failed(ErrorKind::System))
            if model.may_be_full_of_own(model.trace.processes[call.process].member, call.time.end) =>
        {
            None
        }
        (OperationKind::Publish | OperationKind::Flush | OperationKind::Backup, Outcome::Failed(error)) => {
            (!may_fail(model, call, error)).then_some("a call fails without a fault")
        }
        _ if !model.are_correct() => None,
        (OperationKind::Confirm(..), Outcome::Failed(error)) if error != ErrorKind::Timeout => {
            Some("confirm refuses a message of its own node")
        }
        (OperationKind::Confirm(id, stores), _) if call.time.start + PROGRESS < call.time.end => {
            was_confirmable(model, call, &id, stores).then_some("a held message is not confirmed")
        }
        (OperationKind::Sync, Outcome::Failed(_) | Outcome::LossOrTimeout) => {
            // The calls of many leaves may fill a slow link again, since each of them then fetches the table of values.
            let has_converged = call.time.start >= model.trace.settled && !model.trace.was_congested(call.time.clone());
            let is_due = has_converged && !model.may_await_absent_keeper(call.process, call.time.clone());
            is_due.then_some("sync gives no answer after convergence")
        }
        _ => None,
    }
}

/// Only a neighbor or the disk can hold a call up.
fn may_fail(model: &Model<'_>, call: &Operation, error: ErrorKind) -> bool {
    let (trace, process) = (model.trace, call.process);
    let member = trace.processes[process].member;
    let is_disk_fault = |step: &Step| matches!(step, Step::FullDisk(who, _) | Step::SlowDisk(who, _) if *who == member);
    let is_expected = error == ErrorKind::Timeout || model.scenario.steps.iter().any(|(_, step)| is_disk_fault(step));
    let time = call.time.start.saturating_sub(REACHABLE)..call.time.end;
    let has_neighbor = |(one, other): &(usize, usize)| *one == process || *other == process;
    let is_offline_outbox = model.member(process).log.is_some()
        && trace.was_sound(process, time.clone())
        && trace.during(time.clone()).iter().all(|sample| !sample.neighbors.iter().any(has_neighbor));
    !model.is_intact(member) || is_expected && !trace.was_calm(time) && !is_offline_outbox
}

/// Whether the condition of `confirm` has held for long before the call ended.
fn was_confirmable(model: &Model<'_>, call: &Operation, id: &MessageId, stores: usize) -> bool {
    let (trace, process, time) = (model.trace, call.process, before(call.time.end, PROGRESS));
    if trace.was_congested(time.clone()) {
        return false;
    }
    let others = || trace.living(Duration::ZERO..time.end).filter(|it| *it != process);
    let has_stored = |keeper: &usize| {
        let is_reached =
            trace.had_neighbor(process, *keeper, time.clone()) || model.asks(process, *keeper, id, time.clone());
        model.member(*keeper).is_keeper()
            && model.has_had(*keeper, id, time.start)
            && !model.may_have_forgotten(*keeper, id, time.end)
            && is_reached
    };
    if others().filter(has_stored).count() >= stores.max(1) {
        return true;
    }
    let own = trace.processes[process].member;
    // An earlier process of this member is gone, but may be listed under another key.
    let is_other_keeper = |it: usize| {
        let may_live = trace.processes[it].member != own || model.may_await_resume(process, it, time.clone());
        may_live && model.member(it).is_keeper()
    };
    if stores > 0 || others().any(is_other_keeper) {
        return false;
    }
    // confirming.md: "Leaves confirm nothing".
    let confirms = |other: &usize| model.member(*other).log.is_none() && !model.member(*other).only_publishes;
    others().filter(confirms).any(|other| {
        let Some(got) = model.delivered[other].get(id).filter(|got| **got < time.start) else { return false };
        // A member acknowledges before it closes.
        let has_closed =
            trace.processes[other].closing.zip(trace.processes[other].closed).is_some_and(|(closing, closed)| {
                let until = trace.published[id].began.saturating_sub(Duration::from_millis(1));
                *got < closing
                    && closing < until + Duration::from_secs(1)
                    && trace.was_sound(process, *got..closed)
                    && !trace.was_cut(*got..closed)
                    && !trace.was_congested(*got..closed)
                    && trace.were_neighbors(process, other, before(until, REACHABLE))
            });
        has_closed || trace.had_neighbor(process, other, time.clone())
    })
}

/// A message that was within reach for longer than it may take, before it came or the process ended.
pub(super) fn check_subscriber(model: &Model<'_>, subscriber: &Subscriber) -> Option<String> {
    let (trace, process) = (model.trace, subscriber.process);
    let last_sound = trace.samples.iter().rfind(|sample| sample.components.contains_key(&process));
    let end = last_sound.filter(|_| subscriber.is_prompt(model))?.at.saturating_sub(Duration::from_millis(1));
    if !model.are_correct() {
        return withheld_gossip(model, subscriber);
    }
    for (id, published) in
        trace.published.iter().filter(|(id, _)| subscriber.has_cursor || model.owes_live(process, id))
    {
        let came = subscriber.accounted_at(id).unwrap_or(end).min(end);
        let owed = model.owed_live_since(process, id).filter(|_| !subscriber.has_cursor).unwrap_or_default();
        if came < published.at.max(owed) + PROGRESS
            || subscriber.has_lagged_for(model, id)
            || model.source(process, id, before(came, PROGRESS)).is_none()
        {
            continue;
        }
        let held_back = wait_for_earlier(model, subscriber, id, came)
            + transfer_of_earlier(model, subscriber, id)
            + far_downloads(model, subscriber, id, came);
        let time = before(came, PROGRESS + held_back);
        if let Some(source) = model.source(process, id, time.clone()).filter(|_| !trace.was_congested(time.clone())) {
            return violation(4, id, &format!("does not come during {time:.1?}, although process {source} has it"));
        }
    }
    None
}

/// How long the network takes for the messages of a session that a process still lacked when a later one was published. A simulated
/// stream carries one window in the time that a packet travels.
fn transfer_of_earlier(model: &Model<'_>, subscriber: &Subscriber, id: &MessageId) -> Duration {
    let trace = model.trace;
    let own = &trace.processes[subscriber.process];
    let since = trace.published[id].at.max(own.started);
    let earlier = subscriber.got.range(MessageId::new(id.author, id.session, 0)..*id);
    let transferred = earlier.filter(|(_, at)| **at > since).filter_map(|(other, _)| trace.published.get(other));
    let bytes: usize = transferred.map(|it| it.size).sum();

    let (site, distance) = &model.scenario.remote_site;
    let distance = if site.contains(&own.member) { *distance } else { Duration::ZERO };
    (model.scenario.delay + distance) * (bytes / WINDOW) as u32
}

/// How long a process takes to ask for this payload and its author's earlier ones, as far as all its neighbors have declined them.
fn far_downloads(model: &Model<'_>, subscriber: &Subscriber, id: &MessageId, came: Duration) -> Duration {
    let (trace, published) = (model.trace, &model.trace.published[id]);
    let since = published.at.max(trace.processes[subscriber.process].started);
    let samples = trace.during(since..came.max(since));
    let neighbors = samples.iter().flat_map(|sample| sample.neighbors_of(subscriber.process));
    let largest_nearby = neighbors.map(|neighbor| model.member(neighbor).max_payload).max().unwrap_or(usize::MAX);

    let earlier = subscriber.got.range(MessageId::new(id.author, 0, 0)..=*id).filter(|(_, at)| **at > since);
    let sizes = earlier.filter_map(|(other, _)| trace.published.get(other)).map(|it| it.size);
    FAR_DOWNLOAD * sizes.filter(|size| *size > largest_nearby.max(INLINE)).count() as u32
}

/// connectivity.md: a node's link is full only if "no path has had a round trip below 250 ms".
fn may_have_been_congested(model: &Model<'_>, process: usize, until: Duration) -> bool {
    let (scenario, trace) = (model.scenario, model.trace);
    let own = &trace.processes[process];
    let is_slow_path = |other: usize| {
        let ends = [own.member, trace.processes[other].member];
        let is_weak = scenario.weak_link.is_some_and(|(weak, _)| ends.contains(&weak));
        let is_slow = |(behind, _): &(BTreeSet<usize>, u32)| behind.contains(&ends[0]) != behind.contains(&ends[1]);
        is_weak || scenario.slow_link.as_ref().is_some_and(is_slow)
    };
    let end = [own.killed, own.closed].into_iter().flatten().fold(until, Duration::min);
    let has_only_queues = |sample: &Sample| sample.is_congested && sample.neighbors_of(process).all(is_slow_path);
    own.started < end && trace.during(own.started..end).iter().any(has_only_queues)
}

/// "When a message is lost" in delivery.md: how long a message may have been held back behind its author's earlier ones.
fn wait_for_earlier(model: &Model<'_>, subscriber: &Subscriber, id: &MessageId, came: Duration) -> Duration {
    let (trace, process, time) = (model.trace, subscriber.process, before(came, PROGRESS));
    let is_author = |it: &usize| trace.processes[*it].id == Some(id.author);
    let reaches_author =
        trace.living(time.clone()).filter(is_author).any(|it| model.asks(process, it, id, time.clone()));
    let have_logs = model.member(process).log.is_some() && model.member(trace.published[id].process).log.is_some();
    // results.md: "The author does not answer, and has last said that its link is congested."
    let was_congested = (0..trace.processes.len()).filter(is_author).any(|it| may_have_been_congested(model, it, came));
    if (have_logs || was_congested) && !reaches_author && !model.is_unordered(process) {
        return AUTHOR_WAIT + contact_before_wait(model, process, id, came);
    }
    let is_unobtainable = |(earlier, _): &(&MessageId, _)| {
        subscriber.accounted_at(earlier).is_none_or(|at| at > time.start)
            && model.source(process, earlier, time.clone()).is_none()
    };
    let awaited = trace.published.range(MessageId::new(id.author, 0, 0)..*id).filter(is_unobtainable);
    match awaited.map(|(_, earlier)| earlier.size).max() {
        None => Duration::ZERO,
        Some(..=INLINE) if model.is_unordered(process) => Duration::ZERO,
        Some(..=INLINE) => DeliveryConfig::default().gap_wait(),
        Some(_) => PAYLOAD_WAIT,
    }
}

/// results.md: the node waits two minutes from "the last contact with the author". Returns for how long that contact has gone on after the
/// publication, if it has ended within those two minutes.
fn contact_before_wait(model: &Model<'_>, process: usize, id: &MessageId, came: Duration) -> Duration {
    let trace = model.trace;
    let published = &trace.published[id];
    // An outbox also uploads what it has published under an earlier key.
    let machine = trace.processes[published.process].member;
    let authors = Vec::from_iter((0..trace.processes.len()).filter(|it| trace.processes[*it].member == machine));
    let has_contact = |sample: &&Sample| authors.iter().any(|author| sample.are_connected(process, *author));

    let last = trace.during(before(came, PROGRESS + AUTHOR_WAIT)).iter().rfind(has_contact);
    last.filter(|sample| sample.at + PROGRESS < came).map_or(Duration::ZERO, |it| it.at.saturating_sub(published.at))
}

/// Whatever a faulty member claims, what passes between correct neighbors is delivered.
fn withheld_gossip(model: &Model<'_>, subscriber: &Subscriber) -> Option<String> {
    let (trace, own) = (model.trace, &model.trace.processes[subscriber.process]);
    let mut lacking = trace.published.iter().filter(|(id, _)| own.last.is_some() && !subscriber.got.contains_key(id));
    let (id, _) = lacking.find(|(id, published)| {
        let time = published.began.saturating_sub(REACHABLE)..published.at + PROGRESS;
        let author = trace.processes[published.process].member;
        let is_certain = published.size <= INLINE || subscriber.has_cursor && model.keeps_all(author);
        is_certain && model.fits(own.member, id) && trace.were_neighbors(subscriber.process, published.process, time)
    })?;
    violation(4, id, "never came, although its author was a neighbor")
}
