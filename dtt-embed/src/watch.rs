//! A watch on retained values, and the ways in which other languages read it.

use std::{
    fmt,
    future::poll_fn,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll, Waker},
};

use dtt_core::{Topic, Value, ValueWatch, sync::Unpoisoned};

use crate::{bell::Bell, error::Result, fork, owned::Owned, queue::Called};

/// The present values that match a filter, and then their changes. It keeps its topic open until it ends or is dropped.
///
/// Several threads may read it at once, and each value goes to one of them. It holds no value itself: what nobody has taken
/// stays in the engine, where a newer value of the same key replaces it.
pub struct Watch {
    /// The engine wakes only the bell. It would keep the waker of each reader that has given up until the next change.
    bell: Arc<Bell>,
    /// `None` after the end.
    source: Mutex<Option<Owned<ValueWatch>>>,
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").finish_non_exhaustive()
    }
}

impl Watch {
    /// The inner error is that of [`Topic::watch`].
    pub fn new(topic: &Topic, filter: &str) -> Result<dtt_core::Result<Self>> {
        fork::check()?;
        Ok(topic.watch(filter).map(|watch| Self { bell: Arc::default(), source: Some(Owned::new(watch)).into() }))
    }

    /// Takes up to `max` values (at least one). An empty list means that the watch has ended. It never waits:
    /// [`Poll::Pending`] means that there is no value now.
    pub fn take(&self, max: usize) -> Result<Poll<Vec<Value>>> {
        let mut source = self.lock()?;
        let Some(watch) = source.as_ref().map(Owned::get).transpose()? else { return Ok(Poll::Ready(Vec::new())) };
        let first = pin!(watch.next()).poll(&mut Context::from_waker(&self.bell.clone().into()));
        Ok(match first {
            Poll::Pending => Poll::Pending,
            Poll::Ready(Some(first)) => {
                let rest = std::iter::from_fn(|| watch.try_next()).take(max.saturating_sub(1));
                Poll::Ready(std::iter::once(first).chain(rest).collect())
            }
            Poll::Ready(None) => {
                // The closed topic must not wait for a garbage collector. It may end here, so no lock is held.
                let ended = source.take();
                drop(source);
                drop(ended);
                Poll::Ready(Vec::new())
            }
        })
    }

    /// Like [`Watch::take`]. If there is no value now, the waker is called once, when one comes or the watch ends.
    /// [`Watch::forget`] removes the waker by its number.
    pub fn take_or_wake(&self, max: usize, number: u64, waker: Waker) -> Result<Poll<Vec<Value>>> {
        fork::check()?;
        self.bell.call(number, waker);
        let taken = self.take(max)?;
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

    /// Waits for the next value, or for the end. A value is taken only by the poll that returns it.
    pub async fn next(&self) -> Result<Option<Value>> {
        let called = Called::new(&self.bell);
        poll_fn(|cx| match self.take_or_wake(1, called.number, cx.waker().clone()) {
            Ok(taken) => taken.map(|mut values| Ok(values.pop())),
            Err(error) => Poll::Ready(Err(error)),
        })
        .await
    }

    /// Ends the watch at once, and drops what is in it. Readers that wait are woken.
    pub fn discard(&self) {
        let Ok(ended) = self.lock().map(|mut source| source.take()) else { return };
        drop(ended);
        self.bell.ring();
    }

    /// Fails in a forked child, where a thread that does not exist may hold the lock.
    fn lock(&self) -> Result<MutexGuard<'_, Option<Owned<ValueWatch>>>> {
        fork::check()?;
        Ok(self.source.lock().unpoisoned())
    }
}
