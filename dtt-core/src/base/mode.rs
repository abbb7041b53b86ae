//! A node's mode: active, paused or suspended. Only the node sets it. Periodic tasks wait here, so a suspended node sets no timer.

use tokio::sync::watch;

use crate::base::time::{Instant, sleep_until};

/// Shared by all parts of a node. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct NodeMode {
    /// Also set while the node is suspended.
    paused: watch::Sender<bool>,
    suspended: watch::Sender<bool>,
}

impl NodeMode {
    pub(crate) fn is_paused(&self) -> bool {
        *self.paused.borrow()
    }

    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.paused.send_replace(is_paused);
    }

    /// Wakes the watchers of [`NodeMode::watch_paused`], which then check the network.
    pub(crate) fn network_changed(&self) {
        self.paused.send_modify(|_| ());
    }

    /// Notified when the node is paused or resumed, and when the network may have changed.
    pub(crate) fn watch_paused(&self) -> watch::Receiver<bool> {
        self.paused.subscribe()
    }

    pub(crate) fn is_suspended(&self) -> bool {
        *self.suspended.borrow()
    }

    pub(crate) fn set_suspended(&self, is_suspended: bool) {
        self.suspended.send_replace(is_suspended);
    }

    /// Notified when the node is suspended or resumed.
    pub(crate) fn watch_suspended(&self) -> watch::Receiver<bool> {
        self.suspended.subscribe()
    }

    /// Returns at once unless the node is suspended.
    pub(crate) async fn resumed(&self) {
        if self.is_suspended() {
            // Boxed to keep the publisher's future small.
            let _ = Box::pin(self.watch_suspended().wait_for(|is_suspended| !is_suspended)).await;
        }
    }

    /// Sleeps until this time, and on until the node is not suspended.
    pub(crate) async fn sleep_until(&self, at: Instant) {
        sleep_until(at).await;
        self.resumed().await;
    }
}
