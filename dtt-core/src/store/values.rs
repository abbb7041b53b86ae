//! A topic's retained values on disk: one sealed row for each key. They have no position, so cursors and trimming never see them.

use std::collections::BTreeMap;

use super::{
    error::Result,
    schema::{Kind, Name},
    tables::Tables,
    topic_log::Log,
    value_row::{RowKey, ValueRow},
};
use crate::{base::error, wire::v2::values::Rank};

/// The associated data of the rows' encryption. A record names its own key, so a row need not be bound to its place.
const ASSOCIATED_DATA: &[u8] = b"value";

/// The rows that the next commit writes or deletes.
pub(super) type RowChanges = BTreeMap<RowKey, Option<ValueRow>>;

#[derive(Debug, Default)]
pub(super) struct ValueIndex {
    /// Of the rows on disk and the unwritten ones. A journal or another process must not replace a row by an older one.
    ranks: BTreeMap<RowKey, Rank>,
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
        self.ranks.is_empty()
    }

    fn put(&mut self, row: ValueRow) {
        let rank = row.record.rank();
        if self.ranks.get(&row.key()).is_none_or(|known| *known <= rank) {
            self.ranks.insert(row.key(), rank);
            self.unwritten.insert(row.key(), Some(row));
            self.serial += 1;
        }
    }

    /// Adds a row from a side file, or one that was unwritten when the file was read again. Returns whether it was new.
    pub(super) fn recover(&mut self, row: ValueRow) -> bool {
        let is_new = self.ranks.get(&row.key()).is_none_or(|known| *known < row.record.rank());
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

/// Reads and writes the values of a log.
pub(crate) struct StoredValues<'a> {
    log: &'a Log,
}

impl Log {
    pub(crate) fn values(&self) -> StoredValues<'_> {
        StoredValues { log: self }
    }
}

impl StoredValues<'_> {
    /// Adds a write of this node. It survives the process once this has returned.
    pub(crate) fn publish(&self, row: ValueRow) -> error::Result<()> {
        let mut journal = self.log.append_to_journal(&row.to_bytes())?;
        self.put(row);
        journal.last_value = self.log.lock().values.serial;
        Ok(())
    }

    pub(crate) fn put(&self, row: ValueRow) {
        let mut state = self.log.lock();
        if !state.is_replaced {
            state.values.put(row);
            self.log.work.notify_one();
        }
    }

    pub(crate) fn remove(&self, key: RowKey) {
        let values = &mut self.log.lock().values;
        values.ranks.remove(&key);
        values.unwritten.insert(key, None);
        values.serial += 1;
        self.log.work.notify_one();
    }

    /// The rows that were read from the files since the last call. A key may occur twice.
    pub(crate) fn take_loaded(&self) -> Vec<ValueRow> {
        std::mem::take(&mut self.log.lock().values.loaded)
    }

    /// Reads all rows. Blocks.
    pub(super) fn load(&self, tables: &Tables) -> Result<ValueIndex> {
        let mut index = ValueIndex::default();
        for (_, sealed) in tables.rows(Kind::Value, &[&self.log.file.topic])? {
            match self.open(&sealed) {
                Some(row) => {
                    let rank = index.ranks.entry(row.key()).or_insert(row.record.rank());
                    *rank = row.record.rank().max(*rank);
                    index.loaded.push(row);
                }
                None => index.damaged += 1,
            }
        }
        if index.damaged > 0 {
            let (count, path) = (index.damaged, self.log.path().display());
            tracing::warn!(target: "dtt::topic", "{count} values in the log {path} are damaged");
        }
        Ok(index)
    }

    pub(super) fn seal(&self, changes: &RowChanges) -> Vec<(Name, Option<Vec<u8>>)> {
        let seal = |row: &ValueRow| self.log.key.seal(ASSOCIATED_DATA, &row.to_bytes());
        changes.iter().map(|(key, row)| (self.name_of(key), row.as_ref().map(seal))).collect()
    }

    fn open(&self, sealed: &[u8]) -> Option<ValueRow> {
        ValueRow::from_bytes(&self.log.key.open(ASSOCIATED_DATA, sealed)?)
    }

    /// Adds a row from behind the damage in a redo log.
    pub(super) fn salvage(&self, sealed: &[u8]) {
        if let Some(row) = self.open(sealed) {
            self.log.lock().values.recover(row);
        }
    }

    /// A keyed hash, so that the file does not tell which keys there are.
    fn name_of(&self, RowKey { key, is_voided }: &RowKey) -> Name {
        self.log.key.name_of(&std::array::from_fn(|at| key[at % key.len()]), u64::MAX, *is_voided)
    }
}
