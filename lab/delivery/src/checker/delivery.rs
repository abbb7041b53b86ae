//! The numbered guarantees of `docs/concepts/delivery.md`.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use dtt_core::{EndpointId, MessageId};

use crate::{
    scenario::{Member, Scenario, Step},
    trace::{Process, Seen, Trace, short},
    world::{AUTHOR_WAIT, CONVERGENCE},
};

/// A member counts as reachable if it has been connected for this long. It is more than `delivery.gap_wait`.
const REACHABLE: Duration = Duration::from_secs(8);
/// What is published this soon after a process has met its first neighbor may count as history.
const JOINING: Duration = Duration::from_secs(3);
/// The files of a log take at most so many times its size, and so many bytes more.
const FILE_FACTOR: usize = 4;
const FILE_BASE: usize = 4 << 20;

/// What one subscriber has seen. A cursor's subscriber lives on in the next process of its member.
#[derive(Debug, Default)]
struct Subscriber {
    name: String,
    got: BTreeMap<MessageId, Duration>,
    gaps: Vec<(EndpointId, u64, Range<u64>)>,
    /// The last session of each author, and the process and time at which it began here.
    sessions: BTreeMap<EndpointId, (u64, usize, Duration)>,
}

impl Subscriber {
    fn was_told(&self, id: &MessageId) -> bool {
        let names = |(author, session, numbers): &(EndpointId, u64, Range<u64>)| {
            *author == id.author && *session == id.session && numbers.contains(&id.number)
        };
        self.gaps.iter().any(names)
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
    violations: Vec<String>,
}

pub(super) fn check(scenario: &Scenario, trace: &Trace) -> Vec<String> {
    let mut checker = Checker { scenario, trace, violations: trace.errors.clone() };
    for (number, process) in trace.processes.iter().enumerate() {
        let mut plain =
            Subscriber { name: format!("member {} process {number}", process.member), ..Default::default() };
        process.plain.iter().for_each(|(at, seen)| checker.follow(&mut plain, number, false, *at, seen));
        checker.plain_is_complete(&plain, number);
        checker.answers_are_true(number);
    }
    for member in (0..scenario.members.len()).filter(|member| scenario.members[*member].log.is_some()) {
        let mut reader = Subscriber { name: format!("member {member} cursor"), ..Default::default() };
        for (number, process) in trace.processes.iter().enumerate().filter(|(_, it)| it.member == member) {
            process.cursor.iter().for_each(|(at, seen)| checker.follow(&mut reader, number, true, *at, seen));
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

    fn member(&self, process: usize) -> &Member {
        &self.scenario.members[self.trace.processes[process].member]
    }

    /// Whether a member's log keeps whatever it gets.
    fn keeps_all(&self, member: usize) -> bool {
        let is_intact = !self.trace.damaged.contains(&member) && !self.trace.restored.contains(&member);
        is_intact && self.scenario.members[member].log.is_some_and(|log| log.is_ample())
    }

    /// Whether every member keeps every message, and no clock is wrong. Then nothing is given up before the wait for its author is over.
    fn all_keep(&self, id: &MessageId) -> bool {
        let Scenario { members, steps, .. } = self.scenario;
        (0..members.len()).all(|member| self.keeps_all(member) && self.fits(member, id))
            && !steps.iter().any(|(_, step)| matches!(step, Step::SetClock(..)))
    }

    fn fits(&self, member: usize, id: &MessageId) -> bool {
        self.trace.published.get(id).is_some_and(|it| it.size <= self.scenario.members[member].max_payload)
    }

    /// A process that had a message in its log before a time, and was connected to `process` during that time.
    fn reachable_holder(&self, process: usize, id: &MessageId, time: Range<Duration>) -> Option<usize> {
        let processes = &self.trace.processes;
        let had = |member: usize| {
            let read = processes.iter().filter(|it| it.member == member).flat_map(|it| &it.cursor);
            has(read.filter(|(at, _)| *at < time.start).map(|(_, seen)| seen), id)
        };
        (0..processes.len()).find(|other| {
            let member = processes[*other].member;
            let is_other = member != processes[process].member;
            is_other
                && self.keeps_all(member)
                && self.trace.were_connected(process, *other, time.clone())
                && had(member)
        })
    }

    fn follow(&mut self, subscriber: &mut Subscriber, process: usize, is_cursor: bool, at: Duration, seen: &Seen) {
        let (name, member) = (format!("{} at {at:.1?}", subscriber.name), self.trace.processes[process].member);
        // A slow reader sees events long after they were decided, and a small log drops what it had.
        let is_prompt =
            !is_cursor || self.keeps_all(member) && self.member(process).log.is_some_and(|it| !it.slow_reader);
        match seen {
            Seen::Message { id, hash, late } => {
                let published = self.trace.published.get(id);
                if published.is_some_and(|published| published.hash != *hash) {
                    self.violates(1, &name, id, "has another content");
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
                let author_has_log = published.is_some_and(|published| self.member(published.process).log.is_some());
                let (last, began_in, began) =
                    *subscriber.sessions.entry(id.author).or_insert((id.session, process, at));
                if id.session > last {
                    subscriber.sessions.insert(id.author, (id.session, process, at));
                } else if id.session < last && author_has_log && !late {
                    self.violates(2, &name, id, "comes after a later session, and is not marked late");
                } else if id.session < last && author_has_log && is_prompt && !subscriber.was_told(id) {
                    let knew_author = subscriber.got.iter().any(|(it, at)| it.author == id.author && *at < began);
                    let holder = self.reachable_holder(began_in, id, began.saturating_sub(REACHABLE)..began);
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
                    let holder = self.reachable_holder(process, id, at.saturating_sub(REACHABLE)..at);
                    if let Some(holder) = holder.filter(|_| self.fits(member, id)) {
                        self.violates(4, &name, id, &format!("is missed, although process {holder} has it"));
                    }
                }
                subscriber.gaps.push((*author, *session, numbers.clone()));
            }
            // The cursor does not fit the file, and the reader begins anew.
            Seen::Lagged if is_cursor && self.trace.restored.contains(&member) => {
                *subscriber = Subscriber { name: subscriber.name.clone(), ..Default::default() };
            }
            Seen::Lagged if is_cursor && self.trace.damaged.contains(&member) => {}
            Seen::Lagged => self.violations.push(format!("guarantee 3: {name}: lagged without a cause")),
            Seen::HistoryEnd if is_cursor => {
                let joined = self.trace.processes[process].first_neighbor.unwrap_or(at).min(at);
                for id in self.trace.published.keys().filter(|id| !subscriber.accounts_for(id)) {
                    let is_old = self.trace.published[id].at + REACHABLE < joined;
                    let holder = || self.reachable_holder(process, id, joined..at);
                    if is_old && holder().is_some() {
                        return self.violates(7, &name, id, "is missing at the end of the history");
                    }
                }
            }
            Seen::HistoryEnd => {}
        }
    }

    fn plain_is_complete(&mut self, subscriber: &Subscriber, number: usize) {
        let (trace, process) = (self.trace, &self.trace.processes[number]);
        for (id, published) in trace.published.iter().filter(|(id, _)| !subscriber.accounts_for(id)) {
            let (first, last) = (subscriber.numbers(id).next(), subscriber.numbers(id).next_back());
            if first.is_some_and(|first| first < id.number) && last > Some(id.number) {
                self.violates(3, &subscriber.name, id, "was skipped in silence");
                continue;
            }
            let author = &trace.processes[published.process];
            let is_cached = author.last.is_some() && !self.member(published.process).small_cache;
            let is_stored = self.keeps_all(author.member) && !published.may_be_lost;
            let is_wanted = process.first_neighbor.is_some_and(|joined| published.at > joined + JOINING);
            let is_own = author.member == process.member;
            if process.last.is_some()
                && !is_own
                && (is_cached && is_wanted || is_stored && first.is_some_and(|it| it < id.number))
            {
                self.violates(4, &subscriber.name, id, "never came");
            }
        }
    }

    fn log_is_complete(&mut self, reader: &Subscriber, process: &Process) {
        let (trace, member) = (self.trace, process.member);
        let Some(answers) = &process.last else { return };
        let stored = |process: &Process| process.last.iter().flat_map(|it| &it.stored).cloned().collect::<Vec<_>>();
        let ample =
            trace.processes.iter().filter(|it| self.scenario.members[it.member].log.is_some_and(|log| log.is_ample()));
        let ids = |seen: Seen| if let Seen::Message { id, .. } = seen { Some(id) } else { None };
        let held: BTreeSet<MessageId> = ample.flat_map(stored).filter_map(ids).collect();
        let own: BTreeSet<MessageId> = stored(process).into_iter().filter_map(ids).collect();
        let keeps_all = self.keeps_all(member);
        for (id, published) in &trace.published {
            let is_own = trace.processes[published.process].member == member;
            if !reader.accounts_for(id) && reader.numbers(id).next_back() > Some(id.number) {
                self.violates(3, &reader.name, id, "was skipped in silence");
            } else if held.contains(id) && !reader.accounts_for(id) {
                self.violates(4, &reader.name, id, "never came");
            } else if keeps_all && held.contains(id) && self.fits(member, id) && !reader.got.contains_key(id) {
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
        if log.size.is_some_and(|size| answers.disk_bytes > size * FILE_FACTOR + FILE_BASE) {
            self.violations.push(format!("guarantee 8: {}: its files have {} bytes", reader.name, answers.disk_bytes));
        }
        let bytes: usize = own.iter().filter_map(|id| trace.published.get(id)).map(|it| it.size).sum();
        if log.size.is_some_and(|size| bytes > size) {
            self.violations.push(format!("guarantee 8: {}: its log has {bytes} bytes", reader.name));
        }
        let end = trace.samples.last().map_or(Duration::ZERO, |sample| sample.at);
        let is_expired = |id: &&MessageId| reader.got.get(id).is_some_and(|at| *at + CONVERGENCE < end);
        if let Some(id) = own.iter().find(is_expired).filter(|_| log.keep.is_some()) {
            self.violates(8, &reader.name, id, "outlives log.keep");
        }
        if let Some(id) = own.iter().find(|id| trace.published.contains_key(id) && !self.fits(member, id)) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trace::Published;

    /// The guarantees that a subscriber violates which gets these of three messages.
    fn violated(numbers: &[u64]) -> Vec<String> {
        let (author, hash) = (dtt_core::SecretKey::from_bytes(&[1; 32]).public(), blake3::hash(b""));
        let id = |number| MessageId::new(author, 1, number);
        let published =
            || Published { process: 0, at: Duration::ZERO, size: 0, hash, flushed: false, may_be_lost: false };
        let plain = numbers.iter().map(|number| (Duration::ZERO, Seen::Message { id: id(*number), hash, late: false }));
        let trace = Trace {
            published: (0..3).map(|number| (id(number), published())).collect(),
            processes: vec![Process { plain: plain.collect(), ..Process::default() }],
            ..Trace::default()
        };
        let member = Member { log: None, keeps_key: true, starts_first: true, small_cache: false, max_payload: 0 };
        let scenario =
            Scenario { delay: Duration::ZERO, members: vec![member], steps: Vec::new(), topics: 0, nats: Vec::new() };
        check(&scenario, &trace).iter().map(|violation| violation[..11].to_owned()).collect()
    }

    #[test]
    fn duplicates_disorder_and_silent_gaps_are_found() {
        assert_eq!(violated(&[0, 1, 2]), [""; 0]);
        assert_eq!(violated(&[0, 1, 1, 2]), ["guarantee 1"]);
        assert_eq!(violated(&[0, 2, 1]), ["guarantee 2"]);
        assert_eq!(violated(&[0, 2]), ["guarantee 3"]);
    }
}
