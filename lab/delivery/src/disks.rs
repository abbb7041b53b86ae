//! What each member's log durably had at any time of a finished run.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    path::{Path, PathBuf},
    rc::Rc,
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::{Event, MessageId, Ticket};
use tokio::time::Instant;

use crate::{
    machine::{Disk, lock, read_log},
    program::BACKUP,
    values::{Snapshot, Stamp},
};

pub(crate) type Contents = Rc<BTreeSet<MessageId>>;
pub(crate) type Table = Rc<Snapshot>;
/// Asks for a message or a value.
pub(crate) type Has<'a> = &'a dyn Fn(&Contents, &Table) -> bool;
/// The paths by which a member has opened its log, each with the time from which it has.
pub(crate) type LogPaths = Vec<(Duration, PathBuf)>;

/// The messages in a member's files if the power fails at a time. A file that cannot be opened has none.
pub(crate) trait Audit {
    fn log(&self, member: usize, at: Duration) -> Contents;
    /// The values in the same files.
    fn values(&self, member: usize, at: Duration) -> Table;
    /// The file that `backup` has written, without any other file.
    fn backup(&self, member: usize, at: Duration) -> Contents;
    /// Whether the log would have had something after a flush in this time, had nothing damaged its files `since` then.
    fn had_but_for_damage(&self, member: usize, since: Duration, time: Range<Duration>, has: Has<'_>) -> bool;
    /// Whether the log had a message after a flush in this time. The search begins near `likely`.
    fn ever_had(&self, member: usize, id: &MessageId, time: Range<Duration>, likely: Duration) -> bool;
}

/// A member, a version of its disk, and the time from which damage is left out.
type View = (usize, usize, Option<Duration>);

pub(crate) struct Disks {
    machines: Vec<(Arc<Mutex<Disk>>, LogPaths)>,
    ticket: Ticket,
    start: Instant,
    logs: RefCell<BTreeMap<View, (Contents, Table)>>,
}

impl Disks {
    pub(crate) fn new(machines: Vec<(Arc<Mutex<Disk>>, LogPaths)>, ticket: Ticket, start: Instant) -> Self {
        Self { machines, ticket, start, logs: RefCell::default() }
    }

    fn read(&self, disk: Disk, path: &Path) -> (Contents, Table) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("a runtime without I/O needs nothing of the system");
        let read = runtime.block_on(async { read_log(disk, path.to_owned(), self.ticket.clone()).await });
        let (events, values, bytes) = read.unwrap_or_default();
        let id = |event| if let Event::Received(message) = event { Some(message.origin?.id()) } else { None };
        let table = Snapshot::new(values.iter().map(Stamp::of).collect(), bytes as usize);
        (Rc::new(events.into_iter().filter_map(id).collect()), Rc::new(table))
    }

    fn durable(&self, member: usize, at: Duration) -> (Contents, Table) {
        let version = lock(&self.machines[member].0).version(self.start + at);
        self.read_version(member, at, version, None)
    }

    /// The time and the resulting version of each flush.
    fn flushes(&self, member: usize, time: Range<Duration>) -> Vec<(Duration, usize)> {
        let disk = lock(&self.machines[member].0);
        let flushes = disk.flushes.iter().map(|(at, version)| (*at - self.start, *version));
        flushes.filter(|(at, _)| time.start < *at && *at <= time.end).collect()
    }

    fn read_version(
        &self,
        member: usize,
        at: Duration,
        version: usize,
        undamaged_since: Option<Duration>,
    ) -> (Contents, Table) {
        let (disk, paths) = &self.machines[member];
        let (_, path) = paths.iter().rfind(|(since, _)| *since <= at).expect("the first path is there from the start");
        let read = || match undamaged_since {
            Some(since) => self.read(lock(disk).undamaged(version, self.start + since), path),
            None => self.read(lock(disk).durable(version), path),
        };
        self.logs.borrow_mut().entry((member, version, undamaged_since)).or_insert_with(read).clone()
    }
}

impl Audit for Disks {
    fn log(&self, member: usize, at: Duration) -> Contents {
        self.durable(member, at).0
    }

    fn values(&self, member: usize, at: Duration) -> Table {
        self.durable(member, at).1
    }

    fn had_but_for_damage(&self, member: usize, since: Duration, time: Range<Duration>, has: Has<'_>) -> bool {
        self.flushes(member, time).into_iter().rev().any(|(at, version)| {
            let (messages, values) = self.read_version(member, at, version, Some(since));
            has(&messages, &values)
        })
    }

    fn ever_had(&self, member: usize, id: &MessageId, time: Range<Duration>, likely: Duration) -> bool {
        let mut flushes = self.flushes(member, time);
        // Reading a disk is slow, so the versions that were read already come first.
        let is_unread = |version: usize| !self.logs.borrow().contains_key(&(member, version, None));
        flushes.sort_by_cached_key(|(at, version)| (is_unread(*version), *at < likely, at.abs_diff(likely)));
        flushes.into_iter().any(|(at, version)| self.read_version(member, at, version, None).0.contains(id))
    }

    fn backup(&self, member: usize, at: Duration) -> Contents {
        let (disk, mut alone) = (lock(&self.machines[member].0), Disk::default());
        let durable = disk.durable(disk.version(self.start + at));
        alone.overwrite(BACKUP.as_ref(), durable.read(BACKUP.as_ref()).unwrap_or_default());
        self.read(alone, BACKUP.as_ref()).0
    }
}
