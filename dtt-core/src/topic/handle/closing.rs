//! How a topic closes.

use std::time::Duration;

use super::Topic;
use crate::base::closing::Closing;

impl Topic {
    /// Closes the topic: its neighbors are told, every event queue ends after everything in it has been read, and
    /// further calls fail with `CLOSED`.
    ///
    /// If this node has just sent payloads that others fetch, closing first waits until they have them, for most of the node's
    /// `close_timeout`. A receiver that lacks the rest is told within seconds.
    ///
    /// Meanwhile the topic takes no new requests. Open ones have half of `close_timeout` to be answered.
    ///
    /// The call returns within `close_timeout`, unless a log is open.
    /// It writes the rest of the log and closes it, however long the disk takes, and does not say whether that worked.
    /// [`Topic::flush`] does, before or after it.
    ///
    /// All handles of the topic are closed with it. Closing twice is fine. If the caller stops waiting, the topic closes at once.
    pub async fn close(&self) {
        self.begin_close().wait().await;
    }

    /// Not for programs: begins [`Topic::close`] before it returns, on any thread. The result waits for it, and tells how it went.
    #[doc(hidden)]
    pub fn begin_close(&self) -> Closing {
        Closing::new(self.inner.closer.begin(), self.close_timeout(), self.inner.runtime.clone())
    }

    /// Whether somebody has begun to close the topic.
    pub(crate) fn is_closing(&self) -> bool {
        self.inner.closer.has_begun()
    }

    /// How long closing the topic may wait for peers: what its node was configured with.
    pub fn close_timeout(&self) -> Duration {
        self.inner.close_timeout
    }
}
