//! The store that every member has: in memory, and with `log.path` also on disk.

use std::sync::Arc;

use super::{memory::MemoryStore, proto::Session, topic_log::Log};
use crate::base::{ids::SessionId, ranges::Ranges};

#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) memory: MemoryStore,
    pub(crate) log: Option<Arc<Log>>,
}

impl Store {
    /// Reads the log's index of a session. The default if there is none.
    pub(crate) fn logged<T: Default>(&self, id: &SessionId, read: impl FnOnce(&Session) -> T) -> T {
        self.log.as_ref().and_then(|log| log.index(|held| held.session(id).map(read))).unwrap_or_default()
    }

    /// What survives a loss of power.
    pub(crate) fn durable(&self, id: &SessionId) -> Ranges {
        self.logged(id, |it| it.numbers.without(&it.unwritten))
    }

    /// What can be sent to others now.
    pub(crate) fn held(&self, id: &SessionId) -> Ranges {
        self.memory.numbers(id).with(&self.durable(id))
    }

    /// The numbers before `end` that a log would still take.
    pub(crate) fn holes(&self, id: &SessionId, end: u64) -> Ranges {
        Ranges::of(0, if self.log.is_some() { end } else { 0 }).without(&self.logged(id, Session::seen))
    }

    /// Whether there is a log that would take this message.
    pub(crate) fn takes(&self, id: &SessionId, number: u64) -> bool {
        self.log.is_some() && !self.logged(id, |it| !it.wants(number) || it.declined.contains(number))
    }

    pub(crate) fn has_capacity(&self) -> bool {
        self.log.as_ref().is_none_or(|log| log.has_capacity())
    }
}
