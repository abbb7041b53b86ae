//! A suspended node holds no lock. Another process, such as an app's extension, may use the file meanwhile.

use super::{
    entry::Entry,
    journal::Journal,
    tables::{Record, StoreError, Tables},
    topic_log::{Log, State, Status},
};
use crate::base::{ids::SessionId, sync::Unpoisoned};

impl Status {
    pub(super) fn waits_for_resume(&self) -> bool {
        (self.suspends || self.is_suspended) && !self.is_closed
    }
}

impl Log {
    /// Commits and unlocks the file, or reopens it. While another process has it locked, the log fails as with a full disk.
    pub(crate) async fn set_suspended(&self, suspends: bool) {
        self.status.send_modify(|status| status.suspends = suspends);
        self.work.notify_one();
        let _ = self.status().wait_for(|status| status.is_suspended == suspends || status.is_closed).await;
    }

    /// Unlocks the file. Blocks.
    pub(crate) fn release(&self) {
        if !self.file.is_released() {
            let progress = self.file.with(|tables| tables.record(&self.file.topic, Record::Progress));
            self.lock().progress_at_release = progress.ok().flatten();
            self.journal.lock().unpoisoned().close();
            self.file.release();
        }
    }

    /// Locks the file again, and loads what another process has written. Blocks.
    pub(crate) fn reopen(&self) -> Result<(), StoreError> {
        self.file.reopen(&self.key.name())?;
        let catch_up = || {
            self.file.with(|tables| self.reload(tables))?;
            let (opened, entries) = Journal::open(self.file.journal_path(), &self.key)?;
            let mut journal = self.journal.lock().unpoisoned();
            *journal = opened;
            self.replay(&mut journal, entries);
            self.lock().was_reopened = true;
            Ok(())
        };
        catch_up().inspect_err(|_| self.file.release())
    }

    /// Reloads the index if the file has changed. Pending entries get new positions after the other process's entries; no reader has seen
    /// their old ones.
    fn reload(&self, tables: &Tables) -> Result<(), StoreError> {
        let progress = tables.record(&self.file.topic, Record::Progress)?;
        if progress == self.lock().progress_at_release {
            return Ok(());
        }
        let mut loaded = State::default();
        self.load(tables, &mut loaded)?;
        if !loaded.runs.has(self.status.borrow().on_disk) {
            return Err(StoreError::replaced());
        }
        let on_disk = loaded.runs.last();
        let lagged_at = loaded.progress.lagged_at;
        loaded.news.sessions = self.index(|held| {
            let is_new = |id: &&SessionId| held.session(id) != loaded.held.session(id);
            loaded.held.sessions.keys().filter(is_new).copied().collect()
        });
        {
            let state = &mut *self.lock();
            let open_ms = loaded.progress.open_ms.saturating_sub(self.running_ms());
            loaded.progress.open_ms = open_ms.max(state.progress.open_ms);
            let State { old, confirmed_ms, damaged, ending, .. } = *state;
            let loaded = State { old, confirmed_ms, damaged, ending, progress_at_release: progress, ..loaded };
            for (_, entry) in std::mem::replace(state, loaded).unwritten.entries {
                match entry {
                    Entry::Message(message) => _ = self.add_to(state, message, None),
                    Entry::Gap { session_id, first, end } => self.abandon_in(state, &session_id, first, end),
                }
            }
        }
        self.status.send_modify(|status| {
            status.on_disk = on_disk;
            status.lagged_at = lagged_at;
        });
        Ok(())
    }
}
