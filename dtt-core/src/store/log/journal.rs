//! The write-ahead log of a node's own messages and values. Nobody else has them yet, so each is handed to the operating system before it is
//! published. That costs no fsync, and survives the process. The journal is emptied when the database has all of it.
//!
//! The reader's resume point takes the same way, for the same reason.

use std::{
    io,
    path::{Path, PathBuf},
};

use super::position::ResumePoint;
use crate::{
    base::random,
    store::{
        files::side_file::{self, DiskCheck, SideFile},
        formats::frames::{self, FileId, Frame},
        memory::{entry::Entry, value_row::ValueRow},
    },
    wire::LogKey,
};

/// The associated data of the records' encryption.
const ASSOCIATED_DATA: &[u8] = b"journal";
/// A disk that has refused a write works again if it takes this much.
const PROBE_BYTES: usize = 64 << 10;

#[derive(Debug, Default)]
pub(super) struct Journal {
    path: PathBuf,
    /// `None` while it is closed, or waits for [`Journal::renew`].
    file: Option<SideFile>,
    /// The id that the database has for it.
    pub(super) named: Option<FileId>,
    /// The position of the last entry that it covers.
    pub(super) last: u64,
    /// The serial number of the last change of values that it covers.
    pub(super) last_value: u64,
    /// The newest resume point that it has got since the last commit.
    resume_point: Option<ResumePoint>,
}

#[derive(Debug)]
pub(super) enum Journaled {
    Entry(Entry),
    Value(ValueRow),
    ResumePoint(ResumePoint),
}

impl Journaled {
    fn from_bytes(bytes: Vec<u8>) -> Option<Self> {
        if let Some(point) = ResumePoint::from_bytes(&bytes) {
            return Some(Self::ResumePoint(point));
        }
        ValueRow::from_bytes(&bytes).map(Self::Value).or_else(|| Entry::from_bytes(bytes).map(Self::Entry))
    }
}

/// How far the database has the entries and the changes of values.
#[derive(Debug, Clone, Copy)]
pub(super) struct OnDisk {
    pub(super) position: u64,
    pub(super) value: u64,
}

/// What an earlier process has left in a journal.
#[derive(Debug, Default)]
pub(super) struct Recovered {
    pub(super) records: Vec<Frame<Journaled>>,
    /// Why messages may be lost.
    pub(super) loss: Option<String>,
}

/// Decodes the journal at `path`, for which the database has the id `named`. A torn last record is no loss: its `broadcast` did not return.
pub(super) fn decode(path: &Path, named: Option<FileId>, file: &[u8], key: &LogKey) -> Recovered {
    let open = |sealed: &[u8]| key.open(ASSOCIATED_DATA, sealed).and_then(Journaled::from_bytes);
    let Some(id) = named.or(frames::id_of(file)) else {
        return Recovered { records: decode_released(file, open), loss: None };
    };
    let records = frames::decode(id, file, open);
    let problem = match named {
        Some(_) if file.is_empty() => Some("is missing"),
        Some(_) if frames::id_of(file) != named => Some("is damaged, or of another log"),
        // It has records, and the topic's key opens none.
        None if records.is_empty() && !frames::decode(id, file, |_| Some(())).is_empty() => Some("is of another log"),
        _ => None,
    };
    Recovered { records, loss: problem.map(|problem| format!("the journal {} {problem}", path.display())) }
}

/// Earlier releases wrote no header, and only a length before each record.
fn decode_released(file: &[u8], open: impl Fn(&[u8]) -> Option<Journaled>) -> Vec<Frame<Journaled>> {
    let mut records = Vec::new();
    let mut end = 0;
    while let Some((size, rest)) = file[end..].split_first_chunk()
        && let Some(sealed) = rest.get(..u32::from_le_bytes(*size) as usize)
        && let Some(value) = open(sealed)
    {
        end += size.len() + sealed.len();
        records.push(Frame { value, follows_damage: false, end });
    }
    records
}

impl Journal {
    /// Opens it, and returns what an earlier process has left. A file that cannot be continued stays as it is until [`Journal::renew`].
    pub(super) fn open(
        path: PathBuf,
        named: Option<FileId>,
        key: &LogKey,
        check: &dyn DiskCheck,
    ) -> io::Result<(Self, Recovered)> {
        let bytes = side_file::read(&path, check)?.unwrap_or_default();
        let recovered = decode(&path, named, &bytes, key);
        let end = recovered.records.last().map_or(frames::HEADER, |record| record.end);
        let file = match frames::id_of(&bytes) {
            _ if recovered.loss.is_some() => None,
            Some(id) => Some(SideFile::resume(&path, id, &bytes[..end])?),
            None if recovered.records.is_empty() => match SideFile::create(&path, random::any()) {
                // The log can still be read, and the writer tries again.
                Err(error) if !matches!(error.kind(), io::ErrorKind::PermissionDenied) => None,
                created => Some(created?),
            },
            None => None,
        };
        Ok((Self { path, file, named, last: 0, last_value: 0, resume_point: None }, recovered))
    }

    /// Makes the file anew if it is not open or not in its place, provided that the database has all of it up to `on_disk`. Returns the
    /// file's id if the database does not have that yet.
    pub(super) fn renew(&mut self, on_disk: OnDisk, check: &dyn DiskCheck) -> io::Result<Option<FileId>> {
        if self.is_within(on_disk) && !self.file.as_ref().is_some_and(SideFile::is_in_place) {
            let id = self.file.take().map(|file| file.id).or(self.named);
            let found = side_file::read(&self.path, check)?.unwrap_or_default();
            if side_file::is_foreign(&found, id) {
                side_file::set_aside(&self.path, &found)?;
            }
            self.file = Some(SideFile::create(&self.path, id.unwrap_or_else(random::any))?);
        }
        Ok(self.file.as_ref().map(|file| file.id).filter(|id| Some(*id) != self.named))
    }

    fn is_within(&self, on_disk: OnDisk) -> bool {
        self.last <= on_disk.position && self.last_value <= on_disk.value
    }

    pub(super) fn is_closed(&self) -> bool {
        self.file.is_none()
    }

    pub(super) fn len(&self) -> u64 {
        self.file.as_ref().map_or(0, SideFile::len) as u64
    }

    /// Appends a frame for each record, in one write.
    pub(super) fn append(&mut self, key: &LogKey, records: &[Vec<u8>]) -> io::Result<()> {
        let file = self.file.as_mut().ok_or(io::Error::other("it is closed"))?;
        let frames = records.iter().map(|record| frames::encode(file.id, &key.seal(ASSOCIATED_DATA, record)));
        let bytes = frames.reduce(|mut all, frame| {
            all.extend_from_slice(&frame);
            all
        });
        let appended = file.append(&bytes.unwrap_or_default(), false);

        // A failed write may have left whole frames. Recovery must not find them, since the next messages get the same numbers.
        let may_have_leftovers = appended.is_err() && records.len() > 1;
        if may_have_leftovers && file.drop_leftovers().is_err() {
            self.close();
        }
        appended
    }

    /// Appends the point, if the disk takes it. Otherwise it waits for the next commit, and a crash repeats some messages.
    pub(super) fn note_resume_point(&mut self, key: &LogKey, point: ResumePoint) {
        self.resume_point = Some(point);
        if let Err(error) = self.append(key, &[point.to_bytes()]) {
            tracing::debug!(target: "dtt::topic", %error, "the journal does not take the reader's position");
        }
    }

    pub(super) fn takes_writes(&self) -> bool {
        self.file.as_ref().is_some_and(|file| file.is_in_place() && file.probe(PROBE_BYTES).is_ok())
    }

    /// Empties the journal if it is committed. Records that survive a failure here replay as harmless duplicates.
    pub(super) fn checkpoint(
        &mut self,
        key: &LogKey,
        on_disk: OnDisk,
        committed: Option<ResumePoint>,
    ) -> io::Result<()> {
        let is_committed = self.is_within(on_disk);
        if let Some(file) = self.file.as_mut().filter(|file| file.len() > 0 && is_committed)
            && file.is_in_place()
        {
            file.truncate()?;

            // A reader usually handles a message during the very commit that writes the message.
            let is_ahead = |point: &ResumePoint| Some(point.cursor) > committed.map(|it| it.cursor);
            if let Some(point) = self.resume_point.take().filter(is_ahead) {
                self.note_resume_point(key, point);
            }
        }
        Ok(())
    }

    /// The file stays until the database closes.
    pub(super) fn close(&mut self) {
        self.file = None;
    }

    /// Closes it, and drops its records.
    pub(super) fn discard(&mut self, check: &dyn DiskCheck) -> io::Result<()> {
        self.renew(OnDisk { position: u64::MAX, value: u64::MAX }, check)?;
        self.file.take().map_or(Ok(()), |mut file| file.truncate())
    }
}
