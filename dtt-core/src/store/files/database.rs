//! A log's database with its redo log: how it opens, commits and closes. Every call blocks.
//!
//! A durable commit of redb rewrites a dozen pages. So a small change is appended to the redo log, and stays in redb's cache until the next
//! durable commit, the checkpoint. A side file exists on disk before the database names it, and until the database names it no more.

use std::{
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

use redb::{CompactionMode, Durability, ReadTransaction, ReadableDatabase, ReadableTable, WriteTransaction};
use serde::{Deserialize, Serialize};

use super::{
    database_file::{self, DatabaseFile},
    disk::{self, Identity},
    error::{Result, StoreError, catch_corruption},
    migration,
    redo::{self, Recovered},
    salvage::{Salvage, journal_path, redo_path},
    schema::{self, Change, Kind, METADATA, RowChange, TopicNumber, format},
    side_file::{self, SideFile},
};
use crate::{
    base::{platform, probe, random, sync::Unpoisoned},
    store::formats::{
        frames::{self, FileId},
        redo_records::{self, Head},
    },
};

/// A change that does not fit into the redo log causes a checkpoint.
const MAX_REDO_BYTES: usize = 256 << 10;
/// redb's cache. The system has one, too.
const CACHE_BYTES: usize = 4 << 20;

#[derive(Debug)]
pub(crate) struct Database {
    db: platform::OnDisk<redb::Database>,
    pub(crate) file: Arc<DatabaseFile>,
    /// Locked before a write transaction begins.
    commits: Mutex<Commits>,
    /// If not, the next checkpoint renews them. Opening must not, since the disk may be full.
    has_current_copies: AtomicBool,
}

#[derive(Debug, Default)]
struct Commits {
    head: Head,
    /// `None` until a change needs it, and after it was lost.
    redo: Option<SideFile>,
    /// Whether the file on disk may still need an earlier redo log, or lacks what was found beside it.
    is_behind: bool,
    /// Whether the file on disk has an [`Origin`].
    has_origin: bool,
    /// Imported files, which are deleted after the next checkpoint.
    imported: Vec<PathBuf>,
    /// The former and the present path of each side file of a moved database. The next checkpoint ends the need for the former one.
    moved: Vec<(PathBuf, PathBuf)>,
}

impl Commits {
    /// Deletes the files and names that only the state before the last checkpoint has needed.
    fn remove_leftovers(&mut self) {
        for path in self.imported.drain(..) {
            disk::remove(&path);
        }
        for (former, present) in self.moved.drain(..) {
            side_file::remove_former_name(&former, &present);
        }
    }
}

/// How a database goes on after its side files were read.
enum Start {
    /// It was closed, and nothing was found beside it. The first change makes a redo log.
    Clean,
    /// It was left open in this very place, and its redo log is whole. Changes are appended to that.
    Resume(SideFile),
    /// It was moved or copied, has lost its redo log, or has taken in other files. The first change is a checkpoint, and makes a new
    /// redo log. Until then, the files on disk stay as they are.
    NeedsCheckpoint,
}

/// Where an open database is, so that its side files are found through a hard link or after a rename.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Origin {
    identity: Option<Identity>,
    /// `None` if it is no Unicode.
    path: Option<String>,
}

/// The row of an [`Origin`] for a file that takes the place of another. `None` if the row is not about that other file.
pub(super) fn inherit_origin(row: &[u8], old: &DatabaseFile, new: &DatabaseFile) -> Option<Vec<u8>> {
    let origin = postcard::from_bytes::<Origin>(row).ok().filter(|origin| origin.is_of(old))?;
    postcard::to_vec(&Origin { identity: new.identity(), ..origin }).ok()
}

impl Origin {
    fn is_of(&self, file: &DatabaseFile) -> bool {
        // Devices may get other numbers when the system starts.
        let is_linked = |path: &String| disk::identity(path.as_ref()).is_ok_and(|it| it == file.identity());
        self.identity == file.identity() || self.path.as_ref().is_some_and(is_linked)
    }
}

/// Opens a database without its side files. It is made if there is none.
pub(crate) fn open_alone(path: &Path) -> Result<(platform::OnDisk<redb::Database>, Arc<DatabaseFile>)> {
    let file = DatabaseFile::lock(path)?;
    Ok((open_redb(&file)?, file))
}

fn open_redb(file: &Arc<DatabaseFile>) -> Result<platform::OnDisk<redb::Database>> {
    platform::on_disk(|| database_file::open(redb::Database::builder().set_cache_size(CACHE_BYTES), file))
}

impl Database {
    /// Opens a database, and recovers what its side files have. `given` is the path that the program has named.
    pub(crate) fn open(file: Arc<DatabaseFile>, given: &Path) -> Result<Self> {
        let this = Self { db: open_redb(&file)?, file, commits: Mutex::default(), has_current_copies: false.into() };
        match catch_corruption(|| this.recover(&this.read_format()?, given)) {
            Ok(commits) => *this.commits.lock().unpoisoned() = commits,
            Err(error) => {
                // Dropping the database would commit.
                if error == StoreError::Damaged {
                    this.file.mark_damaged();
                }
                return Err(error);
            }
        }
        Ok(this)
    }

    /// Sets up a new file, and one of format 1. Each topic of that gets its index when it is opened, since that takes its key.
    fn read_format(&self) -> Result<Vec<u8>> {
        let writing = self.db.begin_write()?;
        let found = writing.open_table(METADATA)?.get(schema::FORMAT)?.map(|format| format.value().to_vec());
        if let Some(format) = found.filter(|format| *format != [1]) {
            writing.abort()?;
            return Ok(format);
        }
        schema::create_tables(&writing)?;
        schema::mark_closed(&writing)?;
        writing.commit()?;
        disk::restrict(&self.file.path);
        Ok(vec![format::CLOSED])
    }

    /// Takes no disk space, so a log opens on a full disk. What it finds becomes durable with the first change.
    fn recover(&self, format: &[u8], given: &Path) -> Result<Commits> {
        self.has_current_copies.store(schema::has_current_copies(&self.begin_read()?)?, Ordering::Release);

        let path = &self.file.path;
        let head: Head = self.metadata(schema::HEAD)?.unwrap_or_default();
        let origin: Option<Origin> = self.metadata(schema::ORIGIN)?;
        let former = origin.as_ref().and_then(|origin| self.former_path(origin));

        let mut imported = Vec::new();
        let Recovered { changes, head, stranded, loss, file } = match format {
            [format::CLOSED | format::CLOSED_WITH_RECORDS] => redo::inspect(&self.file, head)?,
            [format::OPEN] => {
                if let Some(former) = &former {
                    fetch(&redo_path(former), &redo_path(path), head.id, &self.file)?;
                }
                redo::recover(&self.file, head, || self.may_have_records())?
            }
            [format::RELEASED_OPEN, hash @ ..] => {
                let hash = hash.try_into().or(Err(StoreError::BeyondRepair))?;
                let (recovered, is_linked) = migration::recover_format_3(&self.file, given, hash)?;
                if is_linked {
                    imported.push(redo_path(given));
                }
                recovered
            }
            _ => return Err(StoreError::unknown_format()),
        };
        let mut found = salvage_stranded(stranded);
        found.extend(self.import_side_files(given, loss, &mut imported)?);

        let was_closed = matches!(format, [format::CLOSED | format::CLOSED_WITH_RECORDS]);
        let is_in_same_place = origin == Some(self.origin());
        let start = match file {
            Some(redo) if found.is_empty() && is_in_same_place => Start::Resume(redo),
            _ if was_closed && found.is_empty() && imported.is_empty() => Start::Clean,
            _ => Start::NeedsCheckpoint,
        };
        debug_assert!(!was_closed || changes.is_empty(), "a closed database has all of its redo log");

        let (redo, is_behind) = match start {
            Start::Clean => (None, false),
            Start::Resume(redo) => {
                debug_assert_eq!(redo.id, head.id, "the next record must continue the recovered ones");
                if !changes.is_empty() {
                    self.apply_recovered(changes, found, head, true)?;
                }
                (Some(redo), false)
            }
            Start::NeedsCheckpoint => {
                self.apply_recovered(changes, found, head, false)?;
                (None, true)
            }
        };

        let mut moved = Vec::new();
        if let Some(former) = former {
            moved.push((redo_path(&former), redo_path(path)));
            for (topic, id) in self.journal_ids()? {
                let Some(id) = id else { continue };
                let (from, to) = (journal_path(&former, &topic), journal_path(path, &topic));
                fetch(&from, &to, id, &self.file)?;
                moved.push((from, to));
            }
        }
        Ok(Commits { head, redo, is_behind, has_origin: origin.is_some(), imported, moved })
    }

    /// The rows for a lost redo log, and for the side files of earlier releases. Those files are added to `imported`.
    fn import_side_files(
        &self,
        given: &Path,
        loss: Option<String>,
        imported: &mut Vec<PathBuf>,
    ) -> Result<Vec<RowChange>> {
        let path = &self.file.path;
        let mut found = Vec::new();
        for topic in schema::topics(&self.begin_read()?)? {
            found.extend(loss.clone().map(|loss| Salvage::Loss(loss).row(&topic)));
            let linked =
                migration::beside_link(&journal_path(given, &topic), &journal_path(path, &topic), &*self.file)?;
            if let Some(file) = linked {
                found.extend(Salvage::of_journal(None, file).map(|journal| journal.row(&topic)));
                imported.push(journal_path(given, &topic));
            }
        }
        for database in [path.as_path()].into_iter().chain((given != path).then_some(given)) {
            for (file, row) in migration::access_files(database, &*self.file)? {
                imported.push(file);
                found.push(row);
            }
        }
        Ok(found)
    }

    /// Commits without a flush. `None` among the changes is a record that cannot be decoded.
    fn apply_recovered(
        &self,
        changes: Vec<Option<Change>>,
        found: Vec<RowChange>,
        head: Head,
        has_redo: bool,
    ) -> Result<()> {
        self.commit(Durability::None, |writing| {
            for change in changes {
                change.ok_or(StoreError::BeyondRepair)?.apply(writing)?;
            }
            Change::Rows(found).apply(writing)?;
            mark(writing, head, has_redo)
        })
    }

    fn origin(&self) -> Origin {
        Origin { identity: self.file.identity(), path: self.file.path.to_str().map(str::to_owned) }
    }

    /// The path that this very file had at its last checkpoint. A copy must leave the original's side files alone.
    ///
    /// The result may be the present path. The file may have been opened elsewhere and moved back since, and its side files stay behind then.
    fn former_path(&self, origin: &Origin) -> Option<PathBuf> {
        let path = PathBuf::from(origin.path.as_ref()?);
        origin.is_of(&self.file).then_some(path)
    }

    fn metadata<T: for<'a> Deserialize<'a>>(&self, key: &[u8]) -> Result<Option<T>> {
        Ok(self.begin_read()?.open_table(METADATA)?.get(key)?.and_then(|it| postcard::from_bytes(it.value()).ok()))
    }

    /// Records that cannot be read count, too.
    fn may_have_records(&self) -> bool {
        let rows = self.begin_read().and_then(|reading| schema::rows(&reading, Kind::Record, &[]));
        !rows.is_ok_and(|rows| rows.is_empty())
    }

    /// Each topic, with the id of its journal if it has one.
    fn journal_ids(&self) -> Result<Vec<(TopicNumber, Option<FileId>)>> {
        let reading = self.begin_read()?;
        schema::topics(&reading)?.map(|topic| Ok((topic, schema::journal_id(&reading, &topic)?))).collect()
    }

    pub(crate) fn begin_read(&self) -> Result<ReadTransaction> {
        Ok(self.db.begin_read()?)
    }

    /// Whether a read that begins afterward may use the table of copies.
    pub(crate) fn has_current_copies(&self) -> bool {
        self.has_current_copies.load(Ordering::Acquire)
    }

    pub(crate) fn head(&self) -> Head {
        self.commits.lock().unpoisoned().head
    }

    /// Fails if the database is no longer in its place. Replaces a redo log that is not.
    pub(crate) fn verify(&self) -> Result<()> {
        self.verify_or_restart(&mut self.commits.lock().unpoisoned())
    }

    fn verify_or_restart(&self, commits: &mut Commits) -> Result<()> {
        if self.verify_files(commits)? { Ok(()) } else { self.restart(commits, &Change::Rows(Vec::new())) }
    }

    /// Returns false if the redo log was lost.
    fn verify_files(&self, commits: &mut Commits) -> Result<bool> {
        self.file.verify()?;
        if commits.redo.take_if(|redo| !redo.is_in_place()).is_none() {
            return Ok(true);
        }
        let path = redo_path(&self.file.path);
        tracing::warn!(target: "dtt::topic", "{} was deleted or replaced, and is written anew", path.display());
        commits.is_behind = true;
        Ok(false)
    }

    /// Commits atomically and durably, through the redo log if the change fits. It includes [`Database::verify`].
    pub(crate) fn write(&self, change: &Change) -> Result<()> {
        let commits = &mut *self.commits.lock().unpoisoned();

        // The first check keeps the change out of another log's files. The second notices what has happened during the flush.
        self.verify_files(commits)?;
        self.append_or_checkpoint(commits, change)?;
        self.verify_or_restart(commits)
    }

    fn append_or_checkpoint(&self, commits: &mut Commits, change: &Change) -> Result<()> {
        let Some(redo) = &mut commits.redo else { return self.restart(commits, change) };
        let room = probe::limit("redo_bytes", MAX_REDO_BYTES).saturating_sub(redo.len() + redo_records::OVERHEAD);
        let encoded = if change.least_size() < room { postcard::to_vec(change).ok() } else { None };
        let Some(encoded) = encoded.filter(|encoded| encoded.len() <= room) else {
            return self.commit_durably(commits, |writing| change.apply(writing));
        };

        let (head, record) = redo_records::encode(commits.head, &encoded);
        redo.append(&record, true)?;

        let applied = self.commit(Durability::None, |writing| {
            change.apply(writing)?;
            mark(writing, head, true)
        });
        if applied.is_ok() {
            commits.head = head;
        } else {
            // The record does not continue what the database has now.
            commits.redo = None;
            commits.is_behind = true;
            // A replaced or damaged file is the better reason.
            self.file.verify()?;
        }
        applied
    }

    /// Commits atomically and durably, whatever becomes of the redo log.
    pub(crate) fn checkpoint<T>(&self, work: impl FnOnce(&WriteTransaction) -> Result<T>) -> Result<T> {
        let commits = &mut *self.commits.lock().unpoisoned();
        self.verify_files(commits)?;
        self.commit_durably(commits, work)
    }

    /// Makes a new redo log, and commits a change that names it.
    fn restart(&self, commits: &mut Commits, change: &Change) -> Result<()> {
        if commits.is_behind {
            self.commit_durably(commits, |_| Ok(()))?;
        }
        let path = redo_path(&self.file.path);
        self.spare_foreign_redo(commits)?;
        commits.redo = Some(SideFile::create(&path, random::any())?);
        self.commit_durably(commits, |writing| change.apply(writing))
    }

    fn spare_foreign_redo(&self, commits: &Commits) -> Result<()> {
        let path = redo_path(&self.file.path);
        let file = side_file::read(&path, &*self.file)?.unwrap_or_default();
        if frames::id_of(&file).is_some() && side_file::is_foreign(&file, Some(commits.head.id)) {
            side_file::set_aside(&path, &file)?;
        }
        Ok(())
    }

    fn commit_durably<T>(&self, commits: &mut Commits, work: impl FnOnce(&WriteTransaction) -> Result<T>) -> Result<T> {
        let next = |redo: &SideFile| Head { id: redo.id, number: commits.head.number + 1, hash: random::any() };
        let head = commits.redo.as_ref().map_or(commits.head, next);
        commits.has_origin = true;

        let committed = self.commit(Durability::Immediate, |writing| {
            let value = work(writing)?;
            let origin = postcard::to_vec(&self.origin()).unwrap_or_default();
            writing.open_table(METADATA)?.insert(schema::ORIGIN, &origin[..])?;
            mark(writing, head, commits.redo.is_some())?;
            Ok(value)
        });
        if committed.is_err() {
            // Nothing says which of the two states is on disk.
            commits.redo = None;
            commits.is_behind = true;
        }
        let value = self.file.verify().and(committed)?;

        commits.head = head;
        commits.is_behind = false;
        if let Some(redo) = &mut commits.redo {
            redo.rewind();
        }
        commits.remove_leftovers();
        Ok(value)
    }

    fn commit<T>(&self, durability: Durability, work: impl FnOnce(&WriteTransaction) -> Result<T>) -> Result<T> {
        let mut writing = self.db.begin_write()?;
        // Otherwise the whole file is read after a crash.
        writing.set_quick_repair(true);
        writing.set_durability(durability)?;
        let value = work(&writing)?;

        let is_checkpoint = matches!(durability, Durability::Immediate);
        if is_checkpoint {
            if !self.has_current_copies() {
                schema::renew_copies(&writing)?;
            }
            schema::copy_file_rows(&writing)?;
        }

        writing.commit()?;
        self.has_current_copies.fetch_or(is_checkpoint, Ordering::Release);
        Ok(value)
    }

    pub(crate) fn compact(&mut self) -> Result<()> {
        self.checkpoint(|_| Ok(()))?;
        self.db.compact(CompactionMode::Balanced)?;
        Ok(())
    }

    /// What the journals of these topics have that the database may lack.
    pub(crate) fn salvage_journals(
        &self,
        is_chosen: impl Fn(&TopicNumber) -> bool,
    ) -> Result<Vec<(TopicNumber, Salvage)>> {
        let mut found = Vec::new();
        for (topic, id) in self.journal_ids()?.into_iter().filter(|(topic, _)| is_chosen(topic)) {
            let file = side_file::read(&journal_path(&self.file.path, &topic), &*self.file)?.unwrap_or_default();
            found.extend(Salvage::of_journal(id, file).map(|journal| (topic, journal)));
        }
        Ok(found)
    }

    /// Moves all that the side files have into the database, and deletes them. After an error they stay, as after a crash.
    pub(crate) fn close(&self) -> Result<()> {
        let commits = &mut *self.commits.lock().unpoisoned();
        self.file.verify()?;

        let path = &self.file.path;
        let topics = self.journal_ids()?;
        let journals = self.salvage_journals(|_| true)?;
        let mut rows: Vec<RowChange> = journals.iter().map(|(topic, journal)| journal.row(topic)).collect();
        let named = topics.iter().filter(|(_, id)| id.is_some());
        rows.extend(named.map(|(topic, _)| RowChange::of(Kind::Journal, &[topic], None)));

        commits.redo = None;
        if commits.has_origin || commits.is_behind || !rows.is_empty() {
            self.commit(Durability::Immediate, |writing| {
                Change::Rows(rows).apply(writing)?;
                writing.open_table(METADATA)?.remove(schema::ORIGIN)?;
                mark(writing, commits.head, false)
            })?;
            self.file.verify()?;
        }

        commits.remove_leftovers();
        self.spare_foreign_redo(commits)?;
        for (topic, journal) in &journals {
            if let Salvage::Journal { expected: expected @ Some(_), file } = journal
                && side_file::is_foreign(file, *expected)
            {
                side_file::set_aside(&journal_path(path, topic), file)?;
            }
        }

        let journals = topics.iter().map(|(topic, _)| journal_path(path, topic));
        for path in journals.chain([redo_path(path)]) {
            disk::remove(&path);
        }
        Ok(())
    }
}

/// The rows that keep the messages and values of redo records which cannot be applied, since a record before them is lost.
fn salvage_stranded(stranded: Vec<Change>) -> Vec<RowChange> {
    let mut found = Vec::new();
    for change in stranded {
        if let Change::Entries(topic, changes) = change {
            let entries = changes.added.into_iter().map(|row| (row.position, row.sealed));
            found.push(Salvage::Entries(entries.collect()).row(&topic));
            let values = Vec::from_iter(changes.values.into_iter().filter_map(|(_, sealed)| sealed));
            found.extend((!values.is_empty()).then(|| Salvage::Values(values).row(&topic)));
        }
    }
    found
}

/// Marks a backup as closed, and its copies as current. No commit writes this head anew, since a number comes with a redo log's id.
pub(crate) fn mark_backup(writing: &WriteTransaction) -> Result<()> {
    mark(writing, Head { number: 1, ..Head::default() }, false)?;
    schema::copy_file_rows(writing)
}

/// Records the state of the redo log, and whether the database needs that file from now on.
fn mark(writing: &WriteTransaction, head: Head, has_redo: bool) -> Result<()> {
    writing.open_table(METADATA)?.insert(schema::HEAD, &postcard::to_vec(&head).unwrap_or_default()[..])?;
    if !has_redo {
        return schema::mark_closed(writing);
    }
    writing.open_table(METADATA)?.insert(schema::FORMAT, &[format::OPEN][..])?;
    Ok(())
}

/// A side file that can never be moved here counts as missing. Any other error may pass, so the log must not go on without the file.
fn fetch(from: &Path, to: &Path, id: FileId, database: &DatabaseFile) -> io::Result<()> {
    const LASTING: [ErrorKind; 5] = [
        ErrorKind::PermissionDenied,
        ErrorKind::CrossesDevices,
        ErrorKind::ReadOnlyFilesystem,
        ErrorKind::ResourceBusy,
        ErrorKind::IsADirectory,
    ];

    match side_file::fetch(from, to, id, database) {
        Err(error) if LASTING.contains(&error.kind()) => {
            tracing::warn!(target: "dtt::topic", %error, "{} cannot be moved to {}", from.display(), to.display());
            Ok(())
        }
        fetched => fetched,
    }
}
