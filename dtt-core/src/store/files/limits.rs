//! The limits that `dtt keep` or a program has saved in a log's file. They are lines of an option file. Every call blocks.
//!
//! They apply to all topics of the file, and are needed before any topic is joined. So they are a plain row, and no sealed record.

use std::{fs, io, ops::Range, path::Path};

use redb::{ReadableTable, StorageBackend, TableHandle};

use super::{
    error::Result,
    open_file::OpenFile,
    schema::{Change, LIMITS, METADATA, RowChange},
    tables::Tables,
};
use crate::store::formats::pages::{Commit, Source, Walk};

impl Source for OpenFile {
    fn read(&self, range: Range<u64>) -> io::Result<Option<Vec<u8>>> {
        if range.end > self.len()? {
            return Ok(None);
        }

        let mut bytes = vec![0; (range.end - range.start) as usize];
        StorageBackend::read(self, range.start, &mut bytes)?;
        Ok(Some(bytes))
    }
}

/// Not for programs: the limits that are saved in a log. `None` if the file has none in an intact page.
///
/// The file is neither locked nor changed. This process must not have the log open, since on some systems, closing a second handle ends
/// the lock.
pub fn saved_log_limits(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let file = OpenFile::new(fs::File::open(path)?)?;
    let Some(commit) = Commit::read(file)? else { return Ok(None) };

    let mut walk = Walk::default();
    let metadata = commit.user_tables(&mut walk)?.into_iter().find(|(name, _)| name == METADATA.name());
    // A damaged list of tables may lead to an older page, with lower limits.
    let Some((_, tree)) = metadata.filter(|_| !walk.has_damage) else { return Ok(None) };

    let mut limits = None;
    commit.pages::<io::Error>(tree, |page| {
        if page.is_intact
            && let Some((_, text)) = page.rows.iter().find(|(key, _)| *key == LIMITS)
        {
            limits = Some(text.to_vec());
        }
        Ok(())
    })?;
    Ok(limits)
}

/// [`saved_log_limits`] for a file that this process has open.
pub(crate) fn load(tables: &Tables) -> Result<Option<Vec<u8>>> {
    tables.get(METADATA, LIMITS)
}

/// Replaces the saved text with what `change` makes of it, unless that is `None`. Bypasses the redo log, which [`saved_log_limits`] does
/// not read.
pub(crate) fn update(tables: &Tables, change: impl Fn(Option<&[u8]>) -> Option<Vec<u8>>) -> Result<()> {
    if change(load(tables)?.as_deref()).is_none() {
        return Ok(());
    }

    tables.database.checkpoint(|writing| {
        // Another topic of the file may have saved its limits meanwhile.
        let saved = writing.open_table(METADATA)?.get(LIMITS)?.map(|text| text.value().to_vec());
        let row = change(saved.as_deref()).map(|text| RowChange::new(METADATA, LIMITS.to_vec(), Some(text)));
        Change::Rows(Vec::from_iter(row)).apply(writing)
    })
}
