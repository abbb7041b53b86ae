//! The write-ahead log of a node's own messages. Nobody else has them yet, so each is handed to the operating system before it is
//! published. That costs no fsync, and survives the process. The journal is emptied when the database has all of it.

use std::{io, path::PathBuf};

use redb::StorageBackend;

use super::{disk, entry::Entry};
use crate::wire::LogKey;

/// The associated data of the records' encryption.
const ASSOCIATED_DATA: &[u8] = b"journal";
const LENGTH_PREFIX: usize = size_of::<u32>();

#[derive(Debug)]
pub(super) struct Journal {
    path: PathBuf,
    /// `None` once it is closed.
    file: Option<Box<dyn StorageBackend>>,
    length: u64,
    /// The position of the last entry that it covers.
    pub(super) last: u64,
}

impl Journal {
    /// Opens it, and returns the entries that an earlier process has left. A torn record ends them.
    pub(super) fn open(path: PathBuf, key: &LogKey) -> io::Result<(Self, Vec<Entry>)> {
        let file = disk::open(&path)?;
        let mut bytes = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
        file.read(0, &mut bytes)?;
        let (mut entries, mut length) = (Vec::new(), 0);
        while let Some((size, rest)) = bytes[length..].split_first_chunk::<LENGTH_PREFIX>()
            && let Some(sealed) = rest.get(..u32::from_le_bytes(*size) as usize)
            && let Some(entry) = key.open(ASSOCIATED_DATA, sealed).and_then(Entry::from_bytes)
        {
            entries.push(entry);
            length += LENGTH_PREFIX + sealed.len();
        }
        Ok((Self { path, file: Some(file), length: length as u64, last: 0 }, entries))
    }

    pub(super) fn is_closed(&self) -> bool {
        self.file.is_none()
    }

    pub(super) fn len(&self) -> u64 {
        self.length
    }

    /// After an error, the next record takes the place of this one.
    pub(super) fn append(&mut self, key: &LogKey, entry: &Entry) -> io::Result<()> {
        let sealed = key.seal(ASSOCIATED_DATA, &entry.to_bytes());
        let record = [&(sealed.len() as u32).to_le_bytes()[..], &sealed].concat();
        self.file.as_ref().ok_or(io::Error::other("it is closed"))?.write(self.length, &record)?;
        self.length += record.len() as u64;
        Ok(())
    }

    /// Empties the journal if it is committed up to this position. Records that survive a failure here replay as harmless duplicates.
    pub(super) fn checkpoint(&mut self, on_disk: u64) {
        if self.length > 0 && self.last <= on_disk {
            self.length = 0;
            if let Some(Err(error)) = self.file.as_ref().map(|file| file.set_len(0)) {
                tracing::debug!(target: "dtt::topic", %error, "cannot truncate the journal");
            }
        }
    }

    /// Deletes the file if it is empty.
    pub(super) fn close(&mut self) {
        if self.file.take().is_some() && self.length == 0 {
            disk::remove(&self.path);
        }
    }
}
