//! The store that every member has: in memory, and with `log.path` also on disk.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{log_index::LogIndex, recent::MemoryStore};
use crate::{
    base::{ids::SessionId, ranges::Ranges},
    store::proto::{Held, Receipts, Session},
};

#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) memory: MemoryStore,
    pub(crate) log: Option<Arc<dyn LogIndex>>,
    /// The receipts of this node's sessions, if there is no log to keep them.
    receipts: BTreeMap<SessionId, Receipts>,
    /// What this node has published in each session, if there is no log to count it.
    published: BTreeMap<SessionId, Amount>,
}

/// A number of messages, and their size.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Amount {
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
}

impl Amount {
    /// Adds some messages of a session at their average size. The size of each one is known only to the disk.
    fn add_part(&mut self, messages: u64, session: Self) {
        let bytes = u128::from(session.bytes) * u128::from(messages) / u128::from(session.messages.max(1));
        self.messages = self.messages.saturating_add(messages);
        self.bytes = self.bytes.saturating_add(u64::try_from(bytes).unwrap_or(u64::MAX));
    }
}

impl Store {
    pub(crate) fn new(memory: MemoryStore, log: Option<Arc<dyn LogIndex>>) -> Self {
        Self { memory, log, receipts: BTreeMap::new(), published: BTreeMap::new() }
    }

    /// Reads the log's index. The default if there is no log.
    pub(crate) fn read_log<T: Default>(&self, read: impl FnOnce(&Held) -> T) -> T {
        let Some(log) = &self.log else { return T::default() };
        let mut read = Some(read);
        let mut result = None;
        log.inspect(&mut |held| result = read.take().map(|read| read(held)));
        result.unwrap_or_default()
    }

    /// Reads the log's index of a session. The default if there is none.
    pub(crate) fn logged<T: Default>(&self, id: &SessionId, read: impl FnOnce(&Session) -> T) -> T {
        self.read_log(|held| held.session(id).map(read).unwrap_or_default())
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

    /// This node begins a session. A log notes that itself when it takes the first message.
    pub(crate) fn begin_receipts(&mut self, id: SessionId) {
        if self.log.is_none() {
            self.receipts.insert(id, Receipts { answered: Some(0), ..Receipts::default() });
        }
    }

    /// This node has published the next message of a session.
    pub(crate) fn count_published(&mut self, id: SessionId, size: usize) {
        if self.log.is_none() {
            let published = self.published.entry(id).or_default();
            published.messages += 1;
            published.bytes += size as u64;
        }
    }

    /// The messages that were published through this store and have no keeper's receipt. A log counts only those that it holds.
    pub(crate) fn unstored(&self) -> Amount {
        let mut unstored = self.read_log(unstored_in_log);
        for (id, numbers) in self.unstored_without_log() {
            unstored.add_part(numbers.count(), self.published[&id]);
        }
        unstored
    }

    /// The numbers of those messages, if there is no log. The oldest session comes first.
    pub(crate) fn unstored_without_log(&self) -> impl Iterator<Item = (SessionId, Ranges)> {
        self.published.iter().map(|(id, published)| {
            let numbers = Ranges::of(0, published.messages);
            (*id, self.read_receipts(id, |receipts| numbers.without(&receipts.stored)))
        })
    }

    pub(crate) fn read_receipts<T>(&self, id: &SessionId, read: impl Fn(&Receipts) -> T) -> T {
        let found = match self.log {
            Some(_) => self.logged(id, |it| Some(read(&it.annex.receipts))),
            None => self.receipts.get(id).map(&read),
        };
        found.unwrap_or_else(|| read(&Receipts::default()))
    }

    pub(crate) fn update_receipts(&mut self, id: &SessionId, mut update: impl FnMut(&mut Receipts)) {
        match &self.log {
            Some(log) => log.update_receipts(id, &mut update),
            None => update(self.receipts.entry(*id).or_default()),
        }
    }

    /// Whether a session was published through this store, under whichever key.
    pub(crate) fn has_published(&self, id: &SessionId) -> bool {
        self.read_receipts(id, |receipts| receipts.answered.is_some())
    }

    /// The sessions that were published through the log, and of which the log holds a message without a keeper's receipt.
    pub(crate) fn unstored_sessions(&self) -> BTreeSet<SessionId> {
        self.read_log(|held| {
            let own = held.sessions.iter().filter(|(_, it)| it.annex.receipts.answered.is_some());
            let unstored = own.filter(|(_, it)| !it.numbers.without(&it.annex.receipts.stored).is_empty());
            unstored.map(|(id, _)| *id).collect()
        })
    }

    /// The sessions that were published through this store, each with its first number that no `sync` has answered for.
    pub(crate) fn answered(&self) -> BTreeMap<SessionId, u64> {
        if self.log.is_none() {
            return self.receipts.iter().filter_map(|(id, it)| Some((*id, it.answered?))).collect();
        }
        self.read_log(|held| {
            held.sessions.iter().filter_map(|(id, it)| Some((*id, it.annex.receipts.answered?))).collect()
        })
    }
}

fn unstored_in_log(held: &Held) -> Amount {
    let mut unstored = Amount::default();
    let own_sessions = held.sessions.values().filter(|session| session.annex.receipts.answered.is_some());
    for session in own_sessions {
        let messages = session.numbers.without(&session.annex.receipts.stored).count();
        unstored.add_part(messages, Amount { messages: session.numbers.count(), bytes: session.bytes });
    }
    unstored
}
