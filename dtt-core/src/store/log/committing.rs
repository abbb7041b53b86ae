//! Saves the position of the reader that `log.reader` names.
//!
//! It is a row of the table `dtt log`. A named record would change the file's format and how it is recovered, and would need a checkpoint
//! for each commit. The row goes through the redo log, behind the entries that it refers to. So whatever is lost, the position is never
//! ahead of them, and losing the position only repeats messages.

use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering},
};

use super::{
    position::{Commit, NamedPosition},
    topic_log::Log,
};
use crate::{
    base::{
        error::{self, Error},
        sync::Unpoisoned,
        task,
    },
    store::files::{
        error::Result,
        schema::{self, Change, METADATA, READER, RowChange},
        tables::Tables,
    },
};

/// Stands for a row that cannot be decrypted. No log assigns this cursor, so the reader gets `Lagged` and then the whole log.
const UNKNOWN: u64 = u64::MAX;

impl Log {
    /// The cursor of the reader's last commit, or 0 if there was none. `None` if the topic has no reader.
    pub(crate) fn position(&self) -> Option<u64> {
        self.position.as_ref().map(|position| position.saved.lock().unpoisoned().cursor)
    }

    /// Gives a call its place in the order of the commits. `None` if the topic has no reader.
    pub(crate) fn begin_commit(&self, cursor: u64) -> Option<Commit> {
        let call = self.position.as_ref()?.calls.fetch_add(1, Ordering::Relaxed) + 1;
        Some(Commit { call, cursor })
    }

    /// Returns when this commit, or a later one, is on disk. The calls that wait for one write share the next.
    ///
    /// While the node is suspended, the call waits, since such a node must not lock the file. `given_up` ends that wait with its error.
    pub(crate) async fn commit_position(
        self: &Arc<Self>,
        commit: Commit,
        given_up: impl Future<Output = Error>,
    ) -> error::Result<()> {
        let Some(position) = &self.position else { return Ok(()) };
        let Commit { call, cursor } = commit;
        let mut given_up = pin!(given_up);
        loop {
            tokio::select! {
                biased;
                () = self.resumed() => {}
                error = &mut given_up => return Err(error),
            }
            if self.lock().ending.is_some() {
                return Err(Error::Closed("the topic"));
            }
            if !self.reader().has_cursor(cursor) {
                return Err(Error::argument("cursor", format!("{cursor} is given, which is no cursor of this log")));
            }
            // After a crash, a position that is not on disk is assigned anew.
            if self.status.borrow().on_disk < cursor {
                self.flush().await?;
            }

            {
                let mut newest = position.newest.lock().unpoisoned();
                *newest = commit.max(*newest);
            }
            let _turn = position.turn.lock().await;
            if position.saved.lock().unpoisoned().call >= call {
                return Ok(());
            }

            let log = self.clone();
            if task::blocking(move || log.try_commit_position()).await.ok_or(Error::Closed("the topic"))?? {
                return Ok(());
            }
        }
    }

    /// Saves the newest commit. Returns false if the node was suspended meanwhile. Blocks.
    fn try_commit_position(self: &Arc<Self>) -> error::Result<bool> {
        let Some(position) = &self.position else { return Ok(true) };
        let _no_commit = self.step.lock().unpoisoned();
        if self.file.is_released() {
            let status = self.status.borrow();
            return match &status.failure {
                _ if status.is_closed => Err(Error::Closed("the topic")),
                Some(failure) if !status.waits_for_resume() => Err(self.error(failure)),
                _ => Ok(false),
            };
        }

        // It is read under the lock, since the write of a canceled call may still be waiting for its thread.
        let newest = *position.newest.lock().unpoisoned();
        let written = self.with_repair(|| self.file.with(|tables| self.write_position(tables, position, newest)));
        if let Err(problem) = &written {
            self.file.recover();
            self.note_refused_write(problem);
        }
        written.map(|()| true).map_err(|problem| self.error(&problem))
    }

    fn write_position(&self, tables: &Tables, position: &NamedPosition, commit: Commit) -> Result<()> {
        let row = RowChange::new(METADATA, self.key_of(position), Some(self.seal(&position.name, &commit.cursor)));
        tables.database.write(&Change::Rows(vec![row]))?;

        *position.saved.lock().unpoisoned() = commit;
        Ok(())
    }

    /// Reads the position from the file. Another process may have changed it during a suspension. Blocks.
    pub(super) fn load_position(&self, tables: &Tables) -> Result<()> {
        let Some(position) = &self.position else { return Ok(()) };
        let sealed = tables.get(METADATA, &self.key_of(position))?;
        let saved = sealed.map_or(0, |sealed| self.open_value(&position.name, &sealed).unwrap_or(UNKNOWN));

        position.saved.lock().unpoisoned().cursor = saved;
        Ok(())
    }

    /// Writes the position from memory into a file that was rebuilt. Blocks.
    pub(super) fn restore_position(&self, tables: &Tables) -> Result<()> {
        let Some(position) = &self.position else { return Ok(()) };
        let saved = *position.saved.lock().unpoisoned();
        self.write_position(tables, position, saved)
    }

    fn key_of(&self, position: &NamedPosition) -> Vec<u8> {
        schema::key(&[READER, &self.file.topic, &position.name])
    }
}
