//! Runs one topic's part of a `sync`, and collects the facts from which `topic/sync.rs` derives the report.

use std::sync::Arc;

use futures_util::future::join;

use super::Topic;
use crate::{
    base::{
        error::{Error, Result},
        sync_report::{SyncOutcome, SyncReport},
        time::timeout,
    },
    delivery::{Stamp, UnansweredMessages},
    store::Log,
    topic::{
        closer::CloseNotice,
        features::Features,
        sync::{self, SyncEnd, SyncFacts},
        timers::HANDOVER_TIMEOUT,
    },
};

impl Topic {
    /// Syncs this topic alone.
    pub(crate) async fn sync(&self) -> SyncReport {
        let mut sync = self.begin_sync();
        sync.run().await;
        sync.accept_loss();
        TopicSync::report(&[sync], SyncEnd::AllTopicsDone)
    }

    /// Whether a call of `sync` has reported that the topic has closed by itself.
    pub(crate) fn is_close_reported(&self) -> bool {
        self.inner.closer.notice() == CloseNotice::Reported
    }

    /// Whether the program has closed or left the topic, and the topic has stopped.
    pub(crate) fn is_given_up(&self) -> bool {
        self.state().is_none() && self.inner.closer.notice() == CloseNotice::Requested
    }

    /// Whether the topic runs, and the program has not begun to close it.
    pub(crate) fn stays_open(&self) -> bool {
        self.state().is_some() && self.inner.closer.notice() != CloseNotice::Requested
    }

    /// Whether a call of `close` has begun that may wait long for an acknowledgment, and that reports the result itself.
    pub(crate) fn is_closing_without_log(&self) -> bool {
        self.inner.closer.notice() == CloseNotice::Requested && self.own_log().is_none()
    }

    pub(crate) fn begin_sync(&self) -> TopicSync {
        let since = self.inner.outbound.features().map_or(0, |features| features.delivery.replica().stamp());
        TopicSync {
            topic: self.clone(),
            since,
            lost: UnansweredMessages::new(),
            flush_error: None,
            file_error: None,
            facts: SyncFacts { has_closed: self.state().is_none(), ..SyncFacts::default() },
        }
    }

    /// Waits until other members have this node's messages and writes, before the node leaves a managed topic.
    pub(super) async fn hand_over_before_leaving(&self, features: &Features) -> Result<()> {
        let mut sync = self.begin_sync();
        let is_complete = timeout(HANDOVER_TIMEOUT, sync.run()).await.is_ok() && sync.is_complete();
        // A catch-up that is slow or partial costs the other members nothing.
        if is_complete || features.has_receipts_for_all() {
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
    lost: UnansweredMessages,
    flush_error: Option<Error>,
    /// Set if the lost messages include a file that a keeper is too small for.
    file_error: Option<Error>,
    facts: SyncFacts,
}

impl TopicSync {
    pub(crate) async fn run(&mut self) {
        let exchange = async {
            let _call = self.topic.inner.parts.discovery.begin_call();
            self.topic.joined().await.ok()?;
            Some(Box::pin(self.exchange()).await)
        };
        let answer = self.topic.inner.parts.token.run_until_cancelled(exchange).await.flatten();
        let Some((messages, facts, flush_error)) = answer else {
            self.facts.has_closed = true;
            return;
        };

        self.facts = facts;
        self.flush_error = flush_error;
        if facts.has_stranded_message {
            self.file_error = self.topic.file_error(&messages);
            self.lost = messages;
        } else if self.is_complete() {
            self.note_answered(&messages);
        }
        self.facts.has_lost_unconfirmed = self.topic.own_log().is_some_and(|log| log.has_lost_unconfirmed());
    }

    /// Exchanges all that is pending with other members. Also returns the messages that the call answers for, and why the log has failed.
    async fn exchange(&self) -> (UnansweredMessages, SyncFacts, Option<Error>) {
        let Some(features) = self.topic.inner.outbound.features() else {
            self.topic.barrier().await;
            return Default::default();
        };
        let delivery = &features.delivery;

        // The replica's part begins after the barrier. It would take a keeper that fails meanwhile for one that was gone before the call.
        let before_barrier = delivery.replica().stamp();
        self.topic.barrier().await;
        let has_failed_early = delivery.replica().has_lost_keeper(before_barrier);
        let after_barrier = delivery.replica().stamp();

        let ((messages, of_messages), values) = join(delivery.sync(), features.values.sync()).await;
        let flush_error = match &delivery.log {
            Some(log) => log.flush().await.err(),
            None => None,
        };

        let answers = [of_messages, values.catch_up];
        let has_lost_keeper_early = has_failed_early && !has_keeper_answered(features, after_barrier);
        let facts = SyncFacts {
            has_lost_keeper: has_lost_keeper_early || answers.contains(&SyncOutcome::KeeperLost),
            is_table_full: values.is_table_full,
            has_stranded_value: values.has_stranded_write,
            has_closed: answers.contains(&SyncOutcome::TopicClosed),
            has_failed_flush: flush_error.is_some(),
            has_stranded_message: of_messages == SyncOutcome::MessagesLost,
            ..SyncFacts::default()
        };
        (messages, facts, flush_error)
    }

    fn is_complete(&self) -> bool {
        sync::report(SyncEnd::AllTopicsDone, &[self.facts]).is_complete()
    }

    /// The report of a call on these topics. A keeper may also have answered on a topic whose part has not ended.
    pub(crate) fn report(topics: &[Self], end: SyncEnd) -> SyncReport {
        let mut facts = Vec::new();
        for sync in topics {
            // The call's result has no text.
            if end == SyncEnd::TimedOut
                && let Some(why) = sync.topic.absent_keepers()
            {
                tracing::warn!(target: "dtt::topic", "sync has timed out: {why}");
            }
            let features = sync.topic.inner.outbound.features();
            let has_keeper_answered = features.is_some_and(|features| has_keeper_answered(features, sync.since));
            facts.push(SyncFacts { has_keeper_answered, ..sync.facts });
        }
        sync::report(end, &facts)
    }

    /// The error that `sync` gives for the outcome of a call on these topics.
    pub(crate) fn error(topics: &[Self], outcome: SyncOutcome) -> Option<Error> {
        let flush_error = topics.iter().find_map(|sync| sync.flush_error.clone());
        let file_error = topics.iter().find_map(|sync| sync.file_error.clone());
        sync::error(outcome, flush_error, file_error)
    }

    /// No later call reports the loss. So nothing may be awaited between this and telling the program.
    fn accept_loss(&self) {
        self.note_answered(&self.lost);
        if let Some(log) = self.damaged_log() {
            log.set_lost_unconfirmed(false);
        }
    }

    fn damaged_log(&self) -> Option<&Arc<Log>> {
        self.topic.own_log().filter(|_| self.facts.has_lost_unconfirmed)
    }

    /// Records that the program gets this outcome next. If the caller stops waiting, the next call reports it.
    pub(crate) async fn accept(topics: &[Self], outcome: SyncOutcome) {
        if outcome == SyncOutcome::TopicClosed {
            for sync in topics.iter().filter(|sync| sync.facts.has_closed) {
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
        let log = self.topic.own_log().filter(|_| !self.lost.is_empty() || self.facts.has_lost_unconfirmed).cloned();
        async move {
            if let Some(log) = log {
                log.with_file(std::future::ready(())).await;
            }
        }
    }

    fn note_answered(&self, messages: &UnansweredMessages) {
        if let Some(features) = self.topic.inner.outbound.features() {
            features.delivery.update(|replica| replica.note_answered(messages));
        }
    }
}

/// See [`SyncReport::keeper_answered`].
fn has_keeper_answered(features: &Features, since: Stamp) -> bool {
    let values = features.values.are_writes_stored();
    let replica = features.delivery.replica();

    // A leaf without a log asks no keeper, so only its receipts show that there is one.
    let receipts = [replica.is_newest_stored(), values];
    let is_all_stored = receipts.contains(&Some(true)) && !receipts.contains(&Some(false));
    let has_only_receipts = !replica.syncs_by_catch_up() && is_all_stored;
    replica.has_keeper_answered(since) || has_only_receipts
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
