//! The retransmission cache: the last messages of a topic, for members who missed them.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use lru::LruCache;

use super::{Voice, authors::order_sessions};
use crate::wire::v2::Wanted;

/// What an entry costs beside its bytes, with its place.
const ENTRY: usize = 128;
/// The part of the cache that may be older than the rest.
const LAST_WORDS: usize = 4;

#[derive(Debug)]
struct Entry {
    at: Duration,
    voice: Voice,
    number: u64,
    bytes: Bytes,
}

/// Messages as they were on the wire, in the order in which they came.
#[derive(Debug)]
pub(super) struct Cache {
    entries: VecDeque<Entry>,
    /// The places of each session's messages among all entries that there ever were, and how many of those are gone.
    places: HashMap<Voice, BTreeMap<u64, u64>>,
    gone: u64,
    /// The last message of each session whose messages have all been forgotten. Nothing else shows a member who was away for
    /// long that it has missed something.
    last_words: LruCache<Voice, Entry>,
    bytes: usize,
    last_words_bytes: usize,
    limit: usize,
    age: Duration,
}

impl Cache {
    pub(super) fn new(limit: usize, age: Duration) -> Self {
        Self {
            entries: VecDeque::new(),
            places: HashMap::new(),
            gone: 0,
            last_words: LruCache::unbounded(),
            bytes: 0,
            last_words_bytes: 0,
            limit,
            age,
        }
    }

    /// Bytes that the cache takes, with what each entry costs.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn add(&mut self, now: Duration, voice: Voice, number: u64, bytes: Bytes) {
        if bytes.len() + ENTRY > self.limit {
            return;
        }
        self.bytes += bytes.len() + ENTRY;
        self.places.entry(voice).or_default().insert(number, self.gone + self.entries.len() as u64);
        self.entries.push_back(Entry { at: now, voice, number, bytes });
        while self.bytes > self.limit {
            self.forget_first();
        }
    }

    /// Whether a message differs from the one that is kept with its number. Its author has signed both.
    pub(super) fn contradicts(&self, voice: &Voice, number: u64, bytes: &Bytes) -> bool {
        self.get(voice, number).is_some_and(|kept| kept != bytes)
    }

    pub(super) fn get(&self, voice: &Voice, number: u64) -> Option<&Bytes> {
        let place = self.places.get(voice).and_then(|places| places.get(&number));
        let kept = place.and_then(|place| self.entries.get((place - self.gone) as usize));
        kept.or_else(|| self.last_words.peek(voice).filter(|last| last.number == number)).map(|kept| &kept.bytes)
    }

    /// Forgets what is too old.
    pub(super) fn tidy(&mut self, now: Duration) {
        while self.ends_at().is_some_and(|at| at <= now) {
            self.forget_first();
        }
    }

    /// When the oldest message will be too old.
    pub(super) fn ends_at(&self) -> Option<Duration> {
        self.entries.front().map(|first| first.at.saturating_add(self.age))
    }

    fn forget_first(&mut self) {
        let Some(first) = self.entries.pop_front() else { return };
        let size = |entry: &Entry| entry.bytes.len() + ENTRY;
        self.gone += 1;

        let mut is_last = self.last_words.peek(&first.voice).is_none_or(|last| last.number < first.number);
        if let Some(places) = self.places.get_mut(&first.voice) {
            places.remove(&first.number);
            is_last &= places.last_key_value().is_none_or(|(last, _)| *last < first.number);
            if places.is_empty() {
                self.places.remove(&first.voice);
            }
        }
        if !is_last {
            self.bytes -= size(&first);
            return;
        }

        self.last_words_bytes += size(&first);
        let replaced = self.last_words.put(first.voice, first);
        let mut forgotten = replaced.map_or(0, |old| size(&old));
        while self.last_words_bytes - forgotten > self.limit / LAST_WORDS {
            forgotten += self.last_words.pop_lru().map_or(0, |(_, old)| size(&old));
        }
        self.last_words_bytes -= forgotten;
        self.bytes -= forgotten;
    }

    /// Where the last `count` messages begin in each session. One that came late does not displace a newer one of its session.
    fn last(&self, count: usize) -> HashMap<Voice, u64> {
        let mut counts: HashMap<Voice, usize> = HashMap::new();
        for entry in self.entries.iter().rev().take(count) {
            *counts.entry(entry.voice).or_default() += 1;
        }
        let first =
            |(voice, count): (Voice, usize)| Some((voice, *self.places.get(&voice)?.keys().rev().take(count).min()?));
        counts.into_iter().filter_map(first).collect()
    }

    /// How long messages are kept.
    pub(super) fn age(&self) -> Duration {
        self.age
    }

    /// What another member wants of this, the oldest first. An author's sessions are in order, however they came.
    pub(super) fn answer(&self, now: Duration, wanted: &Wanted) -> Vec<Bytes> {
        let known: HashMap<Voice, _> = wanted
            .sessions
            .iter()
            .map(|known| (Voice { author: known.author, session: known.session, signed: known.signed }, known))
            .collect();
        let since = Duration::from_millis(wanted.since_ms);
        let last_age = Duration::from_millis(wanted.last_ms);
        let age = |entry: &Entry| now.saturating_sub(entry.at);
        let lacks =
            |entry: &Entry| known.get(&entry.voice).map_or(age(entry) < since, |known| known.lacks(entry.number));

        // A history has the whole end of a session. What it left out would follow the author's next session.
        let mut history = self.last(wanted.last as usize);
        for entry in self.entries.iter().filter(|entry| age(entry) < last_age) {
            history.entry(entry.voice).and_modify(|first| *first = entry.number.min(*first)).or_insert(entry.number);
        }
        let is_wanted = |entry: &Entry| {
            let is_history = history.get(&entry.voice).is_some_and(|first| entry.number >= *first);
            age(entry) < self.age && (lacks(entry) || is_history)
        };

        let last_words = self.last_words.iter().rev().map(|(_, entry)| entry);
        let last_words = last_words.filter(|entry| known.contains_key(&entry.voice) && lacks(entry));
        let entries = self.entries.iter().filter(|entry| is_wanted(entry));
        order_sessions(last_words.chain(entries).collect(), |entry| entry.voice)
            .map(|entry| entry.bytes.clone())
            .collect()
    }
}
