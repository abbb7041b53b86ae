//! What a log knows of its retained values in memory: each row, and the changes pending commit.

use std::collections::BTreeMap;

use twox_hash::XxHash3_128;

use crate::store::memory::value_row::{RowKey, RowState, ValueRow};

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
    /// The XOR of the hashes of the unconfirmed rows.
    pub(super) unconfirmed: u64,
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
            self.insert(row.clone());
            self.unwritten.insert(row.key(), Some(row));
            self.serial += 1;
        }
    }

    fn insert(&mut self, row: ValueRow) {
        self.unconfirmed ^= hash_if_unconfirmed(&row);
        self.unconfirmed ^= self.rows.insert(row.key(), row).as_ref().map_or(0, hash_if_unconfirmed);
    }

    pub(super) fn remove(&mut self, key: RowKey) {
        self.unconfirmed ^= self.rows.remove(&key).as_ref().map_or(0, hash_if_unconfirmed);
        self.unwritten.insert(key, None);
        self.serial += 1;
    }

    /// Adds a row that the database has.
    pub(super) fn load(&mut self, row: ValueRow) {
        if self.is_new(&row) {
            self.insert(row.clone());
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

fn hash_if_unconfirmed(row: &ValueRow) -> u64 {
    if row.state == RowState::Unconfirmed { XxHash3_128::oneshot(row.record.bytes()) as u64 } else { 0 }
}
