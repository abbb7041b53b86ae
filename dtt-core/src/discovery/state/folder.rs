//! A folder that one process locks exclusively. The first failure is logged, and the node works without the folder.

use std::{
    fmt::Display,
    fs::{self, File},
    io::{self, ErrorKind, Write},
    path::{Path, PathBuf},
    sync::{
        Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    time::SystemTime,
};

use crate::base::files::{self, LockFile};
use crate::base::sync::Unpoisoned;

/// No file of ours is larger.
const MAX_BYTES: u64 = 1 << 20;

#[derive(Debug)]
pub(crate) struct Folder {
    path: PathBuf,
    /// Held by whoever writes.
    lock: Mutex<Lock>,
    has_warned: AtomicBool,
}

/// Whether this process may write.
#[derive(Debug)]
enum Lock {
    Held {
        _lock: LockFile,
    },
    /// Another process uses the folder, or it cannot be written. That may change.
    NotYet,
    Closed,
}

impl Lock {
    fn held(lock: LockFile) -> Self {
        Self::Held { _lock: lock }
    }
}

impl Folder {
    /// Makes the folder if there is none.
    pub(crate) fn open(path: &Path) -> Self {
        let locked = lock(path);
        let has_warned = AtomicBool::new(locked.is_err());
        if let Err(problem) = &locked {
            let path = path.display();
            tracing::warn!(target: "dtt::node", "state_dir: {path}: {problem}; until that ends, the node remembers nothing new");
        }
        Self { path: path.to_owned(), lock: locked.map_or(Lock::NotYet, Lock::held).into(), has_warned }
    }

    /// Whether this process may write now.
    pub(super) fn is_ours(&self) -> bool {
        self.hold().is_some()
    }

    /// The right to write, as long as the guard lives.
    fn hold(&self) -> Option<MutexGuard<'_, Lock>> {
        let mut held = self.lock.lock().unpoisoned();
        if matches!(*held, Lock::NotYet) {
            *held = lock(&self.path).map_or(Lock::NotYet, Lock::held);
        }
        matches!(*held, Lock::Held { .. }).then_some(held)
    }

    /// A file's content. `None` if there is no such file, or if it cannot be read.
    pub(crate) fn read(&self, name: &str) -> Option<Vec<u8>> {
        let path = self.path.join(name);
        let read = fs::metadata(&path).and_then(|about| match about.len() {
            0..=MAX_BYTES => fs::read(&path),
            bytes => Err(io::Error::new(ErrorKind::FileTooLarge, format!("{bytes} bytes, the limit is {MAX_BYTES}"))),
        });
        read.inspect_err(|error| {
            if error.kind() != ErrorKind::NotFound {
                self.warn(name, error);
            }
        })
        .ok()
    }

    /// Replaces a file atomically, also across a crash. Returns whether that worked.
    pub(crate) fn write(&self, name: &str, content: &[u8]) -> bool {
        let Some(_lock) = self.hold() else { return false };
        // Nobody else writes here now, so the unfinished file needs no name of its own.
        let unfinished = self.path.join("unfinished");
        let written = File::create(&unfinished).and_then(|mut file| {
            file.write_all(content)?;
            files::flush(&file)
        });
        // The file is closed by now. Windows does not rename every file that is open.
        let written = written.and_then(|()| fs::rename(&unfinished, self.path.join(name)));
        written.inspect_err(|error| self.warn(name, error)).is_ok()
    }

    /// Lets another node use the folder.
    pub(crate) fn close(&self) {
        *self.lock.lock().unpoisoned() = Lock::Closed;
    }

    /// Undoes [`Folder::close`].
    pub(crate) fn reopen(&self) {
        let mut held = self.lock.lock().unpoisoned();
        if matches!(*held, Lock::Closed) {
            *held = lock(&self.path).map_or(Lock::NotYet, Lock::held);
        }
    }

    /// Removes the files with this ending that were written longest ago, until no more than `most` are left.
    pub(super) fn keep_newest(&self, ending: &str, most: usize) {
        let Some(_lock) = self.hold() else { return };
        let log =
            |error: &std::io::Error| tracing::debug!(target: "dtt::node", %error, "state_dir: cannot remove old files");
        let Ok(files) = fs::read_dir(&self.path).inspect_err(log) else { return };
        let with_time = |file: fs::DirEntry| {
            let is_ours = file.file_name().to_str().is_some_and(|name| name.ends_with(ending));
            let time = file.metadata().and_then(|about| about.modified()).unwrap_or(SystemTime::UNIX_EPOCH);
            is_ours.then(|| (time, file.path()))
        };
        let mut files: Vec<_> = files.flatten().filter_map(with_time).collect();
        files.sort_unstable();
        for (_, path) in &files[..files.len().saturating_sub(most)] {
            // Another try follows at the next write.
            fs::remove_file(path).unwrap_or_else(|error| log(&error));
        }
    }

    /// Warns of the first problem alone.
    pub(crate) fn warn(&self, name: &str, problem: impl Display) {
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            let path = self.path.join(name);
            tracing::warn!(target: "dtt::node", "state_dir: {}: {problem}; the file is ignored", path.display());
        }
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        self.close();
    }
}

/// The file that shows to others that the folder is in use.
fn lock(path: &Path) -> Result<LockFile, String> {
    fs::create_dir_all(path).map_err(|error| error.to_string())?;
    let file = path.join("lock");
    let lock = LockFile::open(&file).map_err(|error| format!("{}: {error}", file.display()))?;
    match files::try_lock(&lock.file) {
        Ok(false) => Err("another node uses it".to_owned()),
        // Some file systems know no locks.
        Ok(true) | Err(_) => Ok(lock),
    }
}
