//! Removes entries when a log is full, or when they are older than `log.keep`.
//!
//! Entries expire in the order of arrival. A full log drops messages in the order of publication, so backfill evicts nothing newer.
//! Publish times decide only which messages go, never how many.

use std::collections::{BTreeMap, BTreeSet};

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

/// Takes entries out of the index, for the next commit. Returns whether there were any. Blocks.
pub(super) fn trim(reader: &LogReader) -> Result<bool, StoreError> {
    let log = &*reader.log;
    let on_disk = log.status.borrow().on_disk;
    let (expired, excess, quiet, mut oldest) = {
        let state = log.lock();
        let expired = state.progress.retention.expired(log.time(&state), log.keep_ms);
        let stored = state.metadata.bytes.saturating_sub(state.pending_bytes);
        if expired.is_none() && stored <= log.size {
            return Ok(false);
        }
        let excess = if stored > log.size { stored - log.size + log.size / HEADROOM } else { 0 };
        let quiet = quiet_authors(&state, log.size / QUIET_SHARE);
        let oldest = if excess > 0 { OldestFirst::new(log, &state, &quiet) } else { OldestFirst::default() };
        (expired.unwrap_or(0), excess, quiet, oldest)
    };
    let mut chosen = Selection { excess, headroom: log.size / HEADROOM, ..Selection::default() };
    let mut first = None;
    let mut reached = log.lock().last_removed();
    // An entry that this scan does not see would never be trimmed.
    let lacks_entry = |after, last| after < last && log.lock().runs.between(after, last).next().is_some();
    reader.in_snapshot_once(OnMismatch::Rebuild, |snapshot| {
        // Returns whether the scan goes on.
        let mut visit = |position: u64, sealed: &[u8]| {
            if lacks_entry(reached, position.saturating_sub(1)) {
                return Err(StoreError::Damaged);
            }
            reached = reached.max(position);
            if chosen.entries.contains_key(&position) {
                return Ok(true);
            }
            if position > expired && chosen.excess == 0 || chosen.entries.len() == MAX_REMOVED {
                first.get_or_insert(position);
                return Ok(false);
            }
            let entry = log.decrypt_entry(position, sealed);
            let is_message = matches!(entry, Some(Entry::Message(_)));
            let (removal, entry_keys) = match entry {
                Some(entry) => (removal(position, &entry), log.index_keys_of(&entry)),
                None => {
                    let id = reader.identify(snapshot, position)?;
                    let numbers = id.map(|(session_id, number)| (session_id, number, number + 1, true));
                    let keys = Vec::from_iter(id.map(|(session_id, number)| (log.name_of(&session_id), number)));
                    let size = (sealed.len().saturating_sub(SEAL_OVERHEAD) + OVERHEAD) as u64;
                    (Removal { position, size, numbers }, keys)
                }
            };
            if position > expired && removal.numbers.is_some_and(|(session_id, ..)| quiet.contains(&session_id.author))
            {
                first.get_or_insert(position);
                return Ok(true);
            }
            // Gaps and damaged entries have no publish time. They go when this scan reaches them.
            if position > expired && is_message {
                chosen.add_oldest(reader, snapshot, &mut oldest, position)?;
                if chosen.entries.contains_key(&position) {
                    return Ok(true);
                }
                if chosen.is_complete() {
                    first.get_or_insert(position);
                    return Ok(false);
                }
            }
            chosen.add(removal, entry_keys);
            Ok(true)
        };
        let mut goes_on = Ok(true);
        snapshot.read(0..=on_disk, |position, sealed| {
            goes_on = visit(position, sealed);
            goes_on == Ok(true)
        })?;
        let mut is_intact = !(goes_on? && lacks_entry(reached, on_disk));
        for position in chosen.entries.keys() {
            is_intact &= snapshot.finds(*position)?;
        }
        if is_intact { Ok(()) } else { Err(StoreError::Damaged) }
    })?;
    let state = &mut *log.lock();
    state.first = first.unwrap_or(on_disk + 1);
    // The next commit would bring back a damaged entry that was fetched again meanwhile.
    for (position, _) in &state.unwritten.entries {
        if chosen.entries.remove(position).is_some() {
            state.first = state.first.min(*position);
        }
    }
    state.progress.retention.forget_before(state.first);
    let Some(last) = chosen.entries.keys().next_back().copied() else { return Ok(false) };
    state.evict(|state| state.cached_after < last);
    if chosen.entries.len() == MAX_REMOVED {
        log.work.notify_one();
    }
    for (position, (removal, keys)) in chosen.entries {
        remove(state, removal);
        state.unwritten.removed.push((position, keys));
    }
    for (id, session) in state.held.sessions.iter_mut().filter(|(id, _)| !quiet.contains(&id.author)) {
        if oldest.reached.is_some_and(|time| session.trim_missed(time)) {
            state.unwritten.sessions.insert(*id);
        }
    }
    forget_empty_sessions(log, state);
    Ok(true)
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
    state
        .held
        .sessions
        .iter()
        .for_each(|(session_id, session)| *bytes.entry(session_id.author).or_default() += session.bytes);
    let mut authors: Vec<(u64, PeerId)> = bytes.into_iter().map(|(author, bytes)| (bytes, author)).collect();
    authors.sort_unstable();
    let fits = |(bytes, _): &(u64, PeerId)| share.checked_sub(*bytes).map(|rest| share = rest).is_some();
    authors.into_iter().take_while(fits).map(|(_, author)| author).collect()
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
