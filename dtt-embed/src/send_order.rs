//! Keeps concurrent broadcasts, and concurrent writes of values, in the order in which the program started them.

use std::{
    path::PathBuf,
    pin::Pin,
    sync::{Arc, Weak},
    task::{Context, Poll, Waker},
    time::Duration,
};

use dtt_core::{Error, SetOptions, Topic, sync::Unpoisoned};
use tokio::{
    sync::{Mutex, OwnedMutexGuard},
    task::unconstrained,
    time::{Instant, timeout},
};

/// The queues of a topic's broadcasts and writes. Without them, calls that have to wait become tasks, which run in any order.
#[derive(Debug, Clone)]
pub struct SendOrder {
    broadcasts: Arc<Mutex<Option<Stall>>>,
    writes: Arc<Mutex<()>>,
}

/// The last broadcast has timed out.
#[derive(Debug, Clone, Copy)]
struct Stall {
    at: Instant,
    what: &'static str,
    limit: Duration,
}

impl Stall {
    /// Gives a broadcast what is left of the timeout. The box keeps the timer off the stack of all other broadcasts.
    fn limit_since<T, F: Future<Output = dtt_core::Result<T>>>(
        self,
        began: Instant,
        send: F,
    ) -> Pin<Box<impl Future<Output = F::Output>>> {
        let rest = self.limit.saturating_sub(began.elapsed());
        let timed_out = Error::Timeout { what: self.what, after: self.limit };
        Box::pin(async move { timeout(rest, send).await.unwrap_or(Err(timed_out)) })
    }
}

/// The queues that are in use, with the numbers of their topics.
type Queues<T> = std::sync::Mutex<Vec<(u64, Weak<Mutex<T>>)>>;

static BROADCASTS: Queues<Option<Stall>> = Queues::new(Vec::new());
static WRITES: Queues<()> = Queues::new(Vec::new());

fn queue_of<T: Default>(topic: &Topic, queues: &Queues<T>) -> Arc<Mutex<T>> {
    let mut queues = queues.lock().unpoisoned();
    queues.retain(|(_, queue)| queue.strong_count() > 0);
    let known = queues.iter().find(|(instance, _)| *instance == topic.instance());
    if let Some(queue) = known.and_then(|(_, queue)| queue.upgrade()) {
        return queue;
    }
    let queue = Arc::default();
    queues.push((topic.instance(), Arc::downgrade(&queue)));
    queue
}

/// Takes the next place in a queue now. The returned future waits for its turn.
fn take_place<T>(queue: &Arc<Mutex<T>>) -> impl Future<Output = OwnedMutexGuard<T>> + use<T> {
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
    /// The queues that all handles of this topic share.
    pub fn of(topic: &Topic) -> Self {
        Self { broadcasts: queue_of(topic, &BROADCASTS), writes: queue_of(topic, &WRITES) }
    }

    /// Takes the next place in the queue now. The returned future runs `send` once all earlier ones have completed or were dropped.
    ///
    /// Behind a broadcast that has timed out, the wait in the queue counts toward the timeout. Otherwise the timeouts would add up.
    pub fn enqueue<T, F: Future<Output = dtt_core::Result<T>>>(
        &self,
        send: F,
    ) -> impl Future<Output = F::Output> + use<T, F> {
        let place = take_place(&self.broadcasts);
        let began = Instant::now();
        async move {
            let mut stall = place.await;
            let result = match *stall {
                Some(stall) if stall.at > began => stall.limit_since(began, send).await,
                _ => send.await,
            };
            *stall = match result {
                Err(Error::Timeout { what, after }) => Some(Stall { at: Instant::now(), what, limit: after }),
                _ => None,
            };
            result
        }
    }

    /// Sets a value, or without a content deletes it, after all earlier writes. `limit` includes the wait for those.
    ///
    /// The wait for `stores` holds up no later write, since keepers may be away for long.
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
            topic.write_in_turn(&key, content, options, turn).await
        }
    }

    /// Flushes the topic's log once all earlier broadcasts have completed. Later ones do not wait for the disk.
    pub fn flush(&self, topic: Topic) -> impl Future<Output = dtt_core::Result<()>> + use<> {
        let sent = take_place(&self.broadcasts);
        async move {
            drop(sent.await);
            topic.flush().await
        }
    }

    /// Backs up the topic's log once all earlier broadcasts have completed. Later ones do not wait for the copy.
    pub fn backup(&self, topic: Topic, path: PathBuf) -> impl Future<Output = dtt_core::Result<()>> + use<> {
        let sent = take_place(&self.broadcasts);
        async move {
            drop(sent.await);
            topic.backup(path).await
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        runtime,
        support_test::{alone, inside},
    };

    #[tokio::test(start_paused = true)]
    async fn the_timeouts_of_queued_broadcasts_do_not_add_up() {
        let order = SendOrder { broadcasts: Arc::default(), writes: Arc::default() };
        let limit = Duration::from_secs(5);
        let stalls = || async move {
            tokio::time::sleep(limit).await;
            Err::<(), _>(Error::Timeout { what: "broadcast", after: limit })
        };
        let began = Instant::now();
        let sends: Vec<_> = (0..10).map(|_| order.enqueue(stalls())).collect();
        for send in sends {
            assert!(matches!(send.await, Err(Error::Timeout { .. })));
        }
        assert_eq!(began.elapsed().as_secs(), 5);
    }

    #[test]
    fn sends_run_in_the_order_of_the_calls_and_a_dropped_one_blocks_nothing() {
        let _inside = inside();
        let (_node, topic) = alone();
        let sent = Arc::new(std::sync::Mutex::new(Vec::new()));
        let send = |number: u32| {
            let sent = sent.clone();
            SendOrder::of(&topic).enqueue(async move {
                tokio::task::yield_now().await;
                sent.lock().unpoisoned().push(number);
                Ok(())
            })
        };
        let sends: Vec<_> = (0..300).map(|number| (number, send(number))).collect();
        let kept = sends.into_iter().rev().filter(|(number, _)| number % 3 != 0);
        let tasks: Vec<_> = kept.map(|(_, send)| runtime::call(send).unwrap()).collect();
        for task in tasks {
            runtime::wait(task).unwrap().unwrap().unwrap();
        }
        assert_eq!(*sent.lock().unpoisoned(), (0..300).filter(|number| number % 3 != 0).collect::<Vec<_>>());
    }
}
