//! Suspending and syncing a topic.

use std::sync::Arc;

use super::Topic;
use crate::{
    base::{
        error::{Error, Result},
        sync_report::{SyncOutcome, SyncReport},
        time::timeout,
    },
    delivery::{Outbox, Stamp},
    store::Log,
    topic::{closer::CloseNotice, features::Features, timers::HANDOVER_TIMEOUT},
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
    pub(crate) async fn sync(&self) -> SyncReport {
        let mut sync = self.begin_sync();
        let outcome = sync.run().await;
        sync.accept_loss();
        SyncReport { outcome, keeper_answered: sync.has_keeper_answered() }
    }

    /// Whether a call of `sync` has reported that the topic has closed by itself.
    pub(crate) fn is_close_reported(&self) -> bool {
        self.inner.closer.notice() == CloseNotice::Reported
    }

    /// Whether the program has closed or left the topic, and the topic has stopped.
    pub(crate) fn is_given_up(&self) -> bool {
        self.state().is_none() && self.inner.closer.notice() == CloseNotice::Requested
    }

    pub(crate) fn begin_sync(&self) -> TopicSync {
        let since = self.inner.outbound.features().map_or(0, |features| features.delivery.replica().stamp());
        TopicSync {
            topic: self.clone(),
            since,
            lost: Outbox::new(),
            reports_damage: false,
            has_closed: self.state().is_none(),
        }
    }

    /// Waits until other members have this node's messages and writes, before the node leaves a managed topic.
    pub(super) async fn hand_over_before_leaving(&self, features: &Features) -> Result<()> {
        let mut sync = self.begin_sync();
        let outcome = timeout(HANDOVER_TIMEOUT, sync.run()).await.ok();
        // A catch-up that is slow or partial costs the other members nothing.
        if outcome == Some(SyncOutcome::Complete) || features.has_receipts_for_all() {
            return Ok(());
        }
        sync.accept_loss();
        Err(Error::Timeout { what: "handing over this node's messages and values", after: HANDOVER_TIMEOUT })
    }
}

/// One topic's part of [`crate::Node::sync_report`].
pub(crate) struct TopicSync {
    topic: Topic,
    since: Stamp,
    /// The call's messages, if some of them are lost.
    lost: Outbox,
    /// Whether the call reports that damage to the log has taken something unconfirmed.
    reports_damage: bool,
    /// Whether the topic has closed before its part was done.
    pub(crate) has_closed: bool,
}

impl TopicSync {
    pub(crate) async fn run(&mut self) -> SyncOutcome {
        let sync = async {
            self.topic.joined().await.ok()?;
            Some(self.topic.sync_with_begun_calls().await)
        };
        let answer = self.topic.inner.parts.token.run_until_cancelled(sync).await.flatten();
        let Some((outbox, outcome)) = answer else {
            self.has_closed = true;
            return SyncOutcome::TopicClosed;
        };
        match outcome {
            SyncOutcome::Complete => self.note_answered(&outbox),
            SyncOutcome::MessagesLost => self.lost = outbox,
            SyncOutcome::TopicClosed => self.has_closed = true,
            _ => {}
        }

        self.reports_damage = self.topic.own_log().is_some_and(|log| log.has_lost_unconfirmed());
        if self.reports_damage { outcome.and(SyncOutcome::MessagesLost) } else { outcome }
    }

    /// No later call reports the loss. So nothing may be awaited between this and telling the program.
    fn accept_loss(&self) {
        self.note_answered(&self.lost);
        if let Some(log) = self.damaged_log() {
            log.set_lost_unconfirmed(false);
        }
    }

    fn damaged_log(&self) -> Option<&Arc<Log>> {
        self.topic.own_log().filter(|_| self.reports_damage)
    }

    /// Records that the program gets this outcome next. If the caller stops waiting, the next call reports it.
    pub(crate) async fn accept(topics: &[Self], outcome: SyncOutcome) {
        if outcome == SyncOutcome::TopicClosed {
            for sync in topics.iter().filter(|sync| sync.has_closed) {
                sync.topic.inner.closer.advance_notice(CloseNotice::Reported);
            }
        }
        if outcome != SyncOutcome::MessagesLost {
            return;
        }

        let mut unreported = UnreportedLosses(topics);
        for sync in topics {
            sync.accept_loss();
            sync.write_receipts().await;
        }
        unreported.0 = &[];
    }

    /// A suspended log would write them only when it resumes, which the process of a background job never does.
    fn write_receipts(&self) -> impl Future<Output = ()> + use<> {
        let log = self.topic.own_log().filter(|_| !self.lost.is_empty() || self.reports_damage).cloned();
        async move {
            if let Some(log) = log {
                log.with_file(std::future::ready(())).await;
            }
        }
    }

    pub(crate) fn has_keeper_answered(&self) -> bool {
        self.topic.inner.outbound.features().is_some_and(|features| features.has_keeper_answered(self.since))
    }

    fn note_answered(&self, outbox: &Outbox) {
        if let Some(features) = self.topic.inner.outbound.features() {
            features.delivery.update(|replica| replica.note_answered(outbox));
        }
    }
}

/// Makes the reports of these losses due again when it is dropped.
struct UnreportedLosses<'a>(&'a [TopicSync]);

impl Drop for UnreportedLosses<'_> {
    fn drop(&mut self) {
        for sync in self.0 {
            let Some(features) = sync.topic.inner.outbound.features() else { continue };
            features.delivery.update(|replica| replica.note_unanswered(&sync.lost));
            if let Some(log) = sync.damaged_log() {
                log.set_lost_unconfirmed(true);
            }
            sync.topic.inner.runtime.spawn(sync.write_receipts());
        }
    }
}
