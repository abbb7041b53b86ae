//! A program's subscription to values. It keeps the newest record of each key, so a slow reader skips values and loses no key.

use std::{
    fmt,
    pin::Pin,
    sync::{Arc, Mutex, Weak},
    task::{Context, Poll, Waker},
};

use futures_util::Stream;

use super::{
    filter::Filter,
    proto::{Change, MergingQueue},
    value::Value,
};
use crate::{base::sync::Unpoisoned, events::Keep};

/// The present values that match a filter, and then their changes: see [`crate::Topic::watch`].
///
/// It keeps its topic open. Clones read from the same queue, and any of them can close it.
#[derive(Clone)]
pub struct ValueWatch {
    queue: Arc<Queue>,
    _keep: Keep,
}

impl fmt::Debug for ValueWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ValueWatch").field("filter", &self.queue.filter).finish_non_exhaustive()
    }
}

impl ValueWatch {
    /// Waits for the next value. `None` once the watch or its topic is closed and everything has been read. Cancel-safe.
    pub async fn next(&self) -> Option<Value> {
        std::future::poll_fn(|cx| self.queue.poll(Some(cx.waker()))).await
    }

    /// The next value, if one is waiting.
    pub fn try_next(&self) -> Option<Value> {
        match self.queue.poll(None) {
            Poll::Ready(value) => value,
            Poll::Pending => None,
        }
    }

    /// Ends the watch. Values that are waiting can still be read.
    pub fn close(&self) {
        self.queue.change(|state| state.is_closed = true).into_iter().for_each(Waker::wake);
    }

    /// Whether the watch has ended, and everything has been read.
    pub fn is_finished(&self) -> bool {
        let state = self.queue.state.lock().unpoisoned();
        state.is_closed && state.pending.is_empty()
    }
}

impl Stream for ValueWatch {
    type Item = Value;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Value>> {
        self.queue.poll(Some(cx.waker()))
    }
}

#[derive(Debug)]
struct Queue {
    filter: Filter,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    pending: MergingQueue<Change>,
    is_closed: bool,
    readers: Vec<Waker>,
}

impl Queue {
    fn poll(&self, reader: Option<&Waker>) -> Poll<Option<Value>> {
        let mut state = self.state.lock().unpoisoned();
        while let Some((_, Change { record, is_voided, is_replayed })) = state.pending.pop() {
            if let Some(value) = Value::of(&record) {
                let content = value.content.filter(|_| !is_voided);
                return Poll::Ready(Some(Value { content, replayed: is_replayed, ..value }));
            }
        }
        if state.is_closed {
            return Poll::Ready(None);
        }
        if let Some(reader) = reader.filter(|reader| !state.readers.iter().any(|known| known.will_wake(reader))) {
            state.readers.push(reader.clone());
        }
        Poll::Pending
    }

    /// Returns the readers, which the caller wakes when it holds no lock.
    fn change(&self, change: impl FnOnce(&mut State)) -> Vec<Waker> {
        let mut state = self.state.lock().unpoisoned();
        change(&mut state);
        std::mem::take(&mut state.readers)
    }
}

/// The open watches of a topic.
#[derive(Debug, Default)]
pub(super) struct Watches {
    queues: Vec<Weak<Queue>>,
    is_closed: bool,
}

impl Watches {
    pub(super) fn add(&mut self, filter: Filter, present: impl Iterator<Item = Change>, keep: Keep) -> ValueWatch {
        let mut state = State { is_closed: self.is_closed, ..State::default() };
        for change in present {
            state.pending.push(change.record.key_hash(), change);
        }
        let queue = Arc::new(Queue { filter, state: state.into() });
        self.queues.retain(|queue| queue.upgrade().is_some_and(|it| !it.state.lock().unpoisoned().is_closed));
        self.queues.push(Arc::downgrade(&queue));
        ValueWatch { queue, _keep: keep }
    }

    /// Returns the readers to wake.
    pub(super) fn publish(&self, change: &Change) -> Vec<Waker> {
        let push = |state: &mut State| {
            if !state.is_closed {
                state.pending.push(change.record.key_hash(), change.clone());
            }
        };
        let queues = self.queues.iter().filter_map(Weak::upgrade);
        queues.filter(|queue| queue.filter.matches(change.record.key())).flat_map(|queue| queue.change(push)).collect()
    }

    /// Returns the readers to wake.
    pub(super) fn close(&mut self) -> Vec<Waker> {
        self.is_closed = true;
        let queues = self.queues.drain(..).filter_map(|queue| queue.upgrade());
        queues.flat_map(|queue| queue.change(|state| state.is_closed = true)).collect()
    }
}
