//! A topic's retained values on disk: one sealed row for each key. They have no position, so cursors and trimming never see them.

use super::{
    topic_log::Log,
    value_index::{RowChanges, ValueIndex},
};
use crate::{
    base::error,
    store::{
        files::{
            error::Result,
            schema::{Kind, Name},
            tables::Tables,
        },
        memory::value_row::{RowKey, ValueRow},
    },
};

/// The associated data of the rows' encryption. A record names its own key, so a row need not be bound to its place.
const ASSOCIATED_DATA: &[u8] = b"value";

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
        let mut journal = self.log.append_to_journal(&[row.to_bytes()])?;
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
        self.log.lock().values.remove(key);
        self.log.work.notify_one();
    }

    /// The rows that were read from the files since the last call. A key may occur twice.
    pub(crate) fn take_loaded(&self) -> Vec<ValueRow> {
        self.log.lock().values.take_loaded()
    }

    /// Reads all rows. Blocks.
    pub(super) fn load(&self, tables: &Tables) -> Result<ValueIndex> {
        let mut index = ValueIndex::default();
        for (_, sealed) in tables.rows(Kind::Value, &[&self.log.file.topic])? {
            match self.open(&sealed) {
                Some(row) => index.load(row),
                None => index.damaged += 1,
            }
        }
        if index.damaged > 0 {
            let count = index.damaged;
            let path = self.log.path().display();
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
