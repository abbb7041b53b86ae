//! The one limit for closing, in every language.
//!
//! **Closing returns within two seconds, whatever the network, a rotation or a listener does.** For a node and its
//! topics, the node's option `close_timeout` sets the limit, and two seconds are its default. What takes longer goes
//! on in the background. In C, `DTT_TIMEOUT` tells that a topic or a callback was not done. The other languages just
//! return.
//!
//! **Only a log is awaited without a limit,** since the program may move its file or exit next. In every language,
//! closing fails if the disk has refused the rest of a log.

use std::{
    sync::mpsc,
    time::{Duration, Instant},
};

use dtt_core::{Node, Topic};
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

/// The limit of a caller that counts the time itself, around [`close_topic`] or [`close_node`].
pub fn limit_unless(has_open_log: bool, limit: Duration) -> Duration {
    if has_open_log { Duration::MAX } else { limit }
}

/// When a caller that began to close at `began` stops waiting for callbacks. They end only after the log has closed, so they get
/// the limit anew if a slow disk may have used it up.
pub fn deadline(had_open_log: bool, began: Instant, limit: Duration) -> Instant {
    (if had_open_log && began.elapsed() >= limit { Instant::now() } else { began }) + limit
}

/// Other errors say that there is no log, or that it is closed.
fn refused_by_disk(flushed: dtt_core::Result<()>) -> dtt_core::Result<()> {
    flushed.or_else(|error| if matches!(error, dtt_core::Error::System(_)) { Err(error) } else { Ok(()) })
}

/// Closes a topic. Returns false if that goes on in the background. Closing begins with the first poll. A later call does not report a
/// failure again.
pub async fn close_topic(topic: Topic) -> dtt_core::Result<bool> {
    let is_open = topic.state().is_some();
    let flush = async { if is_open { topic.flush().await } else { Ok(()) } };
    let close = async {
        loop {
            let is_closed = timeout(limit_of_topic(&topic), Box::pin(topic.close())).await.is_ok();
            if !topic.has_open_log() {
                return is_closed;
            }
            // The topic's queues end after its log.
            topic.log_closed().await;
        }
    };
    let (flushed, is_closed) = tokio::join!(flush, close);
    refused_by_disk(flushed).map(|()| is_closed)
}

/// Deletes a topic's log and closes the topic. From the first poll on, both happen even if the caller stops waiting.
pub async fn delete_log(topic: Topic) -> dtt_core::Result<()> {
    let deleting = tokio::spawn(async move { topic.delete_log().await });
    deleting.await.unwrap_or_else(|failure| Err(dtt_core::Error::System(format!("deleting the log: {failure}"))))
}

/// Closes a node. Returns false if that goes on in the background. Closing begins with the first poll.
pub async fn close_node(node: Node) -> dtt_core::Result<bool> {
    let close = async {
        let is_closed = timeout(limit_of(&node), Box::pin(node.close())).await.is_ok();
        node.logs_closed().await;
        is_closed
    };
    let flush = async { if node.has_open_logs() { Box::pin(node.flush()).await } else { Ok(()) } };
    // The flush is polled first, so it finds the topics open.
    let (flushed, is_closed) = tokio::join!(flush, close);
    flushed.map(|()| is_closed)
}

/// Closes nodes at the end of the process, and waits for their logs. It waits for their peers no longer than `limit`.
pub fn close_at_exit(nodes: Vec<Node>, limit: Duration) -> Result<()> {
    let has_open_logs = nodes.iter().any(Node::has_open_logs);
    let close = move || async move {
        let closing: Vec<_> = nodes.iter().map(|node| tokio::spawn(timeout(limit, close_node(node.clone())))).collect();
        for (node, closing) in nodes.iter().zip(closing) {
            let _ = closing.await;
            node.logs_closed().await;
        }
    };
    wait(limit_unless(has_open_logs, limit), close).map(drop)
}

/// Starts a future in the background, where it runs to its end, and waits for it. After `limit`, it gives `None`. The caller's thread
/// counts the time itself, so a runtime without a free thread cannot make it wait longer. The future is made on the runtime's threads, as
/// in [`runtime::run`].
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
    use dtt_core::{NodeConfig, Testnet};
    use tokio::sync::oneshot;

    use super::*;

    const SHORT: Duration = Duration::from_millis(20);

    #[test]
    fn what_does_not_end_in_time_goes_on_in_the_background() {
        let ((go, gone), (tell, told)) = (oneshot::channel::<()>(), mpsc::channel());
        let slow = async move { tell.send(gone.await.is_ok()).unwrap() };
        assert_eq!(wait(SHORT, || slow), Ok(None));
        go.send(()).unwrap();
        assert_eq!(told.recv(), Ok(true));
        assert_eq!(wait(Duration::MAX, || async { 3 }), Ok(Some(3)));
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
