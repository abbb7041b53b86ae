//! The reference model: who held a message, who could get it from whom, and who is owed it.
//!
//! It knows only the options and what the programs saw. So it tells who *must* have held a message from who *may* have.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use dtt_core::{DeliveryConfig, MessageId};

use crate::{
    disks::Audit,
    scenario::{Member, SMALL_CACHE, Scenario},
    trace::{Incident, Published, Seen, Trace},
};

/// The largest content that is in its envelope. Larger ones are payloads.
pub(super) const INLINE: usize = 3935;
/// No store counts more bytes for a message beside its content.
pub(super) const OVERHEAD: usize = 400;
/// A member counts as reachable if it has been connected for this long. It is more than `delivery.gap_wait`.
pub(super) const REACHABLE: Duration = Duration::from_secs(8);
/// Two members have told each other whether they have a log after so long as neighbors.
pub(super) const INTRODUCTION: Duration = Duration::from_secs(3);
/// A prompt reader sees within this time what its node has delivered or stored.
const READING: Duration = Duration::from_millis(100);

/// A fault may change a disk at the very time at which it kills a process. So much earlier, it has done neither.
pub(super) const MOMENT: Duration = Duration::from_nanos(1);

pub(super) type Times = BTreeMap<MessageId, Duration>;

pub(super) struct Model<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) trace: &'a Trace,
    pub(super) disks: &'a dyn Audit,
    /// When each process published a message, or its live subscriber got it.
    pub(super) delivered: Vec<Times>,
    /// When a message was first known to be in each member's log.
    pub(super) stored: Vec<Times>,
    /// From when on each member's log may have trimmed a message.
    pub(super) trimmable: Vec<Times>,
    /// When each process must have held a message, as far as it ran.
    held: Vec<BTreeMap<MessageId, Range<Duration>>>,
}

pub(super) fn ids<'a>(seen: impl IntoIterator<Item = &'a Seen>) -> impl Iterator<Item = MessageId> {
    seen.into_iter().filter_map(|seen| if let Seen::Message { id, .. } = seen { Some(*id) } else { None })
}

/// The time of this length that ends at `end`.
pub(super) fn before(end: Duration, length: Duration) -> Range<Duration> {
    end.saturating_sub(length)..end
}

pub(super) fn successor(id: &MessageId) -> MessageId {
    MessageId::new(id.author, id.session, id.number + 1)
}

impl<'a> Model<'a> {
    pub(super) fn new(scenario: &'a Scenario, trace: &'a Trace, disks: &'a dyn Audit) -> Self {
        let mut delivered = vec![Times::new(); trace.processes.len()];
        let mut stored = vec![Times::new(); scenario.members.len()];
        for (id, published) in &trace.published {
            delivered[published.process].insert(*id, published.at);
            if !published.may_be_lost {
                stored[trace.processes[published.process].member].insert(*id, published.at);
            }
        }
        for (process, delivered) in trace.processes.iter().zip(&mut delivered) {
            for (events, times) in [(&process.plain, delivered), (&process.cursor, &mut stored[process.member])] {
                for (at, seen) in events {
                    ids([seen]).for_each(|id| _ = times.entry(id).or_insert(*at));
                }
            }
        }
        let mut model = Self { scenario, trace, disks, delivered, stored, trimmable: Vec::new(), held: Vec::new() };
        model.trimmable = (0..scenario.members.len()).map(|member| model.trimming_times(member)).collect();
        model.held = (0..trace.processes.len()).map(|process| model.holdings(process)).collect();
        model
    }

    pub(super) fn member(&self, process: usize) -> &'a Member {
        &self.scenario.members[self.trace.processes[process].member]
    }

    pub(super) fn processes_of(&self, member: usize) -> impl Iterator<Item = usize> {
        (0..self.trace.processes.len()).filter(move |it| self.trace.processes[*it].member == member)
    }

    /// The messages that a process has published by this time, and those of earlier processes that its log is sure to know.
    pub(super) fn own_messages(&self, process: usize, at: Duration) -> impl Iterator<Item = &'a MessageId> {
        let (processes, own) = (&self.trace.processes, &self.trace.processes[process]);
        let remembers = self.member(process).log.is_some() && self.is_intact(own.member);
        let is_own = move |(_, it): &(&MessageId, &Published)| {
            let is_logged = remembers && !it.may_be_lost && processes[it.process].member == own.member;
            it.at <= at && (it.process == process || is_logged)
        };
        self.trace.published.iter().filter(is_own).map(|(id, _)| id)
    }

    /// Whether nothing that has happened to a member's files may have cost its log a message. A log that closes needs no side file.
    pub(super) fn is_intact(&self, member: usize) -> bool {
        self.losses(member).next().is_none()
    }

    /// The incidents that may have cost a member's log a message, in their order.
    pub(super) fn losses(&self, member: usize) -> impl Iterator<Item = &'a Incident> {
        let is_harmless =
            |it: &Incident| it.harm.is_to_side_file() && it.process.is_some_and(|it| self.has_closed_log(it));
        self.trace.harms(member).filter(move |it| !is_harmless(it))
    }

    /// Until when a member's log has to keep a message that it has got.
    pub(super) fn kept_until(&self, member: usize, id: &MessageId) -> Duration {
        let harmed = self.losses(member).next().map_or(Duration::MAX, |it| it.at);
        self.trimmable[member].get(id).map_or(harmed, |trimmed| harmed.min(*trimmed))
    }

    /// What had happened to the files of a process when it started.
    pub(super) fn incidents_before(&self, process: usize) -> impl Iterator<Item = &'a Incident> {
        let member = self.trace.processes[process].member;
        self.trace.incidents.iter().filter(move |it| it.member == member && it.next_process <= process)
    }

    /// What a process may have found when it opened its files. Opening takes time, so that includes what happened during its join.
    pub(super) fn incidents_until_open(&self, process: usize) -> impl Iterator<Item = &'a Incident> {
        let opened = self.trace.processes[process].opened.unwrap_or(Duration::MAX);
        let during_join = self.trace.incidents.iter().filter(move |it| it.process == Some(process) && it.at <= opened);
        self.incidents_before(process).chain(during_join)
    }

    /// Whether a member's log keeps whatever it gets.
    pub(super) fn keeps_all(&self, member: usize) -> bool {
        self.is_intact(member) && self.scenario.members[member].log.is_some_and(|log| log.is_ample())
    }

    /// A slow reader sees events long after they were decided, and a small log drops what it had.
    pub(super) fn has_prompt_cursor(&self, member: usize) -> bool {
        self.keeps_all(member) && self.scenario.members[member].log.is_some_and(|log| !log.slow_reader)
    }

    pub(super) fn fits(&self, member: usize, id: &MessageId) -> bool {
        self.trace.published.get(id).is_some_and(|it| it.size <= self.scenario.members[member].max_payload)
    }

    fn holdings(&self, process: usize) -> BTreeMap<MessageId, Range<Duration>> {
        let member = self.trace.processes[process].member;
        let mut held = match self.member(process).log {
            None => self.cached(process),
            Some(_) => self.stored[member].iter().map(|(id, at)| (*id, *at..self.kept_until(member, id))).collect(),
        };
        for (id, time) in &mut held {
            time.end = self.may_be_void(id).map_or(time.end, |since| since.min(time.end));
        }
        held
    }

    /// A cache has a message until it is too old, or until what may have arrived after it fills the cache.
    fn cached(&self, process: usize) -> BTreeMap<MessageId, Range<Duration>> {
        let (config, delivered) = (DeliveryConfig::default(), &self.delivered[process]);
        let is_small = self.member(process).small_cache;
        let capacity = if is_small { SMALL_CACHE } else { config.log_size() };
        let all = self.trace.published.iter().map(|(id, it)| (it.began, it.size + OVERHEAD, delivered.get(id)));
        let mut all: Vec<_> = all.collect();
        all.sort();
        let until = |id: &MessageId| {
            let published = self.trace.published.get(id)?;
            let is_last = !self.trace.published.contains_key(&successor(id));
            let kept_as_last = (is_last && !is_small && published.size <= INLINE).then(|| self.remembered_until(id));
            let mut bytes = 0;
            let mut later = all.iter().filter(|(.., got)| got.is_none_or(|got| *got >= published.began));
            let overflow = later.find(|(_, size, _)| {
                bytes += size;
                bytes > capacity
            });
            let cached = overflow.map_or(Duration::MAX, |(at, ..)| *at).min(published.began + config.log_age());
            kept_as_last.max(Some(cached))
        };
        delivered.iter().filter_map(|(id, at)| Some((*id, *at..until(id)?))).collect()
    }

    /// Whether a process would ask another one for a message, and reach it, during all of this time.
    pub(super) fn asks(&self, process: usize, other: usize, id: &MessageId, time: Range<Duration>) -> bool {
        let trace = self.trace;
        if !trace.were_connected(process, other, time.clone()) {
            return false;
        }
        let is_author = trace.processes[other].id == Some(id.author);
        // Logs pass on what they get, so a swarm of them needs no directory.
        let are_all_keepers = self.scenario.members.iter().all(Member::is_keeper);
        let is_keeper = are_all_keepers || self.is_listed(other, time.clone());
        trace.were_neighbors(process, other, time.clone())
            || (is_author || is_keeper) && (self.scenario.nats.is_empty() || !trace.was_cut(time))
    }

    /// Whether a process must have held a message during all of this time, as far as it ran.
    pub(super) fn holds(&self, process: usize, id: &MessageId, time: Range<Duration>) -> bool {
        self.held[process].get(id).is_some_and(|held| held.start < time.start && time.end < held.end)
    }

    /// The processes from which one could have got a message during all of this time.
    pub(super) fn sources(&self, process: usize, id: &MessageId, time: Range<Duration>) -> impl Iterator<Item = usize> {
        (0..self.held.len()).filter(move |other| {
            *other != process && self.holds(*other, id, time.clone()) && self.asks(process, *other, id, time.clone())
        })
    }

    pub(super) fn source(&self, process: usize, id: &MessageId, time: Range<Duration>) -> Option<usize> {
        self.sources(process, id, time).next()
    }

    /// Whether all other processes held a message during this time, so that any neighbor did.
    pub(super) fn is_everywhere(&self, process: usize, id: &MessageId, time: Range<Duration>) -> bool {
        let own = self.trace.processes[process].member;
        let living = self.trace.processes.iter().zip(&self.held).filter(|(it, _)| {
            it.member != own && it.started <= time.end && it.killed.is_none_or(|at| at + READING >= time.start)
        });
        let mut held = living.map(|(_, held)| held.get(id)).peekable();
        held.peek().is_some()
            && held.all(|held| held.is_some_and(|held| held.start < time.start && time.end < held.end))
    }

    /// Whether the live subscriber of a process is owed a message, or else its `Missed`.
    pub(super) fn owes_live(&self, process: usize, id: &MessageId) -> bool {
        self.owed_live_since(process, id).is_some()
    }

    /// A message from before the join is owed only once an earlier one of its session has come.
    pub(super) fn owed_live_since(&self, process: usize, id: &MessageId) -> Option<Duration> {
        let (subscriber, published) = (&self.trace.processes[process], &self.trace.published[id]);
        let earlier = self.delivered[process].range(MessageId::new(id.author, id.session, 0)..*id);
        // Once all that knew a session have restarted, its age rests on a wall clock.
        let has_true_age = self.are_clocks_right() || self.trace.processes[published.process].last.is_some();
        let is_new = subscriber.joined.is_some_and(|joined| published.began > joined);
        let since = if is_new && has_true_age { Some(published.at) } else { earlier.map(|(_, at)| *at).min() };
        since.filter(|_| subscriber.id != Some(id.author))
    }

    /// Whether the options of a process ask for a message from before its join.
    pub(super) fn is_in_history(&self, process: usize, id: &MessageId) -> bool {
        let (member, opened) = (self.member(process), self.trace.processes[process].opened);
        let is_young = |(age, opened)| self.trace.published[id].began + age > opened && self.are_clocks_right();
        member.wants_history || member.history_age.zip(opened).is_some_and(is_young)
    }

    /// Whether a process had published or delivered a message at this time.
    pub(super) fn has_delivered(&self, process: usize, id: &MessageId, at: Duration) -> bool {
        self.delivered[process].get(id).is_some_and(|got| *got <= at)
    }

    /// Whether the log of a process had had a message at this time. It may have trimmed it since.
    pub(super) fn has_had(&self, process: usize, id: &MessageId, at: Duration) -> bool {
        let member = self.trace.processes[process].member;
        self.member(process).log.is_some()
            && self.is_intact(member)
            && self.stored[member].get(id).is_some_and(|got| *got <= at)
    }

    pub(super) fn knows(&self, process: usize, id: &MessageId, at: Duration) -> bool {
        self.has_had(process, id, at) || self.has_delivered(process, id, at)
    }
}
