//! Rules 4 and 6: a reader gets the values and the history that exist.

use std::{collections::BTreeSet, time::Duration};

use dtt_core::MessageId;

use super::facts::{Facts, INTRODUCTION};
use crate::{
    trace::{Operation, OperationKind, Outcome, Seen, short},
    values::{KEYS, Occasion},
};

/// A history that brings nothing for so long has stopped. No documented wait for a missing message is as long.
const STANDSTILL: Duration = Duration::from_secs(150);

/// Rule 4: if "only leaves have answered", and a named member has not, "`values` waits rather than report a key as absent".
pub(super) fn ignorant(facts: &Facts<'_>, call: &Operation) -> Option<String> {
    let Operation { process, ref time, kind: OperationKind::Values, outcome: Outcome::Done } = *call else {
        return None;
    };
    let options = facts.options(process);
    let peers = facts.peers(process, time);
    if !peers.iter().all(|peer| facts.options(*peer).only_publishes) || may_have_caught_up(facts, call) {
        return None;
    }

    let are_all_filtered = peers.iter().all(|peer| facts.options(*peer).has_filters());
    let is_known_keeper = |machine: usize| {
        let mut runs = (0..facts.trace.processes.len()).filter(|other| facts.machine(*other) == machine);
        runs.any(|keeper| facts.options(keeper).is_keeper() && facts.last_met(process, keeper, time.start).is_some())
    };
    let named = facts.scenario.ticket_members.iter().chain(&options.named_keepers);
    let mut others = named.filter(|machine| **machine != facts.name(process));
    let silent = others.find(|machine| are_all_filtered || is_known_keeper(**machine))?;

    let mut readings = facts.trace.values.readings.iter();
    let table = &readings.find(|it| it.process == process && it.occasion == Occasion::Values(time.start))?.table;
    let mut asked = KEYS.into_iter().filter(|key| !options.has_filters() || options.selects(key));
    let key = asked.find(|key| table.value(key).is_none())?;
    Some(format!("contract 4: {key} is reported as absent, although member {silent} has not answered"))
}

/// "A keeper whose log has caught up before may answer from its own table." That took a member without `values.keys`.
fn may_have_caught_up(facts: &Facts<'_>, call: &Operation) -> bool {
    let earlier_peers = facts.peers(call.process, &(Duration::ZERO..call.time.end));
    facts.options(call.process).is_keeper() && earlier_peers.iter().any(|peer| !facts.options(*peer).has_filters())
}

/// Rule 6: "A subscriber that takes an event at least every 5 s gets the whole history that it asked for, with or without a log."
pub(super) fn incomplete_history(facts: &Facts<'_>, process: usize) -> Option<String> {
    let history = History::of(facts, process)?;
    if history.end > facts.trace.samples.last()?.at {
        return None;
    }
    let source = history.source(history.end)?;
    let id = history.lacking(source, history.end).next()?;
    Some(format!("contract 6: the history of process {process} lacks {}, which process {source} has", short(id)))
}

/// Rule 6 for a node that is paused, suspended or closed during the reading. Such a node may reach nobody, but it has its own log.
pub(super) fn lost_in_sleep(facts: &Facts<'_>, process: usize) -> Option<String> {
    let history = History::of(facts, process)?;
    let own = &facts.trace.processes[process];
    let machine = own.member;
    // A prompt subscriber leaves no history unread.
    if facts.options(process).steady_pace.is_none() || facts.may_hide_damage(machine, history.end) {
        return None;
    }

    let samples = facts.trace.during(history.connected..history.end);
    let last_awake = samples.iter().take_while(|sample| sample.components.contains_key(&process)).last()?;
    let awake_until = last_awake.at.checked_sub(Duration::from_nanos(1)).filter(|at| *at > history.connected)?;
    let source = history.source(awake_until)?;

    // After 8 MiB, `close` may report the unread rest as `Lagged`, and a killed program reads no further. Neither excuses `Missed`.
    let is_report_of_close = |(at, seen): &(Duration, Seen)| {
        matches!(seen, Seen::Lagged | Seen::Overflow) && facts.trace.fills_queue_at_close(process, history.events, *at)
    };
    let lived_until = own.killed.unwrap_or(facts.trace.samples.last()?.at);
    let is_cut_short = lived_until < history.end || history.events.iter().any(is_report_of_close);
    let is_owed = |id: &MessageId| !is_cut_short || history.events.iter().any(|(_, seen)| seen.names(id));
    let is_held =
        |id: &MessageId| facts.has_room(machine, id, history.end) && facts.disks.log(machine, awake_until).contains(id);
    let id = history.lacking(source, awake_until).find(|id| is_owed(id) && is_held(id))?;
    Some(format!("contract 6: the history of process {process} lacks {}, which its own log has", short(id)))
}

/// What a subscriber has read that asked for the whole history.
struct History<'a> {
    facts: &'a Facts<'a>,
    process: usize,
    events: &'a [(Duration, Seen)],
    /// From when on the samples show the node's first neighbor.
    connected: Duration,
    /// When the history has ended, or counts as stopped.
    end: Duration,
}

impl<'a> History<'a> {
    fn of(facts: &'a Facts<'a>, process: usize) -> Option<Self> {
        let own = &facts.trace.processes[process];
        let options = facts.options(process);
        let events = if options.steady_pace.is_some() { &own.steady } else { &own.plain };
        // "Neither new messages nor the number of sessions exceed the node's limits."
        let has_tiny_limits =
            ["index_sessions", "reorder_bytes"].iter().any(|limit| facts.scenario.limits.contains_key(limit));
        let subscribes = own.reads_live || options.steady_pace.is_some();
        if !options.wants_history || !subscribes || has_tiny_limits {
            return None;
        }

        let joined = own.joined?;
        let history_end = events.iter().find(|(_, seen)| matches!(seen, Seen::HistoryEnd));
        let last_event = events.last().map_or(joined, |(at, _)| *at);
        let end = history_end.map_or(last_event + STANDSTILL, |(at, _)| *at).max(joined + INTRODUCTION);
        Some(Self { facts, process, events, connected: joined + Duration::from_secs(1), end })
    }

    /// "That holds as long as a member that it can reach has the messages."
    fn source(&self, until: Duration) -> Option<usize> {
        let Self { facts, process, .. } = *self;
        let own = &facts.trace.processes[process];
        let connected = self.connected..until;
        let whole = own.started.saturating_sub(INTRODUCTION)..until;
        let is_source = |other: &usize| {
            let is_reached = own.first_neighbor == facts.trace.processes[*other].id
                && facts.trace.were_neighbors(process, *other, connected.clone());
            facts.options(*other).is_keeper() && is_reached && facts.works(*other, &whole)
        };
        facts.others(process, &whole).into_iter().find(is_source).filter(|_| facts.works(process, &connected))
    }

    /// The messages that the subscriber never got, although the source had them from the subscriber's start until this time.
    fn lacking(&self, source: usize, until: Duration) -> impl Iterator<Item = &'a MessageId> {
        let mut received = BTreeSet::new();
        for (_, seen) in self.events {
            if let Seen::Message { id, .. } = seen {
                received.insert(*id);
            }
        }

        let Self { facts, process, .. } = *self;
        let own = &facts.trace.processes[process];
        let max_payload = facts.options(process).max_payload;
        let keeper = facts.machine(source);
        let lacking = facts.trace.published.iter().filter(move |(id, message)| {
            let is_asked = message.at < own.started && message.size <= max_payload && facts.is_member(message.process);
            let is_lacking = is_asked && own.id != Some(id.author) && !received.contains(*id);
            is_lacking && facts.has_room(keeper, id, until) && facts.disks.log(keeper, own.started).contains(*id)
        });
        lacking.map(|(id, _)| id)
    }
}
