//! The file system: files that are readable by their owner alone, and locked against other processes on every system. Every call blocks.

use std::{
    fs::{self, File},
    io,
    ops::Bound,
    path::{Path, PathBuf},
};

use redb::{BackendError, StorageBackend};

use super::{open_file::OpenFile, sectors};
use crate::base::files;
#[cfg(feature = "simulation")]
use crate::base::task::simulated;

/// Tells a file from another one that takes its name.
pub(crate) type Identity = u128;

/// A database's file, which no other process can open until this is dropped.
#[derive(Debug)]
pub(super) struct Locked(pub(super) Box<dyn StorageBackend>);

impl Drop for Locked {
    fn drop(&mut self) {
        // A child process may share the descriptor. If unlocking fails, the lock ends with the last one.
        let _ = self.0.close();
    }
}

/// Opens a database's file, which is made if there is none. `None` if another process has it.
pub(super) fn lock(path: &Path) -> io::Result<Option<Locked>> {
    let before = identity(path)?;
    let Some(file) = open_unless_in_use(path)? else { return Ok(None) };

    let locked = match file.try_lock_range(Bound::Unbounded, Bound::Unbounded) {
        Ok(true) | Err(BackendError::Unsupported) => Locked(file),
        Ok(false) => return Ok(None),
        Err(error) => return Err(error.into()),
    };

    // The holder may have put a rebuilt file in its place meanwhile, and unlocked only the original.
    let is_in_place = before.is_none() || before == identity(path)?;
    Ok(is_in_place.then_some(locked))
}

fn open_unless_in_use(path: &Path) -> io::Result<Option<Box<dyn StorageBackend>>> {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        return Ok(Some(Box::new(OpenFile::simulated(host, path)?)));
    }
    let file = create(path)?;
    if !files::try_lock(&file)? {
        return Ok(None);
    }
    // The lock of a range follows where the standard library has locks. Elsewhere unlocking fails, and this lock stays: in that lock's
    // place, or as the same lock.
    let _ = file.unlock();
    // Before the first write, so that a crash in between leaves an empty file, for which the next process does this.
    #[cfg(unix)]
    if file.metadata()?.len() == 0 {
        files::sync_directory(path)?;
    }
    Ok(Some(Box::new(OpenFile::lockable(file)?)))
}

/// Opens an existing file for a database. The path may be that of a descriptor, so nothing else is done with it.
pub(crate) fn open_existing(path: &Path) -> io::Result<OpenFile> {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        return OpenFile::simulated(host, path);
    }
    OpenFile::lockable(File::options().read(true).write(true).open(path)?)
}

/// Whether another process has an existing database open.
pub(crate) fn is_locked(path: &Path) -> io::Result<bool> {
    Ok(lock(path)?.is_none())
}

/// `None` if there is no such file.
pub(crate) fn identity(path: &Path) -> io::Result<Option<Identity>> {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        return Ok(host.identity(path));
    }
    unless_absent(device_and_inode(path).map(|(device, inode)| (u128::from(device) << 64) | u128::from(inode)))
}

#[cfg(unix)]
fn device_and_inode(path: &Path) -> io::Result<(u64, u64)> {
    use std::os::unix::fs::MetadataExt;
    fs::metadata(path).map(|file| (file.dev(), file.ino()))
}

/// The standard library does not tell a file's index on Windows.
#[cfg(windows)]
fn device_and_inode(path: &Path) -> io::Result<(u64, u64)> {
    let file = winapi_util::file::information(winapi_util::Handle::from_path_any(path)?)?;
    Ok((file.volume_serial_number(), file.file_index()))
}

#[cfg(not(any(unix, windows)))]
fn device_and_inode(_: &Path) -> io::Result<(u64, u64)> {
    Err(io::ErrorKind::Unsupported.into())
}

/// The path of an existing file without symbolic links.
pub(crate) fn canonical(path: &Path) -> io::Result<PathBuf> {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        return Ok(host.canonical(path));
    }
    // A sandbox may hide a parent folder, and some file systems of Windows cannot tell.
    fs::canonicalize(path).or_else(|_| std::path::absolute(path))
}

/// What could be read of a file.
pub(super) struct Content {
    /// An unreadable sector has zeros, and then so has the first byte: zeros at the end alone would pass for an interrupted write.
    pub(super) bytes: Vec<u8>,
    pub(super) is_whole: bool,
}

/// The bytes of a file's [`Content`]. `None` if there is no such file. A log's side files need `side_file::read` instead.
pub(crate) fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    Ok(read_content(path, sectors::flush)?.map(|content| content.bytes))
}

/// `None` if there is no such file. `check_disk` is as in [`sectors::read`].
pub(super) fn read_content(
    path: &Path,
    check_disk: impl Fn(&dyn StorageBackend) -> io::Result<()>,
) -> io::Result<Option<Content>> {
    let error = match read_at_once(path) {
        Ok(bytes) => return Ok(bytes.map(|bytes| Content { bytes, is_whole: true })),
        Err(error) => error,
    };

    let file = open_existing(path).map_err(|_| naming(path, error))?;
    let mut bytes = vec![0; file.len()? as usize];
    let unreadable = sectors::read(&file, 0, &mut bytes, check_disk)?;
    let is_whole = unreadable.is_empty() || sectors::read_after_pauses(&file, 0, &mut bytes);
    if !is_whole {
        bytes[0] = 0;
    }
    Ok(Some(Content { bytes, is_whole }))
}

fn read_at_once(path: &Path) -> io::Result<Option<Vec<u8>>> {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        let read = |_| {
            let file = host.open(path)?;
            let mut bytes = vec![0; file.len()? as usize];
            file.read(0, &mut bytes)?;
            Ok(bytes)
        };
        return host.identity(path).map(read).transpose();
    }
    unless_absent(fs::read(path))
}

/// The entries of a folder, or none if it cannot be listed.
pub(crate) fn list(folder: &Path) -> Vec<PathBuf> {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        return host.list(folder);
    }
    let entries = fs::read_dir(folder)
        .inspect_err(|error| tracing::debug!(target: "dtt::topic", %error, "cannot list {}", folder.display()));
    entries.into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// Replaces `to`. The new name survives a loss of power.
pub(crate) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        return host.rename(from, to);
    }
    fs::rename(from, to)?;
    changed(to);
    #[cfg(unix)]
    files::sync_directory(to)?;
    Ok(())
}

/// Gives a file a second name, which survives a loss of power. FAT and Android refuse that.
pub(crate) fn hard_link(original: &Path, link: &Path) -> io::Result<()> {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        return host.hard_link(original, link);
    }
    fs::hard_link(original, link)?;
    changed(link);
    #[cfg(unix)]
    files::sync_directory(link).inspect_err(|_| remove(link))?;
    Ok(())
}

/// Whether two paths are hard links of one file. Two ways to a single name, as through a linked folder, are not.
pub(crate) fn are_hard_links(one: &Path, other: &Path) -> bool {
    let is_same_file = matches!((identity(one), identity(other)), (Ok(Some(one)), Ok(Some(other))) if one == other);
    #[cfg(feature = "simulation")]
    if simulated().is_some() {
        return is_same_file && canonical(one).ok() != canonical(other).ok();
    }
    is_same_file && link_count(one).is_ok_and(|count| count > 1)
}

#[cfg(unix)]
fn link_count(path: &Path) -> io::Result<u64> {
    use std::os::unix::fs::MetadataExt;
    fs::metadata(path).map(|file| file.nlink())
}

#[cfg(windows)]
fn link_count(path: &Path) -> io::Result<u64> {
    Ok(winapi_util::file::information(winapi_util::Handle::from_path_any(path)?)?.number_of_links())
}

#[cfg(not(any(unix, windows)))]
fn link_count(_: &Path) -> io::Result<u64> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Deletes a file whose content is stored elsewhere, so a leftover is harmless.
pub(crate) fn remove(path: &Path) {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        if host.identity(path).is_some() {
            host.remove(path);
        }
        return;
    }
    if let Err(error) = unless_absent(fs::remove_file(path)) {
        tracing::debug!(target: "dtt::topic", %error, "cannot delete {}", path.display());
    }
    changed(path);
}

/// Follows each change of a file. Tests look at what a process would leave that is killed here.
pub(crate) fn changed(_path: &Path) {
    #[cfg(test)]
    crate::store::log::tests::kills::note(_path);
}

/// A name that the file system refuses belongs to no file. A log's long name can become such a name when it gets a suffix.
fn unless_absent<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    use io::ErrorKind::{InvalidFilename, NotADirectory, NotFound};

    match result {
        Err(error) if matches!(error.kind(), NotFound | NotADirectory | InvalidFilename) => Ok(None),
        result => result.map(Some),
    }
}

/// Opens a file beside a database, whose lock covers it.
pub(crate) fn open(path: &Path) -> io::Result<Box<dyn StorageBackend>> {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        return Ok(Box::new(OpenFile::simulated(host, path)?));
    }
    let file = create(path).map_err(|error| naming(path, error))?;
    Ok(Box::new(OpenFile::new(file)?))
}

/// A log's errors name its database. But a file beside the database may have another owner, as after one run as root.
fn naming(path: &Path, error: io::Error) -> io::Error {
    match error.kind() {
        kind @ io::ErrorKind::PermissionDenied => io::Error::new(kind, format!("{}: {error}", path.display())),
        _ => error,
    }
}

/// The same, and the file's name survives a loss of power.
pub(crate) fn open_durably(path: &Path) -> io::Result<Box<dyn StorageBackend>> {
    #[cfg(feature = "simulation")]
    if simulated().is_some() {
        return open(path);
    }
    let file = open(path)?;
    #[cfg(unix)]
    files::sync_directory(path)?;
    Ok(file)
}

/// Reads an open file without moving its position.
pub(crate) fn reader_of(file: File) -> io::Result<Box<dyn StorageBackend>> {
    Ok(Box::new(OpenFile::new(file)?))
}

/// Makes a folder and its missing parents. Their names survive a loss of power.
pub(crate) fn create_folder(path: &Path) -> io::Result<()> {
    #[cfg(feature = "simulation")]
    if simulated().is_some() {
        return Ok(());
    }
    let is_missing = |folder: &&Path| !folder.as_os_str().is_empty() && !folder.exists();
    let missing: Vec<&Path> = path.ancestors().take_while(is_missing).collect();
    for folder in missing.into_iter().rev() {
        fs::create_dir_all(folder)?;
        #[cfg(unix)]
        files::sync_directory(folder)?;
    }
    Ok(())
}

/// Makes a file private that an earlier version has made.
pub(crate) fn restrict(path: &Path) {
    #[cfg(feature = "simulation")]
    if simulated().is_some() {
        return;
    }
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        // The file may belong to another user, or to a file system without modes. Its content is encrypted.
        if let Err(error) = fs::set_permissions(path, fs::Permissions::from_mode(0o600)) {
            tracing::debug!(target: "dtt::topic", %error, "cannot restrict the log's permissions");
        }
    }
    #[cfg(not(unix))]
    let _ = path;
}

/// Makes an empty file with the owner, group and mode of another. Returns the first reason why one of these could not be set.
#[cfg(unix)]
pub(super) fn create_like(original: &Path, path: &Path) -> io::Result<Option<io::Error>> {
    use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};

    #[cfg(feature = "simulation")]
    if simulated().is_some() {
        return Ok(None);
    }

    let wanted = fs::metadata(original)?;
    // Only a new file is given away, and none that a link of this name leads to.
    let file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let made = file.metadata()?;

    let group = if made.gid() == wanted.gid() { Ok(()) } else { fchown(&file, None, Some(wanted.gid())) };
    let mode = if made.mode() == wanted.mode() { Ok(()) } else { file.set_permissions(wanted.permissions()) };
    let owner = if made.uid() == wanted.uid() { Ok(()) } else { fchown(&file, Some(wanted.uid()), None) };
    Ok(owner.and(group).and(mode).err())
}

/// A new file inherits the permissions of its folder.
#[cfg(not(unix))]
pub(super) fn create_like(_: &Path, _: &Path) -> io::Result<Option<io::Error>> {
    Ok(None)
}

fn create(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.read(true).write(true).create(true).truncate(false).open(path)
}
