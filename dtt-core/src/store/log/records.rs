//! Small named records of a topic inside its log, such as the access list. Trimming and `delete_log` spare them. Every call blocks.

use std::io;

use zeroize::Zeroizing;

use super::topic_log::Log;
use crate::{
    base::sync::Unpoisoned,
    store::files::{
        error::{Result, StoreError},
        schema::{self, COPIES, Change, Kind, Name, RECORDS, RowChange},
        tables::Tables,
    },
};

#[derive(Debug)]
pub(crate) struct Records<'a>(&'a Log);

impl Log {
    pub(crate) fn records(&self) -> Records<'_> {
        Records(self)
    }
}

impl Records<'_> {
    /// Fails with `InvalidData` if all copies are damaged. If only some are, they are written anew.
    pub(crate) fn get(&self, name: &str) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
        let Self(log) = self;
        let name = self.hashed(name);

        log.file.ensure_open().map_err(to_io)?;
        let copies = log.file.with_rebuild(|tables| self.load(tables, &name)).map_err(to_io)?;
        if copies.iter().flatten().any(|sealed| log.key.open(&name, sealed).is_none()) {
            tracing::warn!(target: "dtt::topic", "the log {} has a damaged record", log.path().display());
        }

        let Some(value) = copies.iter().flatten().find_map(|sealed| log.key.open(&name, sealed)) else {
            let is_damaged = copies.iter().any(Option::is_some);
            return if is_damaged {
                Err(io::Error::new(io::ErrorKind::InvalidData, "all copies are damaged"))
            } else {
                Ok(None)
            };
        };

        let [first, second, third, _] = copies;
        if first != second || first != third {
            // A failure is reported as that of the log, and the record can be read all the same.
            let _ = self.commit(|tables| self.restore(tables));
        }
        Ok(Some(value.into()))
    }

    /// The sealed record, the copy for earlier releases, the copy in the other table, and the one in memory. Remembers the first intact one.
    fn load(&self, tables: &Tables, name: &Name) -> Result<[Option<Vec<u8>>; 4]> {
        let mut known = self.0.known_records.lock().unpoisoned();
        let has_current_copies = tables.database.has_current_copies();
        let copies = [
            tables.get(RECORDS, &self.key(Kind::Record, name))?,
            tables.get(RECORDS, &self.key(Kind::RecordCopy, name))?,
            tables.get(COPIES, &self.key(Kind::Record, name))?.filter(|_| has_current_copies),
            known.get(name).cloned(),
        ];

        if let Some(intact) = copies.iter().flatten().find(|sealed| self.0.key.open(name, sealed).is_some()) {
            known.insert(*name, intact.clone());
        }
        Ok(copies)
    }

    /// Sets or deletes records in one durable commit. It bypasses the redo log, whose loss must not undo a removal.
    pub(crate) fn put(&self, records: &[(&str, Option<&[u8]>)]) -> io::Result<()> {
        let mut sealed = Vec::new();
        for (name, value) in records {
            let name = self.hashed(name);
            sealed.push((name, value.map(|value| self.0.key.seal(&name, value))));
        }

        self.commit(|tables| {
            let mut known = self.0.known_records.lock().unpoisoned();
            write(tables, sealed.iter().flat_map(|(name, value)| self.changes(name, value.as_ref())))?;

            for (name, value) in &sealed {
                match value {
                    Some(value) => known.insert(*name, value.clone()),
                    None => known.remove(name),
                };
            }
            Ok(())
        })
    }

    /// Writes the records that are in memory anew.
    pub(super) fn restore(&self, tables: &Tables) -> Result<()> {
        let known = self.0.known_records.lock().unpoisoned();
        write(tables, known.iter().flat_map(|(name, sealed)| self.changes(name, Some(sealed))))
    }

    fn changes(&self, name: &Name, sealed: Option<&Vec<u8>>) -> [RowChange; 3] {
        [
            RowChange::new(RECORDS, self.key(Kind::Record, name), sealed.cloned()),
            RowChange::new(COPIES, self.key(Kind::Record, name), sealed.cloned()),
            RowChange::new(RECORDS, self.key(Kind::RecordCopy, name), sealed.cloned()),
        ]
    }

    fn key(&self, kind: Kind, name: &Name) -> Vec<u8> {
        schema::key(&[&[kind as u8], &self.0.file.topic, name])
    }

    /// The access files of an earlier release that lay beside the log, of all topics and keys. Each has its name after `-access-`.
    pub(crate) fn released_access_files(&self) -> io::Result<Vec<(String, Vec<u8>)>> {
        Ok(self.rows(Kind::AccessFile, &[])?.iter().filter_map(|(_, file)| postcard::from_bytes(file).ok()).collect())
    }

    pub(crate) fn forget_released_access_files(&self, names: &[String]) -> io::Result<()> {
        let is_named = |file: &[u8]| postcard::take_from_bytes(file).is_ok_and(|(name, _)| names.contains(&name));
        let rows = self.rows(Kind::AccessFile, &[])?.into_iter().filter(|(_, file)| is_named(file));
        self.commit(|tables| write(tables, rows.clone().map(|(key, _)| RowChange::removal(key))))
    }

    /// No session has this number.
    fn hashed(&self, name: &str) -> Name {
        self.0.key.name_of(blake3::hash(name.as_bytes()).as_bytes(), u64::MAX, false)
    }

    fn rows(&self, kind: Kind, prefix: &[&[u8]]) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let file = &self.0.file;
        file.ensure_open().and_then(|()| file.with_rebuild(|tables| tables.rows(kind, prefix))).map_err(to_io)
    }

    fn commit(&self, work: impl Fn(&Tables) -> Result<()>) -> io::Result<()> {
        let file = &self.0.file;
        let committed = file.ensure_open().and_then(|()| file.with_rebuild(work));
        if let Err(problem) = &committed {
            file.recover();
            self.0.note_refused_write(problem);
        }
        committed.map_err(to_io)
    }
}

fn write(tables: &Tables, rows: impl Iterator<Item = RowChange>) -> Result<()> {
    let rows = Vec::from_iter(rows);
    if rows.is_empty() {
        return Ok(());
    }
    tables.database.checkpoint(|writing| Change::Rows(rows).apply(writing))
}

fn to_io(error: StoreError) -> io::Error {
    io::Error::other(error.to_string())
}
