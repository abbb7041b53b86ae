//! How a topic closes.

use std::time::Duration;

use super::Topic;
use crate::base::{closing::Closing, error::Result};

impl Topic {
    /// Closes the topic: its neighbors are told, every event queue ends after everything in it has been read, and
    /// further calls fail with `CLOSED`.
    ///
    /// Without a log, the call first waits until another member has acknowledged the newest message and write. That wait ends 30 s
    /// after the [`Topic::broadcast`] or [`Topic::set`], or later while bytes move. A paused or suspended node is active meanwhile. If
    /// the program has given the node a `close_timeout`, the wait stays within that timeout. `delivery.confirm_on_close=false` turns the
    /// wait and its error off.
    ///
    /// The rest takes at most `close_timeout`. In that time, the neighbors fetch the last payloads, and the topic takes no new requests.
    /// Open requests have half of the time to be answered. A log is written and closed, however long the disk takes.
    ///
    /// All handles of the topic are closed with it. Closing twice is fine, and repeats no error. If the caller stops waiting, the topic
    /// closes at once.
    ///
    /// # Errors
    ///
    /// The topic is closed in either case.
    ///
    /// - `Timeout` ([`Error::Unacknowledged`](crate::Error::Unacknowledged)): the newest message or write may be lost.
    /// - `System`: the disk has refused the rest of the log.
    pub async fn close(&self) -> Result<()> {
        self.begin_close().wait().await.result()
    }

    /// Not for programs: closing the topic does not wait for an acknowledgment, or not any longer. It is for an exception or a signal.
    #[doc(hidden)]
    pub fn end_close_wait(&self) {
        self.inner.closer.end_wait();
    }

    /// Not for programs: whether closing now would have to wait for an acknowledgment. It is for a destructor, which waits only then.
    #[doc(hidden)]
    pub fn lacks_acknowledgment(&self) -> bool {
        self.inner.outbound.features().is_some_and(|features| features.unacknowledged().is_some())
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
