//! Removes entries when a log is full, or when they are older than `log.keep`.
//!
//! Both limits take the entries in the order of their arrival. A keeper confirms a message when it stores that message, so an old backlog
//! has to last as long as any other message. No time of publication enters.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
};

use super::{
    reading::LogReader,
    retention::EXPIRY_BUCKETS,
    sparing::{OnlyCopies, Stall},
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
/// However much of a log is spared, the latest arrivals from other nodes keep one part in this many. Otherwise a keeper whose own messages
/// fill its log would delete each message that it has just confirmed.
const LATEST_SHARE: u64 = 4;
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
    /// Bytes still to free.
    excess: u64,
}

impl Selection {
    fn add(&mut self, removal: Removal, keys: Vec<IndexKey>) {
        self.excess = self.excess.saturating_sub(removal.size);
        self.entries.insert(removal.position, (removal, keys));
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
    only_copies: OnlyCopies,
    /// Whether the pass has left one of those in place.
    has_spared: bool,
    /// The bytes of the entries on disk that the pass has not visited.
    unvisited: u64,
    chosen: Selection,
    first_kept: Option<u64>,
    /// The highest position that was visited, or removed earlier.
    reached: u64,
}

/// What a pass does with an entry.
enum Verdict {
    Remove,
    Keep,
    /// The pass keeps the entry, and all later ones.
    Stop,
}

impl<'a> Scan<'a> {
    /// Returns `None` if no pass is due.
    fn plan(reader: &'a LogReader) -> Option<Self> {
        let log = &*reader.log;
        let on_disk = log.status.borrow().on_disk;

        let state = &mut *log.lock();
        let expired = state.progress.retention.expired(log.time(state), log.keep_ms).unwrap_or(0);
        let stored = state.metadata.bytes.saturating_sub(state.pending_bytes);
        let headroom = log.size / HEADROOM;
        let stall = state.stall_at(log.running_ms());
        if expired <= stall.expired && stored <= log.size.max(stall.stored + headroom) {
            return None;
        }

        let excess = if stored > log.size { stored - log.size + headroom } else { 0 };
        let only_copies = OnlyCopies::of(&state.held);
        let spares_from_all = (expired == 0 || log.spares_by_age()) && (excess == 0 || log.spares_by_size());
        if spares_from_all && only_copies.are_all_of(&state.held) {
            note_stall(log, state, expired, excess);
            return None;
        }

        Some(Self {
            reader,
            on_disk,
            expired,
            quiet: quiet_authors(state, log.size / QUIET_SHARE),
            only_copies,
            has_spared: false,
            unvisited: stored,
            chosen: Selection { excess, ..Selection::default() },
            first_kept: None,
            reached: state.last_removed(),
        })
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

        let is_within_limits = position > self.expired && self.chosen.excess == 0;
        if is_within_limits || self.chosen.entries.len() == MAX_REMOVED {
            self.first_kept.get_or_insert(position);
            return Ok(ControlFlow::Break(()));
        }

        let log = &self.reader.log;
        let entry = log.decrypt_entry(position, sealed);
        let is_only_copy = matches!(&entry, Some(Entry::Message(message)) if self.only_copies.contains(message));
        let has_come_back = entry.as_ref().is_some_and(|entry| self.was_trimmed(entry));
        let (removal, keys) = match entry {
            Some(entry) => (removal(log, position, &entry), log.index_keys_of(&entry)),
            None => self.removal_of_damaged(snapshot, position, sealed)?,
        };

        // A stale page brings trimmed entries back. Subtracting their sizes a second time would let the log exceed its limit for good.
        if has_come_back {
            self.chosen.add(Removal { size: 0, ..removal }, keys);
            return Ok(ControlFlow::Continue(()));
        }

        let verdict = self.judge(&removal, is_only_copy);
        self.unvisited = self.unvisited.saturating_sub(removal.size);
        if let Verdict::Remove = verdict {
            self.chosen.add(removal, keys);
            return Ok(ControlFlow::Continue(()));
        }

        self.has_spared |= is_only_copy;
        self.first_kept.get_or_insert(position);
        Ok(if let Verdict::Stop = verdict { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    }

    fn judge(&self, entry: &Removal, is_only_copy: bool) -> Verdict {
        let log = &self.reader.log;
        let is_spared_by_age = is_only_copy && log.spares_by_age();
        if entry.position <= self.expired && !is_spared_by_age {
            return Verdict::Remove;
        }

        let session_id = entry.numbers.map(|(session_id, ..)| session_id);
        let is_spared_by_size = is_only_copy && log.spares_by_size();
        let is_quiet = session_id.is_some_and(|id| self.quiet.contains(&id.author));
        if self.chosen.excess == 0 || is_spared_by_size || is_quiet {
            return Verdict::Keep;
        }

        // The size of a session's only copies is exact once its other messages are gone, so those get no share.
        let is_beside_only_copies = session_id.is_some_and(|id| self.only_copies.has_session(&id));
        let is_among_latest = self.has_spared && self.unvisited <= log.size / LATEST_SHARE;
        if is_among_latest && !is_beside_only_copies { Verdict::Stop } else { Verdict::Remove }
    }

    fn was_trimmed(&self, entry: &Entry) -> bool {
        let Entry::Message(message) = entry else { return false };
        let Some((id, number)) = message.id() else { return false };
        self.reader.log.index(|held| held.session(&id).is_some_and(|session| session.trimmed.contains(number)))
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
        let Self { reader, on_disk, expired, has_spared, mut chosen, first_kept, .. } = self;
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

        let has_removed = !chosen.entries.is_empty();
        let is_unfinished = chosen.entries.len() == MAX_REMOVED;
        remove_all(log, state, chosen.entries, expired);

        state.stall = None;
        if is_unfinished {
            log.work.notify_one();
        } else if has_spared {
            note_stall(log, state, expired, chosen.excess);
        }
        has_removed
    }
}

/// A pass has ended with spared messages in its way, and has failed to free `excess` bytes.
fn note_stall(log: &Log, state: &mut State, expired: u64, excess: u64) {
    let stored = if excess > 0 { state.metadata.bytes.saturating_sub(state.pending_bytes) } else { 0 };
    let pause_ms = (log.keep_ms / EXPIRY_BUCKETS).min(timers::MAX_IDLE.as_millis() as u64);
    state.stall = Some(Stall { expired, stored, until_ms: log.running_ms() + pause_ms });
}

/// The entries up to the position `expired` were chosen for their age.
fn remove_all(log: &Log, state: &mut State, entries: BTreeMap<u64, (Removal, Vec<IndexKey>)>, expired: u64) {
    let Some(last) = entries.keys().next_back().copied() else { return };
    state.evict(|state| state.cached_after < last);

    let mut displaced = BTreeMap::<SessionId, u64>::new();
    for (position, (removal, keys)) in entries {
        if let Some((session_id, number, _, true)) = removal.numbers.filter(|_| position > expired) {
            let highest = displaced.entry(session_id).or_default();
            *highest = number.max(*highest);
        }
        remove(state, removal);
        state.unwritten.removed.push((position, keys));
    }

    for (session_id, highest) in displaced {
        state.held.sessions.entry(session_id).or_default().trim_missed(highest);
    }
    forget_empty_sessions(log, state);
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

fn removal(log: &Log, position: u64, entry: &Entry) -> Removal {
    let numbers = match entry {
        Entry::Message(message) => message.id().map(|(session_id, number)| (session_id, number, number + 1, true)),
        Entry::Gap { session_id, first, end } => Some((*session_id, *first, *end, false)),
    };
    Removal { position, size: log.lock().progress.counted_size(position, entry), numbers }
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
