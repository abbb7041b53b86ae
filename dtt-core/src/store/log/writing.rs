//! The writer task. Entries that arrive during one commit go into the next, so they share an fsync (group commit).

use std::{sync::Arc, time::Duration};

use futures_util::FutureExt;

use super::{
    journal::OnDisk,
    recovery::Recovery,
    retention::EXPIRY_BUCKETS,
    topic_log::{Ending, Log, Progress, State, Status, Unwritten},
    trimming,
};
use crate::{
    base::{
        ids::SessionId,
        sync::Unpoisoned,
        task,
        time::{Instant, timeout},
    },
    store::{
        files::{
            error::{Result, StoreError, catch_corruption},
            schema::{Change, Changes, Kind, Record, Row, RowChange},
        },
        memory::entry::Entry,
        timers,
    },
};

/// Bytes of the last entries that stay in memory for readers that keep up.
const CACHE_BYTES: usize = 1 << 20;

/// Commits what is added to a log, and locks and unlocks its file.
#[derive(Debug, Clone)]
pub(super) struct Writer {
    pub(super) log: Arc<Log>,
}

/// What a commit has done.
#[derive(Debug, Clone, Copy)]
pub(super) enum Commit {
    /// Nothing was pending, so it has touched no file.
    Empty,
    /// It has also verified the database and the redo log.
    Written,
}

enum Woken {
    ByWork,
    ByReceipts,
}

/// Ends all waits for a writer that has panicked or lost its runtime. The files stay as after a kill.
struct EndOnDrop<'a>(&'a Log);

impl Drop for EndOnDrop<'_> {
    fn drop(&mut self) {
        if !self.0.status.borrow().is_closed {
            let failure = StoreError::Other("its writer has stopped".to_owned());
            self.0.status.send_modify(|status| (status.is_closed, status.failure) = (true, Some(failure)));
        }
    }
}

impl Writer {
    /// Goes on after the first step, until the log is closed.
    pub(super) async fn run(self) {
        let log = &self.log;
        let _ends = EndOnDrop(log);
        loop {
            let Status { is_closed, is_suspended, failure, has_refused_write, .. } = log.status.borrow().clone();
            match failure {
                _ if is_closed => return,
                _ if is_suspended => log.work.notified().await,
                Some(failure) if failure.is_final() => log.work.notified().await,
                Some(_) => drop(timeout(timers::COMMIT_BACKOFF, self.is_ending()).await),
                None if has_refused_write => drop(timeout(timers::COMMIT_BACKOFF, log.work.notified()).await),
                None => self.idle().await,
            }
            let writer = self.clone();
            let step = move || {
                // This step does all that was asked for so far, which would otherwise cause a second flush.
                writer.log.work.notified().now_or_never();
                writer.log.new_receipts.notified().now_or_never();
                writer.step();
            };
            if task::blocking(step).await.is_none() {
                return;
            }
        }
    }

    async fn is_ending(&self) {
        while self.log.lock().ending.is_none() {
            self.log.work.notified().await;
        }
    }

    /// Waits for work, for entries to expire, or until something is wrong with the files.
    async fn idle(&self) {
        let limit = Duration::from_millis(self.log.keep_ms / EXPIRY_BUCKETS).min(timers::MAX_IDLE);
        let begin = Instant::now();
        loop {
            let wait = limit.saturating_sub(begin.elapsed()).min(timers::FILE_CHECK_INTERVAL);
            match timeout(wait, self.woken()).await {
                Ok(Woken::ByWork) => return,
                // The receipts of a burst share one commit.
                Ok(Woken::ByReceipts) => return drop(timeout(timers::RECEIPT_DELAY, self.log.work.notified()).await),
                Err(_) if begin.elapsed() >= limit => return,
                Err(_) => {}
            }
            let writer = self.clone();
            if task::blocking(move || writer.tend_files().is_ok()).await != Some(true) {
                return;
            }
        }
    }

    async fn woken(&self) -> Woken {
        tokio::select! {
            biased;
            () = self.log.work.notified() => Woken::ByWork,
            () = self.log.new_receipts.notified() => Woken::ByReceipts,
        }
    }

    /// Commits once, and does what the log's status asks for. Blocks.
    pub(super) fn step(&self) {
        let log = &self.log;
        let _one_at_a_time = log.step.lock().unpoisoned();
        if log.status.borrow().is_closed {
            return;
        }
        log.status.send_if_modified(|status| {
            status.attempts += 1;
            // Nobody waits for this.
            false
        });

        // A suspension releases the file, so it waits until no call uses the log.
        let Status { suspends, calls, .. } = *log.status.borrow();
        let suspends = suspends && calls == 0;
        let ending = log.lock().ending;
        // Another process may be using a released file, so it is reopened only to resume, to save unwritten data
        // before closing, or to delete the log. A replaced file is no longer this log's, and is never reopened.
        let needs_file = match ending {
            _ if log.lock().is_replaced => false,
            None => !suspends,
            Some(Ending::Close) => log.lock().has_unwritten_data(),
            Some(Ending::Delete) => true,
        };

        let write = || self.write_or_delete(ending);
        let written = if !log.file.is_released() {
            log.with_repair(write)
        } else if needs_file {
            Recovery { log }.reopen().and_then(|()| log.with_repair(write))
        } else {
            // Nothing was attempted, so an earlier failure still holds.
            log.status.borrow().failure.clone().map_or(Ok(()), Err)
        };
        let is_replaced = written.as_ref().is_err_and(StoreError::is_final);
        let has_claimed_outage = self.handle_outcome(&written, is_replaced);

        // The file is released before the status changes, since a caller that sees the new status may open the file.
        if ending.is_some() || suspends || is_replaced {
            self.release();
        }
        if is_replaced {
            log.lock().withdraw();
        }
        log.status.send_modify(|status| {
            status.commits += 1;
            status.failure = written.err();
            status.has_refused_write &= !has_claimed_outage;
            status.is_closed = ending.is_some();
            status.is_suspended = suspends;
        });
    }

    fn write_or_delete(&self, ending: Option<Ending>) -> Result<()> {
        if let Some(Ending::Delete) = ending {
            self.log.file.delete()?;
            self.log.journal.lock().unpoisoned().discard(&self.log.file)?;
            return Ok(());
        }

        match self.commit()? {
            Commit::Written => self.tend_journal()?,
            Commit::Empty => self.tend_files()?,
        }
        if trimming::trim(&self.log.reader())? {
            self.commit()?;
        }
        self.log.save_given_limits()?;
        self.shrink()
    }

    /// Reports when a failure begins or ends, and prepares the file for the next attempt. Returns whether it has
    /// [claimed](Self::claim_outage) the warning about a new outage.
    pub(super) fn handle_outcome(&self, written: &Result<()>, is_replaced: bool) -> bool {
        let log = &self.log;
        let was = log.status.borrow().failure.clone();
        let has_refused_write = log.status.borrow().has_refused_write;
        let was_working = was.is_none() && !has_refused_write;
        let is_new_outage = written.is_err() && was.is_none() && self.claim_outage();
        let is_newly_unrepaired = matches!(written, Err(StoreError::Unrepaired(_))) && !log.is_unrepaired();
        let is_newly_replaced = |problem: &StoreError| is_replaced && was.as_ref() != Some(problem);

        match written {
            Err(problem) if is_new_outage || is_newly_unrepaired || is_newly_replaced(problem) => {
                tracing::warn!(target: "dtt::topic", "{}", log.error(problem));
            }
            Ok(()) if has_refused_write && !log.journal.lock().unpoisoned().takes_writes() => {}
            Ok(()) if !was_working => {
                log.status.send_modify(|status| status.has_refused_write = false);
                tracing::info!(target: "dtt::topic", "the log is written again");
            }
            _ => {}
        }

        if written.is_err() {
            log.file.recover();
        }
        if is_newly_unrepaired || written.is_ok() {
            log.set_unrepaired(is_newly_unrepaired);
        }
        if is_replaced {
            // A publisher that finds the journal closed reads the reason here.
            log.status.send_modify(|status| status.failure = written.clone().err());
        }
        is_new_outage
    }

    /// A publisher may meet the same outage while the writer is in its step. Only the one that sets `has_refused_write` warns. The
    /// writer clears the flag at the end of that step, when `failure` takes its place.
    fn claim_outage(&self) -> bool {
        self.log.status.send_if_modified(|status| !std::mem::replace(&mut status.has_refused_write, true))
    }

    /// Gives the disk's space back once a log whose `log.size` was lowered is trimmed to that.
    fn shrink(&self) -> Result<()> {
        {
            let mut state = self.log.lock();
            if !state.is_oversized || state.metadata.bytes > self.log.size {
                return Ok(());
            }
            state.is_oversized = false;
        }
        self.log.file.shrink()
    }

    /// Unlocks the file. Another process, such as an app's extension, may use it while the node is suspended.
    fn release(&self) {
        let log = &self.log;
        if !log.file.is_released() {
            let progress = log.file.with(|tables| tables.record(&log.file.topic, Record::Progress));
            log.lock().progress_at_release = progress.ok().flatten();
            log.journal.lock().unpoisoned().close();
            log.file.release();
            log.known_records.lock().unpoisoned().clear();
        }
    }

    fn tend_files(&self) -> Result<()> {
        self.log.file.with(|tables| tables.database.verify())?;
        self.tend_journal()
    }

    /// Verifies the journal, and has the database name it. The database has to be verified before, and what was recovered committed.
    fn tend_journal(&self) -> Result<()> {
        let log = &self.log;
        let topic = &log.file.topic;
        let Status { on_disk: position, values_on_disk: value, .. } = *log.status.borrow();
        let on_disk = OnDisk { position, value };
        let id = log.journal.lock().unpoisoned().renew(on_disk, &log.file)?;

        let mut rows: Vec<RowChange> = log.lock().salvaged.iter().cloned().map(RowChange::removal).collect();
        rows.extend(id.map(|id| RowChange::of(Kind::Journal, &[topic], Some(id.to_vec()))));
        if !rows.is_empty() {
            log.file.with(|tables| tables.database.write(&Change::Rows(rows)))?;
            log.lock().salvaged.clear();
            if let Some(id) = id {
                log.journal.lock().unpoisoned().named = Some(id);
            }
        }
        Ok(())
    }

    fn commit(&self) -> Result<Commit> {
        self.commit_with(|changes| self.log.file.with(|tables| tables.write(&self.log.file.topic, changes)))
    }

    /// Commits all pending changes. On failure they stay pending.
    pub(super) fn commit_with(&self, write: impl FnOnce(Changes) -> Result<()>) -> Result<Commit> {
        let values_on_disk = self.log.status.borrow().values_on_disk;
        let (unwritten, values, mut changes, last, point) = {
            let state = &mut *self.log.lock();
            let has_values = state.values.serial > values_on_disk;
            let has_sessions = !state.held.sessions.is_empty() || !state.unwritten.sessions.is_empty();
            if !has_values && !has_sessions && !state.unwritten.progress {
                return Ok(Commit::Empty);
            }

            state.assert_invariants();
            let unwritten = std::mem::take(&mut state.unwritten);
            state.count_records(&unwritten);
            state.note_unconfirmed(&unwritten.sessions);
            let changes = self.changes(state, &unwritten);
            let last = OnDisk { position: state.runs.last(), value: state.values.serial };
            (unwritten, std::mem::take(&mut state.values.unwritten), changes, last, state.progress.resume_point)
        };

        changes.values = self.log.values().seal(&values);
        changes.added.extend(unwritten.entries.iter().map(|(position, entry)| Row {
            position: *position,
            index_keys: self.log.index_keys_of(entry),
            sealed: self.log.key.seal(&position.to_be_bytes(), &entry.to_bytes()),
        }));

        if let Err(problem) = catch_corruption(|| write(changes)) {
            let mut state = self.log.lock();
            let later = std::mem::replace(&mut state.unwritten, unwritten);
            state.unwritten.entries.extend(later.entries);
            state.unwritten.removed.extend(later.removed);
            state.unwritten.sessions.extend(later.sessions);
            state.unwritten.runs |= later.runs;
            state.unwritten.progress |= later.progress;
            let later = std::mem::replace(&mut state.values.unwritten, values);
            state.values.unwritten.extend(later);
            return Err(problem);
        }

        if let Err(error) = self.log.journal.lock().unpoisoned().checkpoint(&self.log.key, last, point) {
            self.log.note_refused_write(&error.into());
        }
        self.note_written(unwritten, last.position);
        self.log.status.send_if_modified(|status| {
            debug_assert!(status.on_disk <= last.position, "no cursor is taken back");
            let is_new = (status.on_disk, status.values_on_disk) != (last.position, last.value);
            status.on_disk = last.position;
            status.values_on_disk = last.value;
            is_new
        });
        Ok(Commit::Written)
    }

    /// Everything but the entries, which are sealed without the lock.
    fn changes(&self, state: &State, unwritten: &Unwritten) -> Changes {
        let session = |session_id: &SessionId| {
            let name = self.log.name_of(session_id);
            let SessionId { author, session, signed } = session_id;
            let held = state.held.session(session_id);
            let sealed = held.map(|it| self.log.seal(&name, &(author, session, signed, it, &it.annex)));
            (name, sealed)
        };

        let progress =
            Progress { last: state.runs.last(), open_ms: self.log.time(state).open_ms, ..state.progress.clone() };
        let mut records = vec![(Record::Progress, self.log.seal(&[Record::Progress as u8], &progress))];
        if unwritten.runs {
            records.push((Record::Runs, self.log.seal(&[Record::Runs as u8], &state.runs)));
        }

        // The deletions come first, since a session that was rebuilt has the same name.
        let deleted = unwritten.damaged_sessions.iter().map(|name| (*name, None));
        let sessions = deleted.chain(unwritten.sessions.iter().map(session)).collect();
        Changes {
            added: Vec::new(),
            removed: unwritten.removed.clone(),
            sessions,
            records,
            metadata: state.metadata,
            values: Vec::new(),
        }
    }

    fn note_written(&self, written: Unwritten, last: u64) {
        let mut state = self.log.lock();
        state.index_changes.sessions.extend(written.sessions);
        for (position, entry) in written.entries {
            if let Entry::Message(message) = &entry
                && let Some((id, number)) = message.id()
            {
                state.held.sessions.entry(id).and_modify(|session| _ = session.unwritten.remove(number));
            }
            state.pending_bytes -= state.progress.counted_size(position, &entry);
            if state.pending_messages.front() == Some(&position) {
                state.pending_messages.pop_front();
            }
        }

        // Pending entries stay, since no reader could get them from the file.
        let is_written = |state: &State| state.cache.front().is_some_and(|(position, _)| *position <= last);
        state.evict(|state| state.cache_bytes > CACHE_BYTES + state.pending_bytes as usize && is_written(state));
    }
}

impl Log {
    /// Makes a cursor safe to save: a position that is not on disk is assigned anew after a crash. If the disk does not take the entries
    /// up to the cursor, the result is the last position that it has. Blocks.
    pub(crate) fn durable_cursor(self: &Arc<Self>, cursor: u64) -> u64 {
        let on_disk = || self.status.borrow().on_disk;
        if cursor > on_disk() {
            Writer { log: self.clone() }.step();
        }
        cursor.min(on_disk())
    }
}

impl State {
    /// Notes the records of sessions that a commit adds and deletes. If the commit fails, the next one has the same changes.
    fn count_records(&mut self, unwritten: &Unwritten) {
        for id in &unwritten.sessions {
            if self.held.sessions.contains_key(id) {
                self.recorded.insert(*id);
            } else {
                self.recorded.remove(id);
            }
        }
        self.progress.session_count = self.recorded.len() as u64;
    }

    fn has_unwritten_data(&self) -> bool {
        !self.unwritten.entries.is_empty() || !self.values.unwritten.is_empty()
    }

    /// Drops the oldest entries of the cache while the condition holds.
    pub(super) fn evict(&mut self, is_due: impl Fn(&Self) -> bool) {
        while is_due(self)
            && let Some((position, entry)) = self.cache.pop_front()
        {
            self.cached_after = position;
            self.cache_bytes -= entry.size();
        }
    }

    /// The next process will find none of the messages. So the log holds none and takes none, which withdraws its confirmations.
    fn withdraw(&mut self) {
        self.is_replaced = true;
        for (id, session) in &mut self.held.sessions {
            session.declined = session.seen();
            session.numbers = Default::default();
            session.trimmed = Default::default();
            session.unwritten = Default::default();
            self.index_changes.sessions.insert(*id);
        }

        self.unwritten = Default::default();
        self.pending_bytes = 0;
        self.metadata.bytes = 0;
        self.pending_messages.clear();
        self.values.unwritten.clear();
    }
}
