//! Copies a running log into a closed one. The copy is of one read transaction, so writers go on meanwhile.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

use tokio_util::sync::CancellationToken;

use super::topic_log::Log;
use crate::{
    base::{
        error::{self, Error},
        home::expand_home,
        platform, random,
        sync::Unpoisoned,
        task,
        weak_map::WeakMap,
    },
    store::files::{
        copying::{BATCH_BYTES, Copier, OnConflict},
        database::{self, Database},
        disk,
        error::{Result, StoreError, catch_corruption},
        file,
        schema::{self, Change, TopicNumber},
        side_file::beside,
    },
};

/// Follows the name of a backup in that of its unfinished copy. A random part follows.
const PARTIAL: &str = ".partial";

/// The backups of this process to one path take turns, so the copy that stays is the newest.
static TURNS: Mutex<WeakMap<(usize, PathBuf), Mutex<()>>> = Mutex::new(WeakMap::new());

/// Writes the copy, and puts it in place of the file at `path`. If the caller stops waiting, the copy is abandoned.
pub(crate) async fn backup(log: &Arc<Log>, path: &Path) -> error::Result<()> {
    let path = expand_home("path", path, Path::new(""))?;
    log.flush().await?;

    let log = log.clone();
    let canceled = CancellationToken::new();
    let _cancels = canceled.clone().drop_guard();

    let write = move || {
        let failed = |problem| Error::System(format!("the backup {} cannot be written: {problem}", path.display()));
        let target = target_of(&path).map_err(failed)?;
        let turn = TURNS.lock().unpoisoned().get_or_default((task::id(), target.clone()));
        let _turn = turn.lock().unpoisoned();
        if let Some(problem) = refusal(&log, &target).map_err(failed)? {
            return Err(Error::argument("path", format!("{}: {problem}", path.display())));
        }
        write(&log, &target, &canceled).map_err(failed)
    };
    task::blocking(write).await.ok_or(Error::Closed("the topic"))?
}

/// Writes the copy into an empty file, and needs no room on the log's own disk.
pub(crate) async fn copy_into(log: &Arc<Log>, path: &Path) -> error::Result<()> {
    // What a full disk keeps out of the database is copied from the journals, as after a crash.
    let is_flushed = log.flush().await.is_ok();

    let log = log.clone();
    let path = path.to_owned();
    let canceled = CancellationToken::new();
    let _cancels = canceled.clone().drop_guard();

    let write = move || -> Result<()> {
        let copy = platform::on_disk(|| {
            let backend = disk::open_existing(&path)?;
            Ok::<_, StoreError>(redb::Database::builder().set_cache_size(BATCH_BYTES).create_with_backend(backend)?)
        })?;
        // A log that fails is reopened after each attempt to write. That has to wait, or no large copy would ever end.
        let goes_on = || if canceled.is_cancelled() { Err(StoreError::closed()) } else { Ok(()) };
        let open = log.file.open_topics()?;
        log.file.ensure_open()?;
        log.with_repair_by_writer(|tables| {
            copy_tables(&tables.database, &copy, |it| !is_flushed || !open.contains(it), goes_on)
        })
    };
    let written = task::blocking(write).await.ok_or(Error::Closed("the topic"))?;
    written.map_err(|problem| Error::System(format!("the log cannot be copied: {problem}")))
}

/// The file that a path leads to.
fn target_of(path: &Path) -> Result<PathBuf> {
    Ok(if disk::identity(path)?.is_some() { disk::canonical(path)? } else { std::path::absolute(path)? })
}

fn refusal(log: &Log, target: &Path) -> Result<Option<&'static str>> {
    let name = target.file_name().unwrap_or_default().to_string_lossy();
    let database = name.rsplit_once("-wal").filter(|(_, topic)| topic.bytes().all(|byte| byte.is_ascii_digit()));
    let own = log.file.with(|tables| Ok(tables.database.file.identity()))?;
    if let Some((database, _)) = database
        && disk::identity(&target.with_file_name(database))? == own
    {
        return Ok(Some("the log needs this name for a file of its own"));
    }
    Ok(file::is_in_use(target)?.then_some("it is a log that is in use"))
}

/// Each backup has an unfinished copy of its own. So whatever another process does, the file that is renamed is this whole copy.
fn write(log: &Arc<Log>, target: &Path, canceled: &CancellationToken) -> Result<()> {
    remove_leftovers(target);
    let partial = beside(target, &format!("{PARTIAL}-{:016x}", random::any::<u64>()));
    let written = write_partial(log, &partial, canceled).and_then(|()| Ok(disk::rename(&partial, target)?));
    if written.is_err() {
        disk::remove(&partial);
    }
    written
}

/// Deletes the unfinished copies of processes that were killed.
fn remove_leftovers(target: &Path) {
    let unfinished = beside(target, PARTIAL);
    let prefix = unfinished.file_name().unwrap_or_default().as_encoded_bytes();
    for path in disk::list(target.parent().unwrap_or(target)) {
        let is_leftover = match path.file_name().unwrap_or_default().as_encoded_bytes().strip_prefix(prefix) {
            Some([]) => true,
            Some([b'-', digits @ ..]) => digits.len() == 16 && digits.iter().all(u8::is_ascii_hexdigit),
            _ => false,
        };
        if is_leftover && file::is_in_use(&path) == Ok(false) {
            disk::remove(&path);
        }
    }
}

/// The copy is closed when this returns.
fn write_partial(log: &Arc<Log>, partial: &Path, canceled: &CancellationToken) -> Result<()> {
    let blame_copy = |error| match error {
        StoreError::Replaced { .. } => StoreError::Other("its unfinished copy was deleted or replaced".to_owned()),
        other => other,
    };
    let (copy, copy_file) = catch_corruption(|| database::open_alone(partial)).map_err(blame_copy)?;
    let open = log.file.open_topics()?;
    let goes_on = || match canceled.is_cancelled() || log.file.is_awaited() {
        true => Err(StoreError::Other("the log was closed, suspended or reopened meanwhile".to_owned())),
        false => Ok(()),
    };
    log.with_repair_by_writer(|tables| copy_tables(&tables.database, &copy, |topic| !open.contains(topic), goes_on))?;
    drop(copy);
    // A process that has deleted the file may have made an empty one of its name by asking for its lock.
    if disk::identity(partial)? == copy_file.identity() {
        Ok(())
    } else {
        Err(blame_copy(StoreError::Replaced { was_suspended: false }))
    }
}

/// `is_idle`: whether a topic is not open. Its journal may have messages of a process that was killed.
fn copy_tables(
    source: &Database,
    copy: &redb::Database,
    is_idle: impl Fn(&TopicNumber) -> bool,
    goes_on: impl Fn() -> Result<()>,
) -> Result<()> {
    let journals = source.salvage_journals(is_idle)?;
    let has_current_copies = source.has_current_copies();
    let reading = source.begin_read()?;

    let mut copier = Copier::new(copy);
    copier.clear()?;
    schema::visit_all(&reading, |table, key, value| {
        goes_on()?;
        if !schema::describes_side_files(table, key) {
            copier.insert(table, key, value, OnConflict::Replace)?;
        }
        Ok(())
    })?;
    // The pages that were read are another file's if the log was overwritten meanwhile.
    source.file.verify()?;

    let writing = copier.finish()?;
    Change::Rows(journals.iter().map(|(topic, journal)| journal.row(topic)).collect()).apply(&writing)?;
    if !has_current_copies {
        schema::renew_copies(&writing)?;
    }
    database::mark_backup(&writing)?;
    Ok(writing.commit()?)
}
