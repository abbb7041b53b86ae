//! The position of the reader that `log.reader` names.
//!
//! It is a row of the table `dtt log`, which earlier releases keep without reading it. A named record would change the file's format and how
//! it is recovered, and would need a checkpoint for each commit. The row goes through the redo log, behind the entries that it refers to. So
//! whatever is lost, the position is never ahead of them, and losing the position only repeats messages.

use std::sync::{Arc, Mutex};

use super::topic_log::Log;
use crate::{
    base::{
        error::{self, Error},
        sync::Unpoisoned,
        task,
    },
    store::files::{
        error::Result,
        schema::{self, Change, METADATA, Name, READER, RowChange},
        tables::Tables,
    },
    wire::LogKey,
};

/// Stands for a row that cannot be decrypted. No log assigns this cursor, so the reader gets `Lagged` and then the whole log.
const UNKNOWN: u64 = u64::MAX;

#[derive(Debug)]
pub(super) struct Position {
    name: Name,
    /// What the file has.
    saved: Mutex<u64>,
}

impl Position {
    pub(super) fn new(reader: &str, key: &LogKey) -> Self {
        // No session, record or value has this number.
        let name = key.name_of(blake3::hash(reader.as_bytes()).as_bytes(), u64::MAX - 1, false);
        Self { name, saved: Mutex::new(0) }
    }
}

impl Log {
    /// The cursor of the reader's last commit, or 0 if there was none. `None` if the topic has no reader.
    pub(crate) fn position(&self) -> Option<u64> {
        self.position.as_ref().map(|position| *position.saved.lock().unpoisoned())
    }

    /// Saves the reader's position durably. While the node is suspended it waits, since such a node must not lock the file.
    pub(crate) async fn commit_position(self: &Arc<Self>, cursor: u64) -> error::Result<()> {
        loop {
            self.resumed().await;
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

            let log = self.clone();
            if task::blocking(move || log.try_commit_position(cursor)).await.ok_or(Error::Closed("the topic"))?? {
                return Ok(());
            }
        }
    }

    /// Returns false if the node was suspended meanwhile. Blocks.
    fn try_commit_position(self: &Arc<Self>, cursor: u64) -> error::Result<bool> {
        let _no_commit = self.step.lock().unpoisoned();
        if self.file.is_released() {
            let status = self.status.borrow();
            return match &status.failure {
                _ if status.is_closed => Err(Error::Closed("the topic")),
                Some(failure) if !status.waits_for_resume() => Err(self.error(failure)),
                _ => Ok(false),
            };
        }

        let written = self.with_repair(|| self.file.with(|tables| self.write_position(tables, cursor)));
        if let Err(problem) = &written {
            self.file.recover();
            self.note_refused_write(problem);
        }
        written.map(|()| true).map_err(|problem| self.error(&problem))
    }

    fn write_position(&self, tables: &Tables, cursor: u64) -> Result<()> {
        let Some(position) = &self.position else { return Ok(()) };
        let row = RowChange::new(METADATA, self.key_of(position), Some(self.seal(&position.name, &cursor)));
        tables.database.write(&Change::Rows(vec![row]))?;

        *position.saved.lock().unpoisoned() = cursor;
        Ok(())
    }

    /// Reads the position from the file. Another process may have changed it during a suspension. Blocks.
    pub(super) fn load_position(&self, tables: &Tables) -> Result<()> {
        let Some(position) = &self.position else { return Ok(()) };
        let sealed = tables.get(METADATA, &self.key_of(position))?;
        let saved = sealed.map_or(0, |sealed| self.open_value(&position.name, &sealed).unwrap_or(UNKNOWN));

        *position.saved.lock().unpoisoned() = saved;
        Ok(())
    }

    /// Writes the position from memory into a file that was rebuilt. Blocks.
    pub(super) fn restore_position(&self, tables: &Tables) -> Result<()> {
        self.position().map_or(Ok(()), |cursor| self.write_position(tables, cursor))
    }

    fn key_of(&self, position: &Position) -> Vec<u8> {
        schema::key(&[READER, &self.file.topic, &position.name])
    }
}
