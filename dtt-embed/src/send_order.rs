//! Keeps concurrent broadcasts, and concurrent writes of values, in the order in which the program started them.

use std::{
    future::poll_fn,
    path::PathBuf,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::{Duration, Instant},
};

use dtt_core::{Error, SetOptions, Topic};
use tokio::{
    sync::{Mutex, OwnedMutexGuard},
    task::unconstrained,
    time::timeout,
};

/// The queues of a topic handle's broadcasts and writes. Without them, calls that have to wait become tasks, which run in any order.
#[derive(Debug, Default)]
pub struct SendOrder {
    broadcasts: Arc<Mutex<()>>,
    writes: Arc<Mutex<()>>,
}

/// Takes the next place in a queue now. The returned future waits for its turn.
fn take_place(queue: &Arc<Mutex<()>>) -> impl Future<Output = OwnedMutexGuard<()>> + use<> {
    // The mutex is fair, and its first poll takes the place.
    let mut lock = Box::pin(unconstrained(queue.clone().lock_owned()));
    let first = lock.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    async move {
        match first {
            Poll::Ready(turn) => turn,
            Poll::Pending => lock.await,
        }
    }
}

impl SendOrder {
    /// Takes the next place in the queue now. The returned future runs `send` once all earlier ones have completed or were dropped.
    pub fn enqueue<F: Future>(&self, send: F) -> impl Future<Output = F::Output> + use<F> {
        let place = take_place(&self.broadcasts);
        async move {
            let _turn = place.await;
            send.await
        }
    }

    /// Sets a value, or without a content deletes it, after all earlier writes. `limit` includes the wait for those.
    ///
    /// A write with `stores` holds up no later write, since keepers may be away for long. It keeps its turn for its first poll,
    /// in which the engine writes unless it has to wait for that.
    pub fn write(
        &self,
        topic: Topic,
        key: String,
        content: Option<Vec<u8>>,
        stores: Option<usize>,
        limit: Duration,
    ) -> impl Future<Output = dtt_core::Result<()>> + use<> {
        let (place, began) = (take_place(&self.writes), Instant::now());
        async move {
            let what = if content.is_some() { "set" } else { "delete" };
            let why = "nothing was written, since an earlier write was still waiting";
            let timed_out = |_| Error::ValueTimeout { what, after: limit, is_written: false, why };
            let turn = timeout(limit, place).await.map_err(timed_out)?;
            // In whole seconds, so that the error of a write that has not waited names the caller's limit.
            let waited = Duration::from_secs(began.elapsed().as_secs());
            let options = SetOptions::default().timeout(limit.saturating_sub(waited));
            let options = stores.map_or(options, |stores| options.stores(stores));
            let mut write = pin!(async {
                match content {
                    Some(content) => topic.set_with(&key, content, options).await,
                    None => topic.delete_with(&key, options).await,
                }
            });
            let mut turn = Some(turn);
            poll_fn(|cx| {
                let _released_after_this_poll = turn.take_if(|_| stores.is_some());
                write.as_mut().poll(cx)
            })
            .await
        }
    }

    /// Flushes the topic's log once all earlier broadcasts have completed. Later ones do not wait for the disk.
    pub fn flush(&self, topic: Topic) -> impl Future<Output = dtt_core::Result<()>> + use<> {
        let sent = self.enqueue(async {});
        async move {
            sent.await;
            topic.flush().await
        }
    }

    /// Backs up the topic's log once all earlier broadcasts have completed. Later ones do not wait for the copy.
    pub fn backup(&self, topic: Topic, path: PathBuf) -> impl Future<Output = dtt_core::Result<()>> + use<> {
        let sent = self.enqueue(async {});
        async move {
            sent.await;
            topic.backup(path).await
        }
    }
}

#[cfg(test)]
mod tests {
    use dtt_core::sync::Unpoisoned;

    use super::*;
    use crate::runtime;

    #[test]
    fn sends_run_in_the_order_of_the_calls_and_a_dropped_one_blocks_nothing() {
        let (order, sent) = (SendOrder::default(), Arc::new(std::sync::Mutex::new(Vec::new())));
        let send = |number: u32| {
            let sent = sent.clone();
            order.enqueue(async move {
                tokio::task::yield_now().await;
                sent.lock().unpoisoned().push(number);
            })
        };
        let sends: Vec<_> = (0..300).map(|number| (number, send(number))).collect();
        let kept = sends.into_iter().rev().filter(|(number, _)| number % 3 != 0);
        let tasks: Vec<_> = kept.map(|(_, send)| runtime::call(send).unwrap()).collect();
        for task in tasks {
            runtime::wait(task).unwrap().unwrap();
        }
        assert_eq!(*sent.lock().unpoisoned(), (0..300).filter(|number| number % 3 != 0).collect::<Vec<_>>());
    }
}
