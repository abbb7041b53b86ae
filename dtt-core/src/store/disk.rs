//! The files of a log: readable by their owner alone, and locked against other processes on every system.

use std::{
    fs::{File, TryLockError},
    io,
    path::Path,
};

use redb::{Builder, Database, DatabaseError, StorageBackend, StorageError, backends::FileBackend};

#[cfg(feature = "simulation")]
use crate::base::task::simulated;

/// The bytes of redb's header after the magic number, and an upper bound on the size of a new database.
const HEADER: std::ops::Range<usize> = 9..512;
const MAX_UNFINISHED: u64 = 4 << 20;

/// Opens a database, which is made if there is none.
pub(super) fn open_database(builder: &Builder, path: &Path) -> Result<Database, DatabaseError> {
    match open_locked(builder, path) {
        Err(DatabaseError::Storage(StorageError::Io(error)))
            if error.kind() == io::ErrorKind::InvalidData
                && discard_unfinished(path)
                    .inspect_err(
                        |error| tracing::debug!(target: "dtt::topic", %error, "cannot reset an unfinished log"),
                    )
                    .unwrap_or(false) =>
        {
            open_locked(builder, path)
        }
        opened => opened,
    }
}

/// redb writes its magic number last. If the disk fills or the process ends before that, it refuses the file permanently. Empties such a
/// file, which has nothing but a header.
fn discard_unfinished(path: &Path) -> io::Result<bool> {
    let file = open(path)?;
    let Some(length) = Some(file.len()?).filter(|length| *length <= MAX_UNFINISHED) else { return Ok(false) };
    let mut bytes = vec![0; length as usize];
    file.read(0, &mut bytes)?;
    let mut outside = bytes.iter().take(HEADER.start).chain(bytes.iter().skip(HEADER.end));
    let is_unfinished = outside.all(|byte| *byte == 0);
    if is_unfinished {
        file.set_len(0)?;
    }
    Ok(is_unfinished)
}

fn open_locked(builder: &Builder, path: &Path) -> Result<Database, DatabaseError> {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        return host.open_database(builder, path);
    }
    let file = create(path).map_err(StorageError::Io)?;
    if !lock(&file).map_err(StorageError::Io)? {
        return Err(DatabaseError::DatabaseAlreadyOpen);
    }
    // Before the first write, so that a crash in between leaves an empty file, for which the next process does this.
    #[cfg(unix)]
    if file.metadata().map_err(StorageError::Io)?.len() == 0 {
        sync_directory(path).map_err(StorageError::Io)?;
    }
    builder.create_with_backend(FileBackend::new(file))
}

/// Makes a new file's name survive a loss of power. Syncing the file does not.
#[cfg(unix)]
fn sync_directory(file: &Path) -> io::Result<()> {
    use io::ErrorKind::{InvalidInput, PermissionDenied, Unsupported};
    match file.canonicalize().and_then(|file| File::open(file.parent().unwrap_or(&file))?.sync_all()) {
        // The directory may be unreadable, and some file systems cannot sync one.
        Err(error) if matches!(error.kind(), PermissionDenied | InvalidInput | Unsupported) => Ok(()),
        Err(error) if rustix::io::Errno::from_io_error(&error) == Some(rustix::io::Errno::NOTSUP) => Ok(()),
        synced => synced,
    }
}

/// Opens a file beside a database, whose lock covers it.
pub(super) fn open(path: &Path) -> io::Result<Box<dyn StorageBackend>> {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        return host.open(path);
    }
    Ok(Box::new(FileBackend::new(create(path)?)))
}

/// The same, and the file's name survives a loss of power.
pub(crate) fn open_durably(path: &Path) -> io::Result<Box<dyn StorageBackend>> {
    #[cfg(feature = "simulation")]
    if simulated().is_some() {
        return open(path);
    }
    let file = open(path)?;
    #[cfg(unix)]
    sync_directory(path)?;
    Ok(file)
}

pub(super) fn remove(path: &Path) {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        return host.remove(path);
    }
    // A leftover journal is harmless: replaying it adds only duplicates.
    if let Err(error) = std::fs::remove_file(path) {
        tracing::debug!(target: "dtt::topic", %error, "cannot delete the journal");
    }
}

/// Makes a file private that an earlier version has made.
pub(super) fn restrict(path: &Path) {
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        // The file may belong to another user, or to a file system without modes. Its content is encrypted.
        if let Err(error) = std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600)) {
            tracing::debug!(target: "dtt::topic", %error, "cannot restrict the log's permissions");
        }
    }
    #[cfg(not(unix))]
    let _ = path;
}

fn create(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.read(true).write(true).create(true).truncate(false).open(path)
}

/// Returns false if another process has the file. redb locks it where the standard library can, and goes on without a lock elsewhere,
/// as on Android.
fn lock(file: &File) -> io::Result<bool> {
    match file.try_lock() {
        Ok(()) => file.unlock().map(|()| true),
        Err(TryLockError::WouldBlock) => Ok(false),
        #[cfg(unix)]
        Err(TryLockError::Error(_)) => {
            use rustix::{fs::FlockOperation::NonBlockingLockExclusive, io::Errno};
            let locked = match rustix::fs::flock(file, NonBlockingLockExclusive) {
                Err(error) if error != Errno::WOULDBLOCK => rustix::fs::fcntl_lock(file, NonBlockingLockExclusive),
                locked => locked,
            };
            match locked {
                Err(Errno::WOULDBLOCK | Errno::ACCESS) => Ok(false),
                locked => Ok(locked.map(|()| true)?),
            }
        }
        #[cfg(not(unix))]
        Err(TryLockError::Error(error)) => Err(error),
    }
}
