//! Removes entries when a log is full, or when they are older than `log.keep`.
//!
//! Entries expire in the order of arrival. A full log drops messages in the order of publication, so backfill evicts nothing newer.
//! Publish times decide only which messages go, never how many.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
};

use super::{
    oldest_first::OldestFirst,
    reading::LogReader,
    topic_log::{Log, State},
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        probe,
        timeline::Millis,
    },
    store::{
        files::{
            error::StoreError,
            schema::IndexKey,
            snapshot::{OnMismatch, Snapshot},
        },
        memory::entry::{Entry, OVERHEAD, SEAL_OVERHEAD},
        timers,
    },
};

/// A full log frees one part in this many at once.
const HEADROOM: u64 = 20;
/// The smallest authors are exempt from trimming by size, while together they use at most one part in this many.
const QUIET_SHARE: u64 = 4;
/// Sessions without entries whose low-water marks are kept. Recent ones stay up to twice this number.
pub(super) const MAX_EMPTY_SESSIONS: usize = if cfg!(test) { 64 } else { 1 << 16 };
/// The most entries removed per commit.
const MAX_REMOVED: usize = 1 << 16;

/// An entry to remove.
struct Removal {
    position: u64,
    size: u64,
    /// Its session, its range of numbers, and whether it is a message rather than a gap.
    numbers: Option<(SessionId, u64, u64, bool)>,
}

/// The entries chosen so far, by position.
#[derive(Default)]
struct Selection {
    entries: BTreeMap<u64, (Removal, Vec<IndexKey>)>,
    /// Bytes still to free. The last `headroom` of them are optional.
    excess: u64,
    headroom: u64,
    /// The highest position of chosen backfill.
    backfill: u64,
}

impl Selection {
    fn add(&mut self, removal: Removal, keys: Vec<IndexKey>) {
        self.excess = self.excess.saturating_sub(removal.size);
        self.entries.insert(removal.position, (removal, keys));
    }

    fn is_complete(&self) -> bool {
        self.excess == 0 || self.entries.len() == MAX_REMOVED
    }

    /// Chooses the oldest messages, until the one at `until` is among them or they are enough.
    fn add_oldest(
        &mut self,
        reader: &LogReader,
        snapshot: &Snapshot,
        oldest: &mut OldestFirst,
        until: u64,
    ) -> Result<(), StoreError> {
        while !self.is_complete()
            && !self.entries.contains_key(&until)
            && let Some((position, message)) = oldest.next(reader, snapshot)?
        {
            if self.entries.contains_key(&position) {
                continue;
            }

            // Backfill must not cost newer messages for the sake of headroom either.
            if self.excess <= self.headroom && position < self.backfill {
                self.excess = 0;
                break;
            }
            if message.late || message.replayed {
                self.backfill = self.backfill.max(position);
            }

            let entry = Entry::Message(message);
            self.add(removal(position, &entry), reader.log.index_keys_of(&entry));
        }
        Ok(())
    }
}

/// One pass over the entries on disk, in the order of arrival, which chooses those to remove.
struct Scan<'a> {
    reader: &'a LogReader,
    on_disk: u64,
    /// The position up to which entries are too old.
    expired: u64,
    /// The authors that are exempt from trimming by size.
    quiet: BTreeSet<PeerId>,
    oldest: OldestFirst,
    chosen: Selection,
    first_kept: Option<u64>,
    /// The highest position that was visited, or removed earlier.
    reached: u64,
}

impl<'a> Scan<'a> {
    /// Returns `None` if nothing has expired and the log is within its size.
    fn plan(reader: &'a LogReader) -> Option<Self> {
        let log = &*reader.log;
        let on_disk = log.status.borrow().on_disk;

        let state = log.lock();
        let expired = state.progress.retention.expired(log.time(&state), log.keep_ms);
        let stored = state.metadata.bytes.saturating_sub(state.pending_bytes);
        if expired.is_none() && stored <= log.size {
            return None;
        }

        let headroom = log.size / HEADROOM;
        let excess = if stored > log.size { stored - log.size + headroom } else { 0 };
        let quiet = quiet_authors(&state, log.size / QUIET_SHARE);
        let oldest = if excess > 0 { OldestFirst::new(log, &state, &quiet) } else { OldestFirst::default() };
        drop(state);

        let chosen = Selection { excess, headroom, ..Selection::default() };
        let reached = log.lock().last_removed();
        Some(Self { reader, on_disk, expired: expired.unwrap_or(0), quiet, oldest, chosen, first_kept: None, reached })
    }

    /// Visits entries until enough are chosen, and verifies that each of those can be found by its key.
    fn choose(&mut self, snapshot: &Snapshot) -> Result<(), StoreError> {
        let mut flow = Ok(ControlFlow::Continue(()));
        snapshot.read(0..=self.on_disk, |position, sealed| {
            flow = self.visit(snapshot, position, sealed);
            flow == Ok(ControlFlow::Continue(()))
        })?;

        let is_truncated = flow?.is_continue() && self.lacks_entry_up_to(self.on_disk);
        let mut is_intact = !is_truncated;
        for position in self.chosen.entries.keys() {
            is_intact &= snapshot.finds(*position)?;
        }
        if is_intact { Ok(()) } else { Err(StoreError::Damaged) }
    }

    fn visit(&mut self, snapshot: &Snapshot, position: u64, sealed: &[u8]) -> Result<ControlFlow<()>, StoreError> {
        if self.lacks_entry_up_to(position.saturating_sub(1)) {
            return Err(StoreError::Damaged);
        }
        self.reached = self.reached.max(position);

        if self.chosen.entries.contains_key(&position) {
            return Ok(ControlFlow::Continue(()));
        }
        let is_expired = position <= self.expired;
        let is_within_limits = !is_expired && self.chosen.excess == 0;
        if is_within_limits || self.chosen.entries.len() == MAX_REMOVED {
            self.first_kept.get_or_insert(position);
            return Ok(ControlFlow::Break(()));
        }

        let log = &self.reader.log;
        let entry = log.decrypt_entry(position, sealed);
        let is_message = matches!(entry, Some(Entry::Message(_)));
        let (removal, keys) = match entry {
            Some(entry) => (removal(position, &entry), log.index_keys_of(&entry)),
            None => self.removal_of_damaged(snapshot, position, sealed)?,
        };
        if !is_expired && removal.numbers.is_some_and(|(session_id, ..)| self.quiet.contains(&session_id.author)) {
            self.first_kept.get_or_insert(position);
            return Ok(ControlFlow::Continue(()));
        }

        // Gaps and damaged entries have no publish time. They go when this scan reaches them.
        if !is_expired && is_message {
            self.chosen.add_oldest(self.reader, snapshot, &mut self.oldest, position)?;
            if self.chosen.entries.contains_key(&position) {
                return Ok(ControlFlow::Continue(()));
            }
            if self.chosen.is_complete() {
                self.first_kept.get_or_insert(position);
                return Ok(ControlFlow::Break(()));
            }
        }

        self.chosen.add(removal, keys);
        Ok(ControlFlow::Continue(()))
    }

    /// An entry that this scan does not see would never be trimmed.
    fn lacks_entry_up_to(&self, last: u64) -> bool {
        self.reached < last && self.reader.log.lock().runs.between(self.reached, last).next().is_some()
    }

    fn removal_of_damaged(
        &self,
        snapshot: &Snapshot,
        position: u64,
        sealed: &[u8],
    ) -> Result<(Removal, Vec<IndexKey>), StoreError> {
        let id = self.reader.identify(snapshot, position)?;
        let numbers = id.map(|(session_id, number)| (session_id, number, number + 1, true));
        let keys = Vec::from_iter(id.map(|(session_id, number)| (self.reader.log.name_of(&session_id), number)));
        let size = (sealed.len().saturating_sub(SEAL_OVERHEAD) + OVERHEAD) as u64;
        Ok((Removal { position, size, numbers }, keys))
    }

    /// Takes the chosen entries out of the index. Returns whether there were any.
    fn remove_chosen(self) -> bool {
        let Self { reader, on_disk, expired, quiet, oldest, mut chosen, first_kept, .. } = self;
        let log = &*reader.log;
        let state = &mut *log.lock();

        state.first = first_kept.unwrap_or(on_disk + 1);
        // The next commit would bring back a damaged entry that was fetched again meanwhile.
        for (position, _) in &state.unwritten.entries {
            if chosen.entries.remove(position).is_some() {
                state.first = state.first.min(*position);
            }
        }
        count_trimmed_at_start(log, state, &chosen, expired);
        state.progress.retention.forget_before(state.first);

        let Some(last) = chosen.entries.keys().next_back().copied() else { return false };
        state.evict(|state| state.cached_after < last);
        if chosen.entries.len() == MAX_REMOVED {
            log.work.notify_one();
        }
        for (position, (removal, keys)) in chosen.entries {
            remove(state, removal);
            state.unwritten.removed.push((position, keys));
        }

        for (id, session) in state.held.sessions.iter_mut().filter(|(id, _)| !quiet.contains(&id.author)) {
            if let Some(time) = oldest.reached
                && session.trim_missed(time)
            {
                state.unwritten.sessions.insert(*id);
            }
        }
        forget_empty_sessions(log, state);
        true
    }
}

/// Takes entries out of the index, for the next commit. Returns whether there were any. Blocks.
pub(super) fn trim(reader: &LogReader) -> Result<bool, StoreError> {
    let Some(mut scan) = Scan::plan(reader) else { return Ok(false) };
    reader.in_snapshot_once(OnMismatch::Rebuild, |snapshot| scan.choose(snapshot))?;
    Ok(scan.remove_chosen())
}

/// Counts the chosen messages that were beyond a limit when the log was opened. They may be trimmed much later, since downtime counts
/// only once a member has confirmed the clock. Entries up to the position `expired` were chosen for their age.
fn count_trimmed_at_start(log: &Log, state: &mut State, chosen: &Selection, expired: u64) {
    let since_start_ms = log.running_ms().saturating_sub(timers::START_PERIOD.as_millis() as u64);
    let least_age_ms = log.keep_ms.saturating_add(since_start_ms);
    let expired_at_start = state.progress.retention.expired(log.time(state), least_age_ms).unwrap_or(0);

    let counts = &mut state.progress.retention.trimmed_at_start;
    for (position, (removal, _)) in chosen.entries.range(..=state.old) {
        let is_message = matches!(removal.numbers, Some((.., true)));
        if *position <= expired {
            counts.by_age += u64::from(is_message && *position <= expired_at_start);
        } else {
            counts.by_size += u64::from(is_message && state.is_oversized);
        }
    }
}

fn removal(position: u64, entry: &Entry) -> Removal {
    let numbers = match entry {
        Entry::Message(message) => message.id().map(|(session_id, number)| (session_id, number, number + 1, true)),
        Entry::Gap { session_id, first, end } => Some((*session_id, *first, *end, false)),
    };
    Removal { position, size: entry.size() as u64, numbers }
}

fn remove(state: &mut State, Removal { position, size, numbers }: Removal) {
    state.metadata.bytes = state.metadata.bytes.saturating_sub(size);
    let Some((session_id, first, end, is_message)) = numbers else {
        state.progress.forgotten = state.progress.forgotten.max(position);
        return;
    };
    let session = state.held.sessions.entry(session_id).or_default();
    session.bytes = session.bytes.saturating_sub(size);
    if is_message {
        session.trim(first, end, position)
    } else {
        session.add_tombstone(first, end, position)
    }
    state.unwritten.sessions.insert(session_id);
}

fn quiet_authors(state: &State, mut share: u64) -> BTreeSet<PeerId> {
    let mut bytes = BTreeMap::<PeerId, u64>::new();
    for (session_id, session) in &state.held.sessions {
        *bytes.entry(session_id.author).or_default() += session.bytes;
    }
    let mut authors: Vec<(u64, PeerId)> = bytes.into_iter().map(|(author, bytes)| (bytes, author)).collect();
    authors.sort_unstable();

    let mut quiet = BTreeSet::new();
    for (bytes, author) in authors {
        if bytes > share {
            break;
        }
        share -= bytes;
        quiet.insert(author);
    }
    quiet
}

fn forget_empty_sessions(log: &Log, state: &mut State) {
    let empty = state.held.empty_sessions();
    let now = log.now(state);
    let is_clock_confirmed = state.confirmed_ms.is_some();
    let old_before = now - timers::MIN_FORGOTTEN_AGE.as_millis() as Millis;
    let old = empty.partition_point(|(time, _)| is_clock_confirmed && *time < old_before);
    let excess = empty.len().saturating_sub(probe::limit("empty_sessions", MAX_EMPTY_SESSIONS));
    let count = excess.min(old).max(empty.len().saturating_sub(2 * MAX_EMPTY_SESSIONS));
    for (time, session_id) in empty.into_iter().take(count) {
        probe::reached("session_forgotten");
        let session = state.held.forget((time, session_id), &mut state.progress.coverage, now);
        state.progress.forgotten = state.progress.forgotten.max(session.and_then(|it| it.trimmed_at()).unwrap_or(0));
        state.unwritten.sessions.insert(session_id);
    }
}
