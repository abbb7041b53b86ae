//! The index of a log: for each session, what is held, what was reported missing, and what was trimmed.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Day, Has, Ranges};
use crate::base::ids::SessionId;

/// Sessions are compared by the days on which they began.
const DAY_MS: u64 = 24 * 3600 * 1000;
/// Tombstones of one session. Beyond that, the oldest are merged.
const MAX_TOMBSTONES: usize = 32;

/// Which messages a member has in its log.
#[derive(Debug, Clone, Default)]
pub struct Held {
    pub(crate) sessions: BTreeMap<SessionId, Session>,
}

/// What there is of one session.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// The messages that are there.
    pub numbers: Ranges,
    /// Those of which the program was told that nobody has them.
    pub missed: Ranges,
    /// Those that were there once: the low-water mark. They are never taken again.
    trimmed: Ranges,
    /// Where the trimmed entries stood, for readers that had not come to them.
    tombstones: Vec<Tombstone>,
    /// The numbers of damaged entries, by their positions. They are fetched again.
    pub(crate) damaged: BTreeMap<u64, u64>,
    /// Bytes of its entries.
    pub(crate) bytes: u64,
    /// Messages that are too large for this process. Nobody has to send them again.
    #[serde(skip)]
    pub(crate) declined: Ranges,
}

/// The numbers from `first` to before `end` were trimmed. The last of them stood at `position`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Tombstone {
    first: u64,
    end: u64,
    position: u64,
    /// Whether they stood one after the other.
    is_contiguous: bool,
}

#[cfg_attr(not(feature = "net"), allow(dead_code))]
impl Session {
    /// The number after the last one that was stored or reported.
    pub(crate) fn next(&self) -> u64 {
        let ends = [&self.numbers, &self.missed, &self.trimmed].map(Ranges::end);
        ends.into_iter().flatten().chain(self.damaged.values().map(|number| number + 1)).max().unwrap_or(0)
    }

    /// Whether a message was never here, or has to come again.
    pub(crate) fn wants(&self, number: u64) -> bool {
        !self.numbers.contains(number) && !self.trimmed.contains(number)
    }

    /// What nobody has to send.
    pub(crate) fn seen(&self) -> Ranges {
        self.numbers.with(&self.trimmed).with(&self.declined)
    }

    /// Of these numbers, those that were neither stored nor reported.
    pub(crate) fn unreported(&self, first: u64, end: u64) -> Ranges {
        let mut unreported = Ranges::of(first, end).without(&self.numbers).without(&self.trimmed).without(&self.missed);
        self.damaged.values().for_each(|number| _ = unreported.remove(*number));
        unreported
    }

    /// These messages are gone for good. The last of them stood at `position`.
    pub(crate) fn trim(&mut self, first: u64, end: u64, position: u64) {
        self.numbers = self.numbers.without(&Ranges::of(first, end));
        self.trimmed.insert_range(first, end);
        self.damaged.remove(&position);
        self.bury(first, end, position);
    }

    /// The entry that stood for these numbers is gone.
    pub(crate) fn bury(&mut self, first: u64, end: u64, position: u64) {
        let is_contiguous = end - first == 1;
        match self.tombstones.last_mut() {
            Some(last) if is_contiguous && last.is_contiguous && (last.end, last.position + 1) == (first, position) => {
                (last.end, last.position) = (end, position);
            }
            _ => self.tombstones.push(Tombstone { first, end, position, is_contiguous }),
        }
        if self.tombstones.len() > MAX_TOMBSTONES {
            let (oldest, next) = (self.tombstones.remove(0), &mut self.tombstones[0]);
            (next.first, next.end, next.is_contiguous) =
                (next.first.min(oldest.first), next.end.max(oldest.end), false);
        }
    }

    /// What was trimmed behind one position and up to another, as position, first number and end. If tombstones were merged, it may
    /// name messages from before that, too.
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

    /// The same if no entry is left.
    pub(crate) fn emptied_at(&self) -> Option<u64> {
        self.trimmed_at().filter(|_| self.bytes == 0)
    }
}

fn day_of(voice: &SessionId) -> u32 {
    u32::try_from(voice.session / DAY_MS).unwrap_or(u32::MAX)
}

impl Held {
    /// Notes a message. Returns false if it is there already, or was there once.
    pub fn insert(&mut self, voice: &SessionId, number: u64) -> bool {
        let session = self.sessions.entry(*voice).or_default();
        session.wants(number) && session.numbers.insert(number)
    }

    /// What there is of a session.
    pub fn session(&self, voice: &SessionId) -> Option<&Session> {
        self.sessions.get(voice)
    }

    /// Whether a message is there.
    pub fn contains(&self, voice: &SessionId, number: u64) -> bool {
        self.session(voice).is_some_and(|session| session.numbers.contains(number))
    }

    /// The author's sessions after this one.
    #[cfg(feature = "net")]
    pub(crate) fn later(&self, voice: &SessionId) -> impl Iterator<Item = (&SessionId, &Session)> {
        let same_author = self.sessions.range(voice..).take_while(|(other, _)| other.author == voice.author);
        same_author.filter(|(other, _)| other.session > voice.session && other.signed == voice.signed)
    }

    /// A digest of each day. Members whose digests are the same lack nothing of each other's sessions of that day.
    pub fn days(&self) -> Vec<Day> {
        let mut days = BTreeMap::<u32, u64>::new();
        for has in self.seen(|_| true) {
            *days.entry(day_of(&has.voice())).or_default() ^= digest(&has);
        }
        days.into_iter().map(|(day, sign)| Day { day, sign }).collect()
    }

    /// The days of which this member has something else than another one.
    pub fn differs(&self, theirs: &[Day]) -> Vec<u32> {
        let theirs: BTreeMap<u32, u64> = theirs.iter().map(|day| (day.day, day.sign)).collect();
        let differs = |day: &Day| theirs.get(&day.day) != Some(&day.sign);
        self.days().into_iter().filter(differs).map(|day| day.day).collect()
    }

    /// What nobody has to send of the sessions that began on these days. A day counts once, however often it is named.
    pub fn of_days(&self, days: &[u32]) -> impl Iterator<Item = Has> + use<'_> {
        let days: BTreeSet<u32> = days.iter().copied().collect();
        self.seen(move |voice| days.contains(&day_of(voice)))
    }

    /// What another member lacks of these days.
    pub fn wanted(&self, days: &[u32], theirs: Vec<Has>) -> BTreeMap<SessionId, Ranges> {
        let days: BTreeSet<u32> = days.iter().copied().collect();
        let theirs: BTreeMap<SessionId, Ranges> = theirs.into_iter().map(|has| (has.voice(), has.numbers)).collect();
        let none = Ranges::default();
        let lacks = |(voice, session): (&SessionId, &Session)| {
            Some((*voice, session.numbers.without(theirs.get(voice).unwrap_or(&none)))).filter(|(_, it)| !it.is_empty())
        };
        self.sessions.iter().filter(|(voice, _)| days.contains(&day_of(voice))).filter_map(lacks).collect()
    }

    /// What nobody has to send of the sessions that began last.
    pub fn last_sessions(&self, most: usize) -> Vec<Has> {
        let mut sessions: Vec<Has> = self.seen(|_| true).collect();
        sessions.sort_by_key(|has| std::cmp::Reverse(has.session));
        sessions.truncate(most);
        sessions
    }

    fn seen<F: Fn(&SessionId) -> bool>(&self, counts: F) -> impl Iterator<Item = Has> + use<'_, F> {
        let sessions = self.sessions.iter().filter(move |(voice, _)| counts(voice));
        let has = |(&SessionId { author, session, signed }, it): (&SessionId, &Session)| Has {
            author,
            session,
            signed,
            numbers: it.seen(),
        };
        sessions.map(has).filter(|has| !has.numbers.is_empty())
    }
}

fn digest(has: &Has) -> u64 {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&has.author).update(&has.session.to_le_bytes()).update(&[has.signed.into()]);
    for (first, end) in has.numbers.iter() {
        hasher.update(&first.to_le_bytes()).update(&end.to_le_bytes());
    }
    let hash = hasher.finalize();
    hash.as_bytes().first_chunk().map_or(0, |first| u64::from_le_bytes(*first))
}
