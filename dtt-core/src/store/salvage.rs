//! What was found beside the database and waits in it, since only a node that joins the topic has its key.

use std::{
    io,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use super::{
    disk,
    frames::{self, FileId},
    redo_records,
    schema::{Kind, RowChange, TopicNumber},
    side_file::beside,
};

/// Precedes the name of an access file of an earlier release.
const ACCESS_INFIX: &str = "-access-";

/// A finding for one topic.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Salvage {
    /// Messages may be lost, for this reason.
    Loss(String),
    /// Sealed entries from behind the damage in a redo log, each with its former position.
    Entries(Vec<(u64, Vec<u8>)>),
    /// A journal's file, and the id that the database had for it.
    Journal { expected: Option<FileId>, file: Vec<u8> },
    /// Sealed rows of values from behind the damage in a redo log.
    Values(Vec<Vec<u8>>),
}

impl Salvage {
    /// Its key follows from its content, so finding it twice stores it once.
    pub(super) fn row(&self, topic: &TopicNumber) -> RowChange {
        let value = postcard::to_allocvec(self).unwrap_or_default();
        RowChange::of(Kind::Salvage, &[topic, &redo_records::hash(&[&value])], Some(value))
    }

    /// `None` if the journal is in order and empty.
    pub(super) fn of_journal(expected: Option<FileId>, file: Vec<u8>) -> Option<Self> {
        let is_lost = expected.is_some() && frames::id_of(&file) != expected;
        (is_lost || file.len() > frames::HEADER).then_some(Self::Journal { expected, file })
    }
}

pub(super) fn redo_path(database: &Path) -> PathBuf {
    beside(database, "-wal")
}

pub(super) fn journal_path(database: &Path, topic: &TopicNumber) -> PathBuf {
    beside(database, &format!("-wal{}", u32::from_be_bytes(*topic)))
}

/// Earlier releases put side files beside the path that they were given. Returns such a file, unless it is the one at `canonical`.
pub(super) fn beside_link(given: &Path, canonical: &Path) -> io::Result<Option<Vec<u8>>> {
    if disk::identity(given)? == disk::identity(canonical)? {
        return Ok(None);
    }
    Ok(disk::read(given)?.filter(|file| frames::id_of(file).is_none()))
}

/// The access files of an earlier release beside a database, each with its row.
pub(super) fn access_files(database: &Path) -> io::Result<Vec<(PathBuf, RowChange)>> {
    let (Some(folder), Some(name)) = (database.parent(), database.file_name()) else { return Ok(Vec::new()) };
    let (prefix, mut found) = ([name.as_encoded_bytes(), ACCESS_INFIX.as_bytes()].concat(), Vec::new());
    for path in disk::list(folder) {
        let name = path.file_name().and_then(|name| name.as_encoded_bytes().strip_prefix(&prefix[..]));
        if let Some(name) = name.and_then(|name| str::from_utf8(name).ok()).filter(|name| is_access_name(name))
            && let Some(file) = disk::read(&path)?
        {
            let value = postcard::to_allocvec(&(name, file)).unwrap_or_default();
            found.push((path, RowChange::of(Kind::AccessFile, &[&redo_records::hash(&[&value])], Some(value))));
        }
    }
    Ok(found)
}

/// The files are deleted after their import, so nothing else may pass for one.
fn is_access_name(name: &str) -> bool {
    let is_hash = |text: &str| text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    name.split_once('.').is_some_and(|(key, ending)| is_hash(key) && (matches!(ending, "0" | "1") || is_hash(ending)))
}
