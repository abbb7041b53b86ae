//! Rule 3: "One working keeper is enough."

use std::{ops::Range, time::Duration};

use dtt_core::MessageId;

use super::facts::{Facts, INTRODUCTION};
use crate::trace::{Operation, OperationKind, READ_AHEAD, Seen};

const MAX_DELAY: Duration = Duration::from_secs(15);
/// What a call takes anyway, for its round trips and flushes.
const OWN_WORK: Duration = Duration::from_secs(2);
/// replication.md: a request for a history "waits until the slowest subscriber has 1 MiB of room".
const MIN_ROOM: usize = 1 << 20;
/// Rule 6 covers a subscriber "that takes an event at least every 5 s".
const SLOWEST_PACE: Duration = Duration::from_secs(5);

/// "No other keeper that is down, full or gone for good delays `confirm(stores=1)`, `sync` or `values` by more than 15 s."
pub(super) fn delayed(facts: &Facts<'_>, call: &Operation) -> Option<String> {
    let process = call.process;
    let is_covered = matches!(call.kind, OperationKind::Confirm(_, 1) | OperationKind::Sync | OperationKind::Values);
    // The samples show a process only once it has opened its log.
    let time = &(call.time.start + OWN_WORK / 2..call.time.start + OWN_WORK + MAX_DELAY);
    if !is_covered || call.time.end <= time.end || !facts.works(process, time) || has_other_cause(facts, call, time) {
        return None;
    }

    let mut keepers = facts.others(process, &(Duration::ZERO..time.end));
    keepers.retain(|other| facts.options(*other).is_keeper());
    let failing = keepers.iter().rfind(|keeper| !facts.works(**keeper, time))?;
    let working = keepers
        .iter()
        .find(|it| is_known_and_works(facts, call, **it, time) && could_answer(facts, call, **it, time))?;
    Some(format!("contract 3: a call waits beside process {failing}, although process {working} is a working keeper"))
}

/// Whether the call may be waiting for something that is no keeper: another topic, a member that is stopped, or a slow reader whose
/// history does not fit into its log.
fn has_other_cause(facts: &Facts<'_>, call: &Operation, time: &Range<Duration>) -> bool {
    let mut stopped = facts.trace.during(time.clone()).iter().flat_map(|sample| &sample.stopped);
    let has_other_topics = call.kind == OperationKind::Sync && facts.scenario.topics > 1;
    let awaits_reader = call.kind == OperationKind::Sync && is_paced_by_reader(facts, call.process, time);
    has_other_topics || awaits_reader || stopped.any(|other| !facts.options(*other).is_keeper())
}

/// Whether a node may fetch its history "only as fast as the subscriber reads". That quotation and those below are from replication.md.
fn is_paced_by_reader(facts: &Facts<'_>, process: usize, time: &Range<Duration>) -> bool {
    let unread = unread_history(facts, process, time.start);
    if unread.is_empty() {
        return false;
    }

    // "A node without a log stops fetching when the queue of its slowest subscriber holds 8 MiB".
    let Some(log) = facts.options(process).log else {
        return facts.counted_bytes(&unread) + MIN_ROOM > READ_AHEAD;
    };

    // "The last eighth of `log.size`, at most, is a reserve."
    let stored_bytes = || facts.counted_bytes(facts.disks.log(facts.machine(process), time.end).iter());
    let is_nearly_full = log.size.is_some_and(|size| stored_bytes() + MIN_ROOM > size - size / 8);

    // The log has no room "if a message of the history may expire within 5 s per unread event".
    let read_by = time.end + SLOWEST_PACE * unread.len() as u32;
    let may_expire = log.keep.is_some_and(|keep| facts.trace.processes[process].started + keep <= read_by);
    is_nearly_full || may_expire
}

/// The messages from before its start that a slow reader has asked for, and has not come to by this time.
fn unread_history(facts: &Facts<'_>, process: usize, at: Duration) -> Vec<MessageId> {
    let own = &facts.trace.processes[process];
    let options = facts.options(process);
    let events = || own.steady.iter().filter(|(seen_at, _)| *seen_at <= at).map(|(_, seen)| seen);
    let has_ended = events().any(|seen| matches!(seen, Seen::HistoryEnd));
    if options.steady_pace.is_none() || !options.wants_history || has_ended {
        return Vec::new();
    }

    let is_read = |id: &MessageId| events().any(|seen| seen.message() == Some(id) || seen.names(id));
    let published = facts.trace.published.iter();
    let history = published.filter(|(_, it)| it.began < own.started && it.size <= options.max_payload);
    history.map(|(id, _)| *id).filter(|id| !is_read(id)).collect()
}

/// Whether a keeper has worked, and could be reached, ever since the caller learned of it. Otherwise the caller may be waiting to redial
/// this very keeper.
fn is_known_and_works(facts: &Facts<'_>, call: &Operation, keeper: usize, time: &Range<Duration>) -> bool {
    let trace = facts.trace;
    let own = &trace.processes[call.process];
    let is_public = facts.scenario.nats.get(facts.machine(keeper)).is_none_or(Option::is_none);
    if !is_public && !trace.were_neighbors(call.process, keeper, time.clone()) {
        return false;
    }

    // On a managed topic, only a neighbor shows that the owner has admitted the caller.
    let is_admitted = own.joined.is_some_and(|at| at <= time.start);
    let is_in_ticket = is_admitted && facts.scenario.ticket_members.contains(&facts.machine(keeper));
    let is_in_same_swarm = trace.were_connected(call.process, keeper, time.clone());
    let before_start = (is_in_ticket || is_in_same_swarm).then(|| own.started.saturating_sub(INTRODUCTION));
    let Some(since) = facts.last_met(call.process, keeper, call.time.start).or(before_start) else { return false };
    let has_stayed_awake = trace.was_sound(call.process, since.max(own.started + OWN_WORK)..time.end);
    has_stayed_awake && facts.works(keeper, &(since..time.end)) && facts.is_network_open(&(since..time.end))
}

/// Whether a keeper "accepts the message or value", the caller "still holds its own messages", and no message is missing.
fn could_answer(facts: &Facts<'_>, call: &Operation, keeper: usize, time: &Range<Duration>) -> bool {
    let process = call.process;
    let options = facts.options(process);
    let is_at_keeper = |id: &MessageId| facts.disks.log(facts.machine(keeper), time.end).contains(id);
    let is_held = |id: &MessageId| match options.log {
        Some(_) => facts.disks.log(facts.machine(process), time.end).contains(id),
        None => !options.small_cache && call.time.start <= facts.trace.published[id].at + OWN_WORK,
    };
    let can_be_stored =
        |id: &MessageId| facts.has_room(facts.machine(keeper), id, time.end) && (is_at_keeper(id) || is_held(id));
    let have_tables_room = options.values_size.is_none() && facts.options(keeper).values_size.is_none();

    match call.kind {
        OperationKind::Confirm(id, _) => can_be_stored(&id),
        _ if !facts.counts_as_keeper(process, keeper) || !have_tables_room => false,
        OperationKind::Values => true,
        _ => {
            // "The documented wait for a missing message comes on top."
            let mut earlier = facts.trace.published.iter().filter(|(_, it)| it.began <= time.end);
            let are_all_known = facts.trace.attempts.is_empty() && facts.trace.removal.is_none();
            let misses_none = !options.gets_messages() || (are_all_known && earlier.all(|(id, _)| is_at_keeper(id)));
            let own = facts.messages_of(process, call.time.start);
            misses_none && !options.begins_unsigned && own.into_iter().all(|(id, _)| can_be_stored(id))
        }
    }
}
