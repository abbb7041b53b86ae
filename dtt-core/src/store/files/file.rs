//! A log's file, which the topics of a process share.

use std::{
    collections::{HashMap, HashSet},
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::{
        Arc, Condvar, Mutex, RwLock, RwLockWriteGuard,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use super::{
    disk::{self, Identity},
    error::{Result, StoreError},
    salvage,
    schema::TopicNumber,
    tables::{SLACK_AFTER_TRIMMING, SLACK_AT_OPEN, Tables},
};
use crate::{
    base::{error::Error, sync::Unpoisoned, task},
    store::{formats::redo_records::Head, timers},
    wire::LogKey,
};

/// The files that are open, each with its process and the topics that use it.
type OpenFiles = Vec<(usize, Arc<Shared>, HashMap<TopicNumber, IsClosing>)>;
/// Whether a topic will release its file without a further call.
type IsClosing = Arc<AtomicBool>;

/// A file is closed with this lock held, so nobody opens it while it is still locked.
static OPEN: Mutex<OpenFiles> = Mutex::new(Vec::new());
/// Notified when a topic has released its file.
static RELEASED: Condvar = Condvar::new();

const REPLACED: StoreError = StoreError::Replaced { was_suspended: false };

#[derive(Debug)]
struct Shared {
    /// As the first topic has named it, and without symbolic links.
    given: PathBuf,
    path: PathBuf,
    identity: Option<Identity>,
    slot: RwLock<Slot>,
    /// How many callers wait to change the slot.
    waiting: AtomicUsize,
}

#[derive(Debug)]
enum Slot {
    Open(Box<Tables>),
    /// After a failed write, redb does nothing until it is opened again. The file then has to have this much.
    Failed(Head),
    /// Its path belongs to another file now, or to none, so nothing is opened, written or deleted there.
    Replaced,
    Closed,
}

/// One topic's share of a file.
#[derive(Debug)]
pub(crate) struct File {
    path: PathBuf,
    /// `None` while the topic has released the file.
    shared: Mutex<Option<Arc<Shared>>>,
    pub(crate) topic: TopicNumber,
    is_closing: IsClosing,
}

pub(crate) fn problem(path: &Path, problem: impl fmt::Display) -> Error {
    Error::argument("log.path", format!("{}: {problem}", path.display()))
}

/// redb verifies its checksums only when it repairs a file, and may panic over a damaged page.
pub(crate) fn catch_corruption<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or(Err(StoreError::Damaged))
}

/// Whether a path leads to a log that this or another process has open. Blocks.
pub(crate) fn is_in_use(path: &Path) -> Result<bool> {
    let identity @ Some(_) = disk::identity(path)? else { return Ok(false) };
    // On some systems, a process's own lock neither excludes it nor survives the closing of a second handle.
    let open = OPEN.lock().unpoisoned();
    Ok(open.iter().any(|(process, shared, _)| *process == task::id() && shared.is(identity)) || disk::is_locked(path)?)
}

impl Slot {
    fn tables(&self) -> Result<&Tables> {
        match self {
            Self::Open(tables) => Ok(tables),
            Self::Replaced => Err(REPLACED),
            Self::Failed(_) | Self::Closed => Err(StoreError::closed()),
        }
    }
}

impl Shared {
    fn is(&self, identity: Option<Identity>) -> bool {
        self.identity == identity && !self.slot.try_read().is_ok_and(|slot| matches!(*slot, Slot::Replaced))
    }

    fn with<T>(&self, work: impl FnOnce(&Tables) -> Result<T>) -> Result<T> {
        catch_corruption(|| work(self.slot.read().unpoisoned().tables()?))
    }

    fn exclusive(&self) -> RwLockWriteGuard<'_, Slot> {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let slot = self.slot.write().unpoisoned();
        self.waiting.fetch_sub(1, Ordering::Relaxed);
        slot
    }

    /// Opens the tables of a slot that has failed.
    fn reopen(&self, slot: &mut Slot) -> Result<()> {
        if let Slot::Failed(head) = *slot {
            let is_there = disk::identity(&self.path)? == self.identity;
            let tables = is_there.then(|| catch_corruption(|| Tables::open(&self.path, &self.given))).transpose()?;
            // The topics' indexes list what was committed up to `head`.
            let tables = tables.filter(|tables| tables.database.head().number >= head.number);
            *slot = tables.map_or(Slot::Replaced, |tables| Slot::Open(tables.into()));
        }
        slot.tables().map(drop)
    }

    fn close(&self) {
        let slot = &mut *self.exclusive();
        let closed = self.reopen(slot).and_then(|()| catch_corruption(|| slot.tables()?.database.close()));
        if let Err(error) = closed.and(replace(slot, Slot::Closed)) {
            tracing::debug!(target: "dtt::topic", %error, "cannot close the log");
        }
    }
}

/// Dropping the tables commits, which may meet a damaged page.
fn replace(slot: &mut Slot, new: Slot) -> Result<()> {
    let old = std::mem::replace(slot, new);
    catch_corruption(|| {
        drop(old);
        Ok(())
    })
}

impl File {
    /// Opens a file for the topic with this key. Blocks.
    pub(crate) fn open(path: &Path, key: &LogKey) -> Result<Self> {
        Self::open_with(path, key, IsClosing::default())
    }

    fn open_with(path: &Path, key: &LogKey, is_closing: IsClosing) -> Result<Self> {
        let path = std::path::absolute(path)?;
        let (shared, topic) = Self::share(&path, key, &is_closing)?;
        Ok(Self { path, shared: Some(shared).into(), topic, is_closing })
    }

    pub(crate) fn announce_closing(&self) {
        self.is_closing.store(true, Ordering::Relaxed);
    }

    /// Opens the file again after [`File::release`]. Blocks.
    pub(crate) fn reopen(&self, key: &LogKey) -> Result<()> {
        let replaced = StoreError::Replaced { was_suspended: true };
        disk::identity(&self.path)?.ok_or(replaced.clone())?;
        let again = Self::open_with(&self.path, key, self.is_closing.clone())?;
        if again.topic != self.topic {
            again.release();
            return Err(replaced);
        }
        *self.shared.lock().unpoisoned() = again.shared().ok();
        Ok(())
    }

    fn shared(&self) -> Result<Arc<Shared>> {
        self.shared.lock().unpoisoned().clone().ok_or_else(StoreError::closed)
    }

    pub(crate) fn is_released(&self) -> bool {
        self.shared().is_err()
    }

    fn share(path: &Path, key: &LogKey, is_closing: &IsClosing) -> Result<(Arc<Shared>, TopicNumber)> {
        let process = task::id();
        let mut open = OPEN.lock().unpoisoned();
        loop {
            let identity = disk::identity(path)?;
            let Some((_, shared, topics)) = open.iter_mut().find(|it| it.0 == process && it.1.is(identity)) else {
                let (tables, topic) = catch_corruption(|| {
                    let mut tables = Tables::open(path, path)?;
                    tables.shrink(SLACK_AT_OPEN)?;
                    tables.topic(key).map(|topic| (tables, topic))
                })?;
                let shared = Arc::new(Shared {
                    given: path.to_owned(),
                    path: tables.database.file.path.clone(),
                    identity: tables.database.file.identity(),
                    slot: Slot::Open(tables.into()).into(),
                    waiting: AtomicUsize::new(0),
                });
                open.push((process, shared.clone(), [(topic, is_closing.clone())].into()));
                return Ok((shared, topic));
            };
            let topic = shared.with(|tables| tables.topic(key))?;
            let Some(other_is_closing) = topics.get(&topic).cloned() else {
                topics.insert(topic, is_closing.clone());
                return Ok((shared.clone(), topic));
            };
            let shared = shared.clone();
            let is_taken = |open: &mut OpenFiles| {
                open.iter().any(|(_, other, topics)| Arc::ptr_eq(other, &shared) && topics.contains_key(&topic))
            };
            let waited;
            (open, waited) = RELEASED.wait_timeout_while(open, timers::LOG_RELEASE_WAIT, is_taken).unpoisoned();
            // Two logs that both close must not wait for each other for good.
            let keeps_waiting = other_is_closing.load(Ordering::Relaxed) && !is_closing.load(Ordering::Relaxed);
            if waited.timed_out() && !keeps_waiting {
                return Err(StoreError::in_use());
            }
        }
    }

    /// As the program has named it.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Where the topic's journal is.
    pub(crate) fn journal_path(&self) -> Result<PathBuf> {
        Ok(salvage::journal_path(&self.shared()?.path, &self.topic))
    }

    /// The topics of this process that have the file open.
    pub(crate) fn open_topics(&self) -> Result<HashSet<TopicNumber>> {
        let (own, open) = (self.shared()?, OPEN.lock().unpoisoned());
        Ok(open.iter().find(|it| Arc::ptr_eq(&it.1, &own)).map(|it| it.2.keys().copied().collect()).unwrap_or_default())
    }

    /// Uses the tables, and logs the reason of a failure. Blocks.
    pub(crate) fn with<T>(&self, work: impl FnOnce(&Tables) -> Result<T>) -> Result<T> {
        let result = self.shared().and_then(|shared| shared.with(work));
        result.inspect_err(
            |error| tracing::debug!(target: "dtt::topic", path = %self.path.display(), %error, "log access failed"),
        )
    }

    /// Whether a long use of the tables should end, since it holds up closing or reopening them.
    pub(crate) fn is_awaited(&self) -> bool {
        self.shared().map_or(true, |shared| shared.waiting.load(Ordering::Relaxed) > 0)
    }

    /// Closes the tables after a failed write. [`File::ensure_open`] opens them again. Blocks.
    pub(crate) fn fail(&self) {
        let Ok(shared) = self.shared() else { return };
        let slot = &mut *shared.exclusive();
        if let Slot::Open(tables) = slot {
            let is_replaced = tables.database.file.verify() == Err(REPLACED);
            let next = if is_replaced { Slot::Replaced } else { Slot::Failed(tables.database.head()) };
            if let Err(error) = replace(slot, next) {
                tracing::debug!(target: "dtt::topic", %error, "cannot close the log");
            }
        }
    }

    /// Makes the tables usable again after a failed write, if the disk has space for that. Blocks.
    pub(crate) fn recover(&self) {
        self.fail();
        if let Err(error) = self.ensure_open() {
            tracing::debug!(target: "dtt::topic", %error, "cannot reopen the log");
        }
    }

    /// Blocks.
    pub(crate) fn ensure_open(&self) -> Result<()> {
        let shared = self.shared()?;
        // The write lock would make every commit wait for the readers.
        let is_open = matches!(*shared.slot.read().unpoisoned(), Slot::Open(_));
        if is_open { Ok(()) } else { shared.reopen(&mut shared.exclusive()) }
    }

    /// Deletes the topic's messages, and compacts the file. Blocks.
    pub(crate) fn delete(&self) -> Result<()> {
        self.with(|tables| tables.delete(&self.topic))?;
        self.exclusively(|tables| tables.database.compact())
    }

    /// Compacts the file if most of it is free space. Blocks.
    pub(crate) fn shrink(&self) -> Result<()> {
        self.exclusively(|tables| tables.shrink(SLACK_AFTER_TRIMMING))
    }

    fn exclusively(&self, work: impl FnOnce(&mut Tables) -> Result<()>) -> Result<()> {
        let shared = self.shared()?;
        catch_corruption(|| match &mut *shared.exclusive() {
            Slot::Open(tables) => work(tables),
            slot => slot.tables().map(drop),
        })
    }

    /// Releases the file, which closes with its last topic. Blocks.
    pub(crate) fn release(&self) {
        let Some(own) = self.shared.lock().unpoisoned().take() else { return };
        OPEN.lock().unpoisoned().retain_mut(|(_, shared, topics)| {
            if Arc::ptr_eq(shared, &own) && topics.remove(&self.topic).is_some() && topics.is_empty() {
                shared.close();
            }
            !topics.is_empty()
        });
        RELEASED.notify_all();
    }
}
