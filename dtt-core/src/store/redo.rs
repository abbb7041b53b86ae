//! Reads a database's redo log, after a crash or as a leftover.

use std::{io, path::Path};

use super::{
    disk, frames,
    redo_records::{self, ChainHash, Head},
    salvage::{self, redo_path},
    schema::Change,
    side_file::{self, SideFile},
};
use crate::base::probe;

/// What a redo log has for its database.
#[derive(Debug, Default)]
pub(super) struct Recovered {
    /// `None` stands for a change that this release cannot decode.
    pub(super) changes: Vec<Option<Change>>,
    /// The state after those changes.
    pub(super) head: Head,
    /// Changes whose predecessors are lost.
    pub(super) stranded: Vec<Change>,
    /// Why changes may be lost.
    pub(super) loss: Option<String>,
    /// The file, if the next change can follow these.
    pub(super) file: Option<SideFile>,
}

/// For a database that names this redo log.
pub(super) fn recover(database: &Path, head: Head) -> io::Result<Recovered> {
    let path = redo_path(database);
    let file = disk::read(&path)?;
    let bytes = file.as_deref().unwrap_or_default();
    let replay = redo_records::decode(head, bytes);
    replay.changes.iter().for_each(|_| probe::reached("redo_replayed"));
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
        file: problem.is_none().then(|| SideFile::resume(&path, head.id, &bytes[..replay.end])).transpose()?,
    })
}

/// For a closed database, whose last redo log had this head. Another one shows that the database was put back from a copy.
pub(super) fn inspect(database: &Path, head: Head) -> io::Result<Recovered> {
    let path = redo_path(database);
    let file = disk::read(&path)?.unwrap_or_default();
    let is_foreign = frames::id_of(&file).is_some() && side_file::is_foreign(&file, Some(head.id));
    let loss = is_foreign.then(|| loss(&path, "is of another log, or newer than the log"));
    Ok(Recovered { head, loss, ..Recovered::default() })
}

/// For a database of format 3. Also returns whether its redo log lies beside `given`, which is then a symbolic link.
pub(super) fn recover_format_3(database: &Path, given: &Path, head: ChainHash) -> io::Result<(Recovered, bool)> {
    let path = redo_path(database);
    let files = [disk::read(&path)?, salvage::beside_link(&redo_path(given), &path)?];
    // Format 3 made the file only for the first record, so its absence proves no loss.
    if files == [None, None] {
        tracing::warn!(target: "dtt::topic", "the log was not closed, and {} is missing", path.display());
    }
    let [own, linked] = files.map(|file| redo_records::decode_format_3(head, &file.unwrap_or_default()));
    let is_linked = linked.len() > own.len();
    let decode = |change: &Vec<u8>| postcard::from_bytes(change).ok().map(|(topic, it)| Change::Entries(topic, it));
    let changes = if is_linked { linked } else { own }.iter().map(decode).collect();
    Ok((Recovered { changes, ..Recovered::default() }, is_linked))
}

fn loss(path: &Path, problem: &str) -> String {
    format!("the redo log {} {problem}", path.display())
}
