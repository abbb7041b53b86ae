//! What one subscriber has seen so far.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    ops::Range,
    time::Duration,
};

use dtt_core::{EndpointId, MessageId};

use super::model::Model;
use crate::trace::Seen;

#[derive(Debug, Default)]
pub(super) struct Subscriber {
    pub(super) process: usize,
    pub(super) has_cursor: bool,
    pub(super) got: BTreeMap<MessageId, Duration>,
    /// What it had got, or was told it had missed, when its log lost its index or a side file. These messages may come again, and need not.
    pub(super) repeatable: BTreeSet<MessageId>,
    gaps: Vec<(EndpointId, u64, Range<u64>, Duration)>,
    /// When it was told that it may have missed anything.
    pub(super) lagged: Vec<Duration>,
    /// The last session of each author, and the process and time at which it began here.
    pub(super) sessions: BTreeMap<EndpointId, (u64, usize, Duration)>,
}

impl Subscriber {
    pub(super) fn new(process: usize, has_cursor: bool) -> Self {
        Self { process, has_cursor, ..Self::default() }
    }

    /// `later`: the events of its present process that follow this one.
    pub(super) fn note(&mut self, model: &Model<'_>, at: Duration, seen: &Seen, later: &[(Duration, Seen)]) {
        match seen {
            Seen::Message { id, .. } => {
                if self.sessions.get(&id.author).is_none_or(|(last, ..)| id.session > *last) {
                    self.sessions.insert(id.author, (id.session, self.process, at));
                }
                self.got.entry(*id).or_insert(at);
            }
            Seen::Gap { author, session, numbers } => self.gaps.push((*author, *session, numbers.clone(), at)),
            Seen::Lagged
                if self.has_cursor
                    && (model.may_have_unknown_cursor(self.process, at) || model.may_have_lost_index(self.process))
                    && self.starts_over(model, later) =>
            {
                let mut repeatable = BTreeSet::new();
                if !model.has_other_file(self.process) {
                    repeatable.extend(self.repeatable.iter().chain(self.got.keys()));
                    repeatable.extend(model.trace.published.keys().filter(|id| self.was_told(id)));
                }
                *self = Self { lagged: vec![at], repeatable, ..Self::new(self.process, true) };
            }
            Seen::Lagged | Seen::Overflow => self.lagged.push(at),
            Seen::HistoryEnd => {}
        }
    }

    /// `Lagged` at the start of a process means an unknown cursor or a lost side file. Only after the former does a subscriber hear again of
    /// messages that it has had or passed, and then before the next process that begins with such a `Lagged`.
    fn starts_over(&self, model: &Model<'_>, later: &[(Duration, Seen)]) -> bool {
        let begins_anew = |process: usize| {
            let first = model.trace.processes[process].cursor.first();
            matches!(first, Some((at, Seen::Lagged)) if model.may_have_unknown_cursor(process, *at))
        };
        let processes = model.processes_of(model.trace.processes[self.process].member).filter(|it| *it > self.process);
        let processes = processes.take_while(|process| !begins_anew(*process));
        let mut events = later.iter().chain(processes.flat_map(|process| &model.trace.processes[process].cursor));
        events.any(|(_, seen)| match seen {
            Seen::Message { id, late, .. } => {
                let is_passed = self.numbers(id).next_back() > Some(id.number) && !model.is_unordered(self.process);
                self.got.contains_key(id) || is_passed && !late
            }
            Seen::Gap { author, session, numbers } => {
                self.numbers(&MessageId::new(*author, *session, 0)).any(|number| numbers.contains(&number))
            }
            Seen::Lagged | Seen::Overflow | Seen::HistoryEnd => false,
        })
    }

    /// Whether a `Lagged` has reported the loss of a message. It covers only the losses that its possible causes explain.
    pub(super) fn has_lagged_for(&self, model: &Model<'_>, id: &MessageId) -> bool {
        self.lagged.iter().any(|at| *at > model.trace.published[id].at && model.may_lag_for(self, id, *at))
    }

    /// The same for a message that nobody holds.
    pub(super) fn has_lagged_for_lost(&self, model: &Model<'_>, id: &MessageId) -> bool {
        self.lagged.iter().any(|at| *at > model.trace.published[id].at && model.may_lag_for_lost(self, id, *at))
    }

    fn told_at(&self, id: &MessageId) -> Option<Duration> {
        let gap = self.gaps.iter().find(|(author, session, numbers, _)| {
            *session == id.session && numbers.contains(&id.number) && *author == id.author
        });
        gap.map(|(.., at)| *at)
    }

    pub(super) fn was_told(&self, id: &MessageId) -> bool {
        self.told_at(id).is_some()
    }

    /// Only a message has a cursor, so the next process reads again the reports that followed the last message.
    pub(super) fn has_passed_report(&self, model: &Model<'_>, id: &MessageId) -> bool {
        let started = model.trace.processes[self.process].started;
        self.told_at(id).is_some_and(|told| told >= started || self.got.values().any(|got| *got > told))
    }

    pub(super) fn accounted_at(&self, id: &MessageId) -> Option<Duration> {
        self.told_at(id).into_iter().chain(self.got.get(id).copied()).min()
    }

    pub(super) fn accounts_for(&self, id: &MessageId) -> bool {
        self.got.contains_key(id) || self.repeatable.contains(id) || self.was_told(id)
    }

    /// The numbers that it got of a message's session.
    pub(super) fn numbers(&self, id: &MessageId) -> impl DoubleEndedIterator<Item = u64> {
        let at = |number| MessageId::new(id.author, id.session, number);
        self.got.range(at(0)..=at(u64::MAX)).map(|(id, _)| id.number)
    }

    /// Whether the time at which it sees an event is the time at which its node has decided it.
    pub(super) fn is_prompt(&self, model: &Model<'_>) -> bool {
        !self.has_cursor || model.has_prompt_cursor(model.trace.processes[self.process].member)
    }
}

impl fmt::Display for Subscriber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the {} subscriber of process {}", if self.has_cursor { "cursor's" } else { "live" }, self.process)
    }
}
