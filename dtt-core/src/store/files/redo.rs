//! Reads a database's redo log, after a crash or as a leftover.

use std::{io, path::Path};

use super::{
    database_file::DatabaseFile,
    salvage::redo_path,
    schema::Change,
    side_file::{self, SideFile},
};
use crate::{
    base::{probe, random},
    store::formats::{
        frames,
        redo_records::{self, Head},
    },
};

/// What a redo log has for its database.
#[derive(Debug, Default)]
pub(crate) struct Recovered {
    /// `None` stands for a change that this release cannot decode.
    pub(crate) changes: Vec<Option<Change>>,
    /// The state after those changes.
    pub(crate) head: Head,
    /// Changes whose predecessors are lost.
    pub(crate) stranded: Vec<Change>,
    /// Why changes may be lost.
    pub(crate) loss: Option<String>,
    /// The file, if the next change can follow these.
    pub(crate) file: Option<SideFile>,
}

/// For a database that names this redo log. `has_records` says whether the database has named records, such as an access list.
pub(crate) fn recover(
    database: &DatabaseFile,
    head: Head,
    has_records: impl FnOnce() -> bool,
) -> io::Result<Recovered> {
    let path = redo_path(&database.path);
    let file = side_file::read(&path, database)?;
    let bytes = file.as_deref().unwrap_or_default();
    let replay = redo_records::decode(head, bytes);

    if replay.is_newer && has_records() {
        // The database is an older copy, and may lack a removal that these messages follow. Under another id, the file is set aside.
        let head = Head { id: random::any(), ..head };
        return Ok(Recovered { head, loss: Some(loss(&path, "is newer than the log")), ..Recovered::default() });
    }

    for _ in &replay.changes {
        probe::reached("redo_replayed");
    }
    let problem = match file {
        None => Some("is missing"),
        Some(_) if frames::id_of(bytes) != Some(head.id) => Some("is damaged, or of another log"),
        Some(_) if !replay.stranded.is_empty() => Some("is damaged, or newer than the log"),
        Some(_) => None,
    };
    Ok(Recovered {
        changes: replay.changes.iter().map(|change| postcard::from_bytes(change).ok()).collect(),
        head: replay.head,
        stranded: replay.stranded.iter().filter_map(|change| postcard::from_bytes(change).ok()).collect(),
        loss: problem.map(|problem| loss(&path, problem)),
        file: if problem.is_none() { Some(SideFile::resume(&path, head.id, &bytes[..replay.end])?) } else { None },
    })
}

/// For a closed database, whose last redo log had this head. Another one shows that the database was put back from a copy.
pub(crate) fn inspect(database: &DatabaseFile, head: Head) -> io::Result<Recovered> {
    let path = redo_path(&database.path);
    let file = side_file::read(&path, database)?.unwrap_or_default();
    let is_foreign = frames::id_of(&file).is_some() && side_file::is_foreign(&file, Some(head.id));
    let loss = is_foreign.then(|| loss(&path, "is of another log, or newer than the log"));
    Ok(Recovered { head, loss, ..Recovered::default() })
}

fn loss(path: &Path, problem: &str) -> String {
    format!("the redo log {} {problem}", path.display())
}
