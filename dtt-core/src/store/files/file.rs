//! A log's file, which the topics of a process share.

use std::{
    collections::{HashMap, HashSet},
    fmt, io,
    path::{Path, PathBuf},
    sync::{
        Arc, Condvar, Mutex, RwLock, RwLockWriteGuard,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use tokio::sync::Notify;

use super::{
    database_file::DatabaseFile,
    disk::{self, Identity},
    error::{Result, StoreError, catch_corruption},
    rebuilding, salvage,
    schema::TopicNumber,
    side_file::DiskCheck,
    tables::{SLACK_AFTER_TRIMMING, SLACK_AT_OPEN, Tables},
};
use crate::{
    base::{error::Error, sync::Unpoisoned, task, time::Instant},
    store::{formats::redo_records::Head, timers},
    wire::LogKey,
};

/// The files that are open, each with its process and the topics that use it.
type OpenFiles = Vec<(usize, Arc<Shared>, HashMap<TopicNumber, Arc<User>>)>;

/// What the other topics of a file know of a topic.
#[derive(Debug, Default)]
struct User {
    /// Whether it will release the file without a further call.
    is_closing: AtomicBool,
    /// Wakes its writer.
    work: Arc<Notify>,
}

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
    /// A rebuild changes it.
    identity: Mutex<Option<Identity>>,
    /// Why the last rebuild has failed, and when the next one is due.
    failed_rebuild: Mutex<Option<(StoreError, Instant)>>,
    slot: RwLock<Slot>,
    /// How many callers wait to change the slot.
    waiting: AtomicUsize,
}

#[derive(Debug)]
enum Slot {
    Open(Box<Tables>),
    /// After a failed write, redb does nothing until it is opened again. The file stays locked, and then has to have this much.
    Failed(Arc<DatabaseFile>, Head),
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
    user: Arc<User>,
}

pub(crate) fn problem(path: &Path, problem: impl fmt::Display) -> Error {
    Error::argument("log.path", format!("{}: {problem}", path.display()))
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
            Self::Failed(..) | Self::Closed => Err(StoreError::closed()),
        }
    }

    fn is_damaged(&self) -> bool {
        self.tables().is_ok_and(|tables| tables.database.file.is_damaged())
    }

    fn note_damage(&self, error: &StoreError) {
        if let (StoreError::Damaged, Self::Open(tables)) = (error, self) {
            tables.database.file.mark_damaged();
        }
    }
}

impl Shared {
    fn open(path: &Path) -> Result<Self> {
        let tables = Tables::open(path, path)?;
        Ok(Self {
            given: path.to_owned(),
            path: tables.database.file.path.clone(),
            identity: tables.database.file.identity().into(),
            failed_rebuild: Mutex::default(),
            slot: Slot::Open(tables.into()).into(),
            waiting: AtomicUsize::new(0),
        })
    }

    fn is(&self, identity: Option<Identity>) -> bool {
        let slot = self.slot.try_read();
        let is_same = *self.identity.lock().unpoisoned() == identity;
        let is_now_at_path = || identity.is_some() && disk::identity(&self.path).is_ok_and(|it| it == identity);
        match slot {
            Ok(slot) => is_same && !matches!(*slot, Slot::Replaced),
            // A rebuild may just have put its new file in place.
            Err(_) => is_same || is_now_at_path(),
        }
    }

    fn with<T>(&self, work: impl FnOnce(&Tables) -> Result<T>) -> Result<T> {
        let slot = self.slot.read().unpoisoned();
        catch_corruption(|| work(slot.tables()?)).inspect_err(|error| slot.note_damage(error))
    }

    fn with_rebuild<T>(&self, work: impl Fn(&Tables) -> Result<T>) -> Result<T> {
        match self.with(&work) {
            Err(StoreError::Damaged) => {
                self.rebuild(&mut self.exclusive())?;
                self.with(work)
            }
            result => result,
        }
    }

    fn exclusive(&self) -> RwLockWriteGuard<'_, Slot> {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let slot = self.slot.write().unpoisoned();
        self.waiting.fetch_sub(1, Ordering::Relaxed);
        slot
    }

    /// Opens the tables of a slot that has failed.
    fn reopen(&self, slot: &mut Slot) -> Result<()> {
        if let Slot::Failed(file, head) = slot {
            let is_there = disk::identity(&self.path)? == file.identity();
            let open = || Tables::open_locked(file, &self.given, |file| self.rebuild_when_due(file));
            let tables = is_there.then(open).transpose()?;
            // The topics' indexes list what was committed up to `head`.
            let tables = tables.filter(|tables| tables.database.head().number >= head.number);
            *slot = tables.map_or(Slot::Replaced, |tables| Slot::Open(tables.into()));
        }
        slot.tables().map(drop)
    }

    /// Repeats the error of the last attempt until its backoff has passed.
    fn rebuild_when_due(&self, file: &DatabaseFile) -> Result<Arc<DatabaseFile>> {
        let failed = &mut *self.failed_rebuild.lock().unpoisoned();
        let began = Instant::now();
        file.verify_place()?;
        if let Some((error, _)) = failed.as_ref().filter(|(_, due)| began < *due) {
            return Err(error.clone());
        }

        let waited_before = file.waited();
        let rebuilt = catch_corruption(|| rebuilding::rebuild(file));
        match &rebuilt {
            Ok(new) => *self.identity.lock().unpoisoned() = new.identity(),
            Err(error) => {
                // The next attempt does not repeat the waits for unreadable pages, so only the work counts.
                let waited = file.waited() - waited_before;
                let worked = began.elapsed().saturating_sub(waited);
                let backoff = (worked * timers::REBUILD_BACKOFF_FACTOR).min(timers::MAX_REBUILD_BACKOFF);
                *failed = Some((error.clone(), Instant::now() + backoff));
            }
        }
        rebuilt
    }

    /// Rebuilds the file if it was found damaged, and opens it. The damaged tables stay open for readers until that has succeeded.
    fn rebuild(&self, slot: &mut Slot) -> Result<()> {
        if slot.is_damaged() {
            let database = &slot.tables()?.database;
            let file = self.rebuild_when_due(&database.file)?;
            let head = database.head();
            replace(slot, Slot::Failed(file, head));
        }
        self.reopen(slot)
    }

    fn close(&self) {
        let slot = &mut *self.exclusive();
        let mut close = || {
            self.rebuild(slot)?;
            catch_corruption(|| slot.tables()?.database.close()).inspect_err(|error| slot.note_damage(error))
        };
        let closed = close().or_else(|error| if error == StoreError::Damaged { close() } else { Err(error) });
        replace(slot, Slot::Closed);
        // The writer has warned of a final error.
        if let Err(error) = closed
            && !error.is_final()
        {
            tracing::warn!(target: "dtt::topic", "the log {} keeps its side files, since it cannot be written: {error}", self.given.display());
        }
    }
}

/// Dropping the tables commits, which may meet a damaged page.
fn replace(slot: &mut Slot, new: Slot) {
    let old = std::mem::replace(slot, new);
    let closed = catch_corruption(|| {
        drop(old);
        Ok(())
    });
    if let Err(error) = closed {
        tracing::debug!(target: "dtt::topic", %error, "cannot close the log");
    }
}

impl DiskCheck for File {
    fn flush_a_write(&self) -> io::Result<()> {
        let flushed = self.with(|tables| Ok(tables.database.file.flush_a_write()));
        flushed.map_err(|error| io::Error::other(error.to_string()))?
    }
}

impl File {
    /// Opens a file for the topic with this key. Blocks.
    pub(crate) fn open(path: &Path, key: &LogKey) -> Result<Self> {
        Self::open_with(path, key, Arc::default())
    }

    fn open_with(path: &Path, key: &LogKey, user: Arc<User>) -> Result<Self> {
        let path = std::path::absolute(path)?;
        let (shared, topic) = Self::share(&path, key, &user)?;
        let file = Self { path, shared: Some(shared).into(), topic, user };
        if file.open_topics()?.len() == 1
            && let Err(error) = file.exclusively(|tables| tables.shrink(SLACK_AT_OPEN))
        {
            tracing::warn!(target: "dtt::topic", "the log {} cannot be compacted: {error}", file.path.display());
            file.recover();
        }
        Ok(file)
    }

    /// Notified when the file needs the topic's writer.
    pub(crate) fn work(&self) -> Arc<Notify> {
        self.user.work.clone()
    }

    pub(crate) fn announce_closing(&self) {
        self.user.is_closing.store(true, Ordering::Relaxed);
    }

    /// Opens the file again after [`File::release`]. Blocks.
    pub(crate) fn reopen(&self, key: &LogKey) -> Result<()> {
        let replaced = StoreError::Replaced { was_suspended: true };
        disk::identity(&self.path)?.ok_or(replaced.clone())?;
        let again = Self::open_with(&self.path, key, self.user.clone())?;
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

    fn share(path: &Path, key: &LogKey, user: &Arc<User>) -> Result<(Arc<Shared>, TopicNumber)> {
        let process = task::id();
        let mut open = OPEN.lock().unpoisoned();
        loop {
            let identity = disk::identity(path)?;
            let Some((_, shared, topics)) = open.iter_mut().find(|it| it.0 == process && it.1.is(identity)) else {
                let shared = Arc::new(Shared::open(path)?);
                let topic = shared.with_rebuild(|tables| tables.topic(key));
                let topic = topic.inspect_err(|_| replace(&mut shared.exclusive(), Slot::Closed))?;
                open.push((process, shared.clone(), [(topic, user.clone())].into()));
                return Ok((shared, topic));
            };

            let topic = shared.with_rebuild(|tables| tables.topic(key))?;
            let Some(other) = topics.get(&topic).cloned() else {
                topics.insert(topic, user.clone());
                return Ok((shared.clone(), topic));
            };

            let shared = shared.clone();
            let is_taken = |open: &mut OpenFiles| {
                open.iter().any(|(_, other, topics)| Arc::ptr_eq(other, &shared) && topics.contains_key(&topic))
            };
            let waited;
            (open, waited) = RELEASED.wait_timeout_while(open, timers::LOG_RELEASE_WAIT, is_taken).unpoisoned();
            // Two logs that both close must not wait for each other for good.
            let keeps_waiting = other.is_closing.load(Ordering::Relaxed) && !user.is_closing.load(Ordering::Relaxed);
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
        let own = self.shared()?;
        let open = OPEN.lock().unpoisoned();
        Ok(open.iter().find(|it| Arc::ptr_eq(&it.1, &own)).map(|it| it.2.keys().copied().collect()).unwrap_or_default())
    }

    /// Uses the tables, and logs the reason of a failure. Blocks.
    pub(crate) fn with<T>(&self, work: impl FnOnce(&Tables) -> Result<T>) -> Result<T> {
        let result = self.shared().and_then(|shared| shared.with(work));
        if let Err(error) = &result {
            tracing::debug!(target: "dtt::topic", path = %self.path.display(), %error, "log access failed");
            if *error == StoreError::Damaged {
                self.user.work.notify_one();
            }
        }
        result
    }

    /// Uses the tables, and again after a rebuild if they prove damaged. That suffices for work that does not rely on the index. Blocks.
    pub(crate) fn with_rebuild<T>(&self, work: impl Fn(&Tables) -> Result<T>) -> Result<T> {
        match self.with(&work) {
            Err(StoreError::Damaged) => self.rebuild_if_damaged().and_then(|()| self.with(work)),
            result => result,
        }
    }

    /// Leaves the tables open, and ready for writes. Blocks.
    pub(crate) fn rebuild_if_damaged(&self) -> Result<()> {
        let own = self.shared()?;
        if !own.slot.read().unpoisoned().is_damaged() {
            return self.ensure_open();
        }
        own.rebuild(&mut own.exclusive())?;
        // Each topic has to find out what it has lost.
        let open = OPEN.lock().unpoisoned();
        for user in open.iter().filter(|it| Arc::ptr_eq(&it.1, &own)).flat_map(|it| it.2.values()) {
            user.work.notify_one();
        }
        Ok(())
    }

    /// Whether a long use of the tables should end, since it holds up closing or reopening them.
    pub(crate) fn is_awaited(&self) -> bool {
        self.shared().map_or(true, |shared| shared.waiting.load(Ordering::Relaxed) > 0)
    }

    /// Closes the tables after a failed write, unless they wait for a rebuild. [`File::ensure_open`] opens them again. Blocks.
    pub(crate) fn fail(&self) {
        let Ok(shared) = self.shared() else { return };
        let slot = &mut *shared.exclusive();
        if let Slot::Open(tables) = slot {
            let next = match tables.database.file.verify() {
                Err(StoreError::Damaged) => return,
                Err(StoreError::Replaced { .. }) => Slot::Replaced,
                _ => Slot::Failed(tables.database.file.clone(), tables.database.head()),
            };
            replace(slot, next);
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

    /// Deletes the topic's messages, also the original of a rebuild, and compacts the file. Blocks.
    pub(crate) fn delete(&self) -> Result<()> {
        self.with(|tables| tables.delete(&self.topic))?;
        disk::remove(&rebuilding::original_path(&self.shared()?.path));
        self.exclusively(|tables| tables.database.compact())
    }

    /// Compacts the file if most of it is free space. Blocks.
    pub(crate) fn shrink(&self) -> Result<()> {
        self.exclusively(|tables| tables.shrink(SLACK_AFTER_TRIMMING))
    }

    fn exclusively(&self, work: impl FnOnce(&mut Tables) -> Result<()>) -> Result<()> {
        let shared = self.shared()?;
        let slot = &mut *shared.exclusive();
        let Slot::Open(tables) = slot else { return slot.tables().map(drop) };
        catch_corruption(|| work(tables)).inspect_err(|error| slot.note_damage(error))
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
