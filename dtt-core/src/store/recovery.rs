//! Opening a topic's log: after a clean close, after a crash, with a damaged index, or in format 1.

use std::{collections::BTreeSet, path::Path, sync::Arc};

use serde::de::DeserializeOwned;
use tokio::sync::{Notify, Semaphore, watch};

use super::{
    budget::Budget,
    cursors::Runs,
    entry::{Entry, Stored},
    file::{self, File},
    format_1,
    journal::Journal,
    proto::{Held, Session},
    tables::{Changes, Record, StoreError, Tables},
    topic_log::{Log, Progress, State, Status},
};
use crate::{
    base::{
        clock::MessageClock,
        error::{Error, Result},
        ids::SessionId,
        platform::HAS_FILES,
        sync::Unpoisoned,
        task::{self, Spawner},
    },
    config::LogConfig,
    wire::LogKey,
};

/// Concurrent disk reads for peers.
const MAX_PEER_READS: usize = 4;

impl Log {
    /// Opens the log that a topic's options name, if they name one.
    pub(crate) async fn open(config: &LogConfig, key: LogKey) -> Result<Option<Arc<Self>>> {
        let (true, Some(path), config) = (HAS_FILES, config.path().clone(), config.clone()) else { return Ok(None) };
        let open = move || Self::open_now(&path, &config, key).map_err(|error| file::problem(&path, error));
        let log = task::blocking(open).await.ok_or_else(|| Error::Internal("the log was not opened".into()))??;
        task::spawn(log.clone().write());
        Ok(Some(log))
    }

    fn open_now(path: &Path, config: &LogConfig, key: LogKey) -> std::result::Result<Arc<Self>, StoreError> {
        let file = File::open(path, &key.name())?;
        let (journal, unwritten) = Journal::open(file.journal_path(), &key).inspect_err(|_| file.release())?;
        let log = Arc::new(Self {
            file,
            key,
            keep_ms: u64::try_from(config.keep().as_millis()).unwrap_or(u64::MAX),
            size: config.size() as u64,
            clock: MessageClock::start(),
            journal: journal.into(),
            state: State::default().into(),
            status: watch::Sender::default(),
            work: Notify::new(),
            budget: Budget::new(0, config.size().saturating_mul(2)).into(),
            runtime: Spawner::current(),
            read_permits: Semaphore::new(MAX_PEER_READS),
            partials: Default::default(),
        });
        log.file.with(|tables| log.load(tables, &mut log.lock()))?;
        let lagged_at = log.lock().progress.lagged_at;
        log.status.send_replace(Status { on_disk: log.last(), lagged_at, ..Status::default() });
        log.replay(&mut log.journal.lock().unpoisoned(), unwritten);
        // Unordered delivery and format 1 leave unrecorded gaps.
        let sessions: Vec<(SessionId, u64)> =
            log.lock().held.sessions.iter().map(|(session_id, it)| (*session_id, it.next())).collect();
        sessions.iter().for_each(|(session_id, next)| log.abandon(session_id, 0, *next));
        Ok(log)
    }

    /// Adds the entries that a journal had when it was opened.
    pub(super) fn replay(&self, journal: &mut Journal, entries: Vec<Entry>) {
        for entry in entries {
            if let Entry::Message(message) = entry {
                let id = message.id();
                self.add(Stored { replayed: true, ..message });
                self.note_published(id);
            }
        }
        journal.last = self.last();
    }

    /// Reads the index into an empty state.
    pub(super) fn load(&self, tables: &Tables, state: &mut State) -> std::result::Result<(), StoreError> {
        let topic = &self.file.topic;
        let bounds = tables.snapshot(topic)?.bounds()?;
        let progress: Option<Progress> = self.record(tables, Record::Progress)?;
        let runs: Option<Runs> = self.record(tables, Record::Runs)?;
        let is_whole = self.load_sessions(tables, state)? && progress.is_some();
        let is_format_1 = format_1::is_unmigrated(progress.as_ref(), runs.as_ref());
        state.metadata = tables.metadata(topic)?;
        state.unwritten.runs = runs.is_none();
        state.progress = progress.unwrap_or_default();
        // The record is authenticated, and a key is not.
        let last = if state.progress.last > 0 { state.progress.last } else { bounds.map_or(0, |(_, last)| last) };
        state.runs = runs.unwrap_or_else(|| Runs::up_to(last));
        state.runs.extend_to(last);
        (state.first, state.old, state.cached_after) = (bounds.map_or(last + 1, |(first, _)| first), last, last);
        if !is_whole && bounds.is_some() {
            self.rebuild(tables, state, is_format_1)?;
        }
        self.load_partials(tables)
    }

    /// Returns whether each session had an intact copy. The next commit replaces the damaged one beside it.
    fn load_sessions(&self, tables: &Tables, state: &mut State) -> std::result::Result<bool, StoreError> {
        let mut damaged = BTreeSet::new();
        tables.sessions(&self.file.topic, |name, sealed| {
            let record = self.key.open(&name, sealed);
            match record.as_ref().and_then(|bytes| postcard::take_from_bytes::<(SessionId, Session)>(bytes).ok()) {
                Some(((id, mut session), annex)) => {
                    session.annex = postcard::from_bytes(annex).unwrap_or_default();
                    state.held.sessions.insert(id, session);
                }
                None => drop(damaged.insert(name)),
            }
        })?;
        if !damaged.is_empty() {
            tracing::warn!(target: "dtt::topic", "the index of the log {} is damaged", self.file.path().display());
            state.unwritten.sessions.extend(state.held.sessions.keys().filter(|it| damaged.remove(&self.name_of(it))));
        }
        Ok(damaged.is_empty())
    }

    /// Makes the index of the sessions that lack one from their entries.
    fn rebuild(&self, tables: &Tables, state: &mut State, is_format_1: bool) -> std::result::Result<(), StoreError> {
        let (mut found, mut payloads, mut oldest_ms) = (Held::default(), Vec::new(), u64::MAX);
        state.metadata.bytes = 0;
        tables.snapshot(&self.file.topic)?.read(0..=u64::MAX, |position, sealed| {
            let entry = self.decrypt_entry(position, sealed);
            let size = entry.as_ref().map_or(sealed.len(), Entry::size) as u64;
            state.metadata.bytes += size;
            let Some(Entry::Message(message)) = &entry else { return true };
            let Some((session_id, number)) = message.id() else { return true };
            found.insert(&session_id, number);
            found.sessions.entry(session_id).or_default().bytes += size;
            oldest_ms = oldest_ms.min(message.read().map_or(u64::MAX, |envelope| envelope.head.sent_ms));
            payloads.extend(format_1::payload_row(self, position, message));
            true
        })?;
        for (session_id, mut session) in found.sessions {
            // Earlier messages may have been trimmed, and must not be delivered again.
            if let Some(first) = session.numbers.first().filter(|first| *first > 0) {
                session.trim_unknown(first, state.first - 1);
            }
            state.held.sessions.entry(session_id).or_insert(session);
            state.unwritten.sessions.insert(session_id);
        }
        if is_format_1 {
            state.metadata.horizon = format_1::horizon(state.metadata.horizon, self.keep_ms, oldest_ms);
        }
        let now = self.time(state);
        state.progress.retention.note(state.old, now, self.keep_ms);
        let (removed, sessions, records) = Default::default();
        tables
            .write(&self.file.topic, &Changes { added: payloads, removed, sessions, records, metadata: state.metadata })
    }

    fn record<T: DeserializeOwned>(
        &self,
        tables: &Tables,
        record: Record,
    ) -> std::result::Result<Option<T>, StoreError> {
        Ok(tables.record(&self.file.topic, record)?.and_then(|sealed| self.open_value(&[record as u8], &sealed)))
    }

    /// `None` if it is damaged, or of format 1.
    pub(super) fn open_value<T: DeserializeOwned>(&self, associated_data: &[u8], sealed: &[u8]) -> Option<T> {
        postcard::from_bytes(&self.key.open(associated_data, sealed)?).ok()
    }
}
