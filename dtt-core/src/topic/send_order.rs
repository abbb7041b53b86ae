//! The broadcasts and writes that a program has begun, and that have not taken effect on this node yet.
//!
//! Calls that have to wait become tasks, which run in any order. These queues keep the order of the calls, and tell `sync`, `flush` and
//! `backup` what to wait for.
//!
//! A Rust program may stop polling one call while it awaits another, as in the body of a loop over `buffer_unordered`. So no call may depend
//! on the program's polling an earlier one.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    pin::{Pin, pin},
    sync::{Arc, Mutex, MutexGuard},
    task::{Poll, Waker},
    time::Duration,
};

use futures_util::{
    FutureExt,
    future::{BoxFuture, WeakShared, join_all},
};
use tokio::sync::Notify;

use crate::base::{
    error::{Error, Result},
    sync::Unpoisoned,
    task,
    time::{Instant, timeout},
};

tokio::task_local! {
    /// The place of the ordered call that is being polled.
    static PLACE: Arc<Place>;
}

/// The message of the call that is being polled has its place in the order, so the next call may begin.
pub(super) fn end_turn() {
    // A call that is not ordered has no turn.
    let _ = PLACE.try_with(|place| place.leave());
}

#[derive(Debug, Clone, Default)]
pub(super) struct SendOrder {
    pub(super) broadcasts: Arc<CallQueue>,
    pub(super) writes: Arc<CallQueue>,
}

impl SendOrder {
    /// Completes when the calls that are in the queues now have left them. It holds up no later call.
    pub(super) fn barrier(&self) -> impl Future<Output = ()> {
        let next_broadcast = self.broadcasts.lock().next_number;
        let next_write = self.writes.lock().next_number;
        let unordered: Vec<_> = self.broadcasts.lock().unordered.values().filter_map(WeakShared::upgrade).collect();

        async move {
            join_all(unordered).await;
            self.broadcasts.until_none_before(next_broadcast).await;
            self.writes.until_none_before(next_write).await;
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct CallQueue {
    state: Mutex<State>,
    /// For barriers. A call has its own waker, so that a step of a long queue wakes only one task.
    advanced: Notify,
}

#[derive(Debug, Default)]
struct State {
    next_number: u64,
    /// A call has a waker if it waits for its turn.
    calls: BTreeMap<u64, Option<Waker>>,
    /// Those of the calls that a barrier polls itself.
    unordered: BTreeMap<u64, WeakShared<BoxFuture<'static, ()>>>,
    stall: Option<Stall>,
}

impl State {
    fn has_call_before(&self, number: u64) -> bool {
        self.calls.first_key_value().is_some_and(|(first, _)| *first < number)
    }
}

impl CallQueue {
    pub(super) fn take_place(self: &Arc<Self>) -> Place {
        let mut state = self.lock();
        let number = state.next_number;
        state.next_number += 1;
        state.calls.insert(number, None);

        Place { queue: self.clone(), number }
    }

    /// Takes the next place now. The returned future runs `send` once all earlier calls have completed or were dropped.
    ///
    /// Behind a call that has timed out, the wait in the queue counts toward the timeout. Otherwise the timeouts would add up.
    pub(super) fn enqueue<T, F: Future<Output = Result<T>>>(
        self: &Arc<Self>,
        send: F,
    ) -> impl Future<Output = F::Output> + use<T, F> {
        let place = Arc::new(self.take_place());
        let began = Instant::now();

        async move {
            place.turn().await;

            let send = PLACE.scope(place.clone(), send);
            let stall = place.queue.lock().stall;
            let result = match stall {
                Some(stall) if stall.at > began => stall.limit_since(began, &place, send).await,
                _ => send.await,
            };

            place.queue.lock().stall = match result {
                Err(Error::Timeout { what, after }) => Some(Stall { at: Instant::now(), what, limit: after }),
                _ => None,
            };
            result
        }
    }

    /// Runs a call that waits for no other one. It is no task, since a broadcast that its caller has given up must not go out.
    pub(super) async fn run_unordered<T: Send + 'static>(self: &Arc<Self>, mut call: BoxFuture<'static, T>) -> T {
        if let Poll::Ready(result) = poll_once(&mut call).await {
            return result;
        }

        let place = self.take_place();
        let number = place.number;
        let (work, result) = call.inspect(move |_| drop(place)).remote_handle();
        let work = work.boxed().shared();
        if let Some(weak) = work.downgrade() {
            self.lock().unordered.insert(number, weak);
        }

        work.await;
        result.await
    }

    /// Whether a call waits for its turn, or for room.
    pub(super) fn has_calls(&self) -> bool {
        !self.lock().calls.is_empty()
    }

    async fn until_none_before(&self, number: u64) {
        loop {
            let advanced = self.advanced.notified();
            if !self.lock().has_call_before(number) {
                return;
            }
            advanced.await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unpoisoned()
    }
}

/// Runs a call that later ones wait for. If it has to wait itself, it goes on as a task, until its caller drops it.
pub(super) async fn run_as_task<T: Send + 'static>(mut call: BoxFuture<'static, T>) -> T {
    if let Poll::Ready(result) = poll_once(&mut call).await {
        return result;
    }

    let (work, result) = call.remote_handle();
    task::spawn(work);
    result.await
}

async fn poll_once<T>(call: &mut BoxFuture<'static, T>) -> Poll<T> {
    poll_fn(|cx| Poll::Ready(call.poll_unpin(cx))).await
}

/// A call's place in a queue, until it is dropped.
#[derive(Debug)]
pub(super) struct Place {
    queue: Arc<CallQueue>,
    number: u64,
}

impl Place {
    pub(super) fn is_first(&self) -> bool {
        !self.queue.lock().has_call_before(self.number)
    }

    /// Waits until all earlier calls have left the queue.
    pub(super) fn turn(&self) -> impl Future<Output = ()> {
        poll_fn(|cx| {
            let mut state = self.queue.lock();
            if !state.has_call_before(self.number) {
                return Poll::Ready(());
            }

            state.calls.insert(self.number, Some(cx.waker().clone()));
            Poll::Pending
        })
    }

    fn has_left(&self) -> bool {
        !self.queue.lock().calls.contains_key(&self.number)
    }

    fn leave(&self) {
        let mut state = self.queue.lock();
        let had_left = state.calls.remove(&self.number).is_none();
        state.unordered.remove(&self.number);
        if had_left || state.has_call_before(self.number) {
            return;
        }

        let next = state.calls.values_mut().next().and_then(Option::take);
        drop(state);

        if let Some(next) = next {
            next.wake();
        }
        self.queue.advanced.notify_waiters();
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.leave();
    }
}

/// The last call has timed out.
#[derive(Debug, Clone, Copy)]
struct Stall {
    at: Instant,
    what: &'static str,
    limit: Duration,
}

impl Stall {
    /// Gives a call what is left of the timeout. The box keeps the timer off the stack of all other calls.
    fn limit_since<T, F: Future<Output = Result<T>>>(
        self,
        began: Instant,
        place: &Place,
        send: F,
    ) -> Pin<Box<impl Future<Output = F::Output>>> {
        let rest = self.limit.saturating_sub(began.elapsed());
        let timed_out = Error::Timeout { what: self.what, after: self.limit };
        Box::pin(async move {
            let mut send = pin!(send);
            match timeout(rest, &mut send).await {
                Ok(result) => result,
                // Its message may have been published meanwhile.
                Err(_) if place.has_left() => send.await,
                Err(_) => Err(timed_out),
            }
        })
    }
}
