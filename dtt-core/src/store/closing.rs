//! Asks a log's writer to release the file: to close the log, to delete it, or for a suspension.

use std::sync::Arc;

use super::topic_log::{Ending, Log};
use crate::base::{
    error::{Error, Result},
    sync::Unpoisoned,
};

impl Log {
    /// Writes the rest, and releases the file.
    pub(crate) async fn close(&self) {
        self.end(Ending::Close).await;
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

    pub(crate) async fn closed(&self) {
        let _ = self.status().wait_for(|status| status.is_closed).await;
    }

    fn begin_end(&self, ending: Ending) -> bool {
        let _no_publish = self.journal.lock().unpoisoned();
        let mut state = self.lock();
        let is_first = state.ending.is_none();
        state.ending.get_or_insert(ending);
        self.work.notify_one();
        is_first
    }

    /// Commits and unlocks the file, or reopens it. While another process has it locked, the log fails as with a full disk.
    pub(crate) async fn set_suspended(&self, suspends: bool) {
        self.status.send_modify(|status| status.suspends = suspends);
        self.work.notify_one();
        let _ = self.status().wait_for(|status| status.is_suspended == suspends || status.is_closed).await;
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
        self.0.iter().for_each(|log| _ = log.begin_end(Ending::Close));
    }
}
