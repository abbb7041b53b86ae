//! A subscriber's queue. JavaScript reads it in batches, without waiting.

use std::{collections::VecDeque, sync::Arc, task::Poll};

use dtt_core::Topic;
use dtt_embed::{Listeners, ReadLog};
use napi_derive::napi;

use crate::{event::Event, fault::Result, maybe::Maybe, wakes::Wakes};

/// A subscriber's own queue of events.
#[napi]
pub struct Queue(dtt_embed::Queue);

impl Queue {
    pub(crate) fn new(topic: &Topic) -> Self {
        Self(dtt_embed::Queue::new(topic, Arc::<Listeners>::default()))
    }

    pub(crate) fn of_members(topic: &Topic) -> Result<Self> {
        Ok(Self(dtt_embed::Queue::of_members(topic, Arc::<Listeners>::default())??))
    }

    pub(crate) fn of_log(topic: &Topic, read: impl ReadLog) -> Result<Self> {
        Ok(Self(dtt_embed::Queue::of_log(topic, read, Arc::<Listeners>::default())??))
    }
}

#[napi]
impl Queue {
    /// Takes up to `max` events. `undefined` means that there is none now, and the next one ends the wait with this number. An empty list
    /// means that the queue has ended.
    #[napi]
    pub fn take(&self, max: u32, wakes: &Wakes, number: i64) -> Result<Maybe<Vec<Event>>> {
        let mut batch = VecDeque::new();
        loop {
            let taken = self.0.take_or_wake(max as usize, number as u64, || wakes.waker(number), &mut batch)?;
            if taken.is_pending() {
                return Ok(Maybe(None));
            }
            // Events of kinds that this package does not know are left out, and there may be others after them.
            let events: Vec<Event> = batch.drain(..).filter_map(Event::of).collect();
            if taken == Poll::Ready(0) || !events.is_empty() {
                return Ok(Maybe(Some(events)));
            }
        }
    }

    /// Whether the log saves this subscriber's position.
    #[napi(getter)]
    pub fn resumes(&self) -> bool {
        self.0.resumes()
    }

    /// Whether the subscriber began after the last commit of `log.reader`.
    #[napi(getter)]
    pub fn is_named_reader(&self) -> bool {
        self.0.is_named_reader()
    }

    /// The program has handled the first `count` events that `take` has given.
    #[napi]
    pub fn mark_handled(&self, count: f64) {
        // If `take` has left an event out, the count is too low. That can repeat a message, but never skips one.
        self.0.mark_handled(count as u64);
    }

    /// Removes a wait.
    #[napi]
    pub fn forget(&self, number: i64) {
        self.0.forget(number as u64);
    }

    /// Releases the queue, and ends all waits.
    #[napi]
    pub fn close(&self) {
        self.0.discard();
    }
}
