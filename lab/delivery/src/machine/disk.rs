//! A disk with a page cache: what was written survives its process, and what was synced survives a loss of power.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::simulation::{BackendError, StorageBackend};
use rand::{RngExt, seq::IteratorRandom};
use tokio::time::Instant;

use super::{Process, Status, lock};

const PAGE: usize = 4096;
const SECTOR: usize = 512;

#[derive(Debug, Default)]
pub(crate) struct Disk {
    files: BTreeMap<PathBuf, File>,
    /// Each change that has become durable, with its time. `None` removes the file.
    history: Vec<(Instant, PathBuf, Option<Change>)>,
    pub(crate) is_full: bool,
    pub(crate) is_slow: bool,
    /// Bytes of the pages that were written to.
    pub(crate) written: usize,
    /// This process is killed in the middle of a change to an access list, after so many others.
    pub(crate) crash: Option<(usize, Arc<Process>)>,
}

/// A copy of all files.
pub(crate) type Backup = BTreeMap<PathBuf, Vec<u8>>;

#[derive(Debug, Default)]
struct File {
    cached: Vec<u8>,
    durable: Vec<u8>,
    unsynced: Vec<Change>,
}

#[derive(Debug)]
enum Change {
    Resize(usize),
    Write(usize, Vec<u8>),
}

impl Change {
    /// What a loss of power leaves of it.
    fn interrupted(self) -> Vec<Self> {
        match (self, rand::random_range(0..3)) {
            (Self::Write(..), 0) => Vec::new(),
            (Self::Write(offset, bytes), 1) => {
                let whole_sectors = rand::random_range(offset..=offset + bytes.len()) / SECTOR * SECTOR;
                vec![Self::Write(offset, bytes[..whole_sectors.saturating_sub(offset)].to_vec())]
            }
            (change, _) => vec![change],
        }
    }

    fn apply(&self, file: &mut Vec<u8>) {
        let end = match self {
            Self::Resize(length) => *length,
            Self::Write(offset, bytes) => file.len().max(offset + bytes.len()),
        };
        file.truncate(end);
        file.extend_from_slice(&vec![0; end - file.len()]);
        if let Self::Write(offset, bytes) = self {
            file[*offset..][..bytes.len()].copy_from_slice(bytes);
        }
    }
}

impl Disk {
    pub(super) fn open(disk: &Arc<Mutex<Self>>, path: &Path) -> impl StorageBackend + use<> {
        lock(disk).files.entry(path.to_owned()).or_default();
        Handle { disk: disk.clone(), path: path.to_owned() }
    }

    pub(super) fn remove(&mut self, path: &Path) {
        self.files.remove(path);
        self.history.push((Instant::now(), path.to_owned(), None));
    }

    pub(super) fn latency(&self) -> Duration {
        Duration::from_millis(if self.is_slow { rand::random_range(200..2000) } else { rand::random_range(1..10) })
    }

    /// Bytes of all files.
    pub(crate) fn size(&self) -> usize {
        self.files.values().map(|file| file.cached.len()).sum()
    }

    /// Each write that was not synced reaches the disk whole, in part or not at all.
    pub(crate) fn lose_power(&mut self) {
        for path in Vec::from_iter(self.files.keys().cloned()) {
            self.sync(&path, Change::interrupted);
        }
        self.files.values_mut().for_each(|file| file.cached = file.durable.clone());
    }

    /// Makes durable what `survivors` leaves of each change that was not synced.
    fn sync(&mut self, path: &Path, survivors: impl Fn(Change) -> Vec<Change>) {
        let file = self.files.get_mut(path).expect("the caller has looked");
        for change in file.unsynced.drain(..).flat_map(survivors) {
            change.apply(&mut file.durable);
            self.history.push((Instant::now(), path.to_owned(), Some(change)));
        }
    }

    /// Flips a bit in the middle of a long run of ciphertext, which is the content of a message.
    pub(crate) fn flip_bit(&mut self) {
        let Some(file) = self.files.values_mut().next() else { return };
        let is_ciphertext = |window: &[u8]| !window.windows(2).any(|pair| pair == [0, 0]);
        let windows = file.cached.chunks_exact(512).enumerate().filter(|(_, window)| is_ciphertext(window));
        let Some((window, _)) = windows.choose(&mut rand::rng()) else { return };
        let (offset, bit) = (window * 512 + 256, 1 << rand::rng().random_range(0..8));
        file.cached[offset] ^= bit;
        file.durable.get_mut(offset).into_iter().for_each(|byte| *byte ^= bit);
    }

    pub(crate) fn backup(&self) -> Backup {
        self.files.iter().map(|(path, file)| (path.clone(), file.cached.clone())).collect()
    }

    /// How many changes were durable at this time.
    pub(crate) fn version(&self, at: Instant) -> usize {
        self.history.partition_point(|(synced, ..)| *synced <= at)
    }

    /// What was durable in a [`version`](Self::version). Flipped bits are left out.
    pub(crate) fn durable(&self, version: usize) -> Backup {
        let mut files = Backup::new();
        for (_, path, change) in &self.history[..version] {
            match change {
                Some(change) => change.apply(files.entry(path.clone()).or_default()),
                None => drop(files.remove(path)),
            }
        }
        files
    }

    pub(crate) fn restore(&mut self, backup: &Backup) {
        Vec::from_iter(self.files.keys().cloned()).iter().for_each(|path| self.remove(path));
        for (path, bytes) in backup {
            self.files.entry(path.clone()).or_default().change(Change::Write(0, bytes.clone()));
            self.sync(path, |change| vec![change]);
        }
    }
}

#[derive(Debug)]
struct Handle {
    disk: Arc<Mutex<Disk>>,
    path: PathBuf,
}

impl Handle {
    /// Counts a change toward [`Disk::crash`]. If that is due, only `torn` is done.
    fn survive(&self, torn: impl FnOnce(&mut File)) -> Result<(), BackendError> {
        let Disk { files, crash, .. } = &mut *lock(&self.disk);
        match crash.as_mut().filter(|_| self.path.to_string_lossy().contains("-access-")) {
            Some((0, process)) => {
                if let Some(file) = files.get_mut(&self.path).filter(|_| process.status() != Status::Killed) {
                    torn(file);
                }
                process.set_status(Status::Killed);
                return Err(io::Error::other("the process is dead").into());
            }
            Some((left, _)) => *left -= 1,
            None => {}
        }
        Ok(())
    }

    fn with<T>(&self, work: impl FnOnce(&mut File, bool) -> io::Result<T>) -> Result<T, BackendError> {
        let Disk { files, is_full, .. } = &mut *lock(&self.disk);
        let file = files.get_mut(&self.path).ok_or(io::Error::from(io::ErrorKind::NotFound))?;
        Ok(work(file, *is_full)?)
    }
}

impl File {
    fn change(&mut self, change: Change) {
        change.apply(&mut self.cached);
        self.unsynced.push(change);
    }
}

impl StorageBackend for Handle {
    fn len(&self) -> Result<u64, BackendError> {
        self.with(|file, _| Ok(file.cached.len() as u64))
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.with(|file, _| {
            let bytes = file.cached.get(offset as usize..offset as usize + out.len());
            out.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
            Ok(())
        })
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        self.survive(|_| ())?;
        self.with(|file, _| {
            file.change(Change::Resize(length as usize));
            Ok(())
        })
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.survive(|_| ())?;
        self.with(|_, _| Ok(()))?;
        lock(&self.disk).sync(&self.path, |change| vec![change]);
        Ok(())
    }

    /// Files are sparse, so a full disk also fails some writes within them. A write that fails may be done in part.
    fn write(&self, offset: u64, bytes: &[u8]) -> Result<(), BackendError> {
        self.survive(|file| file.change(Change::Write(offset as usize, bytes[..bytes.len() / 2].to_vec())))?;
        lock(&self.disk).written += (offset as usize % PAGE + bytes.len()).next_multiple_of(PAGE);
        self.with(|file, is_full| {
            let (offset, end) = (offset as usize, offset as usize + bytes.len());
            let is_allocated = || file.cached.get(offset..end).is_some_and(|old| old.iter().any(|byte| *byte != 0));
            let fails = is_full && !is_allocated();
            let written = if fails { rand::random_range(0..bytes.len().max(1)) } else { bytes.len() };
            file.change(Change::Write(offset, bytes[..written].to_vec()));
            if fails { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
        })
    }
}
