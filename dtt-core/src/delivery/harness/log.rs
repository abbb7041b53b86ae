//! A log in memory. It has the index of a real log, commits when it is told to, and trims by the number of messages.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;

use super::event::Event;
use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        timeline::Millis,
    },
    store::{
        Coverage, IndexChanges, LogIndex, Stored,
        proto::{Held, Receipts},
    },
    wire::v2::replication::hash64,
};

/// The entries that may wait for a disk that fails.
const MAX_PENDING: usize = 8;

#[derive(Debug)]
pub struct MemoryLog {
    size: u64,
    max_messages: usize,
    max_empty_sessions: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    held: Held,
    coverage: Coverage,
    /// The index as of the last commit.
    committed: (Held, Coverage),
    /// The messages on the disk, in the order of their commits.
    messages: VecDeque<(SessionId, u64, Bytes)>,
    /// What the next commit writes, and what readers get then.
    pending: Vec<(Event, Bytes)>,
    changed: BTreeSet<SessionId>,
    has_new_coverage: bool,
    has_caught_up_on_values: bool,
    /// This node's own messages since the last commit, each with its time.
    journal: Vec<(Stored, Millis)>,
    changes: IndexChanges,
    unix_ms: Millis,
    is_failing: bool,
    is_caught_up: bool,
}

impl MemoryLog {
    /// `size` is only what the log says of itself.
    pub fn new(size: u64, max_messages: usize, max_empty_sessions: usize) -> Self {
        Self { size, max_messages, max_empty_sessions, state: Mutex::default() }
    }

    pub fn set_time(&self, unix_ms: Millis) {
        self.lock().unix_ms = unix_ms;
    }

    /// A failing log commits nothing, and soon takes nothing.
    pub fn set_failing(&self, is_failing: bool) {
        self.lock().is_failing = is_failing;
    }

    pub fn has_work(&self) -> bool {
        let state = self.lock();
        !state.is_failing && (!state.pending.is_empty() || state.has_new_coverage)
    }

    /// Writes all that is pending, and trims. Returns what a reader that keeps up gets.
    pub fn commit(&self) -> Vec<Event> {
        let state = &mut *self.lock();
        if state.is_failing {
            return Vec::new();
        }
        let mut events = Vec::new();
        for (event, envelope) in std::mem::take(&mut state.pending) {
            if let Event::Message { id, number, .. } = event {
                state.held.sessions.entry(id).or_default().unwritten.remove(number);
                state.messages.push_back((id, number, envelope));
            }
            events.push(event);
        }
        while state.messages.len() > self.max_messages {
            state.trim_oldest();
        }
        state.forget_empty_sessions(self.max_empty_sessions);
        state.changes.sessions.append(&mut state.changed);
        state.committed = (state.held.clone(), state.coverage);
        state.has_new_coverage = false;
        state.journal.clear();
        events
    }

    /// Opens the log after its process has died. Of the changes since the last commit, only the journal is left.
    pub fn reopen(&self) {
        let state = &mut *self.lock();
        let State { committed, messages, journal, .. } = std::mem::take(state);
        *state = State { held: committed.0.clone(), coverage: committed.1, committed, messages, ..State::default() };
        for session in state.held.sessions.values_mut() {
            session.declined = Ranges::default();
        }
        for (message, published) in journal {
            state.publish(message, published);
        }
    }

    /// Whether a message is on the disk.
    pub fn holds(&self, id: &SessionId, number: u64) -> bool {
        self.lock().committed.0.contains(id, number)
    }

    /// Whether the readers have got a message or its gap, or will after the next commit.
    pub fn has_decided(&self, id: &SessionId, number: u64) -> bool {
        self.lock().held.session(id).is_some_and(|it| !it.wants(number) || it.missed.contains(number))
    }

    pub(crate) fn publish(&self, message: Stored) {
        let state = &mut *self.lock();
        state.publish(message, state.unix_ms);
    }

    pub(super) fn last_session(&self, author: &PeerId) -> Option<u64> {
        self.lock().held.sessions.keys().filter(|id| id.author == *author).map(|id| id.session).max()
    }

    /// The envelopes on the disk with these numbers, each session's in order.
    pub(super) fn read(&self, wanted: &BTreeMap<SessionId, Ranges>) -> Vec<Bytes> {
        let state = self.lock();
        let is_wanted = |id: &SessionId, number: u64| wanted.get(id).is_some_and(|numbers| numbers.contains(number));
        let mut found: Vec<_> = state.messages.iter().filter(|(id, number, _)| is_wanted(id, *number)).collect();
        found.sort_by_key(|(id, number, _)| (id.session, id.author, *number));
        found.into_iter().map(|(.., envelope)| envelope.clone()).collect()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn publish(&mut self, message: Stored, published: Millis) {
        let Some((id, number)) = message.id() else { return };
        self.add(&message, published);
        self.held.sessions.entry(id).or_default().annex.receipts.answered.get_or_insert(number);
        self.journal.push((message, published));
    }

    fn add(&mut self, message: &Stored, published: Millis) {
        let Some((id, number)) = message.id() else { return };
        let is_later = |other: &SessionId| other.author == id.author && other.session > id.session;
        let next = self.held.session(&id).map_or(0, |session| session.next());
        let is_late = number < next || self.held.sessions.keys().any(is_later);
        if !self.held.insert(&id, number) {
            return;
        }
        let session = self.held.sessions.entry(id).or_default();
        session.annex.timeline.note(number + 1, published);
        session.annex.last = session.annex.last.max(Some((number, hash64(&message.envelope))));
        session.annex.sent_ms = session.annex.sent_ms.max(message.read().map_or(0, |it| it.head.sent_ms));
        session.unwritten.insert(number);
        self.pending.push((Event::Message { id, number, is_late }, message.envelope.clone()));
        self.changed.insert(id);
    }

    /// Trims the message that was stored first, and stops wanting the missed messages before it.
    fn trim_oldest(&mut self) {
        let Some((id, number, _)) = self.messages.pop_front() else { return };
        let session = self.held.sessions.entry(id).or_default();
        // No reader has a cursor, so positions do not matter.
        session.trim(number, number + 1, 0);
        session.trim_missed(number);
        self.changed.insert(id);
    }

    fn forget_empty_sessions(&mut self, limit: usize) {
        let empty = self.held.empty_sessions();
        for (time, id) in empty.iter().take(empty.len().saturating_sub(limit)) {
            self.held.forget((*time, *id), &mut self.coverage, self.unix_ms);
            self.changed.insert(*id);
        }
    }
}

impl LogIndex for MemoryLog {
    fn size(&self) -> u64 {
        self.size
    }

    fn inspect(&self, inspect: &mut dyn FnMut(&Held)) {
        inspect(&self.lock().held);
    }

    fn has_capacity(&self) -> bool {
        let state = self.lock();
        !state.is_failing || state.pending.len() < MAX_PENDING
    }

    fn is_failing(&self) -> bool {
        self.lock().is_failing
    }

    fn take_changes(&self) -> IndexChanges {
        std::mem::take(&mut self.lock().changes)
    }

    fn append_message(&self, message: Stored, age: Millis) {
        let state = &mut *self.lock();
        let published = state.unix_ms - age;
        let horizon = state.coverage.horizon(state.unix_ms);
        if let Some(id) = state.held.refuse_forgotten(&message, published, horizon) {
            state.pending.push((Event::Lagged, Bytes::new()));
            state.changed.insert(id);
        } else {
            state.add(&message, published);
        }
    }

    fn append_gap(&self, id: &SessionId, first: u64, end: u64) {
        let state = &mut *self.lock();
        if state.held.skip_forgotten(id, first, end, state.coverage.horizon(state.unix_ms)) {
            state.pending.push((Event::Lagged, Bytes::new()));
            state.changed.insert(*id);
        }
        let session = state.held.sessions.entry(*id).or_default();
        for (first, end) in session.unreported(first, end).iter() {
            session.missed.insert_range(first, end);
            state.pending.push((Event::Gap { id: *id, first, end }, Bytes::new()));
            state.changed.insert(*id);
        }
    }

    fn date_gap(&self, id: &SessionId, end: u64, age: Millis) {
        let state = &mut *self.lock();
        if let Some(session) = state.held.sessions.get_mut(id) {
            session.annex.timeline.note(end, state.unix_ms - age);
        }
    }

    fn append_lag(&self) {
        self.lock().pending.push((Event::Lagged, Bytes::new()));
    }

    fn decline(&self, id: &SessionId, number: u64) {
        self.lock().held.sessions.entry(*id).or_default().declined.insert(number);
    }

    fn update_receipts(&self, id: &SessionId, update: &mut dyn FnMut(&mut Receipts)) {
        if let Some(session) = self.lock().held.sessions.get_mut(id) {
            update(&mut session.annex.receipts);
        }
    }

    fn note_keeper_size(&self, id: &SessionId, log_size: u64) {
        if let Some(session) = self.lock().held.sessions.get_mut(id) {
            session.note_keeper_size(log_size);
        }
    }

    fn coverage(&self) -> Coverage {
        self.lock().coverage
    }

    fn note_start(&self, at: Millis) {
        let mut state = self.lock();
        state.coverage.started = Some(at);
        state.has_new_coverage = true;
    }

    fn note_lag(&self, at: Millis) {
        let mut state = self.lock();
        state.coverage.lagged = Some(at);
        state.has_new_coverage = true;
    }

    fn mark_caught_up(&self, is_partial: bool) {
        if is_partial {
            self.append_lag();
        }
        let mut state = self.lock();
        state.is_caught_up = true;
        state.pending.push((Event::HistoryEnd, Bytes::new()));
    }

    fn has_caught_up_on_values(&self) -> bool {
        self.lock().has_caught_up_on_values
    }

    fn note_caught_up_on_values(&self) {
        self.lock().has_caught_up_on_values = true;
    }

    fn is_caught_up(&self) -> bool {
        self.lock().is_caught_up
    }
}
