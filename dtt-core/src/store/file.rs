//! A log's file, which the topics of a process share.

use std::{
    collections::HashSet,
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::{Arc, Condvar, Mutex, RwLock},
};

use super::{
    tables::{Name, StoreError, Tables, TopicNumber},
    timers,
};
use crate::base::{error::Error, sync::Unpoisoned, task};

/// The files that are open, each with its process and the topics that use it.
type OpenFiles = Vec<(usize, Arc<Shared>, HashSet<TopicNumber>)>;

/// A file is closed with this lock held, so nobody opens it while it is still locked.
static OPEN: Mutex<OpenFiles> = Mutex::new(Vec::new());
/// Notified when a topic has released its file.
static RELEASED: Condvar = Condvar::new();

#[derive(Debug)]
struct Shared {
    path: PathBuf,
    /// `None` while the file cannot be used.
    tables: RwLock<Option<Tables>>,
}

/// One topic's share of a file.
#[derive(Debug)]
pub(super) struct File {
    path: PathBuf,
    /// `None` while the topic has released the file.
    shared: Mutex<Option<Arc<Shared>>>,
    pub(super) topic: TopicNumber,
}

pub(super) fn problem(path: &Path, problem: impl fmt::Display) -> Error {
    Error::argument("log.path", format!("{}: {problem}", path.display()))
}

/// redb verifies its checksums only when it repairs a file, and may panic over a damaged page.
pub(super) fn catch_corruption<T>(work: impl FnOnce() -> Result<T, StoreError>) -> Result<T, StoreError> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or(Err(StoreError::Damaged))
}

impl Shared {
    /// Closes the tables, and opens them again if `again` is set.
    fn reopen(&self, again: bool) {
        let mut tables = self.tables.write().unpoisoned();
        let reopened = catch_corruption(|| {
            tables.take().filter(|_| !again).map(|tables| tables.checkpoint()).transpose()?;
            *tables = again.then(|| Tables::open(&self.path)).transpose()?;
            Ok(())
        });
        if let Err(error) = reopened {
            tracing::debug!(target: "dtt::topic", %error, "cannot close or reopen the log");
        }
    }

    fn with<T>(&self, work: impl FnOnce(&Tables) -> Result<T, StoreError>) -> Result<T, StoreError> {
        catch_corruption(|| work(self.tables.read().unpoisoned().as_ref().ok_or_else(StoreError::closed)?))
    }
}

impl File {
    /// Opens a file for the topic with this name. Blocks.
    pub(super) fn open(path: &Path, name: &Name) -> Result<Self, StoreError> {
        let path = std::path::absolute(path)?;
        let (shared, topic) = Self::share(path.clone(), name)?;
        Ok(Self { path, shared: Some(shared).into(), topic })
    }

    /// Opens the file again after [`File::release`]. Blocks.
    pub(super) fn reopen(&self, name: &Name) -> Result<(), StoreError> {
        let again = Self::open(&self.path, name)?;
        if again.topic != self.topic {
            again.release();
            return Err(StoreError::replaced());
        }
        *self.shared.lock().unpoisoned() = again.shared().ok();
        Ok(())
    }

    fn shared(&self) -> Result<Arc<Shared>, StoreError> {
        self.shared.lock().unpoisoned().clone().ok_or_else(StoreError::closed)
    }

    pub(super) fn is_released(&self) -> bool {
        self.shared().is_err()
    }

    fn share(path: PathBuf, name: &Name) -> Result<(Arc<Shared>, TopicNumber), StoreError> {
        let process = task::id();
        let mut open = OPEN.lock().unpoisoned();
        loop {
            let Some((_, shared, topics)) = open.iter_mut().find(|it| it.0 == process && it.1.path == path) else {
                let (tables, topic) = catch_corruption(|| {
                    let mut tables = Tables::open(&path)?;
                    tables.shrink(&path)?;
                    tables.topic(name).map(|topic| (tables, topic))
                })?;
                let shared = Arc::new(Shared { path, tables: Some(tables).into() });
                open.push((process, shared.clone(), [topic].into()));
                return Ok((shared, topic));
            };
            let topic = shared.with(|tables| tables.topic(name))?;
            if topics.insert(topic) {
                return Ok((shared.clone(), topic));
            }
            let shared = shared.clone();
            let is_taken = |open: &mut OpenFiles| {
                open.iter().any(|(_, other, topics)| Arc::ptr_eq(other, &shared) && topics.contains(&topic))
            };
            let waited;
            (open, waited) = RELEASED.wait_timeout_while(open, timers::LOG_RELEASE_WAIT, is_taken).unpoisoned();
            if waited.timed_out() {
                return Err(StoreError::in_use());
            }
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Where the topic's journal is.
    pub(super) fn journal_path(&self) -> PathBuf {
        let mut path = self.path.clone().into_os_string();
        path.push(format!("-wal{}", u32::from_be_bytes(self.topic)));
        path.into()
    }

    /// Uses the tables, and logs the reason of a failure. Blocks.
    pub(super) fn with<T>(&self, work: impl FnOnce(&Tables) -> Result<T, StoreError>) -> Result<T, StoreError> {
        let result = self.shared().and_then(|shared| shared.with(work));
        result.inspect_err(
            |error| tracing::debug!(target: "dtt::topic", path = %self.path.display(), %error, "log access failed"),
        )
    }

    /// After a failed write, redb does nothing until it is opened again. Blocks.
    pub(super) fn recover(&self) {
        self.shared().iter().for_each(|shared| shared.reopen(true));
    }

    /// Opens the tables if [`File::recover`] could not, since that takes disk space too. Blocks.
    pub(super) fn ensure_open(&self) -> Result<(), StoreError> {
        let shared = self.shared()?;
        // The write lock would make every commit wait for the readers.
        if shared.tables.read().unpoisoned().is_none()
            && let tables @ None = &mut *shared.tables.write().unpoisoned()
        {
            *tables = Some(catch_corruption(|| Tables::open(&self.path))?);
        }
        Ok(())
    }

    /// Deletes the topic's data, and compacts the file. Blocks.
    pub(super) fn delete(&self) -> Result<(), StoreError> {
        self.with(|tables| tables.delete(&self.topic))?;
        let shared = self.shared()?;
        catch_corruption(|| shared.tables.write().unpoisoned().as_mut().ok_or_else(StoreError::closed)?.compact())
    }

    /// Releases the file, which closes with its last topic. Blocks.
    pub(super) fn release(&self) {
        let Some(own) = self.shared.lock().unpoisoned().take() else { return };
        OPEN.lock().unpoisoned().retain_mut(|(_, shared, topics)| {
            if Arc::ptr_eq(shared, &own) && topics.remove(&self.topic) && topics.is_empty() {
                shared.reopen(false);
            }
            !topics.is_empty()
        });
        RELEASED.notify_all();
    }
}
