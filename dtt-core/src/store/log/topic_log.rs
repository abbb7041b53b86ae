//! The log of one topic: its index, and the entries pending commit.
//!
//! The index includes pending entries, which are never dropped. Each commit writes all of them together with the index of that moment, so
//! the index on disk lists exactly the entries on disk.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    path::Path,
    sync::{Arc, Mutex, MutexGuard, atomic::AtomicBool},
    time::Duration,
};

use futures_util::future::join;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::sync::{Notify, Semaphore, watch};

use super::{
    cursors::Runs,
    journal::Journal,
    position::{NamedPosition, ResumePoint},
    retention::{Retention, Time},
    sparing::Stall,
    value_index::ValueIndex,
};
use crate::{
    base::{
        clock::{MessageClock, unix_ms},
        error::{Error, Result},
        ids::{PeerId, SessionId},
        sync::Unpoisoned,
        task::Spawner,
        timeline::Millis,
        trailing,
    },
    config::LogLimits,
    store::{
        budget::Budget,
        files::{
            error::StoreError,
            file::File,
            schema::{IndexKey, Metadata, Name},
        },
        memory::{
            entry::{Entry, OVERHEAD, PartialRecord, Stored},
            log_index::{Coverage, IndexChanges},
        },
        proto::{Held, Session},
    },
    wire::{
        LogKey,
        v2::{
            Envelope,
            piece::Piece,
            replication::{MAX_AGE, hash64},
        },
    },
};

/// The limit on pending bytes, in memory and in the journal, is a quarter of the log's size, clamped to this range. A commit comes before
/// the trimming, so the files have to hold the pending bytes beside a full log. The limit must not shrink as the log fills: while the disk
/// stalls, the pending bytes may be the only copy of their messages.
const MAX_PENDING: u64 = 16 << 20;
const MIN_PENDING: u64 = 256 << 10;

/// The log of one topic.
#[derive(Debug)]
pub(crate) struct Log {
    pub(super) file: File,
    pub(super) key: LogKey,
    pub(crate) keep_ms: u64,
    pub(crate) size: u64,
    /// Those of the two limits that the program has given.
    pub(super) given: LogLimits,
    /// Whether the writer has yet to compare them with the limits that the file has saved.
    pub(super) has_unsaved_limits: AtomicBool,
    /// The option `log.outbox`.
    pub(super) is_outbox: bool,
    /// The option `log.reader`.
    pub(super) position: Option<NamedPosition>,
    /// Set if this run has created the resume point: how far the point reaches back from the opening of the log. Locked after `state`.
    pub(super) first_reach: Mutex<Option<Millis>>,
    pub(crate) clock: MessageClock,
    /// Held for a step of the writer, and locked before all else.
    pub(super) step: Mutex<()>,
    /// Locked before `state`.
    pub(super) journal: Mutex<Journal>,
    pub(super) state: Mutex<State>,
    pub(crate) status: watch::Sender<Status>,
    /// Wakes the writer task.
    pub(crate) work: Arc<Notify>,
    /// Makes the writer task commit soon, unless it has other work before.
    pub(super) new_receipts: Notify,
    /// The per-peer rate limit. Its burst covers the whole log twice.
    pub(super) budget: Mutex<Budget>,
    /// Where its readers run. A program may subscribe on any thread.
    pub(crate) runtime: Spawner,
    /// Limits concurrent disk reads for peers.
    pub(super) read_permits: Semaphore,
    /// The named records that were read or written under the present lock, sealed. Locked within a use of the tables.
    pub(super) known_records: Mutex<BTreeMap<Name, Vec<u8>>>,
    /// Oldest first.
    pub(crate) partials: Mutex<Vec<PartialRecord>>,
}

/// What readers and publishers wait for.
#[derive(Debug, Clone, Default)]
pub(crate) struct Status {
    /// The position up to which everything is on disk. Readers get nothing else, so no cursor is ever taken back.
    pub(crate) on_disk: u64,
    /// The same for the changes of values, by their serial numbers.
    pub(super) values_on_disk: u64,
    /// Set when the first catch-up of this run has ended.
    pub(crate) caught_up: Option<CaughtUp>,
    /// As in [`Progress`].
    pub(crate) lagged_at: Option<u64>,
    /// Commits that have begun, and those that have ended.
    pub(crate) attempts: u64,
    pub(super) commits: u64,
    /// Why the last commit failed.
    pub(crate) failure: Option<StoreError>,
    /// Whether a write outside of the commits has failed, and the disk has not been seen to work since.
    pub(super) has_refused_write: bool,
    pub(crate) is_closed: bool,
    /// Whether the node is suspended, and whether the writer task has acted on that.
    pub(super) suspends: bool,
    pub(crate) is_suspended: bool,
    /// Whether another process has written to the log during a suspension of this run.
    pub(crate) had_other_writer: bool,
    /// The calls for which the file of a suspended node is open.
    pub(super) calls: usize,
}

impl Status {
    pub(super) fn waits_for_resume(&self) -> bool {
        (self.suspends || self.is_suspended) && !self.is_closed
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct CaughtUp {
    /// The last position at that time.
    pub(crate) position: u64,
    /// Whether a keeper went away before it had said what it holds.
    pub(crate) is_partial: bool,
}

/// A topic's encrypted metadata.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) last: u64,
    pub(super) open_ms: u64,
    pub(super) retention: Retention,
    /// The tombstones up to this position were forgotten with their sessions.
    pub(crate) forgotten: u64,
    #[serde(deserialize_with = "trailing::or_default")]
    pub(super) coverage: Coverage,
    /// The last position when the log last found that it has missed sessions which nobody can name.
    #[serde(deserialize_with = "trailing::or_default")]
    pub(super) lagged_at: Option<u64>,
    /// The last position when a file was last found missing, foreign or damaged, and that finding.
    #[serde(deserialize_with = "trailing::or_default")]
    pub(super) loss: Option<(u64, String)>,
    /// How many sessions have a record. A damaged page may take both copies of a record away, and leave no trace of them.
    #[serde(deserialize_with = "trailing::or_default")]
    pub(super) session_count: u64,
    /// `None` if an earlier release has written this.
    #[serde(deserialize_with = "trailing::or_default")]
    pub(super) unconfirmed: Option<Unconfirmed>,
    /// Whether damage has taken some of that, and no `sync` has said so yet.
    #[serde(deserialize_with = "trailing::or_default")]
    pub(super) has_lost_unconfirmed: bool,
    /// Whether the log has an entry for each unconfirmed message. An earlier release does not tell.
    #[serde(deserialize_with = "trailing::or_default")]
    pub(super) holds_all_unconfirmed: bool,
    /// Whether a keeper has ever caught up on values with this log. `None` if an earlier release has written this.
    #[serde(deserialize_with = "trailing::or_default")]
    pub(super) has_caught_up_on_values: Option<bool>,
    #[serde(deserialize_with = "trailing::or_default")]
    pub(super) resume_point: Option<ResumePoint>,
    /// An earlier release has counted the entries up to this position with their proofs. `None` if such a release has written this.
    #[serde(deserialize_with = "trailing::or_default")]
    pub(super) counts_proofs_up_to: Option<u64>,
}

impl Progress {
    /// What an entry counts for in `log.size`. [The proof](Envelope::proof_length) is left out, unless an earlier release has counted it.
    pub(super) fn counted_size(&self, position: u64, entry: &Entry) -> u64 {
        let uncounted = match entry {
            Entry::Message(message) if Some(position) > self.counts_proofs_up_to => {
                Envelope::proof_length(&message.envelope)
            }
            _ => 0,
        };
        (entry.size() - uncounted) as u64
    }
}

/// What this node has written, and no member has confirmed.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Unconfirmed {
    /// A digest, which is 0 if there are none.
    pub(super) values: u64,
    /// How many sessions have such messages.
    pub(super) sessions: u64,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) held: Held,
    /// The sessions of `held` that have a record in the file, or get one with the commit in progress.
    pub(super) recorded: BTreeSet<SessionId>,
    /// Those of them for which `sync` has yet to answer.
    pub(super) unconfirmed_sessions: BTreeSet<SessionId>,
    /// Those of them in which an unconfirmed message was trimmed or destroyed.
    pub(super) incomplete_sessions: BTreeSet<SessionId>,
    pub(super) runs: Runs,
    pub(super) values: ValueIndex,
    /// Its `open_ms` is the value from `loaded_ms`, when the log's clock had run for so long.
    pub(crate) progress: Progress,
    pub(super) loaded_ms: u64,
    pub(crate) metadata: Metadata,
    /// The first position on disk, and the last one of earlier processes.
    pub(crate) first: u64,
    pub(crate) old: u64,
    /// How far the confirmed wall clock is ahead of `clock`.
    pub(super) confirmed_ms: Option<u64>,
    pub(super) unwritten: Unwritten,
    pub(super) pending_bytes: u64,
    /// The positions of the messages that are not on disk yet, including those of a commit in progress.
    pub(super) pending_messages: VecDeque<u64>,
    /// The entries after `cached_after`, for readers that keep up. It includes all pending entries, apart from repairs.
    pub(crate) cache: VecDeque<(u64, Entry)>,
    pub(super) cache_bytes: usize,
    pub(super) cached_after: u64,
    pub(crate) damaged: u64,
    pub(crate) ending: Option<Ending>,
    /// The sealed [`Progress`] that the file had when it was unlocked. Each commit of another process changes it.
    pub(super) progress_at_release: Option<Vec<u8>>,
    pub(super) index_changes: IndexChanges,
    pub(super) was_reopened: bool,
    /// The keys of the salvage that was taken in. They are deleted after the next commit.
    pub(super) salvaged: Vec<Vec<u8>>,
    /// Whether the file is no longer in its place, or beyond repair. Then the log declines every message.
    pub(super) is_replaced: bool,
    /// Whether the log was opened with more than `log.size`, and its file has not been compacted since.
    pub(super) is_oversized: bool,
    pub(super) stall: Option<Stall>,
}

impl State {
    /// Each position after this one that was assigned has an entry.
    pub(super) fn last_removed(&self) -> u64 {
        self.held.sessions.values().filter_map(Session::trimmed_at).fold(self.progress.forgotten, u64::max)
    }

    /// Marks the session of a message from the journal as one that `sync` answers for, and notes the file if the message is a piece.
    pub(super) fn note_published(&mut self, message: &Stored) {
        let Some((id, number)) = message.id() else { return };
        let Some(session) = self.held.sessions.get_mut(&id) else { return };
        if session.annex.receipts.answered.is_none() {
            session.annex.receipts.answered = Some(number);
            self.unwritten.sessions.insert(id);
        }
        if let Some(piece) = message.content().and_then(|content| Piece::from_bytes(&content).ok()) {
            session.note_piece(number, &piece);
            self.unwritten.sessions.insert(id);
        }
    }

    /// Checks what holds between two commits. It visits only what has changed, so it costs no more than a commit.
    pub(super) fn assert_invariants(&self) {
        if !cfg!(debug_assertions) {
            return;
        }

        let mut bytes = 0;
        for (position, entry) in &self.unwritten.entries {
            bytes += self.progress.counted_size(*position, entry);
            if let Entry::Message(message) = entry
                && let Some((id, number)) = message.id()
            {
                assert!(
                    self.held.session(&id).is_none_or(|it| !it.is_written(number)),
                    "a pending message is not confirmed"
                );
                assert!(self.unwritten.sessions.contains(&id), "a message is committed with its index");
            }
            assert!(*position <= self.runs.last(), "a pending entry has an assigned position");
        }
        assert_eq!(bytes, self.pending_bytes, "no pending entry is dropped");
        assert!(self.cached_after <= self.runs.last(), "the cache begins within the log");

        for session in self.unwritten.sessions.iter().filter_map(|id| self.held.session(id)) {
            assert!(session.numbers.within(&session.trimmed).is_empty(), "a trimmed message is not held");
            assert!(session.damaged.values().all(|it| !session.numbers.contains(*it)), "a damaged message is not held");
        }
    }
}

/// What the next commit writes.
#[derive(Debug, Default)]
pub(crate) struct Unwritten {
    pub(crate) entries: Vec<(u64, Entry)>,
    pub(super) removed: Vec<(u64, Vec<IndexKey>)>,
    pub(crate) sessions: BTreeSet<SessionId>,
    pub(super) runs: bool,
    pub(super) progress: bool,
    /// The sessions whose records have no intact copy, and are to be deleted.
    pub(super) damaged_sessions: BTreeSet<Name>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    Close,
    Delete,
}

/// For the statistics.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Health {
    pub(crate) bytes: u64,
    pub(crate) oldest: Option<Duration>,
    pub(crate) damaged: u64,
    pub(crate) is_failing: bool,
}

impl Log {
    /// Adds a message of this node. It survives the process once this has returned.
    pub(crate) fn publish(&self, message: Stored) -> Result<()> {
        self.publish_all(&[message])
    }

    /// The same for several messages. After an error, the log has none of them.
    pub(crate) fn publish_all(&self, messages: &[Stored]) -> Result<()> {
        let records: Vec<_> = messages.iter().map(|message| Entry::Message(message.clone()).to_bytes()).collect();
        let mut journal = self.append_to_journal(&records)?;
        for message in messages {
            // Under one lock, since a commit in between would empty the journal, and save a piece without its file.
            let state = &mut *self.lock();
            let now = self.now(state);
            self.add_to(state, message.clone(), Some(now));
            state.note_published(message);
        }
        journal.last = self.last();
        Ok(())
    }

    /// Returns the locked journal, which must not be emptied before the caller has queued the records for the database.
    pub(super) fn append_to_journal(&self, records: &[Vec<u8>]) -> Result<MutexGuard<'_, Journal>> {
        let mut journal = self.journal.lock().unpoisoned();
        if self.lock().ending.is_some() {
            return Err(Error::Closed("the topic"));
        }
        if journal.is_closed() {
            return Err(self.error(&self.status.borrow().failure.clone().unwrap_or_else(StoreError::suspended)));
        }
        if let Err(error) = journal.append(&self.key, records) {
            let problem = error.into();
            self.note_refused_write(&problem);
            return Err(self.error(&problem));
        }
        Ok(journal)
    }

    /// Warns once, and sets `store_failing` until the writer finds that the disk works.
    pub(super) fn note_refused_write(&self, problem: &StoreError) {
        // A suspension is no failure, and the writer reports damage that it cannot repair.
        if self.file.is_released() || *problem == StoreError::Damaged {
            return;
        }

        let is_new = self.status.send_if_modified(|status| !std::mem::replace(&mut status.has_refused_write, true));
        if is_new && !self.is_failing() {
            tracing::warn!(target: "dtt::topic", "{}", self.error(problem));
            self.work.notify_one();
        }
    }

    /// Adds a message that is as old as its timestamp says. Returns false if it is there already, or was there once.
    pub(super) fn add(&self, message: Stored) -> bool {
        self.add_to(&mut self.lock(), message, None)
    }

    /// Adds a message that was published so many milliseconds ago.
    pub(crate) fn add_aged(&self, message: Stored, age: Millis) -> bool {
        let state = &mut *self.lock();
        let now = self.now(state);
        self.add_to(state, message, Some(now - age))
    }

    /// The Unix time, by the confirmed clock if there is one.
    pub(super) fn now(&self, state: &State) -> Millis {
        self.time(state).unix_ms.unwrap_or_else(unix_ms).min(MAX_AGE) as Millis
    }

    /// The Unix time in milliseconds, if another member has confirmed the clock.
    pub(crate) fn confirmed_time(&self) -> Option<u64> {
        self.time(&self.lock()).unix_ms
    }

    /// Whether the file was locked again after a suspension, since the last call.
    pub(crate) fn take_reopened(&self) -> bool {
        std::mem::take(&mut self.lock().was_reopened)
    }

    pub(super) fn add_to(&self, state: &mut State, mut message: Stored, published: Option<Millis>) -> bool {
        let Some((session_id, number)) = message.id() else { return false };
        if state.is_replaced {
            state.held.sessions.entry(session_id).or_default().declined.insert(number);
            return false;
        }

        let next = state.held.session(&session_id).map_or(0, |session| session.next());
        message.late = number < next || state.held.later(&session_id).next().is_some();
        if !state.held.insert(&session_id, number) {
            return false;
        }

        let session = state.held.sessions.entry(session_id).or_default();
        let annex = &mut session.annex;
        // A clock that was set back must not make the earlier messages older.
        let sent_ms = message.read().map_or(0, |it| it.head.sent_ms.min(MAX_AGE));
        let stamped = annex.timeline.last().map_or(sent_ms as Millis, |last| last.max(sent_ms as Millis));
        annex.timeline.note(number + 1, published.unwrap_or(stamped));
        annex.sent_ms = annex.sent_ms.max(sent_ms);
        annex.last = annex.last.max(Some((number, hash64(&message.envelope))));
        session.unwritten.insert(number);

        let damaged = session.damaged.iter().find(|(_, damaged)| **damaged == number).map(|(position, _)| *position);
        match damaged {
            // Reusing the position keeps readers from getting it twice.
            Some(position) => {
                session.damaged.remove(&position);
                let entry = Entry::Message(Stored { late: session.was_late(number), ..message });
                if session.annex.placeholders.remove(number) {
                    let growth = state.progress.counted_size(position, &entry) - OVERHEAD as u64;
                    session.bytes += growth;
                    state.metadata.bytes += growth;
                }
                self.queue(state, position, session_id, entry);
            }
            None => {
                if message.late {
                    session.note_late(number);
                }
                self.append(state, session_id, Entry::Message(message));
            }
        }
        true
    }

    /// Appends gaps for those of these messages that are neither stored nor reported yet.
    pub(crate) fn abandon(&self, session_id: &SessionId, first: u64, end: u64) {
        self.abandon_in(&mut self.lock(), session_id, first, end);
    }

    pub(super) fn abandon_in(&self, state: &mut State, session_id: &SessionId, first: u64, end: u64) {
        if state.is_replaced {
            return;
        }
        let unreported = state.held.sessions.entry(*session_id).or_default().unreported(first, end);
        for (first, end) in unreported.iter() {
            state.held.sessions.entry(*session_id).or_default().missed.insert_range(first, end);
            self.append(state, *session_id, Entry::Gap { session_id: *session_id, first, end });
        }
    }

    fn append(&self, state: &mut State, session_id: SessionId, entry: Entry) {
        let begins_run = state.runs.last() == state.old;
        let position = state.runs.next(begins_run);
        let now = self.time(state);
        state.unwritten.runs |= begins_run;
        state.pending_messages.extend(matches!(entry, Entry::Message(_)).then_some(position));
        state.progress.retention.note(position, now, self.keep_ms);
        let size = state.progress.counted_size(position, &entry);
        state.metadata.bytes += size;
        state.held.sessions.entry(session_id).or_default().bytes += size;
        self.queue(state, position, session_id, entry);
    }

    fn queue(&self, state: &mut State, position: u64, session_id: SessionId, entry: Entry) {
        state.pending_bytes += state.progress.counted_size(position, &entry);
        // A repaired entry has an old position.
        if position > state.cache.back().map_or(state.cached_after, |(last, _)| *last) {
            state.cache_bytes += entry.size();
            state.cache.push_back((position, entry.clone()));
        }
        state.unwritten.entries.push((position, entry));
        state.unwritten.sessions.insert(session_id);
        self.work.notify_one();
    }

    fn max_pending(&self) -> u64 {
        (self.size / 4).clamp(MIN_PENDING, MAX_PENDING)
    }

    pub(crate) fn has_pending_entries(&self) -> bool {
        self.lock().pending_bytes > 0
    }

    /// Whether the pending bytes are below their limit.
    pub(crate) fn has_capacity(&self) -> bool {
        self.lock().pending_bytes < self.max_pending()
    }

    /// Waits for capacity to publish. Fails if there is none and the next commit fails.
    pub(crate) async fn wait_for_capacity(&self) -> Result<()> {
        while !self.has_capacity() || self.journal.lock().unpoisoned().len() >= self.max_pending() {
            let commits = self.status.borrow().commits;
            self.flush_after(commits).await?;
        }
        Ok(())
    }

    /// Waits until all that is in the log now is on the disk.
    pub(crate) async fn flush(&self) -> Result<()> {
        // Ignore a failure of the commit in progress: disk space may have been freed since it began.
        let attempts = self.status.borrow().attempts;
        self.flush_after(attempts).await
    }

    /// Like `flush`, but the writer also checks the files if nothing is left to write. What was written may be in a file that is gone.
    pub(crate) async fn flush_and_check_files(&self) -> Result<()> {
        let ((), flushed) = join(self.next_step(), self.flush()).await;
        match &self.status.borrow().failure {
            Some(failure) if failure.is_final() => Err(self.error(failure)),
            _ => flushed,
        }
    }

    /// Like `flush`, but ignores failures of the first `commits` commits.
    async fn flush_after(&self, commits: u64) -> Result<()> {
        self.work.notify_one();
        self.written_after(commits).await
    }

    /// Like `flush`, but asks for no further commit if the one in progress has all values.
    pub(crate) async fn flush_values(&self) -> Result<()> {
        if !self.lock().values.unwritten.is_empty() {
            return self.flush().await;
        }
        let commits = self.status.borrow().commits;
        self.written_after(commits).await
    }

    async fn written_after(&self, commits: u64) -> Result<()> {
        let last = self.last();
        let mut status = self.status();
        let last_value = self.lock().values.serial;
        let is_written = |it: &Status| it.on_disk >= last && it.values_on_disk >= last_value;
        let is_over = |it: &Status| {
            let has_failed_since = it.commits > commits && it.failure.is_some();
            is_written(it) || it.is_closed || has_failed_since
        };
        let status = status.wait_for(is_over).await.map_err(|_| Error::Closed("the topic"))?;
        match &status.failure {
            Some(failure) if failure.is_final() => Err(self.error(failure)),
            _ if is_written(&status) => Ok(()),
            Some(failure) => Err(self.error(failure)),
            None => Err(Error::Closed("the topic")),
        }
    }

    /// As the program has named it.
    pub(crate) fn path(&self) -> &Path {
        self.file.path()
    }

    /// Whether it holds a message or a value, or has trimmed a message.
    pub(crate) fn has_messages(&self) -> bool {
        self.index(|held| held.sessions.values().any(|session| session.stored_end() > 0))
            || !self.lock().values.is_empty()
    }

    /// Reads the index under the lock.
    pub(crate) fn index<T>(&self, inspect: impl FnOnce(&Held) -> T) -> T {
        inspect(&self.lock().held)
    }

    /// The log wants nothing that was sent before this unix time.
    pub(crate) fn since_ms(&self) -> u64 {
        Some(self.lock().metadata.horizon).filter(|horizon| *horizon > 0).map_or(0, |horizon| horizon.saturating_add(1))
    }

    /// Charges a peer for these bytes. Returns false if it is over its rate limit.
    pub(crate) fn may_send(&self, peer: &PeerId, bytes: usize) -> bool {
        self.budget.lock().unpoisoned().may_get(self.clock.now().mono, *peer, bytes)
    }

    pub(crate) fn credit(&self, total: u64) {
        self.budget.lock().unpoisoned().credit(total);
    }

    pub(crate) fn error(&self, problem: &StoreError) -> Error {
        Error::System(format!("the log {} cannot be written: {problem}", self.file.path().display()))
    }

    pub(crate) fn status(&self) -> watch::Receiver<Status> {
        self.status.subscribe()
    }

    /// The last position that was assigned.
    pub(crate) fn last(&self) -> u64 {
        self.lock().runs.last()
    }

    /// The last session of this author. Its next one has to be later, whatever the clock says. A session that has only gaps does not
    /// count, since it rests on a peer's claim, which could name the highest number.
    pub(crate) fn last_session(&self, author: &[u8; 32]) -> Option<u64> {
        let at = |session, signed| SessionId { author: *author, session, signed };
        self.lock()
            .held
            .sessions
            .range(at(0, false)..=at(u64::MAX, true))
            .rfind(|(_, session)| session.stored_end() > 0)
            .map(|(session_id, _)| session_id.session)
    }

    /// The wall clock, as a number for [`Log::confirm_clock`].
    pub(crate) fn read_clock(&self) -> u64 {
        unix_ms().saturating_sub(self.running_ms())
    }

    /// Another member has accepted a stream that was opened after this reading. Nothing is confirmed if the clock has jumped since.
    pub(crate) fn confirm_clock(&self, reading: u64) {
        if reading.abs_diff(self.read_clock()) < 1000 {
            let mut state = self.lock();
            // Members accept a clock that is minutes ahead. While the process runs, such a step is no time that has passed.
            let step_ms = state.confirmed_ms.map_or(0, |earlier| reading.saturating_sub(earlier));
            state.progress.retention.postpone(step_ms);
            state.progress.retention.confirm(reading + self.running_ms());
            if state.confirmed_ms.replace(reading).is_none() {
                self.redate_resume_point(&mut state);
                self.work.notify_one();
            }
        }
    }

    pub(super) fn running_ms(&self) -> u64 {
        self.clock.now().mono.as_millis() as u64
    }

    pub(super) fn time(&self, state: &State) -> Time {
        let running_ms = self.running_ms();
        let open_ms = state.progress.open_ms + running_ms.saturating_sub(state.loaded_ms);
        Time { open_ms, unix_ms: state.confirmed_ms.map(|it| it + running_ms) }
    }

    pub(crate) fn health(&self) -> Health {
        let is_failing = self.is_failing() || self.status.borrow().has_refused_write;
        let state = self.lock();
        let oldest = state.progress.retention.oldest_ms(self.time(&state)).map(Duration::from_millis);
        Health { bytes: state.metadata.bytes, oldest, damaged: state.damaged + state.values.damaged, is_failing }
    }

    pub(crate) fn is_failing(&self) -> bool {
        self.status.borrow().failure.is_some()
    }

    pub(crate) fn name_of(&self, session_id: &SessionId) -> Name {
        self.key.name_of(&session_id.author, session_id.session, session_id.signed)
    }

    pub(super) fn name_of_payload(&self, root: &[u8; 32]) -> Name {
        self.key.name_of(root, 0, false)
    }

    /// The index keys of an entry.
    pub(super) fn index_keys_of(&self, entry: &Entry) -> Vec<IndexKey> {
        let Entry::Message(message) = entry else { return Vec::new() };
        let payload = message.detached().map(|payload| (self.name_of_payload(&payload.root), 0));
        message
            .id()
            .map(|(session_id, number)| (self.name_of(&session_id), number))
            .into_iter()
            .chain(payload)
            .collect()
    }

    pub(crate) fn seal(&self, associated_data: &[u8], value: &impl Serialize) -> Vec<u8> {
        self.key.seal(associated_data, &postcard::to_vec(value).unwrap_or_default())
    }

    /// `None` if it is damaged, or of format 1.
    pub(super) fn open_value<T: DeserializeOwned>(&self, associated_data: &[u8], sealed: &[u8]) -> Option<T> {
        postcard::from_bytes(&self.key.open(associated_data, sealed)?).ok()
    }

    /// `None` if it is damaged.
    pub(super) fn decrypt_entry(&self, position: u64, sealed: &[u8]) -> Option<Entry> {
        Entry::from_bytes(self.key.open(&position.to_be_bytes(), sealed)?)
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unpoisoned()
    }
}
