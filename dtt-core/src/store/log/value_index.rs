//! What a log knows of its retained values in memory: each row, and the changes pending commit.

use std::collections::BTreeMap;

use crate::store::memory::value_row::{RowKey, ValueRow};

/// The rows that the next commit writes or deletes.
pub(super) type RowChanges = BTreeMap<RowKey, Option<ValueRow>>;

#[derive(Debug, Default)]
pub(super) struct ValueIndex {
    /// The rows on disk and the unwritten ones, which share their bytes with the topic's table. A journal or another process must not
    /// replace a row by an older one.
    rows: BTreeMap<RowKey, ValueRow>,
    pub(super) unwritten: RowChanges,
    /// Counts the changes of this process.
    pub(super) serial: u64,
    /// What was read from the files, until the topic's table takes it.
    loaded: Vec<ValueRow>,
    /// Rows that cannot be read.
    pub(super) damaged: u64,
}

impl ValueIndex {
    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub(super) fn put(&mut self, row: ValueRow) {
        let rank = row.record.rank();
        if self.rows.get(&row.key()).is_none_or(|known| known.record.rank() <= rank) {
            self.rows.insert(row.key(), row.clone());
            self.unwritten.insert(row.key(), Some(row));
            self.serial += 1;
        }
    }

    pub(super) fn remove(&mut self, key: RowKey) {
        self.rows.remove(&key);
        self.unwritten.insert(key, None);
        self.serial += 1;
    }

    /// Adds a row that the database has.
    pub(super) fn load(&mut self, row: ValueRow) {
        if self.is_new(&row) {
            self.rows.insert(row.key(), row.clone());
        }
        self.loaded.push(row);
    }

    fn is_new(&self, row: &ValueRow) -> bool {
        self.rows.get(&row.key()).is_none_or(|known| known.record.rank() < row.record.rank())
    }

    /// Has the next commit write all rows.
    pub(super) fn rewrite(&mut self) {
        self.unwritten.extend(self.rows.iter().map(|(key, row)| (*key, Some(row.clone()))));
        self.serial += 1;
    }

    pub(super) fn take_loaded(&mut self) -> Vec<ValueRow> {
        std::mem::take(&mut self.loaded)
    }

    /// Adds a row from a side file, or one that was unwritten when the file was read again. Returns whether it was new.
    pub(super) fn recover(&mut self, row: ValueRow) -> bool {
        let is_new = self.is_new(&row);
        if is_new {
            self.loaded.push(row.clone());
            self.put(row);
        }
        is_new
    }

    /// Continues the index that this process had before another one wrote the file.
    pub(super) fn resume(&mut self, earlier: Self) {
        self.serial = earlier.serial;
        for row in earlier.unwritten.into_values().flatten() {
            self.recover(row);
        }
    }
}
