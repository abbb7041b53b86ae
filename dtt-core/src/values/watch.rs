//! A program's subscription to values. It keeps the newest record of each key, so a slow reader skips values and loses no key.

use std::{
    collections::BTreeMap,
    fmt,
    pin::Pin,
    sync::{Arc, Mutex, Weak},
    task::{Context, Poll, Waker},
};

use futures_util::Stream;

use super::{
    proto::{Change, MergingQueue},
    value::Value,
};
use crate::{
    base::sync::Unpoisoned,
    delivery::AuthorKeys,
    events::Keep,
    wire::v2::{
        filter::Filter,
        values::{KeyHash, hash_key},
    },
};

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
        let readers = self.queue.change(|state| state.is_closed = true);
        for reader in readers {
            reader.wake();
        }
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
    keys: Arc<AuthorKeys>,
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
            if let Some(value) = Value::of(&record, &self.keys) {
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
#[derive(Debug)]
pub(super) struct Watches {
    keys: Arc<AuthorKeys>,
    /// By the one key that a filter matches, or under `None` if it has wildcards. So a change costs nothing for the watches of other keys.
    queues: BTreeMap<Option<KeyHash>, Vec<Weak<Queue>>>,
    /// Closed watches are removed after so many further ones were added. That takes constant time for each watch.
    additions_until_sweep: usize,
    is_closed: bool,
}

impl Watches {
    pub(super) fn new(keys: Arc<AuthorKeys>) -> Self {
        Self { keys, queues: BTreeMap::new(), additions_until_sweep: 0, is_closed: false }
    }

    pub(super) fn add(&mut self, filter: Filter, present: impl Iterator<Item = Change>, keep: Keep) -> ValueWatch {
        let mut state = State { is_closed: self.is_closed, ..State::default() };
        for change in present {
            state.pending.push(change.record.key_hash(), change);
        }
        let queue = Arc::new(Queue { filter, keys: self.keys.clone(), state: state.into() });
        if self.additions_until_sweep == 0 {
            self.sweep();
        }
        self.additions_until_sweep -= 1;
        self.queues.entry(queue.filter.only_key().map(hash_key)).or_default().push(Arc::downgrade(&queue));
        ValueWatch { queue, _keep: keep }
    }

    fn sweep(&mut self) {
        self.queues.retain(|_, queues| {
            queues.retain(|queue| queue.upgrade().is_some_and(|it| !it.state.lock().unpoisoned().is_closed));
            !queues.is_empty()
        });
        self.additions_until_sweep = 1 + self.queues.values().map(Vec::len).sum::<usize>();
    }

    /// The watches whose filters may match a key.
    fn candidates(&self, key: KeyHash) -> impl Iterator<Item = &Weak<Queue>> {
        [Some(key), None].into_iter().filter_map(|key| self.queues.get(&key)).flatten()
    }

    /// Returns the readers to wake.
    pub(super) fn publish(&self, change: &Change) -> Vec<Waker> {
        let push = |state: &mut State| {
            if !state.is_closed {
                state.pending.push(change.record.key_hash(), change.clone());
            }
        };
        let queues = self.candidates(change.record.key_hash()).filter_map(Weak::upgrade);
        queues.filter(|queue| queue.filter.matches(change.record.key())).flat_map(|queue| queue.change(push)).collect()
    }

    /// Returns the readers to wake.
    pub(super) fn close(&mut self) -> Vec<Waker> {
        self.is_closed = true;
        let queues = std::mem::take(&mut self.queues).into_values().flatten().filter_map(|queue| queue.upgrade());
        queues.flat_map(|queue| queue.change(|state| state.is_closed = true)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(watches: &mut Watches, filter: &str) -> ValueWatch {
        watches.add(Filter::parse(filter).unwrap(), std::iter::empty(), Arc::new(()))
    }

    #[test]
    fn a_change_visits_no_watch_of_another_key() {
        let mut watches = Watches::new(AuthorKeys::new().into());
        let filters = (0..10_000).map(|number| format!("key/{number}")).chain(["key/+".to_owned()]);
        let _open: Vec<ValueWatch> = filters.map(|filter| add(&mut watches, &filter)).collect();
        assert_eq!(["key/7", "other"].map(|key| watches.candidates(hash_key(key)).count()), [2, 1]);
    }

    #[test]
    fn closed_and_dropped_watches_do_not_pile_up() {
        let mut watches = Watches::new(AuthorKeys::new().into());
        let mut held = vec![add(&mut watches, "open")];
        for number in 0..1000 {
            add(&mut watches, &format!("dropped/{number}"));
            held.push(add(&mut watches, "closed/+"));
            held[number + 1].close();
        }
        assert!(watches.queues.values().flatten().count() <= 4);
        assert_eq!(watches.queues[&Some(hash_key("open"))].len(), 1);
    }
}
