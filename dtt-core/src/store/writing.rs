//! The writer task. Entries that arrive during one commit go into the next, so they share an fsync (group commit).

use std::{sync::Arc, time::Duration};

use serde::Serialize;

use super::{
    entry::Entry,
    retention::EXPIRY_BUCKETS,
    tables::{Changes, Record, Row, StoreError},
    timers,
    topic_log::{Ending, Log, Progress, State, Unwritten},
};
use crate::base::{error::Result, ids::SessionId, sync::Unpoisoned, task, time::timeout};

/// Bytes of the last entries that stay in memory for readers that keep up.
const CACHE_BYTES: usize = 1 << 20;

impl Log {
    /// Writes until the log is closed.
    pub(crate) async fn write(self: Arc<Self>) {
        let idle = Duration::from_millis(self.keep_ms / EXPIRY_BUCKETS).min(timers::MAX_IDLE);
        loop {
            let log = self.clone();
            match task::blocking(move || log.step()).await {
                None => return,
                Some(()) if self.status.borrow().is_closed => return,
                Some(()) if self.status.borrow().is_suspended => self.work.notified().await,
                Some(()) if self.is_failing() => drop(timeout(timers::COMMIT_BACKOFF, self.is_ending()).await),
                Some(()) => drop(timeout(idle, self.work.notified()).await),
            }
        }
    }

    async fn is_ending(&self) {
        while self.lock().ending.is_none() {
            self.work.notified().await;
        }
    }

    /// Writes the rest, and releases the file.
    pub(crate) async fn close(&self) {
        self.end(Ending::Close).await;
    }

    /// Deletes all of the topic's data, and releases the file.
    pub(crate) async fn delete(&self) -> Result<()> {
        if !self.end(Ending::Delete).await {
            return Err(crate::base::error::Error::Closed("the topic"));
        }
        self.status.borrow().failure.as_ref().map_or(Ok(()), |failure| Err(self.error(failure)))
    }

    /// Returns false if the log was ending already.
    async fn end(&self, ending: Ending) -> bool {
        let is_first = {
            let _no_publish = self.journal.lock().unpoisoned();
            let mut state = self.lock();
            let is_first = state.ending.is_none();
            state.ending.get_or_insert(ending);
            is_first
        };
        self.work.notify_one();
        let _ = self.status().wait_for(|status| status.is_closed).await;
        is_first
    }

    fn step(&self) {
        self.status.send_if_modified(|status| {
            status.attempts += 1;
            // Nobody waits for this.
            false
        });
        let suspends = self.status.borrow().suspends;
        let ending = self.lock().ending;
        let needs_file = match ending {
            None => !suspends,
            Some(Ending::Close) => !self.lock().unwritten.entries.is_empty(),
            Some(Ending::Delete) => true,
        };
        let write = || match ending {
            Some(Ending::Delete) => {
                self.file.delete().inspect(|()| self.journal.lock().unpoisoned().checkpoint(u64::MAX))
            }
            _ => self.commit().and_then(|()| if self.trim()? { self.commit() } else { Ok(()) }),
        };
        let written = match self.file.is_released() {
            false => self.file.ensure_open().and_then(|()| write()),
            true if needs_file => self.reopen().and_then(|()| write()),
            true => self.status.borrow().failure.clone().map_or(Ok(()), Err),
        };
        match &written {
            Err(problem) if !self.is_failing() => tracing::warn!(target: "dtt::topic", "{}", self.error(problem)),
            Ok(()) if self.is_failing() => {
                tracing::info!(target: "dtt::topic", "the log is written again");
            }
            _ => {}
        }
        if ending.is_some() || suspends {
            self.release();
        } else if written.is_err() {
            self.file.recover();
        }
        self.status.send_modify(|status| {
            (status.commits, status.failure, status.is_closed) = (status.commits + 1, written.err(), ending.is_some());
            status.is_suspended = suspends;
        });
    }

    /// Commits all pending changes. On failure they stay pending.
    fn commit(&self) -> std::result::Result<(), StoreError> {
        let (unwritten, mut changes, last) = {
            let state = &mut *self.lock();
            if state.held.sessions.is_empty() && state.unwritten.sessions.is_empty() && !state.unwritten.progress {
                return Ok(());
            }
            let unwritten = std::mem::take(&mut state.unwritten);
            let changes = self.changes(state, &unwritten);
            (unwritten, changes, state.runs.last())
        };
        changes.added.extend(unwritten.entries.iter().map(|(position, entry)| Row {
            position: *position,
            index_keys: self.index_keys_of(entry),
            sealed: self.key.seal(&position.to_be_bytes(), &entry.to_bytes()),
        }));
        if let Err(problem) = self.file.with(|tables| tables.write(&self.file.topic, &changes)) {
            let mut state = self.lock();
            let later = std::mem::replace(&mut state.unwritten, unwritten);
            state.unwritten.entries.extend(later.entries);
            state.unwritten.removed.extend(later.removed);
            state.unwritten.sessions.extend(later.sessions);
            state.unwritten.runs |= later.runs;
            state.unwritten.progress |= later.progress;
            return Err(problem);
        }
        self.journal.lock().unpoisoned().checkpoint(last);
        self.cache(unwritten);
        self.status.send_if_modified(|status| std::mem::replace(&mut status.on_disk, last) != last);
        Ok(())
    }

    /// Everything but the entries, which are sealed without the lock.
    fn changes(&self, state: &State, unwritten: &Unwritten) -> Changes {
        let session = |session_id: &SessionId| {
            let (name, SessionId { author, session, signed }) = (self.name_of(session_id), session_id);
            (name, state.held.session(session_id).map(|it| self.seal(&name, &(author, session, signed, it, &it.annex))))
        };
        let progress =
            Progress { last: state.runs.last(), open_ms: self.time(state).open_ms, ..state.progress.clone() };
        let mut records = vec![(Record::Progress, self.seal(&[Record::Progress as u8], &progress))];
        records.extend(unwritten.runs.then(|| (Record::Runs, self.seal(&[Record::Runs as u8], &state.runs))));
        let sessions = unwritten.sessions.iter().map(session).collect();
        Changes { added: Vec::new(), removed: unwritten.removed.clone(), sessions, records, metadata: state.metadata }
    }

    pub(crate) fn seal(&self, associated_data: &[u8], value: &impl Serialize) -> Vec<u8> {
        self.key.seal(associated_data, &postcard::to_allocvec(value).unwrap_or_default())
    }

    fn cache(&self, written: Unwritten) {
        let mut state = self.lock();
        state.news.sessions.extend(written.sessions);
        for (position, entry) in written.entries {
            if let Entry::Message(message) = &entry
                && let Some((id, number)) = message.id()
            {
                state.held.sessions.entry(id).and_modify(|session| _ = session.unwritten.remove(number));
            }
            state.pending_bytes -= entry.size() as u64;
            if state.pending_messages.front() == Some(&position) {
                state.pending_messages.pop_front();
            }
            // A repaired entry has an old position.
            if position > state.cache.back().map_or(state.cached_after, |(last, _)| *last) {
                state.cache_bytes += entry.size();
                state.cache.push_back((position, entry));
            }
        }
        state.evict(|state| state.cache_bytes > CACHE_BYTES);
    }
}

impl State {
    /// Drops the oldest entries of the cache while the condition holds.
    pub(super) fn evict(&mut self, is_due: impl Fn(&Self) -> bool) {
        while is_due(self)
            && let Some((position, entry)) = self.cache.pop_front()
        {
            (self.cached_after, self.cache_bytes) = (position, self.cache_bytes - entry.size());
        }
    }
}
