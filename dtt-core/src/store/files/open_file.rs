//! An open file of a log. It can be flushed on every file system, and no forked child keeps its lock.

use std::{fs::File, io, ops::Bound};
#[cfg(feature = "simulation")]
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use redb::{BackendError, StorageBackend, backends::FileBackend};

use crate::base::files::{self, ClosedOnFork};
#[cfg(feature = "simulation")]
use crate::base::simulation::Host;

#[derive(Debug)]
pub(crate) struct OpenFile {
    /// First, so that it is dropped before the descriptors are closed.
    _closed_on_fork: Vec<ClosedOnFork>,
    backend: Box<dyn StorageBackend>,
    fallback: Fallback,
}

/// What is flushed if the file system has no full flush.
#[derive(Debug)]
enum Fallback {
    /// The system has only one kind of flush.
    None,
    /// A second descriptor, since redb does not lend its own.
    Descriptor(File),
    #[cfg(feature = "simulation")]
    Simulated(Arc<dyn Host>, PathBuf),
}

impl OpenFile {
    pub(crate) fn new(file: File) -> io::Result<Self> {
        let fallback =
            if cfg!(target_vendor = "apple") { Fallback::Descriptor(file.try_clone()?) } else { Fallback::None };
        Ok(Self { _closed_on_fork: Vec::new(), backend: Box::new(FileBackend::new(file)), fallback })
    }

    /// A file that will be locked.
    pub(crate) fn lockable(file: File) -> io::Result<Self> {
        let mut closed_on_fork = vec![ClosedOnFork::new(&file)];
        let opened = Self::new(file)?;
        if let Fallback::Descriptor(second) = &opened.fallback {
            closed_on_fork.push(ClosedOnFork::new(second));
        }
        Ok(Self { _closed_on_fork: closed_on_fork, ..opened })
    }

    #[cfg(feature = "simulation")]
    pub(crate) fn simulated(host: Arc<dyn Host>, path: &Path) -> io::Result<Self> {
        let backend = host.open(path)?;
        Ok(Self { _closed_on_fork: Vec::new(), backend, fallback: Fallback::Simulated(host, path.to_owned()) })
    }
}

impl StorageBackend for OpenFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.backend.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.backend.read(offset, out)
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        self.backend.set_len(length)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let flushed = self.backend.sync_data().map_err(io::Error::from);
        Ok(match &self.fallback {
            Fallback::None => flushed,
            Fallback::Descriptor(file) => files::or_fsync(flushed, || files::fsync(file)),
            #[cfg(feature = "simulation")]
            Fallback::Simulated(host, path) => files::or_fsync(flushed, || host.fsync(path)),
        }?)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> Result<(), BackendError> {
        self.backend.write(offset, bytes)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.backend.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.backend.try_lock_range(start, end)
    }

    fn try_lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.backend.try_lock_shared_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.backend.query_lock_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.backend.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.backend.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.backend.unlock_range(start, end)
    }
}
