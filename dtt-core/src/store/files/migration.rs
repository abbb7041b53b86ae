//! Reads the side files of earlier releases: redo logs of format 3, access files, and files beside a symbolic link.

use std::{
    io,
    path::{Path, PathBuf},
};

use super::{
    database_file::DatabaseFile,
    disk,
    redo::Recovered,
    salvage::redo_path,
    schema::{Change, Kind, RowChange},
    side_file::{self, DiskCheck},
};
use crate::store::formats::{
    frames,
    redo_records::{self, ChainHash},
};

/// Precedes the name of an access file of an earlier release.
const ACCESS_INFIX: &str = "-access-";

/// For a database of format 3. Also returns whether its redo log lies beside `given`, which is then a symbolic link.
pub(crate) fn recover_format_3(
    database: &DatabaseFile,
    given: &Path,
    head: ChainHash,
) -> io::Result<(Recovered, bool)> {
    let path = redo_path(&database.path);
    let files = [side_file::read(&path, database)?, beside_link(&redo_path(given), &path, database)?];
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

/// Earlier releases put side files beside the path that they were given. Returns such a file, unless it is the one at `canonical`.
pub(crate) fn beside_link(given: &Path, canonical: &Path, check: &dyn DiskCheck) -> io::Result<Option<Vec<u8>>> {
    if disk::identity(given)? == disk::identity(canonical)? {
        return Ok(None);
    }
    Ok(side_file::read(given, check)?.filter(|file| frames::id_of(file).is_none()))
}

/// The access files of an earlier release beside a database, each with its row.
pub(crate) fn access_files(database: &Path, check: &dyn DiskCheck) -> io::Result<Vec<(PathBuf, RowChange)>> {
    let (Some(folder), Some(name)) = (database.parent(), database.file_name()) else { return Ok(Vec::new()) };
    let prefix = [name.as_encoded_bytes(), ACCESS_INFIX.as_bytes()].concat();

    let mut found = Vec::new();
    for path in disk::list(folder) {
        let name = path.file_name().and_then(|name| name.as_encoded_bytes().strip_prefix(&prefix[..]));
        if let Some(name) = name.and_then(|name| str::from_utf8(name).ok()).filter(|name| is_access_name(name))
            && let Some(file) = side_file::read(&path, check)?
        {
            let value = postcard::to_vec(&(name, file)).unwrap_or_default();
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
