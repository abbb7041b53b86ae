//! Asks a log's writer to release the file: to close the log, to delete it, or for a suspension.

use std::sync::Arc;

use super::topic_log::{Ending, Log};
use crate::base::{
    error::{Error, Result},
    sync::Unpoisoned,
};

impl Log {
    /// From now on, whoever opens this topic's log in this process waits until it is closed.
    pub(crate) fn announce_closing(&self) {
        self.file.announce_closing();
    }

    /// Writes the rest, and releases the file. Fails if the disk has refused the rest.
    pub(crate) async fn close(&self) -> Result<()> {
        self.end(Ending::Close).await;
        match self.flush().await {
            Err(refused @ Error::System(_)) => Err(refused),
            // The log was deleted.
            _ => Ok(()),
        }
    }

    /// Deletes the topic's messages, and releases the file.
    pub(crate) async fn delete(&self) -> Result<()> {
        if !self.end(Ending::Delete).await {
            return Err(Error::Closed("the topic"));
        }
        self.status.borrow().failure.as_ref().map_or(Ok(()), |failure| Err(self.error(failure)))
    }

    /// Returns false if the log was ending already.
    async fn end(&self, ending: Ending) -> bool {
        let is_first = self.begin_end(ending);
        self.closed().await;
        is_first
    }

    async fn closed(&self) {
        let _ = self.status().wait_for(|status| status.is_closed).await;
    }

    fn begin_end(&self, ending: Ending) -> bool {
        self.announce_closing();
        let _no_publish = self.journal.lock().unpoisoned();
        let mut state = self.lock();
        let is_first = state.ending.is_none();
        state.ending.get_or_insert(ending);
        self.work.notify_one();
        is_first
    }

    /// Commits and unlocks the file, or reopens it. While another process has it locked, the log fails as with a full disk.
    pub(crate) async fn set_suspended(&self, suspends: bool) {
        self.status.send_modify(|status| {
            status.suspends = suspends;
            // The system may freeze the process next, so calls that are reading lose the file.
            status.calls = 0;
        });
        self.work.notify_one();
        let _ = self.status().wait_for(|status| status.is_suspended == suspends || status.is_closed).await;
    }

    /// Whether the node is suspended, or is about to be.
    pub(crate) fn is_suspended(&self) -> bool {
        self.status.borrow().waits_for_resume()
    }

    /// Waits while the node is suspended.
    pub(crate) async fn resumed(&self) {
        let _ = self.status().wait_for(|status| !status.waits_for_resume()).await;
    }

    /// Runs a call of the program that reads the file. A suspended node locks the file for as long as the call takes.
    pub(crate) async fn with_file<T>(&self, call: impl Future<Output = T>) -> T {
        if !self.is_suspended() {
            return call.await;
        }
        let lock = LockedForCall::new(self);
        self.next_step().await;
        let result = call.await;
        drop(lock);
        self.next_step().await;
        result
    }

    /// Waits until the writer has acted on the present status.
    pub(super) async fn next_step(&self) {
        let begun = self.status.borrow().attempts;
        self.work.notify_one();
        let _ = self.status().wait_for(|status| status.commits > begun || status.is_closed).await;
    }
}

/// Makes the writer of a suspended log keep the file open.
struct LockedForCall<'a>(&'a Log);

impl<'a> LockedForCall<'a> {
    fn new(log: &'a Log) -> Self {
        log.status.send_modify(|status| status.calls += 1);
        Self(log)
    }
}

impl Drop for LockedForCall<'_> {
    fn drop(&mut self) {
        self.0.status.send_modify(|status| status.calls = status.calls.saturating_sub(1));
        self.0.work.notify_one();
    }
}

/// The join may be canceled before the writer task has started, or the runtime may end before that task does.
impl Drop for Log {
    fn drop(&mut self) {
        if !self.file.is_released() {
            self.journal.lock().unpoisoned().close();
            self.file.release();
        }
    }
}

/// Closes a log unless a topic has taken it over, so that a join that fails or is canceled leaves no lock.
#[derive(Debug)]
pub(crate) struct CloseGuard(Option<Arc<Log>>);

impl CloseGuard {
    pub(crate) fn new(log: Option<Arc<Log>>) -> Self {
        Self(log)
    }

    pub(crate) fn disarm(mut self) {
        self.0 = None;
    }
}

impl Drop for CloseGuard {
    fn drop(&mut self) {
        if let Some(log) = &self.0 {
            log.begin_end(Ending::Close);
        }
    }
}
