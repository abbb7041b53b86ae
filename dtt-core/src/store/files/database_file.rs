//! The database's file, as redb sees it. It takes no write once it was found damaged, deleted, moved or overwritten.

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use redb::{BackendError, Builder, Database, DatabaseError, StorageBackend, StorageError};

use super::{
    disk::{self, Identity, Locked},
    error::StoreError,
    integrity::Integrity,
    sectors,
    side_file::DiskCheck,
};
use crate::{
    base::{sync::Unpoisoned, time::Instant},
    store::formats::pages::PAGE_SIZE,
};

/// The bytes of redb's magic number, and of its whole header. Each durable commit changes the header.
const MAGIC: usize = 9;
const HEADER: usize = 320;
/// An upper bound on the size of a new database.
const MAX_UNFINISHED: u64 = 4 << 20;
/// If so many pages fail, the disk does, and not a sector.
const SAMPLED_PAGES: u64 = 16;

#[derive(Debug)]
pub(crate) struct DatabaseFile {
    /// Without symbolic links.
    pub(crate) path: PathBuf,
    /// Unset while the file is empty, since FAT and exFAT give it another inode at the first write.
    identity: OnceLock<Option<Identity>>,
    /// The lock outlasts redb's handle, so no other process gets in while the file is reopened or rebuilt.
    locked: Arc<Locked>,
    pub(super) integrity: Mutex<Integrity>,
    /// The offsets of the pages that were read as zeros.
    unreadable: Mutex<BTreeSet<u64>>,
    waits: Mutex<Waits>,
    header: Mutex<Header>,
    is_damaged: AtomicBool,
}

/// The waits for the disk to recover, so far.
#[derive(Debug, Default)]
struct Waits {
    time: Duration,
    /// How many pages were unreadable throughout the last wait.
    lost_pages: usize,
}

/// The header that this process has left in the file. `cp` onto a file keeps its identity, and changes this.
#[derive(Debug)]
enum Header {
    Unknown,
    Known(Vec<u8>),
    Replaced,
}

/// Opens a database, which is made if the file is empty.
pub(super) fn open(builder: &Builder, file: &Arc<DatabaseFile>) -> Result<Database, StoreError> {
    let open = || builder.create_with_backend(Backend { file: file.clone() });
    let database = match open() {
        Err(DatabaseError::Storage(StorageError::Io(error)))
            if error.kind() == io::ErrorKind::InvalidData
                && discard_unfinished(file.backend())
                    .inspect_err(
                        |error| tracing::debug!(target: "dtt::topic", %error, "cannot reset an unfinished log"),
                    )
                    .unwrap_or(false) =>
        {
            open()
        }
        opened => opened,
    }?;
    file.note_identity()?;
    file.verify()?;
    Ok(database)
}

/// redb writes its magic number last. If the disk fills or the process ends before that, it refuses the file permanently. Empties such a
/// file, which has nothing but a header.
fn discard_unfinished(file: &dyn StorageBackend) -> io::Result<bool> {
    let Some(length) = Some(file.len()?).filter(|length| *length <= MAX_UNFINISHED) else { return Ok(false) };
    let mut bytes = vec![0; length as usize];
    file.read(0, &mut bytes)?;
    let mut outside = bytes.iter().take(MAGIC).chain(bytes.iter().skip(HEADER.next_power_of_two()));
    let is_unfinished = outside.all(|byte| *byte == 0);
    if is_unfinished {
        file.set_len(0)?;
    }
    Ok(is_unfinished)
}

impl DatabaseFile {
    /// The file is made if there is none.
    pub(super) fn lock(path: &Path) -> Result<Arc<Self>, DatabaseError> {
        let locked = disk::lock(path).map_err(StorageError::Io)?.ok_or(DatabaseError::DatabaseAlreadyOpen)?;
        let path = disk::canonical(path).map_err(StorageError::Io)?;

        let file = Self::new(path, OnceLock::new(), locked.into());
        file.note_identity().map_err(StorageError::Io)?;
        Ok(file)
    }

    fn new(path: PathBuf, identity: OnceLock<Option<Identity>>, locked: Arc<Locked>) -> Arc<Self> {
        Arc::new(Self {
            path,
            identity,
            locked,
            integrity: Mutex::default(),
            unreadable: Mutex::default(),
            waits: Mutex::default(),
            header: Header::Unknown.into(),
            is_damaged: false.into(),
        })
    }

    /// The same file under the same lock, with nothing known of its content.
    pub(super) fn reopened(&self) -> Arc<Self> {
        Self::new(self.path.clone(), self.identity.clone(), self.locked.clone())
    }

    /// The same after a rename, which may change a file's identity on FAT.
    pub(super) fn renamed(&self, path: &Path) -> Arc<Self> {
        let identity = disk::identity(path).unwrap_or(self.identity());
        Self::new(path.to_owned(), identity.into(), self.locked.clone())
    }

    fn backend(&self) -> &dyn StorageBackend {
        &*self.locked.0
    }

    /// Reads a range within the file. Returns false if a page of it keeps failing while others do not. That page reads as zeros.
    pub(super) fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<bool> {
        let unreadable = sectors::read(self.backend(), offset, out, sectors::flush)?;
        if unreadable.is_empty() {
            return Ok(true);
        }

        if !self.reads_other_pages()? {
            return Err(io::Error::other("no page of it can be read"));
        }

        // Waiting for each page of a worn disk would take hours. A rebuild waits once for all later pages before it replaces the file.
        let is_first_failure = self.unreadable.lock().unpoisoned().is_empty();
        let retry = || sectors::read_after_pauses(self.backend(), offset, out);
        if is_first_failure && self.wait_for_pages(unreadable.len(), retry) {
            return Ok(true);
        }

        self.unreadable.lock().unpoisoned().extend(unreadable);
        Ok(false)
    }

    /// Tries pages all over the file. The header proves nothing, since it is always in the system's cache.
    fn reads_other_pages(&self) -> io::Result<bool> {
        let pages = self.len()? / PAGE_SIZE;
        let mut samples = (1..pages).step_by((pages / SAMPLED_PAGES).max(1) as usize);
        Ok(samples.any(|page| self.backend().read(page * PAGE_SIZE, &mut [0]).is_ok()))
    }

    /// Whether a page that was read as zeros can be read now.
    pub(super) fn had_passing_error(&self) -> bool {
        let mut page = vec![0; PAGE_SIZE as usize];
        self.unreadable.lock().unpoisoned().iter().any(|offset| self.backend().read(*offset, &mut page).is_ok())
    }

    /// Like [`Self::had_passing_error`], but gives the disk time to recover. [`Self::read`] has waited only for the first unreadable page.
    pub(super) fn recovers_after_pauses(&self) -> bool {
        if self.had_passing_error() {
            return true;
        }

        // A rebuild that keeps failing for another reason must not hold up the readers for the same pages again.
        let pages = self.unreadable.lock().unpoisoned().len();
        let has_later_pages = pages > self.waits.lock().unpoisoned().lost_pages;
        let retry = || sectors::retry_after_pauses(|| self.had_passing_error());
        has_later_pages && self.wait_for_pages(pages, retry)
    }

    /// Runs the retries of so many unreadable pages, and records that wait. Returns whether the disk has recovered.
    fn wait_for_pages(&self, pages: usize, retry: impl FnOnce() -> bool) -> bool {
        let began = Instant::now();
        let has_recovered = retry();

        let mut waits = self.waits.lock().unpoisoned();
        waits.time += began.elapsed();
        if !has_recovered {
            waits.lost_pages = pages;
        }
        has_recovered
    }

    /// How long all reads of this file have waited for the disk to recover.
    pub(super) fn waited(&self) -> Duration {
        self.waits.lock().unpoisoned().time
    }

    /// Overwrites a damaged byte, before redb has the file.
    pub(super) fn correct(&self, offset: u64, byte: u8) -> io::Result<()> {
        self.change(offset, || self.backend().write(offset, &[byte]))?;
        Ok(self.backend().sync_data()?)
    }

    /// From now on the files stay as after a kill, so that no commit spreads the damage.
    pub(super) fn mark_damaged(&self) {
        self.is_damaged.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Relaxed)
    }

    pub(crate) fn identity(&self) -> Option<Identity> {
        self.identity.get().copied().flatten()
    }

    pub(crate) fn len(&self) -> io::Result<u64> {
        Ok(self.backend().len()?)
    }

    fn note_identity(&self) -> io::Result<()> {
        if self.identity.get().is_none() && self.backend().len()? > 0 {
            let identity = disk::identity(&self.path)?;
            self.identity.get_or_init(|| identity);
        }
        Ok(())
    }

    /// Fails unless the file takes writes.
    pub(crate) fn verify(&self) -> Result<(), StoreError> {
        self.verify_place()?;
        if self.is_damaged() { Err(StoreError::Damaged) } else { Ok(()) }
    }

    /// Fails unless the next process would find this file under its path, as this process has written it.
    pub(super) fn verify_place(&self) -> Result<(), StoreError> {
        let identity = disk::identity(&self.path)?;
        let header = &mut *self.header.lock().unpoisoned();
        if identity != self.identity() {
            *header = Header::Replaced;
        } else if matches!(header, Header::Unknown) {
            *header = Header::Known(self.read_header()?);
        }
        if self.is_unchanged(header)? { Ok(()) } else { Err(StoreError::Replaced { was_suspended: false }) }
    }

    fn is_unchanged(&self, header: &mut Header) -> io::Result<bool> {
        if matches!(header, Header::Known(known) if *known != self.read_header()?) {
            *header = Header::Replaced;
        }
        Ok(!matches!(header, Header::Replaced))
    }

    /// Empty if the file is shorter.
    fn read_header(&self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; HEADER];
        match self.backend().read(0, &mut bytes) {
            Ok(()) => Ok(bytes),
            Err(_) if self.backend().len()? < HEADER as u64 => Ok(Vec::new()),
            Err(error) => Err(error.into()),
        }
    }

    /// Changes the file from this offset on, unless it is damaged, or another file's content has taken its place.
    fn change(&self, offset: u64, change: impl FnOnce() -> Result<(), BackendError>) -> Result<(), BackendError> {
        let header = &mut *self.header.lock().unpoisoned();
        if self.is_damaged() || !self.is_unchanged(header)? {
            return Err(io::Error::other("the file is damaged, or was replaced").into());
        }
        let changed = change();
        disk::changed(&self.path);
        if offset < HEADER as u64 && matches!(header, Header::Known(_)) {
            *header = self.read_header().map_or(Header::Unknown, Header::Known);
        }
        changed
    }
}

impl DiskCheck for DatabaseFile {
    /// Rewrites the first byte, which changes no content and does not grow the file.
    fn flush_a_write(&self) -> io::Result<()> {
        let _no_other_write = self.header.lock().unpoisoned();
        let mut first = [0];
        self.backend().read(0, &mut first)?;
        self.backend().write(0, &first)?;
        Ok(self.backend().sync_data()?)
    }
}

/// It offers redb no locks, since the file is locked already.
#[derive(Debug)]
struct Backend {
    file: Arc<DatabaseFile>,
}

impl StorageBackend for Backend {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.backend().len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let is_read = match self.file.backend().read(offset, out) {
            read if offset < PAGE_SIZE => return read,
            Ok(()) => true,
            // A damaged page number may lead beyond the end.
            Err(_) => offset.saturating_add(out.len() as u64) <= self.len()? && self.file.read(offset, out)?,
        };
        if is_read && self.file.integrity.lock().unpoisoned().accepts(offset, out) {
            return Ok(());
        }
        // While redb opens a file, it verifies the pages of an unfinished commit itself.
        if matches!(*self.file.header.lock().unpoisoned(), Header::Unknown) {
            out[..1].fill(0);
            return Ok(());
        }
        if std::thread::panicking() {
            return Err(io::Error::other("a page is damaged").into());
        }
        // redb would panic over this page, which prints a message. After an error, it would refuse every other page too.
        std::panic::resume_unwind(Box::new(StoreError::Damaged))
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        self.file.change(length, || self.file.backend().set_len(length))
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.file.backend().sync_data()
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> Result<(), BackendError> {
        self.file.change(offset, || self.file.backend().write(offset, bytes))?;
        self.file.integrity.lock().unpoisoned().note_content(offset, bytes);
        Ok(())
    }
}
