//! A subscriber's queue of events, and the ways in which other languages read it.

use std::{
    collections::VecDeque,
    fmt,
    future::poll_fn,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, Waker},
    time::{Duration, Instant},
};

use dtt_core::{Event, Events, Marker, Topic, sync::Unpoisoned};

use crate::{
    bell::Bell,
    descriptor::Raw,
    error::{Error, Result},
    fork,
    listening::{BATCH, Listener, Listeners, Listening},
    owned::Owned,
    runtime,
};

/// A subscriber's own bounded queue of events. It keeps its topic open until it is closed or dropped.
///
/// Several threads may read it at once, each in any way. Each event goes to one reader. A queue with a listener has
/// no other reader.
pub struct Queue {
    /// The number of its topic. The number does not keep the topic open; the engine's queue does.
    topic: u64,
    listeners: Arc<Listeners>,
    bell: Arc<Bell>,
    waker: Waker,
    /// Set if the log saves this subscriber's position.
    marker: Option<Marker>,
    is_named_reader: bool,
    state: Mutex<State>,
}

/// Opens a reader of a topic's log.
pub trait ReadLog: FnOnce(&Topic) -> dtt_core::Result<Events> {}

impl<F: FnOnce(&Topic) -> dtt_core::Result<Events>> ReadLog for F {}

struct State {
    /// Events that were taken from the engine's queue and that no reader has yet.
    taken: VecDeque<Event>,
    /// How many events the readers have got.
    given: u64,
    source: Source,
}

enum Source {
    Reading(Owned<Events>),
    Listening(Arc<Listening>),
    Closed,
}

/// What a reader finds in the queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// An event. The queue no longer has it.
    Event(Event),
    /// There is no event now.
    Nothing,
    /// The queue has ended: no event will come.
    End,
}

impl fmt::Debug for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Queue").field("topic", &self.topic).finish_non_exhaustive()
    }
}

impl Queue {
    /// A queue of a topic's events. If it gets a listener, the listener is added to `listeners`.
    pub fn new(topic: &Topic, listeners: Arc<Listeners>) -> Self {
        Self::of(topic, topic.subscribe(), listeners)
    }

    /// A queue that reads the topic's log, such as that of [`Topic::subscribe_after`]. The inner error says that there is no log.
    pub fn of_log(topic: &Topic, read: impl ReadLog, listeners: Arc<Listeners>) -> Result<dtt_core::Result<Self>> {
        let _context = runtime::handle()?.enter();
        Ok(read(topic).map(|events| Self::of(topic, events, listeners)))
    }

    /// A queue of [`Topic::member_changes`].
    pub fn of_members(topic: &Topic, listeners: Arc<Listeners>) -> Result<dtt_core::Result<Self>> {
        fork::check()?;
        Ok(topic.member_changes().map(|events| Self::of(topic, events, listeners)))
    }

    fn of(topic: &Topic, events: Events, listeners: Arc<Listeners>) -> Self {
        let bell = Arc::new(Bell::default());
        let marker = events.marker();
        let is_named_reader = events.is_named_reader();
        let source = Source::Reading(Owned::new(events));
        let state = Mutex::new(State { taken: VecDeque::new(), given: 0, source });
        Self { topic: topic.instance(), listeners, waker: bell.clone().into(), bell, marker, is_named_reader, state }
    }

    /// Whether the log saves this subscriber's position. Only then does [`Queue::mark_handled`] matter.
    pub fn resumes(&self) -> bool {
        self.marker.is_some()
    }

    /// For a binding that marks an event after the queue is gone. `None` unless the subscriber [resumes](Queue::resumes).
    pub fn marker(&self) -> Option<Marker> {
        self.marker.clone()
    }

    /// Whether the subscriber began after the last commit of `log.reader`.
    pub fn is_named_reader(&self) -> bool {
        self.is_named_reader
    }

    /// The program has handled the first `count` events that this queue has given out. A lower count than before changes nothing.
    ///
    /// [`Queue::next`] and [`Queue::recv`] say that themselves, and so does a listener when its call returns. A binding that takes events
    /// ahead of its program has to say it. The call costs one write and no flush, and works until the topic closes.
    pub fn mark_handled(&self, count: u64) {
        if let Some(marker) = self.marker.as_ref().filter(|_| fork::check().is_ok()) {
            marker.mark_handled(count);
        }
    }

    /// [`Queue::mark_handled`] for all events that [`Queue::next`], [`Queue::recv`] and [`Queue::take`] have given out.
    pub fn mark_all_handled(&self) {
        if self.resumes()
            && let Ok(given) = self.lock().map(|state| state.given)
        {
            self.mark_handled(given);
        }
    }

    /// Takes the next event, if there is one now. It never waits. The program asks, so the earlier events count as handled.
    pub fn next(&self) -> Result<Next> {
        self.mark_all_handled();
        let mut state = self.lock()?;
        Ok(match self.look(&mut state, BATCH)? {
            Poll::Pending => Next::Nothing,
            Poll::Ready(_) => state.taken.pop_front().inspect(|_| state.given += 1).map_or(Next::End, Next::Event),
        })
    }

    /// Waits for the next event and takes it. Returns [`Next::Nothing`] if none comes within the limit.
    pub fn recv(&self, limit: Option<Duration>) -> Result<Next> {
        fork::check()?;
        let mut deadline = None;
        loop {
            let count = self.bell.count();
            let next = self.next()?;
            if next != Next::Nothing {
                return Ok(next);
            }
            // `None` if the limit is too long for the clock: then there is none.
            let deadline = *deadline.get_or_insert_with(|| limit.and_then(|limit| Instant::now().checked_add(limit)));
            if !self.bell.wait(count, deadline) {
                return Ok(Next::Nothing);
            }
        }
    }

    /// Adds up to `max` events (at least one) to `into`, and returns how many. 0 means that the queue has ended. It never
    /// waits: [`Poll::Pending`] means that there is no event now. It marks nothing as handled.
    pub fn take(&self, max: usize, into: &mut VecDeque<Event>) -> Result<Poll<usize>> {
        let mut state = self.lock()?;
        let found = self.look(&mut state, max.max(1))?;
        Ok(found.map(|waiting| {
            let count = waiting.min(max.max(1));
            into.extend(state.taken.drain(..count));
            state.given += count as u64;
            count
        }))
    }

    /// Like [`Queue::take`]. If there is no event now, the waker is called once, when one comes or the queue ends.
    /// [`Queue::forget`] removes the waker by its number.
    pub fn take_or_wake(
        &self,
        max: usize,
        number: u64,
        waker: impl FnOnce() -> Waker,
        into: &mut VecDeque<Event>,
    ) -> Result<Poll<usize>> {
        let taken = self.take(max, into)?;
        if taken.is_ready() {
            return Ok(taken);
        }
        self.bell.call(number, waker());
        // An event may have come before the waker was set.
        let taken = self.take(max, into)?;
        if taken.is_ready() {
            self.bell.forget(number);
        }
        Ok(taken)
    }

    /// Removes the waker with this number.
    pub fn forget(&self, number: u64) {
        if fork::check().is_ok() {
            self.bell.forget(number);
        }
    }

    /// Waits until there is an event or the queue has ended. It takes no event, so a caller that stops waiting loses
    /// none. Returns false if the queue has ended and everything was taken.
    pub async fn ready(&self) -> Result<bool> {
        let called = Called::new(&self.bell);
        poll_fn(|cx| {
            let look = || {
                let mut state = self.lock()?;
                self.look(&mut state, BATCH)
            };
            let mut found = look();
            if let Ok(Poll::Pending) = found {
                self.bell.call(called.number, cx.waker().clone());
                found = look();
            }
            match found {
                Ok(found) => found.map(|waiting| Ok(waiting > 0)),
                Err(error) => Poll::Ready(Err(error)),
            }
        })
        .await
    }

    /// A descriptor that is readable while events may wait, and after the end of the queue. On Windows it is an event object
    /// that is signaled. It is level-triggered and belongs to the queue. Each call returns the same one.
    pub fn descriptor(&self) -> Result<Raw> {
        let state = self.lock()?;
        match &state.source {
            Source::Listening(_) => Err(Error::HasListener),
            Source::Reading(_) | Source::Closed => self.bell.descriptor(),
        }
    }

    /// Calls a listener for each event, also for those that wait already. A queue takes only one listener, ever. A
    /// listener that is refused is dropped.
    pub fn listen(&self, listener: impl Listener) -> Result {
        runtime::handle()?;
        let mut state = self.lock()?;
        if self.bell.has_descriptor() {
            return Err(Error::HasDescriptor);
        }

        match std::mem::replace(&mut state.source, Source::Closed) {
            Source::Reading(events) => match self.listeners.add(self.topic, self.bell.clone(), events) {
                Ok(listening) => {
                    let taken = std::mem::take(&mut state.taken);
                    let given = state.given;
                    state.source = Source::Listening(listening.clone());
                    drop(state);
                    listening.begin(listener, taken, given)?;
                    // Threads that wait for an event learn that they will get none.
                    self.bell.ring();
                    Ok(())
                }
                Err(events) => {
                    state.source = Source::Reading(events);
                    Err(Error::Closed)
                }
            },
            Source::Listening(listening) => {
                state.source = Source::Listening(listening);
                Err(Error::HasListener)
            }
            Source::Closed => Err(Error::Closed),
        }
    }

    /// Closes the queue: it takes no further event, and lets go of its topic. Readers that wait are woken. They, or
    /// the listener, can still take the events in the queue. This waits for the listener's end until the deadline.
    pub fn close(&self, deadline: Instant) -> Result {
        let _context = runtime::context();
        let state = self.lock()?;
        if let Source::Listening(listening) = &state.source {
            let listening = listening.clone();
            drop(state);
            listening.close();
            return listening.wait(deadline);
        }
        if let Source::Reading(events) = &state.source {
            events.get()?.close();
        }
        self.empty(state);
        Ok(())
    }

    /// If the topic is closed, takes the rest of the events from the engine and lets go of the topic.
    pub fn settle(&self) {
        if let Ok(state) = self.lock()
            && let Source::Reading(events) = &state.source
            && events.get().is_ok_and(Events::is_closed)
        {
            self.empty(state);
        }
    }

    /// Ends the queue at once, and drops what is in it. Readers that wait are woken.
    pub fn discard(&self) {
        let Ok(mut state) = self.lock() else { return };
        let before = (std::mem::take(&mut state.taken), std::mem::replace(&mut state.source, Source::Closed));
        drop(state);
        self.let_go(before.1);
        drop(before.0);
    }

    /// Takes all events from the engine, and lets go of its queue. The queue has to be closed.
    fn empty(&self, mut state: MutexGuard<'_, State>) {
        while matches!(state.poll(&self.waker, BATCH), Ok(Poll::Ready(1..))) {}
        let before = std::mem::replace(&mut state.source, Source::Closed);
        drop(state);
        self.let_go(before);
    }

    /// Drops the engine's queue without a lock held: the topic may end with it.
    fn let_go(&self, source: Source) {
        if let Source::Listening(listening) = &source {
            listening.stop();
        }
        drop(source);
        self.bell.ring();
    }

    /// Returns how many events wait here. If none does, it first takes up to `max` from the engine's queue. 0 means
    /// that the queue has ended.
    fn look(&self, state: &mut State, max: usize) -> Result<Poll<usize>> {
        if !state.taken.is_empty() {
            return Ok(Poll::Ready(state.taken.len()));
        }
        let mut found = state.poll(&self.waker, max)?;
        if found.is_pending() && self.bell.lower() {
            // An event may have come before the descriptor was lowered.
            found = state.poll(&self.waker, max)?;
            if found.is_ready() {
                self.bell.raise();
            }
        }
        Ok(found)
    }

    /// Fails in a forked child, where a thread that does not exist may hold the lock.
    fn lock(&self) -> Result<MutexGuard<'_, State>> {
        fork::check()?;
        Ok(self.state.lock().unpoisoned())
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        if let Ok(state) = self.lock()
            && let Source::Listening(listening) = &state.source
        {
            listening.stop();
        }
    }
}

impl State {
    fn poll(&mut self, waker: &Waker, max: usize) -> Result<Poll<usize>> {
        match &mut self.source {
            Source::Reading(events) => {
                Ok(events.get_mut()?.prefetch(&mut Context::from_waker(waker), max, &mut self.taken))
            }
            Source::Listening(listening) if !listening.is_done() => Err(Error::HasListener),
            Source::Listening(_) | Source::Closed => Ok(Poll::Ready(0)),
        }
    }
}

/// The number of a future's waker at the bell.
pub(crate) struct Called<'a> {
    bell: &'a Bell,
    pub(crate) number: u64,
}

impl<'a> Called<'a> {
    pub(crate) fn new(bell: &'a Bell) -> Self {
        // Counts down from the largest number, since the numbers that a language chooses begin at the smallest.
        static NEXT: AtomicU64 = AtomicU64::new(u64::MAX);
        Self { bell, number: NEXT.fetch_sub(1, Ordering::Relaxed) }
    }
}

impl Drop for Called<'_> {
    fn drop(&mut self) {
        if fork::check().is_ok() {
            self.bell.forget(self.number);
        }
    }
}
