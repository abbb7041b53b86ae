//! The record in a folder that any number of processes may share: two sealed copies, and a file for each manifest.

use std::{
    fmt,
    fs::DirBuilder,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

use bytes::Bytes;

use super::{Pending, Place, blocking, manifest_name, shared_name};
use crate::{
    access::{record::Record, timers},
    base::{
        files::{self, LockFile},
        sync::Unpoisoned,
        time::{Instant, sleep},
    },
    store::disk,
    wire::{LogKey, v2::access::ManifestId},
};

const COPIES: [&str; 2] = ["0", "1"];
const RELEASED_PREFIX: &str = "topic-access-";

/// Keeps the topics of one process apart where files cannot be locked.
static IN_USE: Mutex<()> = Mutex::new(());

pub(in crate::access) struct Folder {
    path: PathBuf,
    key: LogKey,
}

impl fmt::Display for Folder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.file("*").display().fmt(f)
    }
}

impl Place for Folder {
    fn load(self: Arc<Self>) -> Pending<Option<Record>> {
        self.locked(|this| Ok(this.newest()?.map(|(record, _)| record)))
    }

    /// Overwrites the newest copy last, so that a crash always leaves a whole one.
    fn save(self: Arc<Self>, record: Record) -> Pending<bool> {
        let generation = record.generation;
        let sealed = record.seal(&self.key);
        self.locked(move |this| {
            let (stored, newest) = this.newest()?.map_or((0, 1), |(record, copy)| (record.generation, copy));
            if stored + 1 != generation {
                return Ok(false);
            }
            this.write(COPIES[1 - newest], &sealed)?;
            if let Err(error) = this.write(COPIES[newest], &sealed) {
                tracing::debug!(target: "dtt::topic", %error, "the access list has only one copy");
            }
            Ok(true)
        })
    }

    fn load_manifest(self: Arc<Self>, id: ManifestId) -> Pending<Option<Vec<u8>>> {
        self.locked(move |this| disk::read(&this.file(&manifest_name(&id))))
    }

    fn save_manifest(self: Arc<Self>, id: ManifestId, bytes: Option<Bytes>) -> Pending<()> {
        self.locked(move |this| match &bytes {
            Some(bytes) => this.write(&manifest_name(&id), bytes),
            None => {
                disk::remove(&this.file(&manifest_name(&id)));
                Ok(())
            }
        })
    }

    /// They stay, since a program of that release may still use the folder.
    fn released_files(self: Arc<Self>) -> Pending<Vec<(String, Vec<u8>)>> {
        blocking(move || {
            let mut files = Vec::new();
            for path in disk::list(&self.path) {
                if let Some(name) = path.file_name().and_then(|name| name.to_str()?.strip_prefix(RELEASED_PREFIX)) {
                    files.extend(disk::read(&path)?.map(|bytes| (name.to_owned(), bytes)));
                }
            }
            Ok(files)
        })
    }
}

impl Folder {
    pub(in crate::access) fn new(path: &Path, key: LogKey) -> Self {
        Self { path: std::path::absolute(path).unwrap_or_else(|_| path.into()), key }
    }

    /// The newest record, and the number of a copy that has it.
    fn newest(&self) -> io::Result<Option<(Record, usize)>> {
        let mut records = Vec::new();
        let mut damaged = 0;
        for (copy, ending) in COPIES.into_iter().enumerate() {
            let sealed = disk::read(&self.file(ending))?.unwrap_or_default();
            match Record::open(&self.key, &sealed) {
                Some(record) => records.push((record, copy)),
                None => damaged += usize::from(!sealed.is_empty()),
            }
        }
        if damaged == COPIES.len() {
            let problem = "both copies are damaged; delete them, and the list is fetched again";
            return Err(io::Error::new(ErrorKind::InvalidData, problem));
        }
        Ok(records.into_iter().max_by_key(|(record, _)| record.generation))
    }

    fn write(&self, ending: &str, bytes: &[u8]) -> io::Result<()> {
        let file = disk::open_durably(&self.file(ending))?;
        file.write(0, bytes)?;
        file.set_len(bytes.len() as u64)?;
        Ok(file.sync_data()?)
    }

    fn file(&self, ending: &str) -> PathBuf {
        self.path.join(format!("shared-access-{}.{ending}", shared_name(&self.key)))
    }

    /// Does work on the files while no other process does. Fails with `WouldBlock` if another one keeps the lock.
    fn locked<T: Send + 'static>(
        self: Arc<Self>,
        work: impl Fn(&Self) -> io::Result<T> + Send + Sync + 'static,
    ) -> Pending<T> {
        let work = Arc::new(work);
        let deadline = Instant::now() + timers::LOCK_TIMEOUT;
        Box::pin(async move {
            loop {
                let this = self.clone();
                let work = work.clone();
                let attempt = blocking(move || {
                    let _in_use = IN_USE.lock().unpoisoned();
                    let _lock = lock(&this.path)?;
                    work(&this)
                });
                match attempt.await {
                    Err(error) if error.kind() == ErrorKind::WouldBlock && Instant::now() < deadline => {}
                    result => return result,
                }
                sleep(timers::LOCK_RETRY).await;
            }
        })
    }
}

/// Makes the folder, and locks it. `None` if the file system has no locks, or cannot be written.
fn lock(folder: &Path) -> io::Result<Option<LockFile>> {
    // Simulated work on a disk is atomic.
    #[cfg(feature = "simulation")]
    if crate::base::task::simulated().is_some() {
        return Ok(None);
    }
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    let open = || LockFile::open(&folder.join("access.lock"));
    let Ok(lock) = builder.recursive(true).create(folder).and_then(|()| open()) else { return Ok(None) };
    match files::try_lock(&lock.file) {
        Ok(true) => Ok(Some(lock)),
        Ok(false) => Err(io::Error::new(ErrorKind::WouldBlock, "another process keeps it locked")),
        Err(_) => Ok(None),
    }
}
