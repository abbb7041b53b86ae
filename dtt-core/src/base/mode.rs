//! Whether a node is suspended. Periodic tasks wait here, so that a suspended node sets no timer.

use tokio::sync::watch;

use crate::base::time::{Instant, sleep_until};

/// Shared by all parts of a node. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Suspension(watch::Sender<bool>);

impl Suspension {
    pub(crate) fn is_on(&self) -> bool {
        *self.0.borrow()
    }

    pub(crate) fn set(&self, is_on: bool) {
        self.0.send_replace(is_on);
    }

    /// Told whenever the node is suspended or resumed.
    pub(crate) fn changes(&self) -> watch::Receiver<bool> {
        self.0.subscribe()
    }

    /// Returns at once unless the node is suspended.
    pub(crate) async fn over(&self) {
        if self.is_on() {
            // The box keeps the wait off the stack of whoever publishes.
            let _ = Box::pin(self.changes().wait_for(|is_on| !is_on)).await;
        }
    }

    /// Sleeps until this time, and on until the node is not suspended.
    pub(crate) async fn sleep_until(&self, at: Instant) {
        sleep_until(at).await;
        self.over().await;
    }
}
