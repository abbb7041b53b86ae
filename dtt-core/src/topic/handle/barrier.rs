//! How `flush` and `backup` cover the broadcasts and writes that were begun before them.

use super::Topic;

impl Topic {
    /// Waits until each broadcast and write that has been begun by now has taken effect on this node, has failed or was canceled.
    pub(super) async fn wait_for_begun_calls(&self) {
        self.inner.parts.token.run_until_cancelled(self.barrier()).await;
    }

    /// The same, even if the topic closes.
    pub(super) async fn barrier(&self) {
        self.inner.send_order.barrier().await;
        // A call that shares its signature leaves the order before its message is published.
        if let Some(features) = self.inner.outbound.features() {
            features.publisher.end_joint_calls();
        }
    }
}
