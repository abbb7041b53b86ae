//! A file beside the database: the redo log, or a topic's journal. Every call blocks.

use std::{
    io,
    path::{Path, PathBuf},
};

use data_encoding::HEXLOWER;
use redb::StorageBackend;

use super::disk::{self, Identity};
use crate::{
    base::random,
    store::formats::{
        frames::{self, FileId},
        redo_records,
    },
};

/// So many of the last bytes are compared, to notice a file that was overwritten in place.
const TAIL: usize = frames::HEADER;

#[derive(Debug)]
pub(crate) struct SideFile {
    path: PathBuf,
    backend: Box<dyn StorageBackend>,
    identity: Option<Identity>,
    pub(crate) id: FileId,
    /// Where the next frame goes, and the bytes before that place.
    end: usize,
    tail: Vec<u8>,
}

/// The database's path with a suffix.
pub(crate) fn beside(database: &Path, suffix: &str) -> PathBuf {
    let mut path = database.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}

/// Tells whether the disk of a log works.
pub(crate) trait DiskCheck {
    /// Writes to the disk, and flushes that write. The system may answer a read or an empty flush without the disk.
    fn flush_a_write(&self) -> io::Result<()>;
}

/// A side file's content, or `None` if there is no such file. Fails while the disk is gone.
///
/// A file that stays unreadable on a working disk is set aside, and what could be read takes its place. That happens here, and not when
/// the file is about to be overwritten: by then it might be readable again, and pass for one that was replayed.
pub(crate) fn read(path: &Path, check: &dyn DiskCheck) -> io::Result<Option<Vec<u8>>> {
    let Some(content) = disk::read_content(path, |_| check.flush_a_write())? else { return Ok(None) };

    if !content.is_whole {
        let copy = beside(path, ".readable");
        replace_unreadable(path, &copy, &content.bytes).inspect_err(|_| disk::remove(&copy))?;
    }
    Ok(Some(content.bytes))
}

fn replace_unreadable(path: &Path, copy: &Path, readable: &[u8]) -> io::Result<()> {
    let file = disk::open(copy)?;
    file.set_len(0)?;
    file.write(0, readable)?;
    file.sync_data()?;
    drop(file);

    let aside = beside(path, &format!(".unreadable-{:016x}", random::any::<u64>()));
    disk::rename(path, &aside)?;
    tracing::warn!(target: "dtt::topic", "a part of {} cannot be read; the original is {}", path.display(), aside.display());
    disk::rename(copy, path)
}

/// Whether a file has content that was not written under this id. A file of an earlier release has no id, and is expected with `None`.
pub(crate) fn is_foreign(file: &[u8], expected: Option<FileId>) -> bool {
    file.len() > frames::HEADER && frames::id_of(file) != expected
}

/// Renames a file that may be another log's only copy of its messages.
pub(crate) fn set_aside(path: &Path, content: &[u8]) -> io::Result<()> {
    let aside = beside(path, &format!(".foreign-{}", HEXLOWER.encode(&redo_records::hash(&[content])[..4])));
    tracing::warn!(target: "dtt::topic", "{} is not of this log, and becomes {}", path.display(), aside.display());
    disk::rename(path, &aside)
}

/// Brings the side file with this id from where the database was before, unless it is here already.
///
/// Until its next checkpoint, which a full disk can prevent, the database knows only the former place, and would look there after another
/// move. So the file gets a second name in that place, if the file system has hard links.
pub(crate) fn fetch(from: &Path, to: &Path, id: FileId, check: &dyn DiskCheck) -> io::Result<()> {
    let second_name = second_name(from);
    let was_never_moved = from == to && disk::identity(&second_name)?.is_none();
    if was_never_moved {
        return Ok(());
    }

    let here = read(to, check)?.unwrap_or_default();
    if frames::id_of(&here) == Some(id) {
        return Ok(());
    }

    for source in [from, &second_name] {
        if read(source, check)?.and_then(|it| frames::id_of(&it)) != Some(id) {
            continue;
        }
        if is_foreign(&here, Some(id)) {
            set_aside(to, &here)?;
        }
        disk::rename(source, to)?;
        // Without the link, only a second move on a full disk loses the file.
        let _ = disk::hard_link(to, &second_name);
        break;
    }
    Ok(())
}

/// It differs from the former name, or a new log in the former place would take the file for its own.
fn second_name(former: &Path) -> PathBuf {
    beside(former, ".moved")
}

/// Deletes the second name that [`fetch`] has left, in this process or an earlier one.
pub(crate) fn remove_former_name(former: &Path, present: &Path) {
    let second_name = second_name(former);
    if disk::are_hard_links(&second_name, present) {
        disk::remove(&second_name);
    }
}

impl SideFile {
    /// Makes the file, or empties it. Its name and its header survive a loss of power.
    pub(crate) fn create(path: &Path, id: FileId) -> io::Result<Self> {
        let backend = disk::open_durably(path)?;
        if backend.len()? > 0 {
            // Otherwise a loss of power could leave the new id before the old frames, which would pass for another log's file.
            backend.set_len(0)?;
            disk::changed(path);
            backend.sync_data()?;
        }

        let header = frames::header(id);
        backend.write(0, &header)?;
        disk::changed(path);
        backend.sync_data()?;

        Ok(Self {
            path: path.to_owned(),
            backend,
            identity: disk::identity(path)?,
            id,
            end: header.len(),
            tail: header,
        })
    }

    /// Goes on after the part of a file that was recovered.
    pub(crate) fn resume(path: &Path, id: FileId, recovered: &[u8]) -> io::Result<Self> {
        let backend = disk::open_durably(path)?;
        // The last process may have ended between a write and its sync.
        backend.sync_data()?;

        let end = recovered.len();
        let tail = recovered[end.saturating_sub(TAIL)..].to_vec();
        Ok(Self { path: path.to_owned(), backend, identity: disk::identity(path)?, id, end, tail })
    }

    /// The bytes of its frames.
    pub(crate) fn len(&self) -> usize {
        self.end - frames::HEADER
    }

    /// After an error, the next frame takes the place of this one.
    pub(crate) fn append(&mut self, frame: &[u8], syncs: bool) -> io::Result<()> {
        self.backend.write(self.end as u64, frame)?;
        disk::changed(&self.path);
        if syncs {
            self.backend.sync_data()?;
        }
        self.end += frame.len();
        self.tail = frame[frame.len().saturating_sub(TAIL)..].to_vec();
        Ok(())
    }

    /// Fails unless the disk takes so many more bytes.
    pub(crate) fn probe(&self, bytes: usize) -> io::Result<()> {
        let written = self.backend.write(self.end as u64, &vec![0; bytes]);
        self.drop_leftovers()?;
        Ok(written?)
    }

    /// Removes whatever follows the last frame.
    pub(crate) fn drop_leftovers(&self) -> io::Result<()> {
        Ok(self.backend.set_len(self.end as u64)?)
    }

    /// The next frames overwrite the present ones, which spares the file system's metadata.
    pub(crate) fn rewind(&mut self) {
        self.end = frames::HEADER;
        self.tail = frames::header(self.id);
    }

    pub(crate) fn truncate(&mut self) -> io::Result<()> {
        self.rewind();
        self.backend.set_len(self.end as u64)?;
        disk::changed(&self.path);
        Ok(())
    }

    /// Whether the next process would find what was appended.
    pub(crate) fn is_in_place(&self) -> bool {
        let has = |offset: usize, expected: &[u8]| {
            let mut found = vec![0; expected.len()];
            self.backend.read(offset as u64, &mut found).is_ok() && found == expected
        };
        disk::identity(&self.path).is_ok_and(|it| it == self.identity)
            && has(0, &frames::header(self.id))
            && (self.len() == 0 || has(self.end - self.tail.len(), &self.tail))
    }
}
