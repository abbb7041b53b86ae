//! How a topic closes.

use std::time::Duration;

use super::Topic;
use crate::events::Status;

impl Topic {
    /// Closes the topic: its neighbors are told, every event queue ends after everything in it has been read, and
    /// further calls fail with `CLOSED`.
    ///
    /// If this node has just sent payloads that others fetch, closing first waits until they have them, for most of the node's
    /// `close_timeout`. A receiver that lacks the rest is told within seconds.
    ///
    /// Meanwhile the topic takes no new requests. Open ones have half of `close_timeout` to be answered.
    ///
    /// It writes the rest of the log and closes it, however long the disk takes, and does not say whether that worked.
    /// [`Topic::flush`] does, before or after it.
    ///
    /// All handles of the topic are closed with it. Closing twice is fine. If the caller stops waiting, the topic closes at once.
    pub async fn close(&self) {
        let closes = self.inner.parts.token.clone().drop_guard();
        self.settle().await;
        drop(closes);
        self.closed().await;
    }

    /// Whether somebody has begun to close the topic.
    pub(crate) fn is_closing(&self) -> bool {
        self.inner.parts.token.is_cancelled() || self.inner.outbound.is_draining()
    }

    pub(crate) async fn closed(&self) {
        let mut status = self.inner.parts.subscribers.status();
        let _ = status.wait_for(|status| *status == Status::Closed).await;
    }

    /// Not for programs: whether closing has to wait for a disk.
    #[doc(hidden)]
    pub fn has_open_log(&self) -> bool {
        self.own_log().is_some_and(|log| !log.status().borrow().is_closed)
    }

    /// Not for programs: waits until the topic has no open log.
    #[doc(hidden)]
    pub async fn log_closed(&self) {
        if let Some(log) = self.own_log() {
            log.closed().await;
        }
    }

    /// How long closing the topic may wait for peers: what its node was configured with.
    pub fn close_timeout(&self) -> Duration {
        self.inner.close_timeout
    }

    /// Waits until others have the payloads and answers of this node, within its time for closing.
    pub(crate) async fn settle(&self) {
        self.inner.outbound.drain(self.close_timeout()).await;
    }
}
