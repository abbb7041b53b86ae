//! Suspending a topic.

use std::sync::Arc;

use super::Topic;
use crate::{
    base::error::{Error, Result},
    store::Log,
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

    /// The absolute path of the topic's log.
    pub(crate) fn log_path(&self) -> Option<&std::path::Path> {
        self.own_log().map(|log| log.path())
    }

    /// Lets the last broadcasts leave before a suspension.
    pub(crate) async fn hand_over_drafts(&self) {
        if let Some(features) = self.inner.outbound.features() {
            features.publisher.end_joint_calls();
            features.delivery.hand_over_drafts().await;
        }
    }

    /// Writes the log and unlocks its file, or opens the file again.
    pub(crate) async fn set_log_suspended(&self, is_suspended: bool) {
        if let Some(features) = self.inner.outbound.features().filter(|_| is_suspended) {
            features.named_readers.note_suspension();
        }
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
        let is_paused_alone =
            || self.inner.parts.membership.is_paused() && !self.inner.parts.membership.has_neighbors();
        self.has_ended() || is_paused_alone()
    }
}
