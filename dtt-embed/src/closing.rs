//! The one limit for closing, in every language.
//!
//! **Closing returns within two seconds, whatever the network, a rotation or a listener does.** For a node and its
//! topics, the node's option `close_timeout` sets the limit, and two seconds are its default. What takes longer goes
//! on in the background. In C, `DTT_TIMEOUT` tells that a topic or a callback was not done. The other languages just
//! return.
//!
//! In every language, closing fails if the disk has refused the rest of a log by then.

use std::{
    sync::{Arc, Mutex, mpsc},
    time::Duration,
};

use dtt_core::{Node, Topic, sync::Unpoisoned};
use tokio::time::timeout;

use crate::{error::Result, runtime};

/// How long closing waits. It is a little less than the promised two seconds, so that the whole call takes no longer.
pub const LIMIT: Duration = Duration::from_millis(1900);

/// How long closing a node waits: a little less than its `close_timeout`.
pub fn limit_of(node: &Node) -> Duration {
    node.close_timeout().mul_f64(0.95)
}

/// How long closing a topic waits: as long as closing its node.
pub fn limit_of_topic(topic: &Topic) -> Duration {
    topic.close_timeout().mul_f64(0.95)
}

/// Closes, and notes a failed write of a log. A caller that stops waiting for slow peers still finds it in its clone.
#[derive(Debug, Clone, Default)]
pub struct Closer(Arc<Mutex<Option<dtt_core::Error>>>);

impl Closer {
    /// Closes a topic, without a limit. Only the first close of a topic notes a failure.
    pub async fn topic(self, topic: Topic) {
        let is_open = topic.state().is_some();
        let flush = async { if is_open { topic.flush().await } else { Ok(()) } };
        tokio::join!(self.note(flush), topic.close());
    }

    /// Closes a node, without a limit.
    pub async fn node(self, node: Node) {
        // The flush is polled first, so it finds the topics open.
        tokio::join!(self.note(node.flush()), node.close());
    }

    /// The failure, if there has been one.
    pub fn result(&self) -> dtt_core::Result<()> {
        self.0.lock().unpoisoned().take().map_or(Ok(()), Err)
    }

    async fn note(&self, flush: impl Future<Output = dtt_core::Result<()>>) {
        if let Err(error @ dtt_core::Error::System(_)) = flush.await {
            *self.0.lock().unpoisoned() = Some(error);
        }
    }
}

/// Closes a topic. Returns false if that takes longer than the limit. Closing begins with the first poll.
pub async fn close_topic(topic: Topic) -> dtt_core::Result<bool> {
    let closer = Closer::default();
    let closed = timeout(limit_of_topic(&topic), Box::pin(closer.clone().topic(topic))).await;
    closer.result().map(|()| closed.is_ok())
}

/// Deletes a topic's log and closes the topic. From the first poll on, both happen even if the caller stops waiting.
pub async fn delete_log(topic: Topic) -> dtt_core::Result<()> {
    let deleting = tokio::spawn(async move { topic.delete_log().await });
    deleting.await.unwrap_or_else(|failure| Err(dtt_core::Error::System(format!("deleting the log: {failure}"))))
}

/// Closes a node. Returns false if that takes longer than the limit. Closing begins with the first poll.
pub async fn close_node(node: Node) -> dtt_core::Result<bool> {
    let closer = Closer::default();
    let closed = timeout(limit_of(&node), Box::pin(closer.clone().node(node))).await;
    closer.result().map(|()| closed.is_ok())
}

/// Starts a future in the background, where it runs to its end. The returned future waits for it, but no longer than
/// `limit`. After that, it gives `None`.
pub fn within<T: Send + 'static>(
    limit: Duration,
    future: impl Future<Output = T> + Send + 'static,
) -> Result<impl Future<Output = Option<T>> + Send> {
    let task = runtime::handle()?.spawn(future);
    Ok(async move { timeout(limit, task).await.ok()?.ok() })
}

/// [`within`] for threads. The caller's thread counts the time itself, so a runtime without a free thread cannot make
/// it wait longer. The future is made on the runtime's threads, as in [`runtime::run`].
pub fn wait<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    limit: Duration,
    make: impl FnOnce() -> F + Send + 'static,
) -> Result<Option<T>> {
    let (tell, told) = mpsc::sync_channel(1);
    runtime::handle()?.spawn(async move {
        // A caller that has stopped waiting needs no answer.
        let _ = tell.send(Box::pin(make()).await);
    });
    Ok(told.recv_timeout(limit).ok())
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use dtt_core::{NodeConfig, Testnet, sync::Unpoisoned};
    use tokio::sync::oneshot;

    use super::*;

    const SHORT: Duration = Duration::from_millis(20);

    #[test]
    fn what_does_not_end_in_time_goes_on_in_the_background() {
        let done = Arc::new(Mutex::new(Vec::new()));
        let slow = |number: u8| {
            let (done, (go, gone), (tell, told)) = (done.clone(), oneshot::channel::<()>(), mpsc::channel());
            let future = async move {
                let _ = gone.await;
                done.lock().unpoisoned().push(number);
                let _ = tell.send(());
            };
            (future, go, told)
        };
        let ((first, go_first, first_is_done), (second, go_second, second_is_done)) = (slow(1), slow(2));
        assert_eq!(wait(SHORT, || first), Ok(None));
        assert_eq!(runtime::wait(async { within(SHORT, second).unwrap().await }).unwrap(), None);
        assert!(done.lock().unpoisoned().is_empty());
        go_first.send(()).unwrap();
        first_is_done.recv().unwrap();
        go_second.send(()).unwrap();
        second_is_done.recv().unwrap();
        assert_eq!(*done.lock().unpoisoned(), [1, 2]);
        let long = Duration::from_secs(60);
        assert_eq!(wait(long, || async { 3 }), Ok(Some(3)));
        assert_eq!(runtime::wait(async { within(long, async { 4 }).unwrap().await }).unwrap(), Some(4));
    }

    #[test]
    fn a_node_has_the_same_limit_unless_it_is_configured() {
        let limit = |config: NodeConfig| {
            let node = runtime::wait(Node::spawn(config)).unwrap().unwrap();
            let limit = limit_of(&node);
            assert!(runtime::wait(close_node(node)).unwrap().unwrap());
            limit
        };
        let config = || Testnet::node_config_for(&["127.0.0.1:1".to_owned()]);
        assert_eq!(limit(config().build()), LIMIT);
        let configured = config().close_timeout(Duration::from_secs(20)).build();
        assert_eq!(limit(configured), Duration::from_secs(19));
    }
}
