//! Suspending and syncing a topic.

use std::sync::Arc;

use super::Topic;
use crate::{
    base::{
        error::{Error, Result},
        time::timeout,
    },
    delivery::Outbox,
    store::Log,
    topic::{features::Features, timers::HANDOVER_TIMEOUT},
};

impl Topic {
    /// Waits while the node is suspended. Fails if the topic closes meanwhile, since the call must not go on to the suspended log.
    pub(crate) async fn resumed(&self) -> Result<()> {
        let mode = &self.context().mode;
        if mode.is_suspended() {
            Box::pin(self.inner.parts.token.run_until_cancelled(mode.resumed()))
                .await
                .ok_or(Error::Closed("the topic"))?;
        }
        Ok(())
    }

    pub(super) fn own_log(&self) -> Option<&Arc<Log>> {
        self.inner.outbound.features()?.delivery.log.as_ref()
    }

    /// Writes the log and unlocks its file, or opens the file again.
    pub(crate) async fn set_log_suspended(&self, is_suspended: bool) {
        let access = self.own_access().filter(|_| !is_suspended).map(|access| &access.state);
        access.inspect(|state| state.mark_stale());
        if let Some(log) = self.own_log() {
            log.set_suspended(is_suspended).await;
        }
        if let Some(state) = access {
            state.refresh().await;
        }
        if let Some(features) = self.inner.outbound.features() {
            features.values.follow_log();
        }
    }

    /// Whether the topic's task has paused and knows that all neighbors are gone, or has ended.
    pub(crate) fn is_at_rest(&self) -> bool {
        self.has_ended() || self.inner.parts.membership.is_paused() && !self.inner.parts.membership.has_neighbors()
    }

    /// Syncs this topic alone.
    pub(crate) async fn sync(&self) -> bool {
        self.prepare_sync().await.accept()
    }

    /// One topic's part of [`crate::Node::sync`]. A topic that closes meanwhile succeeds only if members have all that it has published.
    pub(crate) async fn prepare_sync(&self) -> SyncAnswer {
        let sync = async {
            self.joined().await.ok()?;
            Some(self.inner.outbound.sync().await)
        };
        let answer = self.inner.parts.token.run_until_cancelled(sync).await.flatten();
        let after_close = || (Outbox::new(), self.inner.outbound.features().is_none_or(Features::has_receipts_for_all));
        let (outbox, is_complete) = answer.unwrap_or_else(after_close);
        SyncAnswer { topic: self.clone(), outbox, is_complete }
    }

    /// Waits until other members have this node's messages and writes, before the node leaves a managed topic.
    pub(super) async fn hand_over_before_leaving(&self, features: &Features) -> Result<()> {
        let answer = timeout(HANDOVER_TIMEOUT, self.prepare_sync()).await.ok();
        // A catch-up that is slow or partial costs the other members nothing.
        let has_receipts = features.has_receipts_for_all();
        if answer.is_some_and(SyncAnswer::accept) || has_receipts {
            return Ok(());
        }
        Err(Error::Timeout { what: "handing over this node's messages and values", after: HANDOVER_TIMEOUT })
    }
}

/// A topic's answer to `sync`. If the call is given up before the program has got the answer, the next call answers for the same messages.
pub(crate) struct SyncAnswer {
    topic: Topic,
    outbox: Outbox,
    is_complete: bool,
}

impl SyncAnswer {
    pub(crate) fn accept(self) -> bool {
        if let Some(features) = self.topic.inner.outbound.features() {
            features.delivery.update(|replica| replica.note_answered(&self.outbox));
        }
        self.is_complete
    }
}
