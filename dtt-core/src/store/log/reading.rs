//! Reading a log by position. A trimmed or damaged entry is returned as a gap.

use std::{collections::BTreeMap, sync::Arc};

use super::topic_log::Log;
use crate::{
    base::{ids::SessionId, sync::Unpoisoned, task},
    store::{
        files::{
            error::StoreError,
            schema::Record,
            snapshot::{OnMismatch, Snapshot},
        },
        memory::entry::{Entry, SEAL_OVERHEAD, Stored},
    },
    wire::v2::Envelope,
};

/// The most entries and bytes that are read at once.
const MAX_ENTRIES: usize = 256;
const MAX_BYTES: usize = 1 << 20;

/// The least bytes of a sealed message. A gap has fewer, so the two are told apart without opening them.
const MIN_MESSAGE: usize = SEAL_OVERHEAD + Envelope::UNSIGNED_OVERHEAD;

type Found = BTreeMap<u64, Option<Entry>>;

/// What the file has at a position.
enum Lookup {
    Intact(Entry),
    Damaged,
    Absent,
}

/// The result of one read.
#[derive(Debug)]
pub(crate) struct Batch {
    /// Entries with their positions. `None` stands for a loss of which nothing more is known.
    pub(crate) entries: Vec<(u64, Option<Entry>)>,
    /// The gaps among them that stand for damaged messages.
    pub(crate) damaged: Vec<Damaged>,
    /// The position after which to go on.
    pub(crate) reached: u64,
}

/// A message whose entry was found damaged. Its repair gets the same position.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Damaged {
    session_id: SessionId,
    number: u64,
    position: u64,
}

/// Reads a log's entries from its cache or its file.
#[derive(Debug, Clone)]
pub(crate) struct LogReader {
    pub(super) log: Arc<Log>,
    while_suspended: WhileSuspended,
}

/// What a read of the file does while the node is suspended.
#[derive(Debug, Clone, Copy)]
enum WhileSuspended {
    Waits,
    LocksFile,
}

impl Log {
    pub(crate) fn reader(self: &Arc<Self>) -> LogReader {
        LogReader { log: self.clone(), while_suspended: WhileSuspended::Waits }
    }
}

impl LogReader {
    /// Runs a reader.
    pub(crate) fn run(&self, reader: impl Future<Output = ()> + Send + 'static) {
        self.log.runtime.spawn(reader);
    }

    /// For a call of the program that has an end. It also reads while the node is suspended.
    pub(crate) fn read_while_suspended(&mut self) {
        self.while_suspended = WhileSuspended::LocksFile;
    }

    /// Whether an entry was here before this node joined.
    pub(crate) fn is_old(&self, position: u64) -> bool {
        position <= self.log.lock().old
    }

    /// The cursor after which `count` entries follow up to `cursor`, or all that are left.
    pub(crate) fn cursor_before(&self, cursor: u64, count: u64) -> u64 {
        let state = self.log.lock();
        let oldest = Some(state.first - 1).filter(|oldest| state.runs.has(*oldest)).unwrap_or(0);
        state.runs.before(cursor, count).max(oldest.min(cursor))
    }

    /// The cursor after which the last `count` messages follow. Blocks while it counts them in the file. If that cannot be read, as
    /// while the node is suspended, its gaps count as messages.
    pub(crate) fn cursor_before_messages(&self, count: u64) -> u64 {
        let (last, left) = {
            let state = self.log.lock();
            let pending = &state.pending_messages;
            let taken = count.min(pending.len() as u64);
            (pending.get(pending.len() - taken as usize).map_or(state.runs.last(), |first| first - 1), count - taken)
        };
        let by_position = self.cursor_before(last, left);
        if left == 0 || by_position == self.cursor_before(last, u64::MAX) {
            return by_position;
        }
        let left = usize::try_from(left).unwrap_or(usize::MAX);
        match self.in_snapshot(|snapshot| snapshot.count_back(last, left, MIN_MESSAGE)) {
            Ok(first) => first.map_or(by_position, |first| self.cursor_before(first, 1)),
            Err(problem) => {
                tracing::debug!(target: "dtt::topic", %problem, "the log's gaps count as messages");
                by_position
            }
        }
    }

    /// The cursor after which the last `count` messages up to `last` follow on disk. `None` if the file cannot be read now.
    pub(crate) async fn page_start(&self, last: u64, count: usize) -> Option<u64> {
        let first = self.with_snapshot(move |_, snapshot| snapshot.count_back(last, count, MIN_MESSAGE)).await?;
        Some(first.map_or(last, |first| first - 1))
    }

    /// Reads the file, and again after its repair if it proves damaged. Blocks, and must not be called within a step of the writer.
    pub(super) fn in_snapshot<T>(
        &self,
        mut read: impl FnMut(&Snapshot) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        match self.in_snapshot_once(OnMismatch::Retry, &mut read) {
            Err(StoreError::Damaged | StoreError::Stale) => {}
            Err(error @ StoreError::Other(_)) if !self.log.file.is_released() => {
                // After an I/O error, redb reads nothing until the writer has opened it again.
                self.log.work.notify_one();
                return Err(error);
            }
            result => return result,
        }
        let _no_commit = self.log.step.lock().unpoisoned();
        self.log.work.notify_one();
        if !self.log.is_unrepaired() {
            match self.log.with_repair(|| self.in_snapshot_once(OnMismatch::Rebuild, &mut read)) {
                Err(StoreError::Unrepaired(_)) => self.log.file.recover(),
                result => return result,
            }
        }
        self.in_snapshot_once(OnMismatch::Skip, read)
    }

    pub(super) fn in_snapshot_once<T>(
        &self,
        on_mismatch: OnMismatch,
        read: impl FnOnce(&Snapshot) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let topic = &self.log.file.topic;
        self.log.file.with(|tables| {
            if on_mismatch != OnMismatch::Skip && tables.record(topic, Record::Rebuilt)?.is_some() {
                return Err(StoreError::Stale);
            }
            read(&tables.snapshot(topic, on_mismatch)?)
        })
    }

    /// Reads the file. If the node is suspended during the read, it tries again.
    async fn with_snapshot<T: Send + 'static>(
        &self,
        read: impl Fn(&Self, &Snapshot) -> Result<T, StoreError> + Copy + Send + 'static,
    ) -> Option<T> {
        loop {
            let reader = self.clone();
            let read = async move {
                task::blocking(move || reader.in_snapshot(|snapshot| read(&reader, snapshot)).ok()).await
            };
            let is_suspended = self.log.status.borrow().waits_for_resume();
            if is_suspended && matches!(self.while_suspended, WhileSuspended::LocksFile) {
                // Boxed, since a reader's future is made on the program's stack, which may be small.
                return Box::pin(self.log.with_file(read)).await?;
            }
            if is_suspended {
                self.log.status().wait_for(|status| !status.waits_for_resume()).await.ok()?;
            }
            let found = read.await?;
            if found.is_some() || !self.log.status.borrow().waits_for_resume() {
                return found;
            }
        }
    }

    /// Whether this log has assigned a cursor.
    pub(crate) fn has_cursor(&self, cursor: u64) -> bool {
        self.log.lock().runs.has(cursor)
    }

    /// The next entries after a position and up to `last`, which is on disk. `None` if the file cannot be read now. `resumed_at` is the
    /// cursor at which the reader began.
    pub(crate) async fn read(&self, resumed_at: u64, after: u64, last: u64) -> Option<Batch> {
        {
            let state = self.log.lock();
            if after >= state.cached_after {
                let next = state.cache.range(state.cache.partition_point(|(position, _)| *position <= after)..);
                let next = next.take_while(|(position, _)| *position <= last).take(MAX_ENTRIES);
                let entries: Vec<_> = next.map(|(position, entry)| (*position, Some(entry.clone()))).collect();
                let reached = entries.last().map_or(last, |(position, _)| *position);
                return Some(Batch { entries, reached, damaged: Vec::new() });
            }
        }
        self.with_snapshot(move |reader, snapshot| reader.read_from(snapshot, resumed_at, after, last)).await
    }

    /// The next entry after a position, if all entries after that position are in memory. The entry may be pending.
    pub(crate) fn cached_after(&self, after: u64) -> Option<(u64, Entry)> {
        let state = self.log.lock();
        let next = state.cache.partition_point(|(position, _)| *position <= after);
        state.cache.get(next).filter(|_| after >= state.cached_after).cloned()
    }

    /// Removes the entries that no longer await repair from the list. Returns their messages, unless they were trimmed.
    pub(crate) async fn take_repaired(&self, damaged: &mut Vec<Damaged>) -> Vec<Stored> {
        let mut repaired = Vec::new();
        for entry @ Damaged { session_id, number, position } in std::mem::take(damaged) {
            let (is_held, is_wanted) = self.log.index(|held| {
                (
                    held.contains(&session_id, number),
                    held.session(&session_id).is_some_and(|session| session.wants(number)),
                )
            });
            let read = move |reader: &Self, snapshot: &Snapshot| reader.message_at(snapshot, position);
            // The index has it before the disk does.
            match if is_held { self.with_snapshot(read).await.flatten() } else { None } {
                Some(message) => repaired.push(message),
                None => damaged.extend((is_held || is_wanted).then_some(entry)),
            }
        }
        repaired
    }

    /// The next entries by position, with `None` for damaged and absent ones, and the position that they reach. Only an entry that decrypts
    /// proves its position.
    fn scan(&self, snapshot: &Snapshot, after: u64, last: u64) -> Result<(Found, u64), StoreError> {
        let mut found = Found::new();
        let mut bytes = 0;
        let mut reached = last;
        let more = |position, sealed: &[u8]| {
            bytes += sealed.len();
            let Some(entry) = self.log.decrypt_entry(position, sealed) else {
                found.entry(position).or_default();
                return true;
            };
            found.insert(position, Some(entry));
            let has_capacity = found.len() < MAX_ENTRIES && bytes < MAX_BYTES;
            reached = if has_capacity { last } else { position };
            has_capacity
        };
        let is_complete = snapshot.read(after + 1..=last, more)?;

        let state = self.log.lock();
        let absent_after = |after| state.runs.between(after, reached).find(|position| !found.contains_key(position));
        if let Some(position) = absent_after(after).and_then(|_| absent_after(after.max(state.last_removed()))) {
            snapshot.mismatch()?;
            found.insert(position, None);
            reached = position;
        } else if !is_complete && !found.contains_key(&reached) {
            return Err(StoreError::Damaged);
        }

        found.retain(|position, entry| *position <= reached && (entry.is_some() || state.runs.has(*position)));
        Ok((found, reached))
    }

    fn read_from(&self, snapshot: &Snapshot, resumed_at: u64, after: u64, last: u64) -> Result<Batch, StoreError> {
        let (found, reached) = self.scan(snapshot, after, last)?;

        let mut entries = Vec::new();
        let mut damaged = Vec::new();
        for (position, mut entry) in found {
            if entry.is_none()
                && let Some((session_id, number)) = self.identify(snapshot, position)?
            {
                damaged.push(Damaged { session_id, number, position });
                entry = Some(Entry::Gap { session_id, first: number, end: number + 1 });
            }
            entries.push((position, entry));
        }

        // The index loses an entry before the disk does, so it knows of all that the snapshot lacks.
        if entries.len() as u64 != reached - after {
            let state = self.log.lock();
            // The snapshot may still have the end of a range that the index has trimmed. A gap has the position of its last entry, so
            // those messages would come before the report of their predecessors.
            let is_trimmed = |(id, number)| state.held.session(&id).is_some_and(|it| it.trimmed.contains(number));
            entries.retain(|(_, entry)| !matches!(entry, Some(Entry::Message(it)) if it.id().is_some_and(is_trimmed)));

            if after < state.progress.forgotten {
                entries.push((after, None));
            }
            for (session_id, session) in &state.held.sessions {
                // A gap must not name a message that the reader has had.
                let imprecise = session.tombstone_across(resumed_at);
                for (position, first, end) in session.trimmed_between(after, reached) {
                    let gap = Entry::Gap { session_id: *session_id, first, end };
                    entries.push((position, (imprecise != Some(position)).then_some(gap)));
                }
            }
            entries.sort_by_key(|(position, _)| *position);
        }
        Ok(Batch { entries, damaged, reached })
    }

    /// Finds the id of a damaged entry, and marks that message as missing.
    pub(super) fn identify(&self, snapshot: &Snapshot, position: u64) -> Result<Option<(SessionId, u64)>, StoreError> {
        let mut session_ids = Vec::new();
        for (id, session) in &self.log.lock().held.sessions {
            if let Some(number) = session.damaged.get(&position) {
                return Ok(Some((*id, *number)));
            }
            session_ids.push(*id);
        }
        let numbers = BTreeMap::from_iter(snapshot.index_keys_of(position)?);
        let found = session_ids.into_iter().find_map(|id| Some((id, *numbers.get(&self.log.name_of(&id))?)));
        if let Some((id, number)) = found {
            self.mark_damaged(snapshot, id, number, position)?;
        }
        Ok(found)
    }

    fn mark_damaged(&self, snapshot: &Snapshot, id: SessionId, number: u64, position: u64) -> Result<(), StoreError> {
        let state = &mut *self.log.lock();
        let Some(session) = state.held.sessions.get_mut(&id).filter(|it| it.is_written(number)) else { return Ok(()) };
        // It may have been fetched again since the snapshot began.
        if snapshot.on_mismatch == OnMismatch::Retry {
            return Err(StoreError::Stale);
        }
        if !state.index_changes.has_damage {
            tracing::warn!(target: "dtt::topic", "the log {} has a damaged entry", self.log.file.path().display());
        }
        session.numbers.remove(number);
        session.damaged.insert(position, number);
        state.damaged += 1;
        state.unwritten.sessions.insert(id);
        state.index_changes.sessions.insert(id);
        state.index_changes.has_damage = true;
        self.log.work.notify_one();
        Ok(())
    }

    fn is_written(&self, id: SessionId, number: u64) -> bool {
        self.log.index(|held| held.session(&id).is_some_and(|session| session.is_written(number)))
    }

    /// `None` if the message is not on disk.
    pub(super) fn position_of(
        &self,
        snapshot: &Snapshot,
        id: SessionId,
        number: u64,
    ) -> Result<Option<u64>, StoreError> {
        let position = snapshot.position(&(self.log.name_of(&id), number))?;
        if position.is_none() && self.is_written(id, number) {
            snapshot.mismatch()?;
        }
        Ok(position)
    }

    /// Reads a message at the result of [`LogReader::position_of`]. `None` if it was trimmed since, or is damaged.
    pub(super) fn expect_message(
        &self,
        snapshot: &Snapshot,
        id: SessionId,
        number: u64,
        position: u64,
    ) -> Result<Option<Stored>, StoreError> {
        match self.entry_at(snapshot, position)? {
            Lookup::Intact(Entry::Message(message)) if message.id() == Some((id, number)) => return Ok(Some(message)),
            _ if !self.is_written(id, number) => {}
            Lookup::Damaged => self.mark_damaged(snapshot, id, number, position)?,
            Lookup::Absent if self.has_cursor(position) => {
                snapshot.mismatch()?;
                self.mark_damaged(snapshot, id, number, position)?;
            }
            // The position is wrong.
            Lookup::Intact(_) | Lookup::Absent => snapshot.mismatch()?,
        }
        Ok(None)
    }

    /// `None` also if the entry is damaged.
    pub(super) fn message_at(&self, snapshot: &Snapshot, position: u64) -> Result<Option<Stored>, StoreError> {
        Ok(if let Lookup::Intact(Entry::Message(message)) = self.entry_at(snapshot, position)? {
            Some(message)
        } else {
            None
        })
    }

    fn entry_at(&self, snapshot: &Snapshot, position: u64) -> Result<Lookup, StoreError> {
        let mut found = Lookup::Absent;
        snapshot.read(position..=position, |_, sealed| {
            found = self.log.decrypt_entry(position, sealed).map_or(Lookup::Damaged, Lookup::Intact);
            false
        })?;
        Ok(found)
    }
}
