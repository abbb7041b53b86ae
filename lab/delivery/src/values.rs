//! What the programs of a run wrote and saw of retained values.

use std::{ops::Range, time::Duration};

use dtt_core::{EndpointId, Value};

use crate::outcome::Outcome;

/// No two sets of them have the same size in a table, so `value_bytes` tells which of them are deleted.
pub(crate) const KEYS: [&str; 4] = ["door", "slow/lamp", "slow/oven/temp", "light"];
/// What each key counts in `values.size` beside its own bytes and its content.
const OVERHEAD: usize = 256;
/// The keys that a slow watch selects begin with it.
pub(crate) const SLOW_PREFIX: &str = "slow/";

/// concepts/values.md: "`+` stands for exactly one level, and a final `#` stands for zero or more levels".
pub(crate) fn is_match(filter: &str, key: &str) -> bool {
    let mut levels = key.split('/');
    for wanted in filter.split('/') {
        match levels.next() {
            _ if wanted == "#" => return true,
            Some(level) if wanted == "+" || wanted == level => {}
            _ => return false,
        }
    }
    levels.next().is_none()
}

/// Names one write, since no author writes the same content to a key twice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) key: String,
    pub(crate) author: EndpointId,
    /// The size and the first bytes of the hash. A deletion has no content.
    pub(crate) content: Option<(usize, u64)>,
}

impl Stamp {
    pub(crate) fn new(key: &str, author: EndpointId, content: Option<&[u8]>) -> Self {
        let hash = |bytes| u64::from_le_bytes(*blake3::hash(bytes).as_bytes().first_chunk().expect("it has 32 bytes"));
        Self { key: key.to_owned(), author, content: content.map(|bytes| (bytes.len(), hash(bytes))) }
    }

    pub(crate) fn of(value: &Value) -> Self {
        Self::new(&value.key, value.author, value.content.as_deref())
    }

    /// The bytes that count towards `values.size`.
    pub(crate) fn size(&self) -> usize {
        self.key.len() + self.content.map_or(0, |(size, _)| size) + OVERHEAD
    }
}

/// A table, as the public API shows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Snapshot {
    pub(crate) values: Vec<Stamp>,
    /// No call lists these keys, but the statistic counts them. Nothing shows who has deleted them.
    pub(crate) deleted: Vec<&'static str>,
    /// The statistic `value_bytes`.
    pub(crate) bytes: usize,
    /// Whether `values.keys` may hide values that `bytes` counts. Any key without a value may then be deleted.
    pub(crate) is_partial: bool,
}

impl Snapshot {
    /// If no set of deleted keys explains `bytes`, the result is not consistent.
    pub(crate) fn new(values: Vec<Stamp>, bytes: usize) -> Self {
        let mut table = Self { values, deleted: Vec::new(), bytes, is_partial: false };
        let absent = Vec::from_iter(KEYS.into_iter().filter(|key| table.value(key).is_none()));
        for set in (0..1 << absent.len()).rev() {
            table.deleted = (0..absent.len()).filter(|at| set >> at & 1 == 1).map(|at| absent[at]).collect();
            if table.is_consistent() {
                break;
            }
        }
        table
    }

    pub(crate) fn partial(values: Vec<Stamp>, bytes: usize) -> Self {
        Self { values, deleted: Vec::new(), bytes, is_partial: true }
    }

    pub(crate) fn is_consistent(&self) -> bool {
        let shown: usize = KEYS.iter().map(|key| self.size_of(key)).sum();
        shown == self.bytes || self.is_partial && shown < self.bytes
    }

    pub(crate) fn value(&self, key: &str) -> Option<&Stamp> {
        self.values.iter().find(|it| it.key == key)
    }

    pub(crate) fn is_deleted(&self, key: &str) -> bool {
        self.deleted.contains(&key)
    }

    pub(crate) fn may_hide(&self, key: &str) -> bool {
        self.is_partial && self.value(key).is_none()
    }

    /// The bytes that a key takes.
    pub(crate) fn size_of(&self, key: &str) -> usize {
        if self.is_deleted(key) { key.len() + OVERHEAD } else { self.value(key).map_or(0, Stamp::size) }
    }
}

#[derive(Debug, Default)]
pub(crate) struct ValueTrace {
    /// In the order in which the calls began.
    pub(crate) writes: Vec<Write>,
    pub(crate) readings: Vec<Reading>,
    pub(crate) changes: Vec<Change>,
}

/// A call of `set` or `delete`.
#[derive(Debug)]
pub(crate) struct Write {
    pub(crate) process: usize,
    pub(crate) stamp: Stamp,
    pub(crate) stores: Option<usize>,
    /// How many of the trace's operations had returned when it began. Calls may share an instant.
    pub(crate) earlier_operations: usize,
    /// It ends at `Duration::MAX` unless the call has returned.
    pub(crate) time: Range<Duration>,
    pub(crate) outcome: Option<Outcome>,
    /// Whether the write has happened, if the call has said so.
    pub(crate) has_happened: Option<bool>,
    /// Whether it has to survive a loss of power, and whether the power failed before that.
    pub(crate) flushed: bool,
    pub(crate) may_be_lost: bool,
}

/// The whole table of a process.
#[derive(Debug)]
pub(crate) struct Reading {
    pub(crate) process: usize,
    pub(crate) at: Duration,
    pub(crate) occasion: Occasion,
    pub(crate) table: Snapshot,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occasion {
    Start,
    /// The statistic `value_keys` has changed.
    NewKey,
    /// The call of this write begins, or has returned.
    BeforeWrite(usize),
    AfterWrite(usize),
    BeforeRemoval,
    /// `values` or `sync` has succeeded, and had begun at this time.
    Values(Duration),
    Sync(Duration),
    /// The members have had their time to converge.
    Settled,
}

/// What a watch has yielded.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) process: usize,
    pub(crate) is_slow: bool,
    pub(crate) is_replayed: bool,
    pub(crate) at: Duration,
    pub(crate) stamp: Stamp,
}
