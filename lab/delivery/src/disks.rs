//! What each member's log durably had at any time of a finished run.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::{Event, MessageId, SecretKey, Ticket};
use tokio::time::Instant;

use crate::machine::{Disk, lock, read_log};

pub(crate) type Contents = Rc<BTreeSet<MessageId>>;

pub(crate) struct Disks {
    machines: Vec<(Arc<Mutex<Disk>>, SecretKey)>,
    ticket: Ticket,
    start: Instant,
    /// By member and version of its disk.
    cache: RefCell<BTreeMap<(usize, usize), Contents>>,
}

impl Disks {
    pub(crate) fn new(machines: Vec<(Arc<Mutex<Disk>>, SecretKey)>, ticket: Ticket, start: Instant) -> Self {
        Self { machines, ticket, start, cache: RefCell::default() }
    }

    /// The messages that a member's log has if the power fails at this time. A log that cannot be opened has none.
    pub(crate) fn read(&self, member: usize, at: Duration) -> Contents {
        let (disk, key) = &self.machines[member];
        let version = lock(disk).version(self.start + at);
        let read = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
            let runtime = runtime.expect("a runtime without I/O needs nothing of the system");
            let files = lock(disk).durable(version);
            let events =
                runtime.block_on(async { read_log(files, "/log".into(), key.clone(), self.ticket.clone()).await });
            let id = |event| if let Event::Received(message) = event { Some(message.origin?.id()) } else { None };
            Rc::new(events.into_iter().flatten().filter_map(id).collect())
        };
        self.cache.borrow_mut().entry((member, version)).or_insert_with(read).clone()
    }
}
