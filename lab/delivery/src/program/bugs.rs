//! Plants bugs in the answers and events that a program gets. Without a bug, each function passes on what the engine says.

use std::collections::BTreeMap;

use dtt_core::{Events, MessageId, Node, Result, SyncReport, Topic, Value};
use tokio::time::{sleep, timeout};

use super::{Program, TICK, WAIT};
use crate::{
    bugs::Bug,
    machine::lock,
    trace::{Outcome, Process, Seen, SyncResult},
};

impl Program {
    pub(super) async fn call_confirm(&self, topic: &Topic, id: MessageId, stores: usize) -> Outcome {
        let result = topic.confirm(id, stores, WAIT).await;
        if self.bug == Some(Bug::ConfirmCountsLostKeepers) && self.count_stores(id) >= stores.max(1) {
            return Outcome::Done;
        }
        Outcome::from(&result)
    }

    /// How many other living processes have read a message from their logs.
    fn count_stores(&self, message: MessageId) -> usize {
        let is_message = |seen: &Seen| matches!(seen, Seen::Message { id, .. } if *id == message);
        let processes = &lock(&self.trace).processes;
        let others = processes.iter().filter(|it| it.killed.is_none() && it.id != Some(message.author));
        others.filter(|it| it.cursor.iter().any(|(_, seen)| is_message(seen))).count()
    }

    pub(super) async fn call_sync(&self, node: &Node, topic: &Topic) -> bool {
        if self.bug == Some(Bug::SyncSkipsSearch) && lock(&self.trace).processes[self.process].joined.is_none() {
            return timeout(WAIT, topic.joined()).await.is_ok();
        }
        let count_losses = || lock(&self.trace).processes[self.process].neighbor_downs.len();
        let earlier_losses = count_losses();
        let began = self.start.elapsed();
        let report = node.sync_report(WAIT).await.expect("the node is open");
        if !self.is_killed() {
            let SyncReport { outcome, keeper_answered, .. } = report;
            let time = began..self.start.elapsed();
            lock(&self.trace).syncs.push(SyncResult { process: self.process, time, outcome, keeper_answered });
        }

        let is_done = report.is_complete();
        if is_done || self.bug != Some(Bug::SyncForgetsLostNeighbor) {
            return is_done;
        }
        // The subscriber has yet to read the `NeighborDown` that has ended the call.
        sleep(TICK).await;
        count_losses() > earlier_losses
    }

    pub(super) async fn call_values(&self, topic: &Topic) -> Result<BTreeMap<String, Value>> {
        if self.bug != Some(Bug::ValuesEvictsNeighbors) {
            return topic.values("#", WAIT).await;
        }
        sleep(TICK).await;
        let downs = topic.neighbors().into_iter().map(|peer| (self.start.elapsed(), peer));
        lock(&self.trace).processes[self.process].neighbor_downs.extend(downs);
        topic.local_values("#")
    }

    pub(super) fn subscribe_as_reader(&self, topic: &Topic) -> Events {
        if self.bug != Some(Bug::ReaderStartsAtEnd) {
            return topic.subscribe();
        }
        topic.cursor_before(0).and_then(|end| topic.subscribe_after(end)).expect("there is a log")
    }

    pub(super) fn subscribe_first(&self, topic: &Topic) -> Events {
        if self.bug == Some(Bug::FirstSubscriberStartsAtPresent) {
            drop(topic.subscribe());
        }
        topic.subscribe()
    }

    /// Returns whether the call has succeeded.
    pub(super) async fn call_close(&self, node: &Node) -> bool {
        let skips_wait = self.bug == Some(Bug::CloseSkipsWait);
        if skips_wait {
            node.end_close_wait();
        }
        node.close().await.is_ok() || skips_wait
    }

    pub(super) async fn call_commit(&self, topic: &Topic, cursor: u64) -> Result<()> {
        if self.bug == Some(Bug::CommitSavesNothing) { Ok(()) } else { topic.commit(cursor).await }
    }

    pub(super) fn plant_in_live_event(&self, seen: Seen) -> Seen {
        match seen {
            Seen::Message { id, .. } if self.bug == Some(Bug::LaggedReplacesMessage) && id.number == 1 => Seen::Lagged,
            seen => seen,
        }
    }

    pub(super) fn plant_before_stored_event(&self) {
        if self.bug != Some(Bug::LaggedEndsHistory) {
            return;
        }
        let Process { cursor, joined, .. } = &mut lock(&self.trace).processes[self.process];
        let has_lagged = cursor.iter().any(|(_, seen)| matches!(seen, Seen::Lagged));
        let has_ended = cursor.iter().any(|(_, seen)| matches!(seen, Seen::HistoryEnd));
        if joined.is_some() && has_lagged && !has_ended {
            cursor.push((self.start.elapsed(), Seen::HistoryEnd));
        }
    }
}
