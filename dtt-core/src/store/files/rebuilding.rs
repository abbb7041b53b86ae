//! Puts a new file with all rows that can be read in the place of a damaged one. Every call blocks.
//!
//! The new file has the last checkpoint, so the side files apply to it as after a kill. A rebuild has no topic's key. It marks each topic,
//! and `log/repair.rs` finds out what the topic has lost.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

use redb::TableHandle;

use super::{
    copying::{BATCH_BYTES, Copier, OnConflict},
    database,
    database_file::DatabaseFile,
    disk,
    error::{Result, StoreError},
    integrity::Integrity,
    salvage::{METADATA_DAMAGED, RECORDS_DAMAGED, Salvage, redo_path},
    schema::{
        self, COPIES, ENTRIES, Kind, METADATA, PIECES, RECORDS, Record, RowChange, SESSIONS, TOPICS, TopicNumber,
        format,
    },
    side_file::{self, beside},
};
use crate::{
    base::sync::Unpoisoned,
    store::formats::{
        frames,
        pages::{Commit, Source, Tree, Walk},
        redo_records::Head,
    },
};

/// Follows the log's name in that of the unfinished new file.
const UNFINISHED: &str = ".rebuilding";

/// Where the original of the latest rebuild is kept.
pub(super) fn original_path(database: &Path) -> PathBuf {
    beside(database, ".damaged")
}

/// Verifies the tables that do not grow with the messages, and has the pages of the others verified when they are read.
pub(super) fn verify_before_opening(file: &DatabaseFile) -> Result<()> {
    // A process that was killed may have left one.
    disk::remove(&beside(&file.path, UNFINISHED));

    let Some(commit) = read_commit(file)?.filter(|commit| commit.is_trusted) else { return Ok(()) };
    // Only a rebuild gives up on a file, once it has ruled out a passing error.
    let original = match Original::new(commit) {
        Err(StoreError::BeyondRepair) => return Err(StoreError::Damaged),
        original => original?,
    };

    // Each table is corrected even if another one needs a rebuild, which would drop the page.
    let mut is_intact = !original.commit.walk_system_tables()?.has_damage;
    for table in [METADATA, TOPICS, SESSIONS, RECORDS, COPIES] {
        is_intact &= original.correct(table.name(), file)?;
    }
    if !is_intact {
        return Err(StoreError::Damaged);
    }

    let integrity = Integrity::of(&original.commit, file.len()?)?;
    *file.integrity.lock().unpoisoned() = integrity;
    Ok(())
}

/// Returns the file to open next, which is the same one if an error has passed. The path leads to a whole and locked log at any moment,
/// and an error leaves the log as it is.
pub(super) fn rebuild(file: &DatabaseFile) -> Result<Arc<DatabaseFile>> {
    file.verify_place()?;
    if file.had_passing_error() {
        return Ok(file.reopened());
    }

    let new = beside(&file.path, UNFINISHED);
    disk::remove(&new);
    let replaced = replace(file, &new);
    disk::remove(&new);

    match replaced {
        Err(StoreError::BeyondRepair) if file.recovers_after_pauses() => Ok(file.reopened()),
        replaced => replaced.map_err(StoreError::of_repair),
    }
}

fn replace(file: &DatabaseFile, new: &Path) -> Result<Arc<DatabaseFile>> {
    let original = Original::new(read_commit(file)?.ok_or(StoreError::BeyondRepair)?)?;
    let metadata = original.metadata(file)?;

    let refusal = disk::create_like(&file.path, new)?;
    let new_file = original.copy(file, &metadata, new)?;

    // The disk has just taken the whole copy, so a page that keeps failing is lost.
    let has_recovered = file.recovers_after_pauses();
    file.verify_place()?;
    if has_recovered {
        return Ok(file.reopened());
    }

    let kept = original_path(&file.path);
    keep(file, &kept).inspect_err(|_| disk::remove(&kept))?;

    // If only the flush of the folder has failed, opening the redo log repeats that.
    if let Err(error) = disk::rename(new, &file.path)
        && disk::identity(&file.path)? != new_file.identity()
    {
        return Err(error.into());
    }

    let path = file.path.display();
    tracing::warn!(target: "dtt::topic", "the log {path} was damaged, and is rebuilt; the original is {}", kept.display());
    if let Some(error) = refusal {
        tracing::warn!(target: "dtt::topic", "the rebuilt log {path} cannot keep its owner, group or mode: {error}");
    }
    Ok(new_file.renamed(&file.path))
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
        original.read(start, &mut bytes)?;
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
        self.file.read(range.start, &mut bytes)?;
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

    /// Corrects pages with one wrong bit in place, which takes no disk space. Returns whether the table is intact afterward.
    fn correct(&self, table: &str, file: &DatabaseFile) -> Result<bool> {
        let mut corrected = BTreeSet::new();
        while !self.is_intact(table)? {
            let Some((offset, byte)) = self.commit.find_correction(self.tree(table))? else { return Ok(false) };
            // The disk has not kept the correction.
            if !corrected.insert(offset) {
                return Ok(false);
            }

            file.correct(offset, byte).map_err(|error| StoreError::of_repair(error.into()))?;
            tracing::warn!(target: "dtt::topic", "the log {} had a wrong bit, which is corrected", file.path.display());
        }
        Ok(true)
    }

    fn small_table(&self, table: &str) -> io::Result<Rows> {
        let mut rows = Rows::new();
        self.commit.rows::<io::Error>(self.tree(table), &mut Walk::default(), |key, value| {
            rows.insert(key.to_vec(), value.to_vec());
            Ok(())
        })?;
        Ok(rows)
    }

    fn intact_rows(&self, table: &str) -> io::Result<Rows> {
        let mut rows = Rows::new();
        self.commit.pages::<io::Error>(self.tree(table), |page| {
            if page.is_intact {
                rows.extend(page.rows.iter().map(|(key, value)| (key.to_vec(), value.to_vec())));
            }
            Ok(())
        })?;
        Ok(rows)
    }

    /// The rows of `dtt log`, with substitutes for lost ones about the file. A topic derives its own from its index and its entries.
    fn metadata(&self, file: &DatabaseFile) -> Result<Rows> {
        let mut rows = self.intact_rows(METADATA.name())?;

        if !self.is_intact(METADATA.name())? {
            // Only these two tables tell which topic has which number.
            if !self.is_intact(TOPICS.name())? {
                return Err(StoreError::BeyondRepair);
            }

            for (key, value) in substitute_file_rows(file, self.intact_rows(COPIES.name())?)? {
                if schema::FILE_ROWS.contains(&&key[..]) {
                    rows.entry(key).or_insert(value);
                }
            }
        }

        match rows.get(schema::FORMAT).and_then(|format| format.first()) {
            Some(1..=format::OPEN) => Ok(rows),
            Some(_) => Err(StoreError::unknown_format()),
            None => Err(StoreError::BeyondRepair),
        }
    }

    /// Returns the new file, which stays locked.
    fn copy(&self, file: &DatabaseFile, metadata: &Rows, path: &Path) -> Result<Arc<DatabaseFile>> {
        let (target, new_file) = database::open_alone(path)?;
        let mut copier = Copier::new(&target);
        let mut damaged = BTreeSet::new();
        for table in self.tables.keys() {
            if !self.is_left_out(table)? && !self.copy_table(table, &mut copier)? {
                damaged.insert(table.as_str());
            }
        }
        for (key, value) in metadata {
            copier.insert(METADATA.name(), key, value, OnConflict::Skip)?;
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
        copier.finish()?.commit()?;
        Ok(new_file)
    }

    fn is_left_out(&self, table: &str) -> io::Result<bool> {
        // Peers would skip the pieces that a partial download lists and lacks.
        if table == PIECES.name() {
            return Ok(!self.is_intact(table)?);
        }

        // Only this row tells whether the copies are current, and its substitute would make them seem so.
        if table == COPIES.name() {
            return Ok(!self.intact_rows(METADATA.name())?.contains_key(schema::HEAD));
        }
        Ok(table == TOPICS.name())
    }

    /// Returns whether the table is intact.
    fn copy_table(&self, table: &str, copier: &mut Copier<'_>) -> Result<bool> {
        self.commit.pages(self.tree(table), |page| {
            // A damaged key may equal an intact one.
            let on_conflict = if page.is_intact { OnConflict::Replace } else { OnConflict::Skip };
            let is_damaged_in_place = || table == SESSIONS.name() && has_unequal_copies(&page.rows);
            let is_current = page.is_intact || is_damaged_in_place();
            for (key, value) in page.rows.into_iter().filter(|(key, _)| schema::fits(table, key)) {
                if is_current || schema::is_safe_if_outdated(table, key) {
                    copier.insert(table, key, value, on_conflict)?;
                }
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
                salvage(copier, &topic, &Salvage::Loss(RECORDS_DAMAGED.to_owned()))?;
            }
            // It had the topic's reports of earlier losses.
            if damaged.contains(METADATA.name()) {
                salvage(copier, &topic, &Salvage::Loss(METADATA_DAMAGED.to_owned()))?;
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

/// Both copies of a session's index are written together. If they differ within a page, that page has wrong bits, and is no older one.
fn has_unequal_copies(rows: &[(&[u8], &[u8])]) -> bool {
    let mut copies = BTreeMap::new();
    for (key, value) in rows.iter().filter(|(key, _)| schema::fits(SESSIONS.name(), key)) {
        let session: (Option<&TopicNumber>, Option<&schema::Name>) = (key.first_chunk(), key.last_chunk());
        let is_copy = key.len() > size_of::<TopicNumber>() + size_of::<schema::Name>();
        copies.insert((session, is_copy), value);

        if copies.get(&(session, !is_copy)).is_some_and(|other| *other != value) {
            return true;
        }
    }
    false
}

/// The copies of the rows about the file, if they fit the redo log. An earlier release starts another one without updating them.
fn substitute_file_rows(database: &DatabaseFile, copies: Rows) -> io::Result<Rows> {
    let redo = side_file::read(&redo_path(&database.path), database)?;
    let id = redo.as_deref().and_then(frames::id_of);
    let copied = copies.get(schema::HEAD).and_then(|head| postcard::from_bytes::<Head>(head).ok());

    let mut rows = infer_file_rows(redo.as_deref());
    if id.is_none() || id == copied.map(|head| head.id) {
        rows.extend(copies);
    }
    Ok(rows)
}

/// Nothing tells which records of a redo log the file has, so all of them count as stranded.
fn infer_file_rows(redo: Option<&[u8]>) -> Rows {
    let Some(redo) = redo else {
        return [(schema::FORMAT.to_vec(), vec![format::CLOSED_WITH_RECORDS])].into();
    };

    let head = Head { id: frames::id_of(redo).unwrap_or_default(), ..Head::default() };
    let head = postcard::to_vec(&head).unwrap_or_default();
    [(schema::FORMAT.to_vec(), vec![format::OPEN]), (schema::HEAD.to_vec(), head)].into()
}

fn salvage(copier: &mut Copier<'_>, topic: &TopicNumber, found: &Salvage) -> Result<()> {
    let RowChange { table, key, value } = found.row(topic);
    copier.insert(&table, &key, &value.unwrap_or_default(), OnConflict::Replace)
}
