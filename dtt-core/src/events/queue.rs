//! What subscribers receive, through bounded queues. A slow reader does not slow down the others.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll, Waker},
};

use super::{
    coalescing::{coalesce, describes_state},
    event::Event,
    history::{Deferred, EVENT_OVERHEAD, History, HistoryLimits, Queued, READ_AHEAD, Source},
};
use crate::base::{sync::Unpoisoned, time::Instant};

/// Bytes of messages that wait for a reader that may never come: a program that only sends has no reader.
pub(crate) const UNCLAIMED_BYTES: usize = 4 << 20;

#[derive(Debug)]
pub(crate) struct Queue {
    state: Mutex<State>,
    capacity: usize,
    /// Set for the queue beside a cursor: which events it takes. When such a queue is full, it coalesces the events about neighbors,
    /// members and the topic's state, and drops none of them.
    filter: Option<fn(&Event) -> bool>,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    events: VecDeque<Event>,
    /// Events dropped before the first queued one.
    missed: u64,
    /// Whether a `Lagged(None)` was dropped too, so that the count is unknown.
    missed_unknown: bool,
    total_missed: u64,
    /// How many events the reader has taken.
    taken: u64,
    /// How many events about the state the last coalescing has left. They do not count against the capacity.
    coalesced: usize,
    /// Nobody has taken the queue yet, and perhaps nobody will. Events that it misses until then do not mean that a
    /// reader is slow.
    unclaimed: bool,
    /// Bytes of the messages that wait.
    bytes: usize,
    /// Whether the reader has read everything at least once since it missed something.
    keeps_up: bool,
    /// Set until the reader has worked off its history.
    history: Option<Box<History>>,
    /// Set while so many events wait in the queue's feed that no more of the history may be fetched.
    is_feed_behind: bool,
    closed: bool,
    waker: Option<Waker>,
    /// A producer that waits for capacity, or for the reader to be dropped.
    writer: Option<Waker>,
}

impl Queue {
    pub(crate) fn new(capacity: usize) -> Arc<Self> {
        Arc::new(Self { state: Mutex::default(), capacity, filter: None })
    }

    pub(super) fn filtered(capacity: usize, filter: fn(&Event) -> bool) -> Arc<Self> {
        Arc::new(Self { state: Mutex::default(), capacity, filter: Some(filter) })
    }

    /// A queue without a reader yet. It has a byte limit until it is claimed.
    pub(super) fn unclaimed(capacity: usize) -> Arc<Self> {
        let state = State { unclaimed: true, ..State::default() };
        Arc::new(Self { state: state.into(), capacity, filter: None })
    }

    /// Marks the queue as taken: somebody reads it from now on.
    pub(crate) fn claim(&self) {
        let mut state = self.lock();
        state.unclaimed = false;
        state.total_missed = 0;
    }

    pub(super) fn is_unclaimed(&self) -> bool {
        self.lock().unclaimed
    }

    /// Adds events. If the queue is full, the oldest are dropped. A closed queue takes no more. Returns the waker of a reader that waits:
    /// it may run the reader's code, so no lock may be held when it is woken.
    pub(crate) fn push(&self, events: &[Event]) -> Option<Waker> {
        let mut state = self.lock();
        if state.closed {
            return None;
        }
        for event in events.iter().filter(|event| self.filter.is_none_or(|filter| filter(event))) {
            if state.push_behind_history(event, self.capacity) {
                continue;
            }

            if self.filter.is_some() && state.events.len() >= self.capacity + state.coalesced {
                coalesce(&mut state.events);
                state.coalesced = state.events.iter().filter(|event| describes_state(event)).count();
            }
            let capacity = self.capacity + state.coalesced;
            let bytes = event.content_bytes();
            let is_large = |state: &State| state.unclaimed && state.bytes + bytes > UNCLAIMED_BYTES;
            while !state.events.is_empty() && (state.events.len() >= capacity || is_large(&state)) {
                state.drop_oldest();
            }
            state.push_back(event.clone());
        }
        state.waker.take()
    }

    pub(crate) fn close(&self) {
        let mut state = self.lock();
        state.closed = true;

        let unread = state.history.take().map_or(0, |history| history.deferred_events());
        if unread > 0 {
            state.push_back(Event::Lagged(Some(unread)));
        }

        let wakers = [state.waker.take(), state.writer.take()];
        drop(state);
        for waker in wakers.into_iter().flatten() {
            waker.wake();
        }
    }

    /// Closes the queue, and drops its events. The topic may hold the queue until its next event, but the memory is released now.
    pub(super) fn abandon(&self) {
        let mut state = self.lock();
        state.closed = true;
        let left = (std::mem::take(&mut state.events), state.waker.take(), state.history.take());
        let writer = state.writer.take();
        drop(state);

        drop(left);
        if let Some(writer) = writer {
            writer.wake();
        }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.lock().closed
    }

    pub(super) fn is_finished(&self) -> bool {
        let state = self.lock();
        state.closed && state.is_empty()
    }

    pub(super) fn try_pop(&self) -> Option<Event> {
        self.lock().pop()
    }

    pub(super) fn taken(&self) -> u64 {
        self.lock().taken
    }

    /// Waits until this many events fit, or the queue is empty. None fits behind 8 MiB of messages. Returns false if it is closed.
    pub(crate) async fn wait_for_capacity(&self, events: usize) -> bool {
        std::future::poll_fn(|cx| {
            let mut state = self.lock();
            let has_room = state.events.len() + events <= self.capacity && state.bytes < READ_AHEAD;
            let fits = state.events.is_empty() || has_room;
            if state.closed || fits || state.reads_ahead() {
                return Poll::Ready(!state.closed);
            }
            state.writer = Some(cx.waker().clone());
            Poll::Pending
        })
        .await
    }

    /// Waits until the queue is closed, or its reader is dropped.
    pub(crate) async fn closed(&self) {
        std::future::poll_fn(|cx| {
            let mut state = self.lock();
            state.writer = Some(cx.waker().clone());
            if state.closed { Poll::Ready(()) } else { Poll::Pending }
        })
        .await
    }

    pub(crate) fn depth(&self) -> usize {
        self.lock().events.len()
    }

    /// Whether this many events would make a reader miss something although it has kept up so far.
    pub(crate) fn would_overrun(&self, events: usize) -> bool {
        let state = self.lock();
        let is_too_much = !state.events.is_empty() && state.events.len() + events > self.capacity;
        is_too_much && state.keeps_up && !state.closed && state.history.is_none()
    }

    pub(super) fn total_missed(&self) -> u64 {
        self.lock().total_missed
    }

    pub(super) fn poll_pop(&self, cx: &mut Context<'_>) -> Poll<Option<Event>> {
        let mut state = self.lock();
        match state.pop() {
            Some(event) => Poll::Ready(Some(event)),
            None => state.poll_end(cx).map(|()| None),
        }
    }

    pub(super) fn poll_take(&self, cx: &mut Context<'_>, max: usize, into: &mut VecDeque<Event>) -> Poll<usize> {
        let mut state = self.lock();
        let before = into.len();
        state.take(max, into);
        match into.len() - before {
            0 => state.poll_end(cx).map(|()| 0),
            taken => Poll::Ready(taken),
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unpoisoned()
    }
}

/// For a [`super::Feed`], which waits for room instead of dropping events.
impl Queue {
    /// Whether the queue takes a live event. A queue with a history limits itself, and slows that history down.
    pub(crate) fn has_room_for_live(&self) -> bool {
        let state = self.lock();
        let has_memory = !state.unclaimed || state.bytes < UNCLAIMED_BYTES;
        state.history.is_some() || (state.events.len() < self.capacity && has_memory)
    }

    /// Whether the queue takes an event from the log. Such an event can wait there, so a slow reader costs little memory.
    pub(crate) fn has_room_for_logged(&self) -> bool {
        self.lock().has_room_for_logged(self.capacity)
    }

    /// Waits until the reader has made room for events from the log. Returns false if the queue is closed.
    pub(crate) async fn wait_for_room(&self) -> bool {
        std::future::poll_fn(|cx| {
            let mut state = self.lock();
            if state.closed || state.has_room_for_logged(self.capacity) {
                return Poll::Ready(!state.closed);
            }
            state.writer = Some(cx.waker().clone());
            Poll::Pending
        })
        .await
    }

    pub(crate) fn has_history(&self) -> bool {
        self.lock().history.is_some()
    }

    /// The bytes that the feed may hold back from a queue with a history.
    pub(crate) fn history_memory(&self) -> Option<usize> {
        self.lock().history.as_ref().map(|history| history.spare_memory())
    }

    pub(crate) fn set_feed_behind(&self, is_behind: bool) {
        self.lock().is_feed_behind = is_behind;
    }

    /// Like [`Queue::push`], but it drops no event.
    pub(crate) fn append(&self, event: Event) -> Option<Waker> {
        let mut state = self.lock();
        if !state.closed && !state.push_behind_history(&event, self.capacity) {
            state.push_back(event);
        }
        state.waker.take()
    }

    /// The feed has had to drop so many events.
    pub(crate) fn count_missed(&self, events: u64) {
        self.lock().total_missed += events;
    }

    /// How many events the reader will have taken, at most, once it has all that are in the queue now.
    pub(crate) fn end(&self) -> u64 {
        let state = self.lock();
        let deferred = state.history.as_ref().map_or(0, |history| history.deferred_events());
        let has_report = state.missed > 0 || state.missed_unknown;
        state.taken + u64::from(has_report) + state.events.len() as u64 + deferred
    }
}

/// See [`History`].
impl Queue {
    pub(super) fn begin_history(&self, limits: HistoryLimits, source: Source) {
        if self.filter.is_none() {
            self.lock().history = Some(History::new(limits, self.capacity, source).into());
        }
    }

    pub(super) fn awaits_history(&self) -> bool {
        let state = self.lock();
        state.history.is_some() && !state.unclaimed && History::needs_more(state.memory())
    }

    pub(super) fn has_unread_history(&self) -> bool {
        let state = self.lock();
        state.history.as_ref().is_some_and(|history| history.is_fetching() && !history.has_log())
            && !History::needs_more(state.memory())
    }

    /// `None` if the queue holds no history.
    pub(super) fn history_room(&self, others_wait: bool, now: Instant) -> Option<usize> {
        let mut state = self.lock();
        state.resume_reading_ahead();

        let queued = state.memory();
        let room = state.history.as_mut()?.room(queued, others_wait, now);
        Some(if state.is_feed_behind { 0 } else { room })
    }

    /// Like [`Queue::begin_load`], for a log that is about to close.
    pub(crate) fn begin_last_load(&self) -> Option<Vec<Deferred>> {
        let mut state = self.lock();
        let queued = state.memory();
        state.history.as_mut()?.begin_last_load(queued)
    }

    /// What has to be read from the log next. [`Queue::end_load`] takes the result.
    pub(crate) fn begin_load(&self) -> Option<Vec<Deferred>> {
        let mut state = self.lock();
        let queued = state.memory();
        state.history.as_mut()?.begin_load(queued)
    }

    /// Returns the waker of a reader that waits.
    pub(crate) fn end_load(&self, events: Vec<Event>) -> Option<Waker> {
        let mut state = self.lock();
        state.history.as_mut()?.end_load();

        for event in events {
            state.push_back(event);
        }
        state.history.as_ref()?.ask_for_load(state.memory());
        state.waker.take()
    }
}

impl State {
    fn memory(&self) -> Queued {
        let events = self.events.len();
        Queued { bytes: self.bytes + events * EVENT_OVERHEAD, events, is_claimed: !self.unclaimed }
    }

    fn has_room_for_logged(&self, capacity: usize) -> bool {
        self.events.len() < capacity && self.bytes < UNCLAIMED_BYTES
    }

    fn reads_ahead(&self) -> bool {
        self.history.as_ref().is_some_and(|history| history.reads_ahead(self.memory()))
    }

    /// Wakes the task that fills the queue of a cursor, if that task need not wait for an empty queue.
    fn resume_reading_ahead(&mut self) {
        if self.writer.is_some()
            && self.reads_ahead()
            && let Some(writer) = self.writer.take()
        {
            writer.wake();
        }
    }

    fn push_back(&mut self, event: Event) {
        self.bytes += event.content_bytes();
        self.events.push_back(event);
    }

    /// Returns false if the queue has no history, or none anymore. Its capacity applies then.
    fn push_behind_history(&mut self, event: &Event, capacity: usize) -> bool {
        let queued = self.memory();
        let Some(history) = &mut self.history else { return false };

        let fits = self.events.len() <= capacity / 2 && (!self.unclaimed || self.bytes <= UNCLAIMED_BYTES / 2);
        let can_release_history = history.is_complete() && fits;
        if can_release_history || history.is_over_limit(queued) {
            self.end_history();
            return false;
        }

        if !history.defer(event, queued) {
            self.push_back(event.clone());
        }
        true
    }

    fn end_history(&mut self) {
        let deferred = self.history.take().map_or(0, |history| history.deferred_events());

        // `Lagged` comes before all queued events, so those before the deferred ones go too.
        while deferred > 0 && !self.events.is_empty() {
            self.drop_oldest();
        }
        self.missed += deferred;
        self.total_missed += deferred;
        self.events.shrink_to_fit();
    }

    fn pop(&mut self) -> Option<Event> {
        let event = self.pop_uncounted()?;
        self.taken += 1;
        Some(event)
    }

    fn pop_uncounted(&mut self) -> Option<Event> {
        let missed = std::mem::take(&mut self.missed);
        if std::mem::take(&mut self.missed_unknown) {
            return Some(Event::Lagged(None));
        }
        if missed > 0 {
            return Some(Event::Lagged(Some(missed)));
        }
        let event = self.pop_front();
        let queued = self.memory();
        if let Some(history) = &mut self.history {
            history.note_read(queued);
        }
        self.resume_reading_ahead();

        if self.events.is_empty() {
            self.keeps_up = true;
            self.coalesced = 0;
            // Safe under the lock: the producer is an engine task, so waking it runs no application code.
            if let Some(writer) = self.writer.take() {
                writer.wake();
            }
        }
        event
    }

    fn pop_front(&mut self) -> Option<Event> {
        let event = self.events.pop_front()?;
        self.bytes -= event.content_bytes();
        Some(event)
    }

    /// For an empty queue: ready if the queue has ended. If it has not, the waker is kept.
    fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.closed {
            return Poll::Ready(());
        }
        if !self.waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
            self.waker = Some(cx.waker().clone());
        }
        Poll::Pending
    }

    fn take(&mut self, mut max: usize, into: &mut impl Extend<Event>) {
        if let Some(history) = &mut self.history
            && history.is_fetching()
            && !self.events.is_empty()
        {
            max = history.begin_batch(max.min(self.events.len()), Instant::now());
        }

        into.extend(std::iter::from_fn(|| self.pop()).take(max));
    }

    fn is_empty(&self) -> bool {
        self.events.is_empty() && self.missed == 0 && !self.missed_unknown
    }

    fn drop_oldest(&mut self) {
        self.keeps_up = false;
        if self.pop_front() == Some(Event::Lagged(None)) {
            self.missed_unknown = true;
        } else {
            self.missed += 1;
            self.total_missed += 1;
        }
    }
}

#[cfg(test)]
mod tests;
