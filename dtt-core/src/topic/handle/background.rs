//! What a topic does when its node is suspended, or syncs.

use std::sync::Arc;

use super::Topic;
use crate::store::Log;

impl Topic {
    /// Waits while the node is suspended and the topic is open.
    pub(crate) async fn resumed(&self) {
        let suspension = self.inner.context.addresses.as_ref().map(|addresses| addresses.endpoint().suspension());
        if let Some(suspension) = suspension.filter(|suspension| suspension.is_on()) {
            Box::pin(self.inner.token.run_until_cancelled(suspension.over())).await;
        }
    }

    fn own_log(&self) -> Option<&Arc<Log>> {
        self.inner.outbox.as_ref()?.log.as_ref()
    }

    /// Writes the log and unlocks its file, or opens the file again.
    pub(crate) async fn set_log_suspended(&self, is_suspended: bool) {
        if let Some(log) = self.own_log() {
            log.set_suspended(is_suspended).await;
        }
    }

    /// Whether the topic's task has paused and knows that all neighbors are gone, or has ended.
    pub(crate) fn is_at_rest(&self) -> bool {
        self.state().is_none() || self.inner.hub.has_driver_paused() && !self.inner.hub.has_neighbors()
    }

    /// Waits until the topic has what its neighbors have, and they have what it has published, or until it closes. Returns false if
    /// the log cannot be written.
    pub(crate) async fn sync(&self) -> bool {
        let sync = async {
            self.joined().await.ok()?;
            self.inner.outbox.as_ref()?.sync().await;
            Some(self.own_log()?.flush().await.is_ok())
        };
        self.inner.token.run_until_cancelled(sync).await.flatten().unwrap_or(true)
    }
}
