//! Verifies the list of tables and redb's own tables before redb relies on them, and rebuilds the latter. Every call blocks.

use std::{
    io,
    ops::{Bound, Range},
    path::Path,
};

use redb::{BackendError, DatabaseError, StorageBackend, TableDefinition, TableHandle};

use super::{
    database_file, disk,
    error::{Result, StoreError},
    schema::METADATA,
    side_file::beside,
};
use crate::{
    base::{platform, random},
    store::formats::pages::{Commit, Source, Tree, Walk},
};

/// The bytes that are copied at once, and redb's cache for the new file.
const BUFFER_BYTES: usize = 4 << 20;

struct Original<'a> {
    file: &'a dyn StorageBackend,
    length: u64,
}

impl Source for Original<'_> {
    fn read(&self, range: Range<u64>) -> io::Result<Option<Vec<u8>>> {
        if range.end > self.length {
            return Ok(None);
        }
        let mut bytes = vec![0; (range.end - range.start) as usize];
        self.file.read(range.start, &mut bytes)?;
        Ok(Some(bytes))
    }
}

/// If redb's own tables are damaged, puts a new file with the same rows in the file's place, and keeps the original beside it. Fails if
/// the list of tables is damaged.
pub(crate) fn rebuild_if_damaged(path: &Path) -> Result<()> {
    if disk::identity(path)?.is_none() {
        return Ok(());
    }
    let file = disk::open_unless_in_use(path)?.ok_or(DatabaseError::DatabaseAlreadyOpen)?;
    // Another process that writes meanwhile would make the tables look damaged.
    let result = match file.try_lock_range(Bound::Unbounded, Bound::Unbounded) {
        Ok(false) => Err(DatabaseError::DatabaseAlreadyOpen.into()),
        Ok(true) | Err(BackendError::Unsupported) => verify(&*file, &disk::canonical(path)?),
        Err(error) => Err(io::Error::from(error).into()),
    };
    file.close().map_err(io::Error::from)?;
    result
}

fn verify(file: &dyn StorageBackend, path: &Path) -> Result<()> {
    let length = file.len().map_err(io::Error::from)?;
    let Some(commit) = Commit::read(Original { file, length })? else { return Ok(()) };
    let mut walk = Walk::default();
    let tables = commit.user_tables(&mut walk)?;
    // redb creates a table that it does not find, so the log would look new, or empty in part.
    if walk.has_damage {
        return Err(StoreError::Damaged);
    }
    if !commit.walk_system_tables()?.has_damage {
        return Ok(());
    }
    let new = beside(path, ".rebuilding");
    let kept = beside(path, &format!(".damaged-{:08x}", random::any::<u32>()));
    // A process that was killed may have left one.
    disk::remove(&new);
    // The original is copied, and not renamed, so that a crash never leaves the path without a log.
    let replace = || {
        copy_rows(&commit, tables, &new)?;
        copy_bytes(file, length, &kept)?;
        Ok::<_, StoreError>(disk::rename(&new, path)?)
    };
    if let Err(error) = replace() {
        disk::remove(&new);
        disk::remove(&kept);
        return Err(match error {
            StoreError::Other(reason) => StoreError::Other(format!("it is damaged, and cannot be rebuilt: {reason}")),
            other => other,
        });
    }
    tracing::warn!(target: "dtt::topic", "the log {} was damaged, and is rebuilt; the original is {}", path.display(), kept.display());
    Ok(())
}

/// Readers report the entries that are missing afterward. Without the metadata, nothing could tell what is missing.
fn copy_rows(original: &Commit<Original<'_>>, tables: Vec<(String, Tree)>, path: &Path) -> Result<()> {
    let open =
        || Ok::<_, StoreError>(database_file::open(redb::Database::builder().set_cache_size(BUFFER_BYTES), path)?.0);
    let copy = platform::on_disk(open)?;
    let mut writing = copy.begin_write()?;
    for (name, tree) in tables {
        let mut table = writing.open_table(TableDefinition::<&[u8], &[u8]>::new(&name))?;
        let mut walk = Walk::default();
        original.rows(tree, &mut walk, |key, value| table.insert(key, value).map(drop).map_err(StoreError::from))?;
        if walk.has_damage && name == METADATA.name() {
            return Err(StoreError::Damaged);
        }
    }
    writing.set_quick_repair(true);
    Ok(writing.commit()?)
}

fn copy_bytes(original: &dyn StorageBackend, length: u64, path: &Path) -> io::Result<()> {
    let copy = disk::open_durably(path)?;
    for start in (0..length).step_by(BUFFER_BYTES) {
        let mut bytes = vec![0; (length - start).min(BUFFER_BYTES as u64) as usize];
        original.read(start, &mut bytes)?;
        copy.write(start, &bytes)?;
    }
    Ok(copy.sync_data()?)
}
