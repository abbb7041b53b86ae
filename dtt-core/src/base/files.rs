//! What every file of the engine needs: a flush that works on each file system, and locks that no forked child keeps.

use std::{
    fs::{File, TryLockError},
    io,
    sync::atomic::{AtomicI32, Ordering},
};

const FREE: i32 = -1;

/// Lock-free, since a forked child may inherit a held lock.
static LOCKED: [AtomicI32; 4096] = [const { AtomicI32::new(FREE) }; 4096];

/// The descriptors by which this process locks files. This takes no lock and no memory, so a forked child may call it.
pub fn locked_descriptors() -> impl Iterator<Item = i32> {
    LOCKED.iter().map(|slot| slot.load(Ordering::Relaxed)).filter(|descriptor| *descriptor != FREE)
}

/// Lists a descriptor in [`locked_descriptors`]. It has to be dropped before its file, whose number is used again.
#[derive(Debug)]
pub(crate) struct ClosedOnFork(Option<&'static AtomicI32>);

impl ClosedOnFork {
    #[cfg(unix)]
    pub(crate) fn new(file: &File) -> Self {
        let descriptor = std::os::fd::AsRawFd::as_raw_fd(file);
        let take =
            |slot: &&AtomicI32| slot.compare_exchange(FREE, descriptor, Ordering::Relaxed, Ordering::Relaxed).is_ok();
        Self(LOCKED.iter().find(take))
    }

    /// This system does not fork.
    #[cfg(not(unix))]
    pub(crate) fn new(_: &File) -> Self {
        Self(None)
    }
}

impl Drop for ClosedOnFork {
    fn drop(&mut self) {
        if let Some(slot) = self.0 {
            slot.store(FREE, Ordering::Relaxed);
        }
    }
}

/// A file that exists to be locked. Dropping it unlocks it.
#[derive(Debug)]
pub(crate) struct LockFile {
    _closed_on_fork: ClosedOnFork,
    pub(crate) file: File,
}

impl LockFile {
    /// Makes the file if there is none. It is not truncated: on Windows, a locked file may refuse that.
    pub(crate) fn open(path: &std::path::Path) -> io::Result<Self> {
        let file = File::options().write(true).create(true).truncate(false).open(path)?;
        Ok(Self::of(file))
    }

    pub(crate) fn of(file: File) -> Self {
        Self { _closed_on_fork: ClosedOnFork::new(&file), file }
    }
}

impl Drop for LockFile {
    fn drop(&mut self) {
        // A child process may share the file.
        unlock_file(&self.file);
    }
}

/// Not for programs: whether others may lock a file at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sharing {
    /// Nobody else may.
    Exclusive,
    /// Others may take a shared lock too.
    Shared,
}

/// Locks a file exclusively. Returns false if somebody else has the lock, and fails if the file system has no locks.
pub(crate) fn try_lock(file: &File) -> io::Result<bool> {
    try_lock_file(file, Sharing::Exclusive)
}

/// Not for programs: locks a file as the engine does. NFS and `fcntl` give an exclusive lock only for a file that is open for writing.
pub fn try_lock_file(file: &File, sharing: Sharing) -> io::Result<bool> {
    let locked = match sharing {
        Sharing::Exclusive => file.try_lock(),
        Sharing::Shared => file.try_lock_shared(),
    };
    match locked {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        #[cfg(unix)]
        Err(TryLockError::Error(_)) => fallback::try_lock(file, sharing),
        #[cfg(not(unix))]
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Not for programs: undoes [`try_lock_file`]. If that fails, the lock ends with the file's last descriptor.
pub fn unlock_file(file: &File) {
    if file.unlock().is_err() {
        #[cfg(unix)]
        fallback::unlock(file);
    }
}

/// The standard library does not lock files on every Unix. Some file systems have only the locks of `fcntl`.
#[cfg(unix)]
mod fallback {
    use std::{fs::File, io, ops::Bound::Unbounded};

    use redb::{StorageBackend, backends::FileBackend};
    use rustix::{
        fs::{FlockOperation, fcntl_lock, flock},
        io::Errno,
    };

    use super::Sharing;

    pub(super) fn try_lock(file: &File, sharing: Sharing) -> io::Result<bool> {
        let operation = match sharing {
            Sharing::Exclusive => FlockOperation::NonBlockingLockExclusive,
            Sharing::Shared => FlockOperation::NonBlockingLockShared,
        };
        is_taken(flock(file, operation))
            .or_else(|_| try_lock_open_file(file, sharing))
            .or_else(|_| is_taken(fcntl_lock(file, operation)))
    }

    /// The lock of `fcntl` that belongs to the open file, as that of `flock` does. The classic one belongs to the process: it excludes no
    /// node of that process, ends when any descriptor of the file is closed, and blocks redb's own lock of a log.
    ///
    /// Of our dependencies, only redb offers this call, on Linux and on Apple's systems. The lock outlives the second descriptor.
    pub(super) fn try_lock_open_file(file: &File, sharing: Sharing) -> io::Result<bool> {
        let backend = FileBackend::new(file.try_clone()?);
        Ok(match sharing {
            Sharing::Exclusive => backend.try_lock_range(Unbounded, Unbounded),
            Sharing::Shared => backend.try_lock_shared_range(Unbounded, Unbounded),
        }?)
    }

    /// Ends each kind of lock. The calls for the kinds that the file system lacks fail.
    pub(super) fn unlock(file: &File) {
        let _ = flock(file, FlockOperation::NonBlockingUnlock);
        let _ = file.try_clone().map(|second| FileBackend::new(second).unlock_range(Unbounded, Unbounded));
        let _ = fcntl_lock(file, FlockOperation::NonBlockingUnlock);
    }

    fn is_taken(attempt: Result<(), Errno>) -> io::Result<bool> {
        match attempt {
            Ok(()) => Ok(true),
            Err(Errno::WOULDBLOCK | Errno::ACCESS) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

/// Flushes a file's data to the drive.
pub(crate) fn flush(file: &File) -> io::Result<()> {
    or_fsync(file.sync_data(), || fsync(file))
}

/// Makes a new file's name survive a loss of power. Syncing the file does not.
#[cfg(unix)]
pub(crate) fn sync_directory(file: &std::path::Path) -> io::Result<()> {
    let sync = |folder: File| or_fsync(folder.sync_all(), || fsync(&folder));
    match file.canonicalize().and_then(|file| sync(File::open(file.parent().unwrap_or(&file))?)) {
        // The directory may be unreadable, and some file systems cannot sync one.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied || is_unsupported(&error) => Ok(()),
        synced => synced,
    }
}

/// On Apple's systems, `sync_data` is `F_FULLFSYNC`, which file systems such as SMB lack. A plain `fsync` is the best that they offer.
pub(crate) fn or_fsync(full_flush: io::Result<()>, fsync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    match full_flush {
        Err(error) if is_unsupported(&error) => fsync(),
        result => result,
    }
}

/// Whether a file system has refused the kind of a flush, and not its data.
pub(crate) fn is_unsupported(error: &io::Error) -> bool {
    #[cfg(unix)]
    {
        use rustix::io::Errno;
        if matches!(Errno::from_io_error(error), Some(Errno::NOTSUP | Errno::NOTTY)) {
            return true;
        }
    }
    matches!(error.kind(), io::ErrorKind::Unsupported | io::ErrorKind::InvalidInput)
}

pub(crate) fn fsync(file: &File) -> io::Result<()> {
    #[cfg(unix)]
    return Ok(rustix::fs::fsync(file)?);
    #[cfg(not(unix))]
    file.sync_all()
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn both_ways_to_lock_a_file_exclude_each_other() {
        let path = std::env::temp_dir().join(format!("dtt-lock-{}", std::process::id()));
        let ways = [try_lock, |file: &File| fallback::try_lock(file, Sharing::Exclusive)];
        for first in ways {
            let holder = LockFile::open(&path).unwrap();
            assert!(first(&holder.file).unwrap());
            for second in ways {
                assert!(!second(&LockFile::open(&path).unwrap().file).unwrap());
            }
        }
        std::fs::remove_file(path).unwrap();
    }

    #[test]
    #[cfg(any(target_os = "linux", target_vendor = "apple"))]
    fn the_lock_in_place_of_flock_excludes_the_same_process_until_it_is_undone() {
        let path = std::env::temp_dir().join(format!("dtt-open-file-lock-{}", std::process::id()));
        let try_lock = |lock: &LockFile| fallback::try_lock_open_file(&lock.file, Sharing::Exclusive).unwrap();
        let holder = LockFile::open(&path).unwrap();
        assert!(try_lock(&holder));
        // The first attempt's descriptor is closed before the second one.
        for _ in 0..2 {
            assert!(!try_lock(&LockFile::open(&path).unwrap()));
        }

        fallback::unlock(&holder.file);
        assert!(try_lock(&LockFile::open(&path).unwrap()));
        std::fs::remove_file(path).unwrap();
    }
}
