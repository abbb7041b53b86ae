//! Keeps concurrent broadcasts in the order in which the program started them.

use std::{
    path::PathBuf,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use dtt_core::Topic;
use tokio::{sync::Mutex, task::unconstrained};

/// The queue of a topic handle's broadcasts. Without it, broadcasts that have to wait become tasks, which run in any order.
#[derive(Debug, Default)]
pub struct SendOrder(Arc<Mutex<()>>);

impl SendOrder {
    /// Takes the next place in the queue now. The returned future runs `send` once all earlier ones have completed or were dropped.
    pub fn enqueue<F: Future>(&self, send: F) -> impl Future<Output = F::Output> + use<F> {
        // The mutex is fair, and its first poll takes the place.
        let mut lock = Box::pin(unconstrained(self.0.clone().lock_owned()));
        let first = lock.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        async move {
            let _turn = match first {
                Poll::Ready(turn) => turn,
                Poll::Pending => lock.await,
            };
            send.await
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
