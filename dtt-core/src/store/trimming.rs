//! Removes entries when a log is full, or when they are older than `log.keep`.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    entry::{Entry, OVERHEAD, SEAL_OVERHEAD},
    tables::StoreError,
    topic_log::{Log, State},
};
use crate::base::ids::{PeerId, SessionId};

/// A full log frees one part in this many at once.
const HEADROOM: u64 = 20;
/// The smallest authors are exempt from trimming by size, while together they use at most one part in this many.
const QUIET_SHARE: u64 = 4;
/// Sessions without entries whose low-water marks are kept.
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

impl Log {
    /// Takes entries out of the index, for the next commit. Returns whether there were any. Blocks.
    pub(crate) fn trim(&self) -> Result<bool, StoreError> {
        let on_disk = self.status.borrow().on_disk;
        let (expired, mut excess, quiet) = {
            let state = self.lock();
            let expired = state.progress.retention.expired(self.time(&state), self.keep_ms);
            let stored = state.metadata.bytes.saturating_sub(state.pending_bytes);
            if expired.is_none() && stored <= self.size {
                return Ok(false);
            }
            let excess = if stored > self.size { stored - self.size + self.size / HEADROOM } else { 0 };
            (expired.unwrap_or(0), excess, quiet_authors(&state, self.size / QUIET_SHARE))
        };
        let (mut removals, mut index_keys, mut first) = (Vec::new(), Vec::new(), None);
        self.file.with(|tables| {
            let snapshot = tables.snapshot(&self.file.topic)?;
            snapshot.read(0..=on_disk, |position, sealed| {
                if position > expired && excess == 0 || removals.len() == MAX_REMOVED {
                    first.get_or_insert(position);
                    return false;
                }
                let (removal, entry_keys) = match self.decrypt_entry(position, sealed) {
                    Some(entry) => (removal(position, &entry), self.index_keys_of(&entry)),
                    None => {
                        let numbers =
                            self.identify(&snapshot, position).map(|(session_id, it)| (session_id, it, it + 1, true));
                        let size = (sealed.len().saturating_sub(SEAL_OVERHEAD) + OVERHEAD) as u64;
                        (Removal { position, size, numbers }, snapshot.index_keys_of(position).unwrap_or_default())
                    }
                };
                if position > expired
                    && removal.numbers.is_some_and(|(session_id, ..)| quiet.contains(&session_id.author))
                {
                    first.get_or_insert(position);
                    return true;
                }
                excess = excess.saturating_sub(removal.size);
                removals.push(removal);
                index_keys.push((position, entry_keys));
                true
            })
        })?;
        let state = &mut *self.lock();
        state.first = first.unwrap_or(on_disk + 1);
        state.progress.retention.forget_before(state.first);
        let Some(last) = removals.last().map(|removal| removal.position) else { return Ok(false) };
        state.evict(|state| state.cached_after < last);
        if removals.len() == MAX_REMOVED {
            self.work.notify_one();
        }
        removals.into_iter().for_each(|removal| remove(state, removal));
        state.unwritten.removed.extend(index_keys);
        forget_empty_sessions(state);
        Ok(true)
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

fn forget_empty_sessions(state: &mut State) {
    let sessions = state.held.sessions.iter();
    let mut empty: Vec<(u64, SessionId)> =
        sessions.filter_map(|(session_id, it)| Some((it.emptied_at()?, *session_id))).collect();
    empty.sort_unstable();
    empty.truncate(empty.len().saturating_sub(MAX_EMPTY_SESSIONS));
    for (position, session_id) in empty {
        state.progress.forgotten = state.progress.forgotten.max(position);
        state.held.sessions.remove(&session_id);
        state.unwritten.sessions.insert(session_id);
    }
}
