//! How a topic closes.

use std::time::Duration;

use super::Topic;
use crate::{base::time::timeout, events::Status};

/// The part of the time for closing in which others may still fetch payloads. The rest is for the farewell.
const SETTLES: f64 = 0.75;
/// The part in which handlers may still answer. It is less, since the bindings then wait for those that closing cancels.
const DRAINS: f64 = 0.5;

impl Topic {
    /// Closes the topic: its neighbors are told, every event queue ends after everything in it has been read, and
    /// further calls fail with `CLOSED`.
    ///
    /// If this node has just sent payloads that others fetch, closing first waits until they have them, for most of the node's
    /// `close_timeout`. A receiver that lacks the rest is told within seconds.
    ///
    /// Meanwhile the topic takes no new requests. Open ones have half of `close_timeout` to be answered.
    ///
    /// It writes the rest of the log, and does not say whether that worked. [`Topic::flush`] does, before or after it.
    ///
    /// All handles of the topic are closed with it. Closing twice is fine. If the caller stops waiting, the topic closes at once.
    pub async fn close(&self) {
        let closes = self.inner.token.clone().drop_guard();
        self.settle().await;
        drop(closes);
        self.closed().await;
    }

    /// Whether somebody has begun to close the topic.
    pub(crate) fn is_closing(&self) -> bool {
        self.inner.token.is_cancelled()
            || self.inner.outbox.as_ref().is_some_and(|outbox| outbox.requests.is_draining())
    }

    pub(crate) async fn closed(&self) {
        let mut status = self.inner.hub.status();
        let _ = status.wait_for(|status| *status == Status::Closed).await;
    }

    /// How long closing the topic may take: what its node was configured with.
    pub fn close_timeout(&self) -> Duration {
        self.inner.context.close_timeout
    }

    /// Waits until others have the payloads and answers of this node, within its time for closing.
    pub(crate) async fn settle(&self) {
        if let Some(outbox) = &self.inner.outbox {
            let settled = outbox.payloads.settled(|| self.inner.hub.neighbor_ids());
            let [settles, drains] = [SETTLES, DRAINS].map(|part| self.close_timeout().mul_f64(part));
            let _ = tokio::join!(timeout(settles, settled), timeout(drains, outbox.requests.drain()));
        }
    }
}
