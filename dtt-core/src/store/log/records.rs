//! Small named records of a topic inside its log, such as the access list. Trimming and `delete_log` spare them. Every call blocks.

use std::io;

use zeroize::Zeroizing;

use super::topic_log::Log;
use crate::store::files::{
    error::StoreError,
    schema::{Change, Kind, Name, RowChange},
};

const COPIES: [Kind; 2] = [Kind::Record, Kind::RecordCopy];

#[derive(Debug)]
pub(crate) struct Records<'a>(&'a Log);

impl Log {
    pub(crate) fn records(&self) -> Records<'_> {
        Records(self)
    }
}

impl Records<'_> {
    /// Fails with `InvalidData` if both copies are damaged.
    pub(crate) fn get(&self, name: &str) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
        let (Self(log), hashed, mut is_damaged) = (self, self.hashed(name), false);
        for copy in COPIES {
            for (_, sealed) in self.rows(copy, &[&log.file.topic, &hashed])? {
                match log.key.open(&hashed, &sealed) {
                    Some(value) => return Ok(Some(value.into())),
                    None => is_damaged = true,
                }
                tracing::warn!(target: "dtt::topic", "the log {} has a damaged record", log.path().display());
            }
        }
        if is_damaged { Err(io::Error::new(io::ErrorKind::InvalidData, "both copies are damaged")) } else { Ok(None) }
    }

    /// Sets or deletes records in one durable commit. It bypasses the redo log, whose loss must not undo a removal.
    pub(crate) fn put(&self, records: &[(&str, Option<&[u8]>)]) -> io::Result<()> {
        let Self(log) = self;
        let rows = records.iter().flat_map(|(name, value)| {
            let hashed = self.hashed(name);
            COPIES
                .map(|copy| RowChange::of(copy, &[&log.file.topic, &hashed], value.map(|it| log.key.seal(&hashed, it))))
        });
        self.commit(rows.collect())
    }

    /// The access files of an earlier release that lay beside the log, of all topics and keys. Each has its name after `-access-`.
    pub(crate) fn released_access_files(&self) -> io::Result<Vec<(String, Vec<u8>)>> {
        Ok(self.rows(Kind::AccessFile, &[])?.iter().filter_map(|(_, file)| postcard::from_bytes(file).ok()).collect())
    }

    pub(crate) fn forget_released_access_files(&self, names: &[String]) -> io::Result<()> {
        let is_named = |file: &[u8]| postcard::take_from_bytes(file).is_ok_and(|(name, _)| names.contains(&name));
        let rows = self.rows(Kind::AccessFile, &[])?.into_iter().filter(|(_, file)| is_named(file));
        self.commit(rows.map(|(key, _)| RowChange::removal(key)).collect())
    }

    /// No session has this number.
    fn hashed(&self, name: &str) -> Name {
        self.0.key.name_of(blake3::hash(name.as_bytes()).as_bytes(), u64::MAX, false)
    }

    fn rows(&self, kind: Kind, prefix: &[&[u8]]) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let file = &self.0.file;
        file.ensure_open().and_then(|()| file.with_rebuild(|tables| tables.rows(kind, prefix))).map_err(to_io)
    }

    fn commit(&self, rows: Vec<RowChange>) -> io::Result<()> {
        if rows.is_empty() {
            return Ok(());
        }
        let file = &self.0.file;
        file.ensure_open().map_err(to_io)?;
        let change = Change::Rows(rows);
        let committed = file.with_rebuild(|tables| tables.database.checkpoint(|writing| change.apply(writing)));
        committed.inspect_err(|_| file.recover()).map_err(to_io)
    }
}

fn to_io(error: StoreError) -> io::Error {
    io::Error::other(error.to_string())
}
