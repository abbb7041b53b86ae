//! The contract's terms, derived from the scenario and from what happened to the machines and the network.

use std::{ops::Range, time::Duration};

use dtt_core::MessageId;

use crate::{
    disks::Audit,
    scenario::{Conduct, Feature, Member, Scenario, Step},
    trace::{Harm, Incident, Process, Published, Trace},
    values::Stamp,
};

/// Two clocks "agree within 15 minutes" if neither is off by more seconds than this.
const MAX_CLOCK_OFFSET: i64 = 450;
/// No log counts more bytes for a message beside its content.
const OVERHEAD: usize = 600;
/// After so long in one swarm, a node knows that another member is a keeper.
pub(super) const INTRODUCTION: Duration = Duration::from_secs(8);

pub(super) struct Facts<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) trace: &'a Trace,
    pub(super) disks: &'a dyn Audit,
}

impl<'a> Facts<'a> {
    /// "The rules assume honest members", "with clocks that agree within 15 minutes".
    pub(super) fn meets_assumptions(&self) -> bool {
        let is_far_off = |step: &Step| matches!(step, Step::SetClock(_, offset) if offset.abs() > MAX_CLOCK_OFFSET);
        !self.scenario.has(Feature::FaultyMember) && !self.scenario.steps.iter().any(|(_, step)| is_far_off(step))
    }

    /// Whether a process keeps the rules of its topic, and is not removed from it.
    pub(super) fn is_member(&self, process: usize) -> bool {
        let is_removed = self.trace.removal.as_ref().is_some_and(|removal| removal.member == self.machine(process));
        !is_removed && matches!(self.options(process).conduct, Conduct::Correct | Conduct::Guest)
    }

    pub(super) fn machine(&self, process: usize) -> usize {
        self.trace.processes[process].member
    }

    pub(super) fn options(&self, process: usize) -> &'a Member {
        &self.scenario.members[self.machine(process)]
    }

    pub(super) fn processes_of(&self, machine: usize) -> impl Iterator<Item = &'a Process> {
        self.trace.processes.iter().filter(move |process| process.member == machine)
    }

    /// When the run has ended.
    pub(super) fn end(&self) -> Duration {
        self.trace.samples.last().map_or(Duration::ZERO, |sample| sample.at)
    }

    /// Whether nothing has happened to the files of a machine's log. Only then does a missing message show that the log has deleted it.
    pub(super) fn is_unharmed(&self, machine: usize) -> bool {
        self.trace.harms(machine).next().is_none()
    }

    /// Whether a message was published on this machine.
    pub(super) fn is_own(&self, machine: usize, id: &MessageId) -> bool {
        self.trace.published.get(id).is_some_and(|message| self.machine(message.process) == machine)
    }

    /// The machine that first had a process's key. Tickets and `delivery.keepers` name that one.
    pub(super) fn name(&self, process: usize) -> usize {
        self.options(process).predecessor.unwrap_or(self.machine(process))
    }

    /// "Where `delivery.keepers` is set, the rules about `sync` and `values` mean the keepers that it names."
    pub(super) fn counts_as_keeper(&self, caller: usize, other: usize) -> bool {
        let named = &self.options(caller).named_keepers;
        let accepts_any = named.is_empty() || named.contains(&self.name(caller));
        self.options(other).is_keeper() && (accepts_any || named.contains(&self.name(other)))
    }

    /// The processes of other machines that ran at some point of this time.
    pub(super) fn others(&self, process: usize, time: &Range<Duration>) -> Vec<usize> {
        self.trace.living(time.clone()).filter(|other| self.machine(*other) != self.machine(process)).collect()
    }

    /// Those of [`Facts::others`] to which the process had a connection. Nobody else can have answered it.
    pub(super) fn peers(&self, process: usize, time: &Range<Duration>) -> Vec<usize> {
        let mut peers = self.others(process, time);
        peers.retain(|other| {
            let machines = (self.machine(process), self.machine(*other));
            let mut contacts = self.trace.contacts.iter().filter(|it| (it.machine, it.peer) == machines);
            contacts.any(|it| it.open.start <= time.end && time.start <= it.open.end)
        });
        peers
    }

    /// The rules "do not cover damage to a file that no node has detected yet". A rebuild shows that the damage was detected. A file that
    /// was replaced between two runs is not damaged.
    pub(super) fn may_hide_damage(&self, machine: usize, at: Duration) -> bool {
        let is_hidden = |it: &Incident| match (it.harm, it.process) {
            (Harm::State, _) | (Harm::Replaced, None) => false,
            (Harm::Page, None) => {
                !self.trace.rebuilds.iter().any(|(who, rebuilt)| *who == machine && (it.at..=at).contains(rebuilt))
            }
            _ => true,
        };
        self.trace.incidents.iter().filter(|it| it.member == machine && it.at <= at).any(is_hidden)
    }

    /// Whether a process ran, was not paused, and had "a disk that takes writes" during all of this time.
    pub(super) fn works(&self, process: usize, time: &Range<Duration>) -> bool {
        self.trace.was_sound(process, time.clone()) && !self.may_hide_damage(self.machine(process), time.end)
    }

    /// Whether the network had no partition and no busy slow link in this time.
    pub(super) fn is_network_open(&self, time: &Range<Duration>) -> bool {
        self.trace.during(time.clone()).iter().all(|sample| sample.cut_off.is_empty() && !sample.is_congested)
    }

    /// Whether the limits of a machine's log leave it no reason to have "trimmed or declined" a message by this time.
    pub(super) fn has_room(&self, machine: usize, id: &MessageId, at: Duration) -> bool {
        let options = &self.scenario.members[machine];
        let Some(log) = options.log else { return false };
        let message = &self.trace.published[id];
        let may_be_full = log.size.is_some_and(|size| options.begins_unsigned || self.published_bytes(at) > size / 2);
        let may_have_expired = log.keep.is_some_and(|keep| message.began + keep <= at);
        message.size <= options.max_payload && !may_be_full && !may_have_expired
    }

    /// The most bytes that a log or a subscriber's queue counts for these messages.
    pub(super) fn counted_bytes<'i>(&self, ids: impl IntoIterator<Item = &'i MessageId>) -> usize {
        ids.into_iter().map(|id| self.trace.size_of(id) + OVERHEAD).sum()
    }

    fn published_bytes(&self, at: Duration) -> usize {
        let published = self.trace.published.values().filter(|it| it.began <= at).map(|it| it.size);
        let attempted = self.trace.attempts.iter().map(|it| it.size);
        published.chain(attempted).map(|size| size + OVERHEAD).sum()
    }

    /// The messages that were published on the machine of a process by this time, under any node id.
    pub(super) fn messages_of(&self, process: usize, at: Duration) -> Vec<(&'a MessageId, &'a Published)> {
        let is_own = |it: &Published| self.machine(it.process) == self.machine(process) && it.at <= at;
        self.trace.published.iter().filter(|(_, it)| is_own(it)).collect()
    }

    /// The last write of each key on the machine of a process, up to this time.
    pub(super) fn last_writes(&self, process: usize, at: Duration) -> Vec<&'a Stamp> {
        let mut last: Vec<&Stamp> = Vec::new();
        for write in &self.trace.values.writes {
            let is_own = self.machine(write.process) == self.machine(process);
            if is_own && write.time.start <= at && write.has_happened != Some(false) {
                last.retain(|earlier| earlier.key != write.stamp.key);
                last.push(&write.stamp);
            }
        }
        last
    }

    /// When two processes last had been in one swarm for [`INTRODUCTION`], up to this time.
    pub(super) fn last_met(&self, process: usize, other: usize, at: Duration) -> Option<Duration> {
        let stretches =
            self.trace.until(at).rsplit(|sample| !sample.are_connected(process, other) || sample.is_congested);
        let mut times = stretches.filter_map(|stretch| Some(stretch.first()?.at..stretch.last()?.at));
        times.find(|time| time.start + INTRODUCTION <= time.end).map(|time| time.end)
    }
}
