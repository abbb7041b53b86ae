//! The index of a log: for each session, what is held, what was reported missing, and what was trimmed.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Ranges, SentFile};
use crate::base::{ids::SessionId, timeline::Timeline, trailing};

/// Tombstones of one session. Beyond that, the oldest are merged.
const MAX_TOMBSTONES: usize = 32;
/// Ranges of late messages in one session. Only a log without `delivery.in_order` has more.
#[cfg(feature = "net")]
const MAX_LATE_RANGES: usize = 32;

/// Which messages a member has in its log.
#[derive(Debug, Clone, Default)]
pub struct Held {
    pub(crate) sessions: BTreeMap<SessionId, Session>,
    /// The file is damaged, and cannot be rebuilt now. Any of these messages may be lost, so none is confirmed.
    #[cfg_attr(not(feature = "net"), allow(dead_code))]
    pub(crate) is_unrepaired: bool,
}

/// The index of one session.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// The stored messages.
    pub numbers: Ranges,
    /// Messages that were reported to the application as gaps.
    pub missed: Ranges,
    /// Trimmed messages: the low-water mark. They are never stored again.
    pub(crate) trimmed: Ranges,
    /// The positions of trimmed entries, for readers that had not reached them.
    tombstones: Vec<Tombstone>,
    /// The numbers of damaged entries, by their positions. They are fetched again.
    pub(crate) damaged: BTreeMap<u64, u64>,
    /// Bytes of its entries.
    pub(crate) bytes: u64,
    /// Messages that are too large for this process. Nobody has to send them again.
    #[serde(skip)]
    pub(crate) declined: Ranges,
    /// Those of `numbers` that wait for the disk.
    #[serde(skip)]
    pub(crate) unwritten: Ranges,
    #[serde(skip)]
    pub(crate) annex: Annex,
}

/// What replication needs of a session after a restart. It follows the session's record, where earlier releases ignore it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Annex {
    /// In Unix time by this node's clock.
    pub(crate) timeline: Timeline,
    /// The highest stored number, and a hash of that envelope.
    pub(crate) last: Option<(u64, u64)>,
    pub(crate) receipts: Receipts,
    /// Set once tombstones were merged: no entry that the first tombstone covers was before this position.
    #[serde(deserialize_with = "trailing::or_default")]
    merged_from: Option<u64>,
    /// The latest timestamp of a stored message, by the author's clock.
    #[serde(deserialize_with = "trailing::or_default")]
    pub(crate) sent_ms: u64,
    /// The damaged messages that have only a placeholder. Their sizes are not counted.
    #[serde(deserialize_with = "trailing::or_default")]
    pub(crate) placeholders: Ranges,
    /// The messages that were stored with the flag `late` although no gap had named them, or a superset.
    #[serde(deserialize_with = "trailing::or_default")]
    late: Ranges,
    /// The files that this node has published in the session, in the order of their numbers.
    #[serde(deserialize_with = "trailing::or_default")]
    pub(crate) files: Vec<SentFile>,
}

/// What became of the messages of one of this node's sessions. Each stored field only grows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Receipts {
    /// The messages that a keeper has had on its disk.
    pub(crate) stored: Ranges,
    /// The messages that a member without a log has delivered.
    pub(crate) delivered: Ranges,
    /// `sync` has answered for the numbers before this one. `None` if the session was not published through this store.
    #[serde(deserialize_with = "trailing::or_default")]
    pub(crate) answered: Option<u64>,
    /// The messages that a keeper has declined, or that a removal has voided. Each process learns of them anew.
    #[serde(skip)]
    pub(crate) refused: Ranges,
}

/// The messages `first..end` were trimmed. The last one was at `position`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Tombstone {
    first: u64,
    end: u64,
    position: u64,
    /// Whether their positions were consecutive.
    is_contiguous: bool,
}

impl Tombstone {
    /// The position of its first entry, unless it was merged.
    fn first_position(&self) -> u64 {
        if self.is_contiguous { self.position.saturating_sub(self.end - self.first - 1) } else { self.position }
    }
}

#[cfg_attr(not(feature = "net"), allow(dead_code))]
impl Session {
    /// The number after the last one that was stored or reported.
    pub(crate) fn next(&self) -> u64 {
        self.stored_end().max(self.missed.end().unwrap_or(0))
    }

    /// The number after the last one that was ever stored.
    pub(crate) fn stored_end(&self) -> u64 {
        let ends = [&self.numbers, &self.trimmed].map(Ranges::end);
        ends.into_iter().flatten().chain(self.damaged.values().map(|number| number + 1)).max().unwrap_or(0)
    }

    /// The lowest number that was ever stored.
    pub(crate) fn first_stored(&self) -> Option<u64> {
        let firsts = [self.numbers.first(), self.stored_and_trimmed().first()];
        firsts.into_iter().flatten().chain(self.damaged.values().copied()).min()
    }

    /// Whether a message is neither stored nor trimmed.
    pub(crate) fn wants(&self, number: u64) -> bool {
        !self.numbers.contains(number) && !self.trimmed.contains(number)
    }

    /// A message is stored with the flag `late`. The index has to know that, since damage takes the flag away with the entry.
    #[cfg(feature = "net")]
    pub(crate) fn note_late(&mut self, number: u64) {
        if !self.was_late(number) {
            self.annex.late.insert(number);
            self.annex.late = std::mem::take(&mut self.annex.late).coarsened(MAX_LATE_RANGES);
        }
    }

    /// Whether a message that the log has stored came after its turn.
    pub(crate) fn was_late(&self, number: u64) -> bool {
        self.missed.contains(number) || self.annex.late.contains(number)
    }

    /// Whether a message is on disk.
    pub(crate) fn is_written(&self, number: u64) -> bool {
        self.numbers.contains(number) && !self.unwritten.contains(number)
    }

    /// The messages that peers need not send: stored, trimmed or declined.
    pub(crate) fn seen(&self) -> Ranges {
        self.numbers.with(&self.trimmed).with(&self.declined)
    }

    /// The trimmed messages that this log has really held. The low-water mark also passes over messages that were missed.
    pub(crate) fn stored_and_trimmed(&self) -> Ranges {
        self.trimmed.without(&self.missed)
    }

    /// The messages that this log has never held, and does not take anymore.
    pub(crate) fn never_taken(&self) -> Ranges {
        self.trimmed.without(&self.stored_and_trimmed()).with(&self.declined)
    }

    /// Puts a message that is not stored below the low-water mark.
    pub(crate) fn refuse(&mut self, number: u64) {
        if self.wants(number) {
            self.trimmed.insert(number);
            self.missed.insert(number);
        }
    }

    /// Of these numbers, those that were neither stored nor reported.
    pub(crate) fn unreported(&self, first: u64, end: u64) -> Ranges {
        let mut unreported = Ranges::of(first, end).without(&self.numbers).without(&self.trimmed).without(&self.missed);
        for number in self.damaged.values() {
            unreported.remove(*number);
        }
        unreported
    }

    /// Marks messages as trimmed. The last one was at `position`.
    pub(crate) fn trim(&mut self, first: u64, end: u64, position: u64) {
        self.numbers = self.numbers.without(&Ranges::of(first, end));
        self.missed = self.missed.without(&Ranges::of(first, end));
        self.trimmed.insert_range(first, end);
        if let Some(number) = self.damaged.remove(&position) {
            self.annex.placeholders.remove(number);
        }
        self.add_tombstone(first, end, position);
    }

    /// The index was lost, and the messages before `end` are gone. Nothing says whether the log has held them, or where.
    pub(crate) fn trim_unknown(&mut self, end: u64, position: u64) {
        self.trim(0, end, position);
        self.missed.insert_range(0, end);
        self.annex.merged_from = Some(0);
    }

    /// A full log has trimmed the message with this number. So it stops wanting the missed messages that precede both that message and
    /// all stored ones: it would have trimmed them too, had they come in their turn. Readers have a gap for them already.
    pub(crate) fn trim_missed(&mut self, trimmed: u64) {
        let stored = self.numbers.first().into_iter().chain(self.damaged.values().copied());
        let end = stored.fold(trimmed, u64::min);
        self.trimmed = self.trimmed.with(&self.missed.within(&Ranges::of(0, end)));
    }

    /// Records that the entry for these numbers was removed.
    pub(crate) fn add_tombstone(&mut self, first: u64, end: u64, position: u64) {
        let is_contiguous = end - first == 1;
        let merged_from = self.merged_from();
        // A spared message is trimmed after entries at higher positions.
        let at = self.tombstones.partition_point(|it| it.position <= position);
        match self.tombstones[..at].last_mut() {
            Some(last) if is_contiguous && last.is_contiguous && (last.end, last.position + 1) == (first, position) => {
                last.end = end;
                last.position = position;
            }
            _ => self.tombstones.insert(at, Tombstone { first, end, position, is_contiguous }),
        }

        if self.tombstones.len() > MAX_TOMBSTONES {
            let oldest = self.tombstones.remove(0);
            let next = &mut self.tombstones[0];
            let first_position = oldest.first_position().min(next.first_position());
            self.annex.merged_from = Some(merged_from.map_or(first_position, |known| known.min(first_position)));
            next.first = next.first.min(oldest.first);
            next.end = next.end.max(oldest.end);
            next.is_contiguous = false;
        }
    }

    /// Earlier releases merged tombstones without noting where the merged entries began.
    fn merged_from(&self) -> Option<u64> {
        let may_be_merged = self.tombstones.len() == MAX_TOMBSTONES && !self.tombstones[0].is_contiguous;
        self.annex.merged_from.or(may_be_merged.then_some(0))
    }

    /// The position of the merged tombstone, if it may cover messages that a reader has had before it saved this cursor.
    pub(crate) fn tombstone_across(&self, cursor: u64) -> Option<u64> {
        let merged = self.tombstones.first()?;
        (cursor > 0 && (self.merged_from()?..merged.position).contains(&cursor)).then_some(merged.position)
    }

    /// The ranges trimmed after one position and up to another, as position, first number and end. Merged tombstones may include earlier
    /// messages.
    pub(crate) fn trimmed_between(&self, after: u64, last: u64) -> impl Iterator<Item = (u64, u64, u64)> {
        self.tombstones.iter().filter(move |it| it.position > after).filter_map(move |it| {
            if !it.is_contiguous {
                return (it.position <= last).then_some((it.position, it.first, it.end));
            }
            let behind = |position: u64| it.end.saturating_sub(it.position.saturating_sub(position)).max(it.first);
            Some((it.position.min(last), behind(after), behind(last))).filter(|(_, first, end)| first < end)
        })
    }

    /// The position of its last trimmed entry.
    pub(crate) fn trimmed_at(&self) -> Option<u64> {
        self.tombstones.last().map(|last| last.position)
    }

    /// Whether the next `sync` answers for a message of this session that nobody has confirmed.
    pub(crate) fn has_unconfirmed_for_sync(&self) -> bool {
        !self.unconfirmed_for_sync().is_empty()
    }

    pub(crate) fn unconfirmed_for_sync(&self) -> Ranges {
        let Receipts { stored, delivered, answered, .. } = &self.annex.receipts;
        let Some(first) = *answered else { return Ranges::default() };
        Ranges::of(first, self.stored_end()).without(stored).without(delivered)
    }

    /// The stored messages of this node that no member has acknowledged, and that were neither declined, voided nor reported as lost.
    pub(crate) fn only_copies(&self) -> Ranges {
        self.unconfirmed_for_sync().within(&self.numbers).without(&self.annex.receipts.refused)
    }

    /// Whether it has a record of messages or gaps, and no entry.
    pub(crate) fn is_emptied(&self) -> bool {
        self.bytes == 0 && self.numbers.is_empty() && self.next() > 0
    }
}

impl Held {
    /// Records a message. Returns false if it is already stored, or was trimmed.
    pub fn insert(&mut self, session_id: &SessionId, number: u64) -> bool {
        let session = self.sessions.entry(*session_id).or_default();
        session.wants(number) && session.numbers.insert(number)
    }

    /// The index of a session.
    pub fn session(&self, session_id: &SessionId) -> Option<&Session> {
        self.sessions.get(session_id)
    }

    /// Whether a message is stored.
    pub fn contains(&self, session_id: &SessionId, number: u64) -> bool {
        self.session(session_id).is_some_and(|session| session.numbers.contains(number))
    }

    /// The author's sessions after this one.
    #[cfg(feature = "net")]
    pub(crate) fn later(&self, session_id: &SessionId) -> impl Iterator<Item = (&SessionId, &Session)> {
        let same_author = self.sessions.range(session_id..).take_while(|(other, _)| other.author == session_id.author);
        same_author.filter(|(other, _)| other.session > session_id.session && other.signed == session_id.signed)
    }
}
