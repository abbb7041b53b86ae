//! Fills a new database with rows, for a backup or a rebuild. Every call blocks.

use redb::{ReadableTable, TableDefinition, WriteTransaction};

use super::{error::Result, schema};

/// The copy is committed after so many bytes. That bounds its memory, and how long the log's own fsync waits behind it.
pub(crate) const BATCH_BYTES: usize = if cfg!(test) { 16 << 10 } else { 8 << 20 };

/// What a row does if the copy has its key already.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnConflict {
    Replace,
    Skip,
}

struct Row {
    table: String,
    key: Vec<u8>,
    value: Vec<u8>,
    on_conflict: OnConflict,
}

pub(crate) struct Copier<'a> {
    target: &'a redb::Database,
    batch: Vec<Row>,
    bytes: usize,
}

impl<'a> Copier<'a> {
    pub(crate) fn new(target: &'a redb::Database) -> Self {
        Self { target, batch: Vec::new(), bytes: 0 }
    }

    /// Deletes what an attempt has copied before it met damage.
    pub(crate) fn clear(&self) -> Result<()> {
        let writing = self.target.begin_write()?;
        let tables = Vec::from_iter(writing.list_tables()?);
        if tables.is_empty() {
            return Ok(writing.abort()?);
        }

        for table in tables {
            writing.delete_table(table)?;
        }
        Ok(writing.commit()?)
    }

    pub(crate) fn insert(&mut self, table: &str, key: &[u8], value: &[u8], on_conflict: OnConflict) -> Result<()> {
        self.batch.push(Row { table: table.to_owned(), key: key.to_vec(), value: value.to_vec(), on_conflict });
        self.bytes += size_of::<Row>() + key.len() + value.len();
        if self.bytes >= BATCH_BYTES {
            self.write_batch()?.commit()?;
        }
        Ok(())
    }

    /// Returns the last transaction, which the caller commits.
    pub(crate) fn finish(mut self) -> Result<WriteTransaction> {
        let mut writing = self.write_batch()?;
        writing.set_quick_repair(true);
        schema::create_tables(&writing)?;
        Ok(writing)
    }

    fn write_batch(&mut self) -> Result<WriteTransaction> {
        let writing = self.target.begin_write()?;
        for rows in self.batch.chunk_by(|one, next| one.table == next.table) {
            let mut table = writing.open_table(TableDefinition::<&[u8], &[u8]>::new(&rows[0].table))?;
            for row in rows {
                if row.on_conflict == OnConflict::Replace || table.get(&row.key[..])?.is_none() {
                    table.insert(&row.key[..], &row.value[..])?;
                }
            }
        }
        self.batch.clear();
        self.bytes = 0;
        Ok(writing)
    }
}
