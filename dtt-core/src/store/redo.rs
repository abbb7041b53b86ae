//! The redo log of a file. A durable commit of the database rewrites a dozen pages, so small changes are appended here, and stay in the
//! database's cache until the next checkpoint.

use std::{
    io,
    path::{Path, PathBuf},
};

use redb::StorageBackend;

use super::{
    disk,
    redo_records::{self, ChainHash},
};
use crate::base::probe;

/// A change that does not fit causes a checkpoint.
const MAX_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(super) struct Redo {
    path: PathBuf,
    file: Option<Box<dyn StorageBackend>>,
    length: usize,
    /// That of the database. `None` while it needs no redo log.
    pub(super) head: Option<ChainHash>,
}

impl Redo {
    pub(super) fn new(database: &Path, head: Option<ChainHash>) -> Self {
        let mut path = database.as_os_str().to_owned();
        path.push("-wal");
        Self { path: path.into(), file: None, length: 0, head }
    }

    /// The changes that follow the database's state, each with its hash.
    pub(super) fn recover(&mut self) -> io::Result<Vec<(ChainHash, Vec<u8>)>> {
        let Some(head) = self.head else { return Ok(Vec::new()) };
        let file = self.file()?;
        let mut bytes = vec![0; file.len()?.min(MAX_BYTES as u64) as usize];
        file.read(0, &mut bytes)?;
        let (changes, length) = redo_records::decode(head, &bytes);
        changes.iter().for_each(|_| probe::reached("redo_replayed"));
        (self.head, self.length) = (Some(changes.last().map_or(head, |(hash, _)| *hash)), length);
        Ok(changes)
    }

    /// Whether a change of so many bytes can be appended.
    pub(super) fn has_room(&self, bytes: usize) -> bool {
        const HEADER: usize = size_of::<ChainHash>() + 3;
        self.head.is_some() && self.length + HEADER + bytes <= probe::limit("redo_bytes", MAX_BYTES)
    }

    /// Makes a change durable, and then has `apply` commit it with its hash. After an error, the next record takes its place.
    pub(super) fn append<E: From<io::Error>>(
        &mut self,
        change: &[u8],
        apply: impl FnOnce(ChainHash) -> Result<(), E>,
    ) -> Result<(), E> {
        let ((hash, record), offset) =
            (redo_records::encode(self.head.unwrap_or_default(), change), self.length as u64);
        let file = self.file()?;
        file.write(offset, &record).and_then(|()| file.sync_data()).map_err(io::Error::from)?;
        apply(hash)?;
        (self.head, self.length) = (Some(hash), self.length + record.len());
        Ok(())
    }

    /// The database has everything on disk. Records are overwritten, which spares the file system's metadata.
    pub(super) fn restart(&mut self, head: ChainHash) {
        (self.head, self.length) = (Some(head), 0);
    }

    pub(super) fn remove(&mut self) {
        (self.head, self.length) = (None, 0);
        if self.file.take().is_some() {
            disk::remove(&self.path);
        }
    }

    fn file(&mut self) -> io::Result<&dyn StorageBackend> {
        let file = self.file.take().map_or_else(|| disk::open_durably(&self.path), Ok)?;
        Ok(&**self.file.insert(file))
    }
}
