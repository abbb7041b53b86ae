//! Puts a new file with all rows that can be read in the place of a damaged one. Every call blocks.
//!
//! The new file has the last checkpoint, so the side files apply to it as after a kill. A rebuild has no topic's key. It marks each topic,
//! and `log/repair.rs` finds out what the topic has lost.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    ops::{Bound, Range},
    path::{Path, PathBuf},
};

use redb::{BackendError, DatabaseError, TableHandle};

use super::{
    copying::{BATCH_BYTES, Copier, OnConflict},
    database,
    database_file::DatabaseFile,
    disk,
    error::{Result, StoreError},
    salvage::Salvage,
    schema::{self, ENTRIES, Kind, METADATA, PIECES, RECORDS, Record, RowChange, TOPICS, TopicNumber, format},
    side_file::beside,
};
use crate::store::formats::pages::{Commit, Source, Tree, Walk};

/// Follows the log's name in that of the unfinished new file.
const UNFINISHED: &str = ".rebuilding";

/// Where the original of the latest rebuild is kept.
pub(super) fn original_path(database: &Path) -> PathBuf {
    beside(database, ".damaged")
}

/// Works on a file that redb has not opened. Another process that writes meanwhile would make it look damaged.
pub(super) fn while_locked(path: &Path, work: impl FnOnce(&DatabaseFile) -> Result<()>) -> Result<()> {
    let file = DatabaseFile::open(path)?;
    let result = match file.backend.try_lock_range(Bound::Unbounded, Bound::Unbounded) {
        Ok(false) => Err(DatabaseError::DatabaseAlreadyOpen.into()),
        Ok(true) | Err(BackendError::Unsupported) => work(&file),
        Err(error) => Err(io::Error::from(error).into()),
    };
    file.backend.close().map_err(io::Error::from)?;
    result
}

/// Verifies the checksums of the tables that stay small, however large the log is.
pub(super) fn rebuild_if_damaged(file: &DatabaseFile) -> Result<()> {
    // A process that was killed may have left one.
    disk::remove(&beside(&file.path, UNFINISHED));
    let Some(commit) = read_commit(file)?.filter(|commit| commit.is_trusted) else { return Ok(()) };
    let original = Original::new(commit)?;
    if original.commit.walk_system_tables()?.has_damage {
        return rebuild(file);
    }
    if original.is_intact(METADATA.name())? && original.is_intact(TOPICS.name())? {
        return Ok(());
    }
    match rebuild(file) {
        // redb does not depend on these two tables, so the log may still be readable.
        Err(StoreError::Unrepaired(_)) => Ok(()),
        rebuilt => rebuilt,
    }
}

/// The path leads to a whole log at any moment, and an error leaves the log as it is.
pub(super) fn rebuild(file: &DatabaseFile) -> Result<()> {
    file.verify_place()?;
    let original = Original::new(read_commit(file)?.ok_or(StoreError::BeyondRepair)?)?;
    let metadata = original.small_table(METADATA.name())?;
    match metadata.get(schema::FORMAT).and_then(|format| format.first()) {
        Some(1..=format::OPEN) => {}
        Some(_) if original.is_intact(METADATA.name())? => return Err(StoreError::unknown_format()),
        _ => return Err(StoreError::BeyondRepair),
    }
    let new = beside(&file.path, UNFINISHED);
    let kept = original_path(&file.path);
    let replace = || {
        original.copy(file, &metadata, &new)?;
        file.verify_place()?;
        keep(file, &kept).inspect_err(|_| disk::remove(&kept))?;
        Ok(disk::rename(&new, &file.path)?)
    };
    replace().inspect_err(|_| disk::remove(&new)).map_err(StoreError::of_repair)?;
    tracing::warn!(target: "dtt::topic", "the log {} was damaged, and is rebuilt; the original is {}", file.path.display(), kept.display());
    Ok(())
}

fn keep(original: &DatabaseFile, path: &Path) -> io::Result<()> {
    disk::remove(path);
    if disk::hard_link(&original.path, path).is_ok() {
        return Ok(());
    }
    let copy = disk::open_durably(path)?;
    let length = original.len()?;
    for start in (0..length).step_by(BATCH_BYTES) {
        let mut bytes = vec![0; (length - start).min(BATCH_BYTES as u64) as usize];
        original.backend.read(start, &mut bytes)?;
        copy.write(start, &bytes)?;
    }
    Ok(copy.sync_data()?)
}

struct Content<'a> {
    file: &'a DatabaseFile,
    length: u64,
}

impl Source for Content<'_> {
    fn read(&self, range: Range<u64>) -> io::Result<Option<Vec<u8>>> {
        if range.end > self.length {
            return Ok(None);
        }
        let mut bytes = vec![0; (range.end - range.start) as usize];
        self.file.backend.read(range.start, &mut bytes)?;
        Ok(Some(bytes))
    }
}

fn read_commit(file: &DatabaseFile) -> io::Result<Option<Commit<Content<'_>>>> {
    Commit::read(Content { file, length: file.len()? })
}

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// The tables of a file that may be damaged.
struct Original<'a> {
    commit: Commit<Content<'a>>,
    tables: BTreeMap<String, Tree>,
}

impl<'a> Original<'a> {
    fn new(commit: Commit<Content<'a>>) -> Result<Self> {
        let mut walk = Walk::default();
        let tables = BTreeMap::from_iter(commit.user_tables(&mut walk)?);
        // redb creates a table that it does not find, so the log would look new, or empty in part.
        if walk.has_damage { Err(StoreError::BeyondRepair) } else { Ok(Self { commit, tables }) }
    }

    fn tree(&self, table: &str) -> Tree {
        self.tables.get(table).copied().unwrap_or_default()
    }

    fn is_intact(&self, table: &str) -> io::Result<bool> {
        self.commit.pages(self.tree(table), |_| Ok(()))
    }

    fn small_table(&self, table: &str) -> io::Result<Rows> {
        let mut rows = Rows::new();
        self.commit.rows::<io::Error>(self.tree(table), &mut Walk::default(), |key, value| {
            rows.insert(key.to_vec(), value.to_vec());
            Ok(())
        })?;
        Ok(rows)
    }

    fn copy(&self, file: &DatabaseFile, metadata: &Rows, path: &Path) -> Result<()> {
        let (target, new_file) = database::open_alone(path)?;
        let mut copier = Copier::new(&target);
        let mut damaged = BTreeSet::new();
        for table in self.tables.keys() {
            // Peers would skip the pieces that a partial download lists and lacks.
            let is_left_out = table == TOPICS.name() || table == PIECES.name() && !self.is_intact(table)?;
            if !is_left_out && !self.copy_table(table, &mut copier)? {
                damaged.insert(table.as_str());
            }
        }
        self.copy_topics(&damaged, &mut copier)?;
        if damaged.contains(ENTRIES.name()) || damaged.contains(RECORDS.name()) {
            self.copy_unreachable(&damaged, metadata, &mut copier)?;
        }
        if let Some(origin) =
            metadata.get(schema::ORIGIN).and_then(|row| database::inherit_origin(row, file, &new_file))
        {
            copier.insert(METADATA.name(), schema::ORIGIN, &origin, OnConflict::Replace)?;
        }
        Ok(copier.finish()?.commit()?)
    }

    /// Returns whether the table is intact.
    fn copy_table(&self, table: &str, copier: &mut Copier<'_>) -> Result<bool> {
        self.commit.pages(self.tree(table), |page| {
            // A damaged key may equal an intact one.
            let on_conflict = if page.is_intact { OnConflict::Replace } else { OnConflict::Skip };
            for (key, value) in page.rows.into_iter().filter(|(key, _)| schema::fits(table, key)) {
                copier.insert(table, key, value, on_conflict)?;
            }
            Ok(())
        })
    }

    /// The table's length is the next topic's number. So a topic whose name is lost keeps a row, with its number as the name.
    fn copy_topics(&self, damaged: &BTreeSet<&str>, copier: &mut Copier<'_>) -> Result<()> {
        let names = Rows::from_iter(self.small_table(TOPICS.name())?.into_iter().map(|(name, topic)| (topic, name)));
        for topic in (0..self.tree(TOPICS.name()).length as u32).map(u32::to_be_bytes) {
            let name = names.get(&topic[..]).map_or(&topic[..], Vec::as_slice);
            copier.insert(TOPICS.name(), name, &topic, OnConflict::Replace)?;
            copier.insert(METADATA.name(), &Record::Rebuilt.key(&topic), &[], OnConflict::Replace)?;
            if damaged.contains(RECORDS.name()) {
                salvage(copier, &topic, &Salvage::Loss("its table of values and records was damaged".to_owned()))?;
            }
        }
        Ok(())
    }

    /// Copies the entries and values of leaves to which no branch leads. Some are outdated, which a topic tells by its index and by the
    /// values' ranks. Nothing would tell that of other rows, such as an access list.
    fn copy_unreachable(&self, damaged: &BTreeSet<&str>, metadata: &Rows, copier: &mut Copier<'_>) -> Result<()> {
        // A topic whose log was deleted has no metadata.
        let topic_of =
            |key: &[u8]| key.first_chunk().copied().filter(|it: &TopicNumber| metadata.contains_key(&it[..]));
        self.commit.scan(|key, value| {
            if damaged.contains(ENTRIES.name()) && schema::fits(ENTRIES.name(), key) && topic_of(key).is_some() {
                copier.insert(ENTRIES.name(), key, value, OnConflict::Skip)?;
            }
            if damaged.contains(RECORDS.name())
                && let Some(topic) = key.strip_prefix(&[Kind::Value as u8]).and_then(topic_of)
            {
                salvage(copier, &topic, &Salvage::Values(vec![value.to_vec()]))?;
            }
            Ok(())
        })
    }
}

fn salvage(copier: &mut Copier<'_>, topic: &TopicNumber, found: &Salvage) -> Result<()> {
    let RowChange { table, key, value } = found.row(topic);
    copier.insert(&table, &key, &value.unwrap_or_default(), OnConflict::Replace)
}
