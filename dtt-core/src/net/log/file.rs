//! The file of some topics' logs, and the thread that writes it. Nobody else waits for the disk when something is said.

use std::{
    collections::HashSet,
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::{Arc, Condvar, Mutex, RwLock, RwLockReadGuard, Weak},
    thread,
    time::Duration,
};

use tokio::sync::watch;

use super::store::{Changes, Number, Problem, Store};
use crate::{
    error::{self, Error},
    sync::Unpoisoned,
};

/// A topic's log, for the thread that writes it.
pub(super) trait Writes: fmt::Debug + Send + Sync {
    fn topic(&self) -> Number;

    /// What is to be written.
    fn take_changes(&self) -> Changes;

    /// What was taken is on disk, or not.
    fn wrote(&self, changes: Changes, is_written: bool);

    /// What has to go, some entries at a time. `None` if nothing has to.
    fn trim(&self, store: &Store) -> Result<Option<Changes>, Problem>;
}

/// How long the thread waits after it could not write.
const PAUSE: Duration = Duration::from_secs(5);

/// How long opening a topic's log waits for a node that is closing it.
const CLOSES: Duration = Duration::from_secs(3);

/// The files that are open in this process. A second topic with the same path shares the file.
static OPEN: Mutex<Vec<Weak<File>>> = Mutex::new(Vec::new());

#[derive(Debug)]
pub(super) struct File {
    path: PathBuf,
    /// `None` while the file cannot be used, and when it is closed.
    store: RwLock<Option<Store>>,
    work: Mutex<Work>,
    bell: Condvar,
    /// Notified when a topic's log is closed.
    free: Condvar,
    /// Whether the file is closed, so that others can open it.
    closed: watch::Sender<bool>,
}

#[derive(Debug, Default)]
struct Work {
    /// Logs that have something to write.
    logs: Vec<Arc<dyn Writes>>,
    /// How often the file is open.
    users: usize,
    /// The topics whose logs are open.
    topics: HashSet<Number>,
    /// Those of them that close when their last entries are written. Whoever opens them earlier would not see all.
    closing: HashSet<Number>,
}

pub(super) fn problem(path: &Path, problem: impl fmt::Display) -> Error {
    Error::argument("log.path", format!("{}: {problem}", path.display()))
}

/// redb checks what it reads, but it may panic over a damaged file.
pub(super) fn unless_damaged<T>(work: impl FnOnce() -> Result<T, Problem>) -> Result<T, Problem> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err(Problem::damaged()))
}

impl File {
    /// Opens a file for one more topic. Blocks.
    pub(super) fn open(path: &Path) -> error::Result<Arc<Self>> {
        let path = std::path::absolute(path).map_err(|error| problem(path, error))?;
        let mut open = OPEN.lock().unpoisoned();
        open.retain(|file| file.strong_count() > 0);
        #[cfg(feature = "simulation")]
        if crate::net::host::simulated().is_some() {
            open.clear();
        }
        if let Some(file) = open.iter().filter_map(Weak::upgrade).find(|file| file.path == path) {
            let mut work = file.work.lock().unpoisoned();
            if work.users > 0 {
                work.users += 1;
                drop(work);
                return Ok(file);
            }
            drop(work);
            file.wait_until_closed();
        }
        let store = unless_damaged(|| Store::open(&path)).map_err(|error| problem(&path, error))?;
        let file = Arc::new(Self {
            path,
            store: Some(store).into(),
            work: Work { users: 1, ..Work::default() }.into(),
            bell: Condvar::new(),
            free: Condvar::new(),
            closed: watch::Sender::new(false),
        });
        let writer = file.clone();
        #[cfg(feature = "simulation")]
        if crate::net::host::simulated().is_some() {
            crate::net::host::spawn(writer.write_simulated());
            return Ok(file);
        }
        thread::Builder::new()
            .name("dtt-log".into())
            .spawn(move || writer.write())
            .map_err(|error| Error::System(format!("no thread for the log: {error}")))?;
        open.push(Arc::downgrade(&file));
        Ok(file)
    }

    fn wait_until_closed(&self) {
        let work = self.work.lock().unpoisoned();
        drop(self.free.wait_while(work, |_| !*self.closed.borrow()).unpoisoned());
    }

    /// The tables, if the file can be used now.
    pub(super) fn store(&self) -> RwLockReadGuard<'_, Option<Store>> {
        self.store.read().unpoisoned()
    }

    /// A log has something to write.
    pub(super) fn wake(&self, log: Arc<dyn Writes>) {
        self.work.lock().unpoisoned().logs.push(log);
        self.bell.notify_one();
    }

    /// Takes a topic's log for one node. One that is just closing it gets a moment. Blocks.
    pub(super) fn take(&self, topic: Number) -> bool {
        let work = self.work.lock().unpoisoned();
        let is_taken = |work: &mut Work| work.topics.contains(&topic);
        let (mut work, waited) = self.free.wait_timeout_while(work, CLOSES, is_taken).unpoisoned();
        !waited.timed_out() && work.topics.insert(topic)
    }

    /// A topic needs the file no more. Its last entries are written first.
    pub(super) fn release(&self, topic: Option<&Number>) {
        let mut work = self.work.lock().unpoisoned();
        work.users -= 1;
        work.closing.extend(topic);
        drop(work);
        self.bell.notify_one();
    }

    /// Whether topics use the file.
    pub(super) fn is_shared(&self) -> bool {
        self.work.lock().unpoisoned().users > 0
    }

    /// Tells when the file is closed.
    pub(super) fn closed(&self) -> watch::Receiver<bool> {
        self.closed.subscribe()
    }

    /// The thread's work.
    fn write(&self) {
        let mut failed = false;
        loop {
            let (mut logs, closing, ends) = {
                let work = self.work.lock().unpoisoned();
                let idle = |work: &mut Work| work.logs.is_empty() && work.closing.is_empty() && work.users > 0;
                let mut work = self.bell.wait_while(work, idle).unpoisoned();
                (std::mem::take(&mut work.logs), std::mem::take(&mut work.closing), work.users == 0)
            };
            let written = if logs.is_empty() { Ok(()) } else { unless_damaged(|| self.write_changes(&logs)) };
            // What a closed topic could not write is lost.
            self.work.lock().unpoisoned().topics.retain(|topic| !closing.contains(topic));
            self.free.notify_all();
            match written {
                Ok(()) if ends => break,
                Ok(()) => failed = false,
                Err(error) => {
                    if !std::mem::replace(&mut failed, true) {
                        let path = self.path.display();
                        tracing::warn!(target: "dtt::topic", "log: {path}: {error}; until that ends, the topic remembers nothing new");
                    }
                    if ends {
                        break;
                    }
                    // A topic that closes ends the pause, since there may be room now.
                    let (work, rests) = (self.work.lock().unpoisoned(), |work: &mut Work| work.closing.is_empty());
                    drop(self.bell.wait_timeout_while(work, PAUSE, rests).unpoisoned());
                    logs.retain(|log| !closing.contains(&log.topic()));
                    logs.into_iter().for_each(|log| self.wake(log));
                }
            }
        }
        self.let_go();
        self.closed.send_replace(true);
        // Whoever is about to wait for it has the lock until it waits.
        drop(self.work.lock().unpoisoned());
        self.free.notify_all();
    }

    /// The thread's work, as a task.
    #[cfg(feature = "simulation")]
    async fn write_simulated(self: Arc<Self>) {
        while self.is_shared() || !self.work.lock().unpoisoned().logs.is_empty() {
            tokio::time::sleep(Duration::from_millis(20)).await;
            let (file, logs) = (self.clone(), std::mem::take(&mut self.work.lock().unpoisoned().logs));
            let again = logs.clone();
            if !logs.is_empty()
                && crate::net::host::blocking(move || file.write_changes(&logs).is_ok()).await != Some(true)
                && self.is_shared()
            {
                tokio::time::sleep(PAUSE).await;
                again.into_iter().for_each(|log| self.wake(log));
            }
        }
        self.let_go();
        self.closed.send_replace(true);
    }

    /// Drops the tables. The lock of the file ends with them.
    fn let_go(&self) {
        let store = self.store.write().unpoisoned().take();
        let _ = unless_damaged(|| {
            drop(store);
            Ok(())
        });
    }

    fn write_changes(&self, logs: &[Arc<dyn Writes>]) -> Result<(), Problem> {
        let changes: Vec<Changes> = logs.iter().map(|log| log.take_changes()).collect();
        let written = match &*self.store() {
            Some(store) => unless_damaged(|| store.write(&changes)),
            None => Err(Problem::closed()),
        };
        if written.is_err() {
            // Otherwise nothing could be read either.
            self.let_go();
            let store = unless_damaged(|| Store::open(&self.path)).ok();
            *self.store.write().unpoisoned() = store;
        }
        for (log, changes) in logs.iter().zip(changes) {
            log.wrote(changes, written.is_ok());
        }
        written?;
        // Room is made after the new entries, in small steps.
        let store = self.store();
        let Some(store) = &*store else { return Ok(()) };
        for log in logs {
            while let Some(changes) = log.trim(store)? {
                store.write(&[changes])?;
            }
        }
        Ok(())
    }
}
