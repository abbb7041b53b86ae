//! The option `dir`: a folder with the node's key, its state and its logs. Only one node at a time runs on it.

use std::{
    fs::{DirBuilder, File},
    io::{self, ErrorKind},
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

use iroh::SecretKey;

use super::{
    closing,
    config::NodeConfig,
    key_file::{load_key_file, read_key_file},
    timers,
};
use crate::{
    base::{
        error::{Error, LOG_IS_LOCKED, Result},
        files::{self, LockFile},
        home::expand_home,
        platform::HAS_FILES,
        sync::Unpoisoned,
        task,
        time::{Instant, sleep},
    },
    config::key_warning,
};

/// These two names are also those of `dtt keep --dir`.
const KEY: &str = "key";
const STATE: &str = "state";
/// The key's file cannot be the only lock: a node with an explicit key has none, and on Windows a locked file cannot be read.
const LOCK: &str = "lock";

#[derive(Debug)]
pub(super) struct Folder {
    /// Absolute, since the program may change its working directory.
    path: PathBuf,
    lock: Mutex<Lock>,
}

#[derive(Debug)]
enum Lock {
    Free,
    Held {
        _folder: LockFile,
        key: Option<LockFile>,
    },
    /// The node has closed, so a resumption that is still under way must not lock the folder again.
    Closed,
}

impl Folder {
    /// Creates and locks the folder that the options name, if they name one. The options then get its key and its `state_dir`, unless
    /// they have their own.
    pub(super) async fn open(config: &mut NodeConfig) -> Result<Option<Arc<Self>>> {
        let Some(given) = config.dir().clone().filter(|_| HAS_FILES) else { return Ok(None) };
        let path = blocking(move || create(&given)).await?;
        let folder = Arc::new(Self { path, lock: Mutex::new(Lock::Free) });

        let began = Instant::now();
        while let Err(error) = folder.lock().await {
            let is_restart = error.is_log_locked() && closing::make_way(began);
            let is_waiting = began.elapsed() < config.topics().log().lock_wait() || is_restart;
            if !error.is_log_locked() || !is_waiting {
                return Err(error);
            }
            sleep(timers::LOCK_POLL_INTERVAL).await;
        }
        await_ports(config.bind_addresses()).await;

        let mut completed = config.clone().into_builder();
        if config.secret_key.is_none() {
            let own = folder.clone();
            completed = completed.secret_key(blocking(move || own.load_key()).await?);
        }
        if config.state_dir().is_none() {
            completed = completed.state_dir(Some(folder.path.join(STATE)));
        }
        *config = completed.build();
        Ok(Some(folder))
    }

    /// Where a relative `log.path` lies.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Fails at once if another node has the folder.
    pub(super) async fn lock(self: &Arc<Self>) -> Result<()> {
        let folder = self.clone();
        blocking(move || folder.lock_now()).await
    }

    /// Lets another process use the folder while the node is suspended.
    pub(super) fn unlock(&self) {
        let mut lock = self.lock.lock().unpoisoned();
        if !matches!(*lock, Lock::Closed) {
            *lock = Lock::Free;
        }
    }

    pub(super) fn close(&self) {
        *self.lock.lock().unpoisoned() = Lock::Closed;
    }

    fn lock_now(&self) -> Result<()> {
        // The folder may have been deleted during a suspension, as a phone does with a cache.
        create(&self.path)?;

        let path = self.path.join(LOCK);
        let failed = |error| problem(&path, error);
        let own = LockFile::open(&path).map_err(failed)?;
        if !files::try_lock(&own.file).map_err(failed)? {
            return Err(self.in_use());
        }

        let key = self.lock_key()?;
        let mut lock = self.lock.lock().unpoisoned();
        if !matches!(*lock, Lock::Closed) {
            *lock = Lock::Held { _folder: own, key };
        }
        Ok(())
    }

    /// The command locks the key's file instead of the folder, except on Windows. `None` if there is no such file, or if it cannot be
    /// locked.
    fn lock_key(&self) -> Result<Option<LockFile>> {
        if !cfg!(unix) {
            return Ok(None);
        }

        // Nothing is written, but NFS and `fcntl` lock only a file that is open for writing.
        let path = self.path.join(KEY);
        let opened = File::options().read(true).write(true).open(&path).or_else(|_| File::open(&path));
        let Ok(key) = opened.map(LockFile::of) else { return Ok(None) };
        match files::try_lock(&key.file) {
            Ok(true) => Ok(Some(key)),
            Ok(false) => Err(self.in_use()),
            Err(_) => Ok(None),
        }
    }

    /// The folder has to be locked. A key's file that this call creates is locked too.
    fn load_key(&self) -> Result<SecretKey> {
        let path = self.path.join(KEY);
        let mut lock = self.lock.lock().unpoisoned();
        let loaded = match &*lock {
            // On SMB, a locked file can only be read through the descriptor that has the lock.
            Lock::Held { key: Some(locked), .. } => read_key_file(&locked.file),
            _ => load_key_file(&path),
        };
        let key = loaded.map_err(|error| problem(&path, error))?;

        if let Lock::Held { key: locked @ None, .. } = &mut *lock {
            *locked = self.lock_key()?;
        }
        if let Some(warning) = key_warning(&key) {
            tracing::warn!(target: "dtt::node", "dir: {}: {warning}", path.display());
        }
        Ok(key)
    }

    fn in_use(&self) -> Error {
        Error::argument("dir", format!("{}: another node of this process or {LOG_IS_LOCKED}", self.path.display()))
    }
}

/// A node that closes or is suspended releases its folder before its ports. So the folder's previous process may still have them.
async fn await_ports(addresses: &[SocketAddr]) {
    let began = Instant::now();
    while began.elapsed() < timers::PORT_RELEASE_TIMEOUT && addresses.iter().copied().any(closing::is_taken) {
        sleep(timers::PORT_POLL_INTERVAL).await;
    }
}

/// Not for programs: the absolute path of this `dir`, and the key that a node with it will have. It creates the folder and the key if they
/// are missing, and locks nothing. Blocks.
pub fn key_in_folder(dir: &Path) -> Result<(PathBuf, SecretKey)> {
    let folder = create(dir)?;
    let path = folder.join(KEY);
    let key = load_key_file(&path).map_err(|error| problem(&path, error))?;
    Ok((folder, key))
}

/// Returns the absolute path. Blocks.
fn create(given: &Path) -> Result<PathBuf> {
    let given = &expand_home("dir", given, Path::new(""))?;
    let create = || {
        let path = std::path::absolute(given)?;
        let mut builder = DirBuilder::new();
        #[cfg(unix)]
        std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
        #[cfg(unix)]
        let missing = Vec::from_iter(path.ancestors().take_while(|folder| !folder.exists()));

        builder.recursive(true).create(&path).map_err(|error| match error.kind() {
            ErrorKind::AlreadyExists => ErrorKind::NotADirectory.into(),
            _ => error,
        })?;
        // A loss of power that took a new folder's name would take the key with it.
        #[cfg(unix)]
        missing.into_iter().try_for_each(files::sync_directory)?;
        Ok(path)
    };
    create().map_err(|error| problem(given, error))
}

fn problem(path: &Path, error: io::Error) -> Error {
    Error::argument("dir", format!("{}: {error}", path.display()))
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    task::blocking(work).await.ok_or_else(|| Error::Internal("the folder was not opened".into()))?
}
