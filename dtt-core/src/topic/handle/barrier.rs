//! How `sync`, `flush` and `backup` cover the broadcasts and writes that were begun before them.

use super::Topic;
use crate::{base::sync_report::SyncOutcome, delivery::Outbox};

impl Topic {
    /// Waits until each broadcast and write that has been begun by now has taken effect on this node, has failed or was canceled.
    pub(super) async fn wait_for_begun_calls(&self) {
        self.inner.parts.token.run_until_cancelled(self.inner.send_order.barrier()).await;
    }

    pub(super) async fn sync_with_begun_calls(&self) -> (Outbox, SyncOutcome) {
        let outbound = &self.inner.outbound;
        let Some(features) = outbound.features() else {
            self.inner.send_order.barrier().await;
            return outbound.sync().await;
        };

        let since = features.delivery.replica().stamp();
        self.inner.send_order.barrier().await;
        // The replica would take such a keeper for one that was gone before the call.
        let has_lost_keeper = features.delivery.replica().has_lost_keeper(since);

        let after_barrier = features.delivery.replica().stamp();
        let (outbox, mut outcome) = outbound.sync().await;
        if has_lost_keeper && !features.has_keeper_answered(after_barrier) {
            outcome = outcome.and(SyncOutcome::KeeperLost);
        }
        (outbox, outcome)
    }
}
