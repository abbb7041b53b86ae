//! Opening a topic's log: after a clean close, a suspension or a crash, with a damaged index, or in format 1.

use std::{collections::BTreeSet, path::Path, sync::Arc};

use serde::de::DeserializeOwned;
use tokio::sync::{Semaphore, watch};

use super::{
    cursors::Runs,
    journal::{self, Journal, Journaled},
    migration,
    position::NamedPosition,
    topic_log::{Log, Progress, State, Status},
};
use crate::{
    base::{clock::MessageClock, ids::SessionId, sync::Unpoisoned, task::Spawner},
    config::{LogConfig, LogLimits},
    store::{
        budget::Budget,
        files::{
            error::{Result, StoreError},
            file::File,
            limits,
            salvage::{METADATA_DAMAGED, RECORDS_DAMAGED, Salvage},
            schema::{Changes, Kind, Record},
            snapshot::OnMismatch,
            tables::Tables,
        },
        memory::entry::{Entry, Stored},
        proto::{Held, Session},
    },
    wire::LogKey,
};

/// Concurrent disk reads for peers.
const MAX_PEER_READS: usize = 4;

/// Brings a log's state in line with its files. Every call blocks.
pub(super) struct Recovery<'a> {
    pub(super) log: &'a Arc<Log>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LoadedIndex {
    Intact,
    /// It was made from the log's entries.
    Rebuilt,
}

/// Opens a log, whose writer does not run yet. Blocks.
pub(super) fn open(path: &Path, config: &LogConfig, key: LogKey) -> Result<Arc<Log>> {
    let file = File::open(path, &key)?;
    let saved = file.with_rebuild(limits::load)?;
    let given = config.given_limits();
    let config = config.in_force(LogLimits::saved_as(saved.as_deref()));

    let log = Arc::new(Log {
        work: file.work(),
        position: config.reader().as_ref().map(|reader| NamedPosition::new(reader, &key)),
        first_reach: Default::default(),
        file,
        key,
        keep_ms: u64::try_from(config.keep().as_millis()).unwrap_or(u64::MAX),
        size: config.size() as u64,
        given,
        has_unsaved_limits: (config.saves_limits() && given != LogLimits::default()).into(),
        is_outbox: config.outbox(),
        clock: MessageClock::start(),
        step: Default::default(),
        journal: Default::default(),
        state: State::default().into(),
        status: watch::Sender::default(),
        budget: Budget::new(0, config.size().saturating_mul(2)).into(),
        runtime: Spawner::current(),
        read_permits: Semaphore::new(MAX_PEER_READS),
        known_records: Default::default(),
        new_receipts: Default::default(),
        partials: Default::default(),
    });

    let recovery = Recovery { log: &log };
    let (state, index) = log.file.with_rebuild(|tables| recovery.load(tables))?;
    *log.lock() = state;
    log.file.with_rebuild(|tables| log.load_position(tables))?;
    let lagged_at = log.lock().progress.lagged_at;
    log.status.send_replace(Status { on_disk: log.last(), lagged_at, ..Status::default() });
    recovery.replay()?;

    // An intact index has its gaps, and the others may still be filled. Format 1 and a lost index leave unrecorded gaps.
    if index == LoadedIndex::Rebuilt {
        let sessions: Vec<(SessionId, u64)> =
            log.lock().held.sessions.iter().map(|(id, it)| (*id, it.next())).collect();
        for (id, next) in sessions {
            log.abandon(&id, 0, next);
        }
    }
    Ok(log)
}

impl Recovery<'_> {
    /// Locks the file again after a suspension, and loads what another process has written.
    pub(super) fn reopen(&self) -> Result<()> {
        let log = self.log;
        log.file.reopen(&log.key)?;
        log.file
            .with_rebuild(|tables| self.reload(tables).and_then(|()| log.load_position(tables)))
            .and_then(|()| self.replay())
            .inspect_err(|_| log.file.release())?;
        log.lock().was_reopened = true;
        Ok(())
    }

    /// Opens the journal, and adds what it and the salvage in the database have.
    fn replay(&self) -> Result<()> {
        let log = self.log;
        let topic = &log.file.topic;
        let path = log.file.journal_path()?;
        let (named, rows) =
            log.file.with_rebuild(|tables| Ok((tables.journal_id(topic)?, tables.rows(Kind::Salvage, &[topic])?)))?;
        let (opened, own) = Journal::open(path.clone(), named, &log.key, &log.file)?;

        let mut losses = Vec::new();
        let mut stranded = Vec::new();
        let mut journals = Vec::new();
        for (_, salvage) in &rows {
            match postcard::from_bytes(salvage) {
                Ok(Salvage::Loss(reason)) => losses.push(reason),
                Ok(Salvage::Entries(entries)) => stranded.extend(entries),
                Ok(Salvage::Journal { expected, file }) => {
                    journals.push(journal::decode(&path, expected, &file, &log.key))
                }
                Ok(Salvage::Values(rows)) => {
                    for sealed in &rows {
                        log.values().salvage(sealed);
                    }
                }
                Err(_) => losses.push("what was recovered from its side files is damaged".to_owned()),
            }
        }

        if self.may_have_lost_values(&losses)? {
            log.lock().verify_unconfirmed_values();
        }
        journals.push(own);
        losses.extend(journals.iter_mut().filter_map(|journal| journal.loss.take()));

        // A summary tells what a damaged table had. Nothing tells what the node had published into a side file.
        let is_of_table = |reason: &String| [RECORDS_DAMAGED, METADATA_DAMAGED].contains(&reason.as_str());
        log.lock().progress.has_lost_unconfirmed |= !losses.iter().all(is_of_table);

        let mut journal = log.journal.lock().unpoisoned();
        if !losses.is_empty() {
            self.report(losses.join(", and "));
        }

        let on_disk = log.status.borrow().on_disk;
        stranded.sort_unstable();
        for entry in stranded.iter().filter_map(|(position, sealed)| log.decrypt_entry(*position, sealed)) {
            self.add(entry, true);
        }

        for records in journals.into_iter().map(|journal| journal.records) {
            let mut is_damaged = false;
            let mut follows_damage = false;
            for mut record in records {
                record.follows_damage |= std::mem::take(&mut follows_damage);
                let entry = match record.value {
                    Journaled::ResumePoint(point) => {
                        // Whether the damage has cost a message shows only at the next message.
                        follows_damage = record.follows_damage;
                        log.update_progress(|progress| point.merge_into(&mut progress.resume_point, on_disk));
                        continue;
                    }
                    Journaled::Entry(entry) => entry,
                    Journaled::Value(row) => {
                        is_damaged |= log.lock().values.recover(row) && record.follows_damage;
                        continue;
                    }
                };

                let message = if let Entry::Message(message) = &entry { Some(message.clone()) } else { None };
                let id = message.as_ref().and_then(|message| message.id());
                // Records that the database has already are leftovers, which a newer one may have overwritten in part.
                let is_new = self.add(entry, record.follows_damage || !losses.is_empty());
                is_damaged |= is_new && record.follows_damage;
                // A node publishes in order. So the log has lost the earlier messages if it lacks them, as after its file was replaced.
                if let Some((session_id, number)) = id.filter(|_| is_new) {
                    log.abandon(&session_id, 0, number);
                }
                if let Some(message) = &message {
                    log.lock().note_published(message);
                }
            }
            if is_damaged {
                tracing::warn!(target: "dtt::topic", "the journal {} is damaged", path.display());
                log.lock().damaged += 1;
            }
        }

        if !losses.is_empty() {
            log.replace_lost_resume_point(&mut log.lock());
        }

        *journal = opened;
        journal.last = log.last();
        journal.last_value = log.lock().values.serial;
        log.lock().salvaged = rows.into_iter().map(|(key, _)| key).collect();
        log.lock().assert_invariants();
        debug_assert!(log.status.borrow().on_disk <= journal.last, "recovery takes no cursor back");
        Ok(())
    }

    /// Each commit of a value writes the record of progress too. So a log without that record has had no values to lose.
    fn may_have_lost_values(&self, losses: &[String]) -> Result<bool> {
        let has_loss = |wanted: &str| losses.iter().any(|reason| reason == wanted);
        if !has_loss(RECORDS_DAMAGED) {
            return Ok(false);
        }

        let file = &self.log.file;
        let progress = file.with_rebuild(|tables| tables.record(&file.topic, Record::Progress))?;
        Ok(progress.is_some() || has_loss(METADATA_DAMAGED))
    }

    /// Returns whether a message was new. If it `follows_loss`, the gap before it precedes it.
    fn add(&self, entry: Entry, follows_loss: bool) -> bool {
        match entry {
            Entry::Message(message) => {
                if let Some((id, number)) = message.id().filter(|_| follows_loss) {
                    self.log.abandon(&id, 0, number);
                }
                self.log.add(Stored { replayed: true, ..message })
            }
            Entry::Gap { session_id, first, end } => {
                self.log.abandon(&session_id, first, end);
                false
            }
        }
    }

    /// Tells the readers, the statistics and the program's log that messages may be missing after the present end.
    pub(super) fn report(&self, reason: String) {
        let log = self.log;
        tracing::warn!(target: "dtt::topic", "the log {} may have lost messages: {reason}", log.path().display());
        let is_opening = log.status.borrow().commits == 0;
        let lagged_at = {
            let state = &mut *log.lock();
            let last = state.runs.last();
            // A log keeps only its latest report. That has to precede the gaps which the opening has added for a lost index.
            state.progress.lagged_at = Some(if is_opening { state.old } else { last });
            state.progress.loss = Some((last, reason));
            state.unwritten.progress = true;
            state.damaged += 1;
            state.progress.lagged_at
        };
        log.status.send_modify(|status| status.lagged_at = lagged_at);
    }

    /// Reloads the index if the file has changed. Pending entries get new positions after the other process's entries; no reader has seen
    /// their old ones.
    fn reload(&self, tables: &Tables) -> Result<()> {
        let progress = tables.record(&self.log.file.topic, Record::Progress)?;
        if progress == self.log.lock().progress_at_release {
            return Ok(());
        }

        let (mut loaded, _) = self.load(tables)?;
        if !loaded.runs.has(self.log.status.borrow().on_disk) {
            return Err(StoreError::Replaced { was_suspended: true });
        }
        let on_disk = loaded.runs.last();
        let was_on_disk = self.log.status.borrow().on_disk;
        let lagged_at = loaded.progress.lagged_at;
        loaded.index_changes.sessions = self.log.index(|held| {
            let is_new = |id: &&SessionId| held.session(id) != loaded.held.session(id);
            loaded.held.sessions.keys().filter(is_new).copied().collect()
        });

        {
            let state = &mut *self.log.lock();
            // The other process has gone on from the file's time, so the suspension would make its entries too old.
            loaded.loaded_ms = self.log.running_ms();
            if let Some(point) = state.progress.resume_point.filter(|it| Some(*it) != loaded.progress.resume_point) {
                // A first subscription during the suspension is not in the file, so the other process may have begun a later point.
                loaded.progress.resume_point.take_if(|other| point.since < other.since);
                point.merge_into(&mut loaded.progress.resume_point, was_on_disk);
                loaded.unwritten.progress = true;
            }
            loaded.values.resume(std::mem::take(&mut state.values));
            // These fields describe this process, so the file cannot supply them: where the log ended when this process opened the log, the
            // confirmed clock, the damage counted so far, and a pending request to close or delete.
            let State { old, confirmed_ms, damaged, ending, .. } = *state;
            let loaded = State { old, confirmed_ms, damaged, ending, progress_at_release: progress, ..loaded };
            for (_, entry) in std::mem::replace(state, loaded).unwritten.entries {
                match entry {
                    Entry::Message(message) => _ = self.log.add_to(state, message, None),
                    Entry::Gap { session_id, first, end } => self.log.abandon_in(state, &session_id, first, end),
                }
            }
        }

        let last = self.log.last();
        self.log.status.send_modify(|status| {
            // A history that ended with pending entries now ends with their new positions.
            if let Some(caught_up) = status.caught_up.as_mut().filter(|it| it.position > status.on_disk) {
                caught_up.position = last;
            }
            status.on_disk = on_disk;
            status.lagged_at = lagged_at;
            status.had_other_writer = true;
        });
        Ok(())
    }

    /// Reads the index.
    fn load(&self, tables: &Tables) -> Result<(State, LoadedIndex)> {
        let mut state = State::default();
        let topic = &self.log.file.topic;
        let bounds = tables.snapshot(topic, OnMismatch::Rebuild)?.bounds()?;
        let progress: Option<Progress> = self.record(tables, Record::Progress)?;
        let runs: Option<Runs> = self.record(tables, Record::Runs)?;
        let has_all_sessions =
            self.load_sessions(tables, &mut state, progress.as_ref().map_or(0, |it| it.session_count))?;
        let is_whole = has_all_sessions && progress.is_some();
        let lacks_progress = progress.is_none();
        let is_format_1 = migration::is_unmigrated(progress.as_ref(), runs.as_ref()) && state.held.sessions.is_empty();

        state.metadata = tables.metadata(topic)?;
        state.is_oversized = state.metadata.bytes > self.log.size;
        state.values = self.log.values().load(tables)?;
        state.unwritten.runs = runs.is_none();
        state.progress = progress.unwrap_or_default();
        // Under earlier releases, each keeper answered from its own table. One that has values must go on doing so.
        state.progress.has_caught_up_on_values.get_or_insert(!state.values.is_empty());

        // The record is authenticated, and a key is not.
        let last = if state.progress.last > 0 {
            state.progress.last
        } else {
            bounds.map_or(0, |(_, last)| last).max(state.last_removed())
        };
        state.runs = runs.unwrap_or_else(|| Runs::up_to(last));
        state.runs.extend_to(last);
        // Without its record of progress, a log counts all its entries anew.
        state.progress.counts_proofs_up_to.get_or_insert(if lacks_progress { 0 } else { last });
        state.first = bounds.map_or(last + 1, |(first, _)| first);
        state.old = last;
        state.cached_after = last;

        let has_lost_sessions = !has_all_sessions && !is_format_1;
        if has_lost_sessions {
            // No entry tells which messages were trimmed, so the log may take them again. Its readers have to know.
            state.progress.lagged_at = Some(last);
            state.unwritten.progress = true;
            state.damaged += 1;
            if state.runs.between(state.last_removed(), last).next().is_some_and(|it| it < state.first) {
                state.progress.forgotten = last.min(state.first - 1);
            }
        }

        if lacks_progress && bounds.is_some() && !is_format_1 {
            state.progress.lagged_at = Some(last);
            self.log.replace_lost_resume_point(&mut state);
        }

        let mut index = LoadedIndex::Intact;
        let mut has_all_entries = false;
        if !is_whole && bounds.is_some() {
            has_all_entries = self.rebuild(tables, &mut state, is_format_1)?;
            index = LoadedIndex::Rebuilt;
        }
        if has_lost_sessions {
            state.verify_unconfirmed_sessions(self.log.is_outbox, has_all_entries);
        }
        self.log.downloads().load(tables)?;
        Ok((state, index))
    }

    /// Returns whether each session had an intact copy, and at least `count` were found. The next commit replaces a damaged copy.
    fn load_sessions(&self, tables: &Tables, state: &mut State, count: u64) -> Result<bool> {
        let mut damaged = BTreeSet::new();
        tables.sessions(&self.log.file.topic, |name, sealed| {
            let record = self.log.key.open(&name, sealed);
            match record.as_ref().and_then(|bytes| postcard::take_from_bytes::<(SessionId, Session)>(bytes).ok()) {
                Some(((id, mut session), annex)) => {
                    session.annex = postcard::from_bytes(annex).unwrap_or_default();
                    state.held.sessions.insert(id, session);
                }
                None => drop(damaged.insert(name)),
            }
        })?;

        state.recorded = state.held.sessions.keys().copied().collect();
        state.track_unconfirmed(&state.recorded.clone());

        let lacks_records = (state.recorded.len() as u64) < count;
        if lacks_records || !damaged.is_empty() {
            tracing::warn!(target: "dtt::topic", "the index of the log {} is damaged", self.log.file.path().display());
            for id in state.held.sessions.keys() {
                if damaged.remove(&self.log.name_of(id)) {
                    state.unwritten.sessions.insert(*id);
                }
            }
        }
        state.unwritten.damaged_sessions = damaged;
        Ok(!lacks_records && state.unwritten.damaged_sessions.is_empty())
    }

    /// Makes the index of the sessions that lack one from their entries. Returns whether all entries are there and intact.
    fn rebuild(&self, tables: &Tables, state: &mut State, is_format_1: bool) -> Result<bool> {
        let mut found = Held::default();
        let mut payloads = Vec::new();
        let mut oldest_ms = u64::MAX;
        let mut is_intact = true;
        let recorded_bytes = std::mem::take(&mut state.metadata.bytes);
        tables.snapshot(&self.log.file.topic, OnMismatch::Rebuild)?.read(0..=u64::MAX, |position, sealed| {
            let entry = self.log.decrypt_entry(position, sealed);
            let size = entry.as_ref().map_or(sealed.len() as u64, |it| state.progress.counted_size(position, it));
            state.metadata.bytes += size;
            is_intact &= entry.is_some();
            let Some(Entry::Message(message)) = &entry else { return true };
            let Some((session_id, number)) = message.id() else { return true };
            found.insert(&session_id, number);
            let session = found.sessions.entry(session_id).or_default();
            session.bytes += size;
            if message.late {
                session.note_late(number);
            }
            oldest_ms = oldest_ms.min(message.read().map_or(u64::MAX, |envelope| envelope.head.sent_ms));
            payloads.extend(migration::payload_row(self.log, position, message));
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
            state.metadata.horizon = migration::horizon(state.metadata.horizon, self.log.keep_ms, oldest_ms);
        }
        let now = self.log.time(state);
        state.progress.retention.note(state.old, now, self.log.keep_ms);

        let changes = Changes {
            added: payloads,
            removed: Vec::new(),
            sessions: Vec::new(),
            records: Vec::new(),
            metadata: state.metadata,
            values: Vec::new(),
        };
        tables.write(&self.log.file.topic, changes)?;
        Ok(is_intact && state.metadata.bytes == recorded_bytes)
    }

    fn record<T: DeserializeOwned>(&self, tables: &Tables, record: Record) -> Result<Option<T>> {
        Ok(tables
            .record(&self.log.file.topic, record)?
            .and_then(|sealed| self.log.open_value(&[record as u8], &sealed)))
    }
}
