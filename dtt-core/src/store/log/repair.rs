//! The response to a damaged file: it is rebuilt, and each topic then compares its index with the entries that are left.
//!
//! A lost message gets a placeholder at its position. It is then a damaged entry like any other, which readers report, replication fetches
//! again, and trimming removes. Every call blocks, and needs [`Log::step`] locked.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    recovery::Recovery,
    topic_log::{Log, State},
    writing::Writer,
};
use crate::{
    base::{ids::SessionId, platform::HAS_FILES, ranges::Ranges, sync::Unpoisoned},
    store::{
        files::{
            error::{Result, StoreError},
            schema::{Change, ENTRIES, Kind, METADATA, Record, RowChange, entry_key},
            snapshot::OnMismatch,
            tables::Tables,
        },
        memory::entry::{Entry, OVERHEAD},
    },
};

/// One to find the damage, one after the rebuild, and one in case another topic rebuilds the file meanwhile.
const ATTEMPTS: usize = 3;
/// The most rows that are written at once.
const BATCH_ROWS: usize = if cfg!(test) { 50 } else { 1 << 15 };
/// No key opens it.
const PLACEHOLDER: [u8; 1] = [0];

impl Log {
    /// Does work on the file, and again after the file's repair if it proves damaged.
    pub(super) fn with_repair<T>(self: &Arc<Self>, mut work: impl FnMut() -> Result<T>) -> Result<T> {
        for _ in 0..ATTEMPTS {
            match self.repair().and_then(|()| work()) {
                Err(StoreError::Damaged | StoreError::Stale) => {}
                result => return result,
            }
        }
        Err(StoreError::Unrepaired("the new file is damaged too".to_owned()))
    }

    /// Does long work on the file while the writer goes on, and again after a repair. Unlike the others, it needs [`Log::step`] unlocked.
    pub(super) fn with_repair_by_writer<T>(self: &Arc<Self>, work: impl Fn(&Tables) -> Result<T>) -> Result<T> {
        match self.file.with(&work) {
            Err(StoreError::Damaged) => Writer { log: self.clone() }.step(),
            result => return result,
        }
        self.file.with_rebuild(work)
    }

    /// Whether the writer's last repair has failed.
    pub(super) fn is_unrepaired(&self) -> bool {
        self.lock().held.is_unrepaired
    }

    /// Withdraws all confirmations, or gives them again.
    pub(super) fn set_unrepaired(&self, is_unrepaired: bool) {
        let state = &mut *self.lock();
        if state.held.is_unrepaired != is_unrepaired {
            state.held.is_unrepaired = is_unrepaired;
            state.index_changes.sessions.extend(state.held.sessions.keys());
        }
    }

    fn repair(self: &Arc<Self>) -> Result<()> {
        self.file.rebuild_if_damaged()?;
        self.file.with(|tables| {
            // If the error has passed without a rebuild, the entries that readers have skipped meanwhile are there again.
            if HAS_FILES && (self.is_unrepaired() || tables.record(&self.file.topic, Record::Rebuilt)?.is_some()) {
                Repair { log: self, tables }.run().map_err(StoreError::of_repair)?;
            }
            Ok(())
        })
    }
}

fn each(numbers: &Ranges) -> impl Iterator<Item = u64> {
    numbers.iter().flat_map(|(first, end)| first..end)
}

/// The intact entries of a topic.
#[derive(Default)]
struct Found {
    positions: Ranges,
    numbers: BTreeMap<SessionId, Ranges>,
    bytes: BTreeMap<SessionId, u64>,
}

impl Found {
    /// Returns false for an entry that the log has removed, and that the rebuild has taken from a freed page.
    fn add(&mut self, state: &State, position: u64, entry: &Entry) -> bool {
        let (id, number) = match entry {
            Entry::Gap { session_id, .. } => (*session_id, None),
            Entry::Message(message) => match message.id() {
                Some((id, number)) => (id, Some(number)),
                None => return false,
            },
        };

        let was_removed = match (state.held.session(&id), number) {
            (None, _) => position <= state.progress.forgotten,
            (Some(session), Some(number)) => session.trimmed.contains(number),
            (Some(session), None) => session.trimmed_between(position - 1, position).next().is_some(),
        };
        if was_removed || !state.runs.has(position) {
            return false;
        }

        if let Some(number) = number
            && !self.numbers.entry(id).or_default().insert(number)
        {
            return false;
        }
        if self.positions.insert(position) {
            *self.bytes.entry(id).or_default() += state.progress.counted_size(position, entry);
        }
        true
    }
}

/// Brings a topic's index and its rows in a rebuilt file in line. After a kill or an error, it begins again.
struct Repair<'a> {
    log: &'a Arc<Log>,
    tables: &'a Tables,
}

impl Repair<'_> {
    fn run(&self) -> Result<()> {
        let topic = &self.log.file.topic;
        self.restore_from_memory()?;
        let found = self.index_entries()?;
        self.tables.retain_entries(topic, &found.positions)?;
        for batch in self.withdraw_lost(found)?.chunks(BATCH_ROWS) {
            let placeholder =
                |position: &u64| RowChange::new(ENTRIES, entry_key(topic, *position, 0), Some(PLACEHOLDER.to_vec()));
            self.write(batch.iter().map(placeholder).collect())?;
        }
        self.commit_index()?;
        self.write(vec![RowChange::new(METADATA, Record::Rebuilt.key(topic), None)])
    }

    fn write(&self, rows: Vec<RowChange>) -> Result<()> {
        self.tables.database.checkpoint(|writing| Change::Rows(rows).apply(writing))
    }

    fn commit_index(&self) -> Result<()> {
        {
            let state = &mut *self.log.lock();
            state.unwritten.sessions.extend(state.held.sessions.keys());
            state.unwritten.runs = true;
            state.unwritten.progress = true;
        }
        Writer { log: self.log.clone() }.commit_with(|changes| self.tables.write(&self.log.file.topic, changes))?;
        Ok(())
    }

    /// An open topic has its index, values, named records and reader's position in memory.
    /// So it loses none, and needs nothing that the rebuild has salvaged.
    fn restore_from_memory(&self) -> Result<()> {
        let Self { log, tables } = self;
        log.records().restore(tables)?;
        tables.restore_name(&log.file.topic, &log.key)?;
        log.downloads().load(tables)?;
        log.journal.lock().unpoisoned().named = tables.journal_id(&log.file.topic)?;
        log.lock().values.rewrite();
        self.commit_index()?;
        log.restore_position(tables)?;
        log.lock().salvaged = tables.rows(Kind::Salvage, &[&log.file.topic])?.into_iter().map(|(key, _)| key).collect();
        Ok(())
    }

    /// Derives the table of positions from the entries, since only they are authenticated.
    fn index_entries(&self) -> Result<Found> {
        let Self { log, tables } = self;
        let topic = &log.file.topic;
        let last = log.status.borrow().on_disk;
        let mut found = Found::default();
        let mut next = Some(1);
        while let Some(first) = next.take() {
            let mut rows = Vec::new();
            tables.snapshot(topic, OnMismatch::Rebuild)?.read(first..=last, |position, sealed| {
                if let Some(entry) = log.decrypt_entry(position, sealed)
                    && found.add(&log.lock(), position, &entry)
                {
                    rows.extend(log.index_keys_of(&entry).iter().map(|key| RowChange::position(topic, key, position)));
                }
                next = (rows.len() >= BATCH_ROWS).then_some(position + 1);
                next.is_none()
            })?;
            self.write(rows)?;
        }
        Ok(found)
    }

    /// Makes the index list what was found. Returns the positions of the lost messages.
    fn withdraw_lost(&self, mut found: Found) -> Result<Vec<u64>> {
        let log = self.log;
        let snapshot = self.tables.snapshot(&log.file.topic, OnMismatch::Rebuild)?;
        let mut guard = log.lock();
        let state = &mut *guard;

        // These came during the repair.
        for (position, entry) in &state.unwritten.entries {
            found.add(state, *position, entry);
        }
        for id in found.numbers.keys() {
            state.held.sessions.entry(*id).or_default();
        }

        let mut placeholders = Vec::new();
        let mut unplaced = 0;
        for (id, session) in &mut state.held.sessions {
            let intact = found.numbers.remove(id).unwrap_or_default();
            let lost = session.numbers.without(&intact);
            let mut positions =
                Vec::from_iter(session.damaged.iter().map(|(position, number)| (*number, Some(*position))));
            for number in each(&lost) {
                positions.push((number, snapshot.position(&(log.name_of(id), number))?));
            }

            session.damaged.clear();
            session.annex.placeholders = Ranges::default();
            for (number, position) in positions.into_iter().filter(|(number, _)| !intact.contains(*number)) {
                if let Some(position) = position.filter(|position| *position > 0 && state.runs.has(*position))
                    && found.positions.insert(position)
                {
                    session.damaged.insert(position, number);
                    session.annex.placeholders.insert(number);
                    placeholders.push(position);
                    *found.bytes.entry(*id).or_default() += OVERHEAD as u64;
                } else {
                    session.missed.insert(number);
                    unplaced += 1;
                }
            }

            session.numbers = intact;
            session.bytes = found.bytes.get(id).copied().unwrap_or(0);
            state.damaged += lost.count();
            state.index_changes.sessions.insert(*id);
            state.index_changes.has_damage |= !lost.is_empty();
        }

        state.metadata.bytes = found.bytes.values().sum();
        state.first = found.positions.first().unwrap_or(state.runs.last() + 1);
        // Nothing says what these positions had, so a reader that passes them gets `Lagged`.
        let vacant = state.runs.between(state.last_removed(), u64::MAX).filter(|it| !found.positions.contains(*it));
        state.progress.forgotten = vacant.fold(state.progress.forgotten, u64::max);
        state.assert_invariants();
        drop(guard);

        if unplaced > 0 {
            // They are fetched again under new positions, so a reader may get them twice.
            Recovery { log }.report(format!("{unplaced} entries were damaged together with their positions"));
        }
        Ok(placeholders)
    }
}
