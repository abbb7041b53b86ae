//! The numbered guarantees of `docs/concepts/delivery.md`.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use dtt_core::{DeliveryConfig, EndpointId, MessageId};

use super::model::{INLINE, Model, before, ids};
use crate::{
    scenario::Scenario,
    trace::{Process, Seen, Trace, short},
    world::{AUTHOR_WAIT, CONVERGENCE},
};

/// A member counts as reachable if it has been connected for this long. It is more than `delivery.gap_wait`.
pub(super) const REACHABLE: Duration = Duration::from_secs(8);
/// What a subscriber is owed and can get, it has within this time, unless it waits for an earlier message.
pub(super) const PROGRESS: Duration = Duration::from_secs(15);
/// An age loses the time that it spends on its way, which is at most the idle timeout of a connection.
const AGE_ERROR: Duration = Duration::from_secs(16);
/// A payload is given up after so long without a piece.
const PAYLOAD_WAIT: Duration = Duration::from_secs(30);
/// The files of a log take at most so many times its size, and so many bytes more.
const FILE_FACTOR: usize = 4;
const FILE_BASE: usize = 4 << 20;

/// What one subscriber has seen. A cursor's subscriber lives on in the next process of its member.
#[derive(Debug, Default)]
struct Subscriber {
    name: String,
    got: BTreeMap<MessageId, Duration>,
    gaps: Vec<(EndpointId, u64, Range<u64>, Duration)>,
    /// When it was last told that it may have missed anything.
    lagged: Option<Duration>,
    /// The last session of each author, and the process and time at which it began here.
    sessions: BTreeMap<EndpointId, (u64, usize, Duration)>,
}

impl Subscriber {
    fn told_at(&self, id: &MessageId) -> Option<Duration> {
        let gap = self.gaps.iter().find(|(author, session, numbers, _)| {
            *session == id.session && numbers.contains(&id.number) && *author == id.author
        });
        gap.map(|(.., at)| *at)
    }

    fn was_told(&self, id: &MessageId) -> bool {
        self.told_at(id).is_some()
    }

    fn accounted_at(&self, id: &MessageId) -> Option<Duration> {
        self.told_at(id).into_iter().chain(self.got.get(id).copied()).min()
    }

    fn accounts_for(&self, id: &MessageId) -> bool {
        self.got.contains_key(id) || self.was_told(id)
    }

    /// The numbers that it got of a message's session.
    fn numbers(&self, id: &MessageId) -> impl DoubleEndedIterator<Item = u64> {
        let at = |number| MessageId::new(id.author, id.session, number);
        self.got.range(at(0)..=at(u64::MAX)).map(|(id, _)| id.number)
    }
}

struct Checker<'a> {
    scenario: &'a Scenario,
    trace: &'a Trace,
    model: &'a Model<'a>,
    violations: Vec<String>,
}

pub(super) fn check(model: &Model<'_>) -> Vec<String> {
    let Model { scenario, trace, .. } = *model;
    let mut checker = Checker { scenario, trace, model, violations: trace.errors.clone() };
    for (number, process) in trace.processes.iter().enumerate().filter(|(_, it)| !it.is_faulty) {
        let mut plain =
            Subscriber { name: format!("member {} process {number}", process.member), ..Default::default() };
        process.plain.iter().for_each(|(at, seen)| checker.follow(&mut plain, number, false, *at, seen));
        checker.plain_is_complete(&plain, number);
        checker.makes_progress(&plain, number, false);
        checker.answers_are_true(number);
    }
    for member in (0..scenario.members.len()).filter(|member| scenario.members[*member].log.is_some()) {
        let mut reader = Subscriber { name: format!("member {member} cursor"), ..Default::default() };
        for (number, process) in trace.processes.iter().enumerate().filter(|(_, it)| it.member == member) {
            process.cursor.iter().for_each(|(at, seen)| checker.follow(&mut reader, number, true, *at, seen));
            if model.has_prompt_cursor(member) {
                checker.makes_progress(&reader, number, true);
            }
            if process.last.is_some() {
                checker.log_is_complete(&reader, process);
            }
        }
    }
    checker.violations
}

fn has<'a>(mut seen: impl Iterator<Item = &'a Seen>, wanted: &MessageId) -> bool {
    seen.any(|seen| matches!(seen, Seen::Message { id, .. } if id == wanted))
}

impl Checker<'_> {
    fn violates(&mut self, guarantee: u8, subscriber: &str, id: &MessageId, what: &str) {
        self.violations.push(format!("guarantee {guarantee}: {subscriber}: {} {what}", short(id)));
    }

    /// Whether every member keeps every message, and no clock is wrong. Then nothing is given up before the wait for its author is over.
    fn all_keep(&self, id: &MessageId) -> bool {
        let Scenario { members, .. } = self.scenario;
        (0..members.len()).all(|member| self.model.keeps_all(member) && self.model.fits(member, id))
            && !self.scenario.has_wrong_clock()
            && !self.scenario.has_faulty_member()
    }

    fn follow(&mut self, subscriber: &mut Subscriber, process: usize, is_cursor: bool, at: Duration, seen: &Seen) {
        let (name, member) = (format!("{} at {at:.1?}", subscriber.name), self.trace.processes[process].member);
        // Times and gaps rest on unsigned claims, so they assume correct members.
        let are_correct = !self.scenario.has_faulty_member();
        let is_prompt = are_correct && (!is_cursor || self.model.has_prompt_cursor(member));
        match seen {
            Seen::Message { id, hash, late, .. } => {
                let published = self.trace.published.get(id);
                if published.is_some_and(|published| published.hash != *hash) {
                    self.violates(1, &name, id, "has another content");
                }
                if published.is_none() && !self.trace.attempts.contains(&(id.author, *hash)) {
                    self.violates(1, &name, id, "was never published");
                }
                if !is_cursor && self.is_history(process, id) {
                    self.violates(6, &name, id, "is from long before the join");
                }
                if subscriber.got.contains_key(id) {
                    return self.violates(1, &name, id, "comes twice");
                }
                if subscriber.numbers(id).next_back() > Some(id.number) && !(*late && subscriber.was_told(id)) {
                    self.violates(2, &name, id, "comes after a later message of its session");
                }
                if *late && self.all_keep(id) && published.is_some_and(|it| !it.may_be_lost && at < it.at + AUTHOR_WAIT)
                {
                    self.violates(2, &name, id, "is late, although its author's log has it");
                }
                let author_has_log =
                    published.is_some_and(|published| self.model.member(published.process).log.is_some());
                let (last, began_in, began) =
                    *subscriber.sessions.entry(id.author).or_insert((id.session, process, at));
                if id.session > last {
                    subscriber.sessions.insert(id.author, (id.session, process, at));
                } else if id.session < last && author_has_log && !late {
                    self.violates(2, &name, id, "comes after a later session, and is not marked late");
                } else if id.session < last && author_has_log && is_prompt && !subscriber.was_told(id) {
                    let knew_author = subscriber.got.iter().any(|(it, at)| it.author == id.author && *at < began);
                    let holder = self.model.source(began_in, id, before(began, REACHABLE));
                    let is_author = |holder: &usize| self.trace.processes[*holder].id == Some(id.author);
                    if (is_cursor || knew_author) && holder.as_ref().is_some_and(is_author) {
                        self.violates(2, &name, id, "comes after a later session, although its author was reachable");
                    }
                }
                subscriber.got.insert(*id, at);
            }
            Seen::Gap { author, session, numbers } => {
                let named = self
                    .trace
                    .published
                    .keys()
                    .filter(|id| id.author == *author && *session == id.session && numbers.contains(&id.number));
                for id in named.filter(|id| is_prompt && !subscriber.accounts_for(id)) {
                    if !is_cursor && self.is_history(process, id) {
                        self.violates(3, &name, id, "is missed, and from long before the join");
                    }
                    let holder = self.model.source(process, id, before(at, REACHABLE));
                    if let Some(holder) = holder.filter(|_| self.model.fits(member, id)) {
                        self.violates(4, &name, id, &format!("is missed, although process {holder} has it"));
                    }
                }
                let last = MessageId::new(*author, *session, numbers.end - 1);
                let may_exist = self.trace.published.contains_key(&last)
                    || self.trace.attempts.iter().any(|(it, _)| it == author)
                    || self.trace.processes.iter().any(|it| it.is_unsigned && it.id == Some(*author));
                if are_correct && !may_exist {
                    self.violates(3, &name, &last, "is missed, and was never published");
                }
                subscriber.gaps.push((*author, *session, numbers.clone(), at));
            }
            // The cursor does not fit the file, and the reader begins anew.
            Seen::Lagged if is_cursor && self.trace.restored.contains(&member) => {
                *subscriber = Subscriber { name: subscriber.name.clone(), ..Default::default() };
            }
            Seen::Lagged if is_cursor && self.trace.damaged.contains(&member) => {}
            Seen::Lagged if !are_correct || self.model.may_forget_sessions() => subscriber.lagged = Some(at),
            Seen::Lagged => self.violations.push(format!("guarantee 3: {name}: lagged without a cause")),
            Seen::HistoryEnd if are_correct => {
                let own = &self.trace.processes[process];
                let Some(joined) = own.first_neighbor.filter(|joined| *joined <= at) else {
                    return self.violations.push(format!("guarantee 7: {name}: the history ends while it is alone"));
                };
                if !is_cursor && !self.model.member(process).wants_history || subscriber.lagged.is_some() {
                    return;
                }
                for id in self.trace.published.keys().filter(|id| !subscriber.accounts_for(id)) {
                    let is_old = self.trace.published[id].at + REACHABLE < joined;
                    let is_held = || {
                        self.model.source(process, id, joined..at).is_some()
                            || self.model.is_everywhere(process, id, own.started..at)
                    };
                    if is_old && is_held() {
                        return self.violates(7, &name, id, "is missing at the end of the history");
                    }
                }
            }
            Seen::HistoryEnd => {}
        }
    }

    /// Whether a message is too old for the live subscriber of a process.
    fn is_history(&self, process: usize, id: &MessageId) -> bool {
        let floor =
            self.trace.processes[process].started.saturating_sub(DeliveryConfig::default().recent() + AGE_ERROR);
        // Once all that knew a message have restarted, a member with a log does not trust its age, since no clock may hide it.
        let came = self.model.delivered[process].get(id).copied().unwrap_or(Duration::MAX);
        let mut knowers = self.trace.processes.iter().zip(&self.model.delivered);
        // A log that has just been reopened may be met first.
        let is_reopened = |(other, it): (usize, &crate::trace::Process)| {
            other != process && self.model.member(other).log.is_some() && (floor..came).contains(&it.started)
        };
        let is_measured = !self.trace.processes.iter().enumerate().any(is_reopened)
            && knowers.any(|(it, delivered)| {
                delivered.get(id).is_some_and(|got| *got < floor) && it.killed.is_none_or(|at| at > came)
            });
        // Gossip that has queued on a slow link may reach a newcomer, and counts as new.
        self.trace.published.get(id).is_some_and(|it| it.at < floor && !self.trace.was_congested(it.at..floor))
            && (is_measured || self.model.member(process).log.is_none())
            && !self.model.member(process).wants_history
            && !self.scenario.has_wrong_clock()
            && !self.scenario.has_faulty_member()
    }

    /// No message was within reach for longer than it may take, before it came or the process ended.
    fn makes_progress(&mut self, subscriber: &Subscriber, process: usize, is_cursor: bool) {
        let (model, trace) = (self.model, self.trace);
        let mut sound = trace.samples.iter().rev().filter(|sample| sample.components.contains_key(&process));
        let Some(end) = sound
            .find(|_| trace.processes[process].subscribes)
            .map(|it| it.at.saturating_sub(Duration::from_millis(1)))
        else {
            return;
        };
        if self.scenario.has_faulty_member() {
            return self.gets_gossip(subscriber, process, is_cursor);
        }
        for (id, published) in trace.published.iter().filter(|(id, _)| is_cursor || model.owes_live(process, id)) {
            let came = subscriber.accounted_at(id).unwrap_or(end).min(end);
            if came < published.at + PROGRESS || subscriber.lagged > Some(published.at) {
                continue;
            }
            let time = before(came, PROGRESS);
            if model.source(process, id, time.clone()).is_none() {
                continue;
            }
            let is_unobtainable = |(earlier, _): &(&MessageId, _)| {
                subscriber.accounted_at(earlier).is_none_or(|at| at > time.start)
                    && model.source(process, earlier, time.clone()).is_none()
            };
            let awaited = trace.published.range(MessageId::new(id.author, 0, 0)..*id).filter(is_unobtainable);
            let author = trace
                .processes
                .iter()
                .rposition(|it| it.id == Some(id.author) && it.subscribes && it.started < time.start);
            let awaits_log = model.member(process).log.is_some()
                && model.member(published.process).log.is_some()
                && !author.is_some_and(|author| trace.were_connected(process, author, time.clone()));
            let wait = match awaited.map(|(_, earlier)| earlier.size).max() {
                _ if awaits_log => AUTHOR_WAIT,
                None => Duration::ZERO,
                Some(..=INLINE) => DeliveryConfig::default().gap_wait(),
                Some(_) => PAYLOAD_WAIT,
            };
            let time = before(came, PROGRESS + wait);
            if let Some(source) = model.source(process, id, time.clone()).filter(|_| !trace.was_congested(time.clone()))
            {
                self.violates(
                    4,
                    &subscriber.name,
                    id,
                    &format!("does not come during {time:.1?}, although process {source} has it"),
                );
            }
        }
    }

    /// Whatever a faulty member claims, what passes between correct neighbors is delivered.
    fn gets_gossip(&mut self, subscriber: &Subscriber, process: usize, is_cursor: bool) {
        let (trace, own) = (self.trace, &self.trace.processes[process]);
        for (id, published) in trace.published.iter().filter(|(id, _)| !subscriber.got.contains_key(id)) {
            let time = published.began.saturating_sub(REACHABLE)..published.at + PROGRESS;
            let is_certain = published.size <= INLINE
                || is_cursor && self.model.keeps_all(trace.processes[published.process].member);
            if own.last.is_some()
                && is_certain
                && self.model.fits(own.member, id)
                && trace.were_neighbors(process, published.process, time)
            {
                self.violates(4, &subscriber.name, id, "never came, although its author was a neighbor");
            }
        }
    }

    fn plain_is_complete(&mut self, subscriber: &Subscriber, number: usize) {
        let (trace, process) = (self.trace, &self.trace.processes[number]);
        for (id, published) in trace.published.iter().filter(|(id, _)| !subscriber.accounts_for(id)) {
            if subscriber.lagged > Some(published.at) {
                continue;
            }
            let (first, last) = (subscriber.numbers(id).next(), subscriber.numbers(id).next_back());
            if first.is_some_and(|first| first < id.number) && last > Some(id.number) {
                self.violates(3, &subscriber.name, id, "was skipped in silence");
                continue;
            }
            let is_held =
                || self.model.source(number, id, before(trace.settled, CONVERGENCE - Duration::from_secs(1))).is_some();
            if process.last.is_some()
                && !self.scenario.has_faulty_member()
                && self.model.owes_live(number, id)
                && is_held()
            {
                self.violates(4, &subscriber.name, id, "never came");
            }
        }
    }

    fn log_is_complete(&mut self, reader: &Subscriber, process: &Process) {
        let (trace, member) = (self.trace, process.member);
        let Some(answers) = &process.last else { return };
        let ample =
            trace.processes.iter().filter(|it| self.scenario.members[it.member].log.is_some_and(|log| log.is_ample()));
        let held: BTreeSet<MessageId> = ids(ample.flat_map(|it| &it.last).flat_map(|it| &it.stored)).collect();
        let own: BTreeSet<MessageId> = ids(&answers.stored).collect();
        let keeps_all = self.model.keeps_all(member);
        for (id, published) in trace.published.iter().filter(|(_, it)| keeps_all || reader.lagged < Some(it.at)) {
            let is_own = trace.processes[published.process].member == member;
            if !reader.accounts_for(id) && reader.numbers(id).next_back() > Some(id.number) {
                self.violates(3, &reader.name, id, "was skipped in silence");
            } else if held.contains(id) && !reader.accounts_for(id) {
                self.violates(4, &reader.name, id, "never came");
            } else if keeps_all && held.contains(id) && self.model.fits(member, id) && !reader.got.contains_key(id) {
                self.violates(4, &reader.name, id, "stays missed, although another log has it");
            } else if keeps_all && is_own && !published.may_be_lost && !own.contains(id) {
                self.violates(5, &reader.name, id, "is not in its author's log");
            } else if keeps_all && reader.got.contains_key(id) && !own.contains(id) {
                self.violates(6, &reader.name, id, "has left the log");
            }
        }
        if !process.cursor.iter().any(|(_, seen)| matches!(seen, Seen::HistoryEnd)) {
            self.violations.push(format!("guarantee 7: {}: the history never ends", reader.name));
        }
        let Some(log) = self.scenario.members[member].log else { return };
        let largest = trace.published.values().map(|it| it.size).max().unwrap_or(0);
        if log.size.is_some_and(|size| answers.disk_bytes > size.max(largest) * FILE_FACTOR + FILE_BASE) {
            self.violations.push(format!("guarantee 8: {}: its files have {} bytes", reader.name, answers.disk_bytes));
        }
        let bytes: usize = own.iter().filter_map(|id| trace.published.get(id)).map(|it| it.size).sum();
        if log.size.is_some_and(|size| bytes > size) {
            self.violations.push(format!("guarantee 8: {}: its log has {bytes} bytes", reader.name));
        }
        if let Some(size) = log.size.filter(|_| log.keep.is_none() && self.model.is_intact(member)) {
            let has_older = |id: &MessageId| own.range(MessageId::new(id.author, id.session, 0)..*id).next().is_some();
            let is_small = |id| trace.published.get(id).is_some_and(|it| it.size < size / 2);
            // Later messages may have come after the log was read.
            let mut got = reader.got.iter().filter(|(_, at)| **at < trace.settled).map(|(id, _)| id);
            if let Some(id) = got.find(|id| !own.contains(id) && is_small(*id) && has_older(id)) {
                self.violates(8, &reader.name, id, "was trimmed before an older message of its session");
            }
        }
        let end = trace.samples.last().map_or(Duration::ZERO, |sample| sample.at);
        let is_expired = |id: &&MessageId| reader.got.get(id).is_some_and(|at| *at + CONVERGENCE < end);
        if let Some(id) = own.iter().find(is_expired).filter(|_| log.keep.is_some()) {
            self.violates(8, &reader.name, id, "outlives log.keep");
        }
        if let Some(id) = own.iter().find(|id| trace.published.contains_key(id) && !self.model.fits(member, id)) {
            self.violates(8, &reader.name, id, "exceeds delivery.max_payload");
        }
    }

    fn answers_are_true(&mut self, asker: usize) {
        let processes = &self.trace.processes;
        for (id, holders) in processes[asker].last.iter().flat_map(|answers| &answers.holders) {
            for holder in
                processes.iter().filter(|it| it.last.is_some() && it.id.is_some_and(|it| holders.contains(&it)))
            {
                let holds = match self.scenario.members[holder.member].log {
                    Some(_) => has(holder.last.iter().flat_map(|it| &it.stored), id),
                    None => has(holder.plain.iter().map(|(_, seen)| seen), id) || holder.id == Some(id.author),
                };
                if !holds {
                    self.violates(7, &format!("member {}", holder.member), id, "is named as its holder, and lacks it");
                }
            }
        }
    }
}
