//! The winner of each key.

use std::{borrow::Cow, collections::BTreeMap};

use super::interest::selects;
use crate::{
    base::reconcile::Summary,
    wire::v2::{
        filter::Filter,
        values::{KeyHash, Rank, Record, Write, hash_key},
    },
};

/// What a key counts in `values.size` beside its own bytes and its content.
pub(super) const KEY_OVERHEAD: u64 = 256;

#[derive(Debug, Clone, Default)]
pub(super) struct Table {
    /// Deletions stay, or a member that was away would bring the older value back.
    winners: BTreeMap<KeyHash, Record>,
    bytes: u64,
    /// The exclusive or of the winners' hashes.
    digest: u64,
}

impl Table {
    pub(super) fn get(&self, key: &KeyHash) -> Option<&Record> {
        self.winners.get(key)
    }

    pub(super) fn rank(&self, key: &KeyHash) -> Option<Rank> {
        self.get(key).map(Record::rank)
    }

    /// Whether the table has this write, or one that beats it.
    pub(super) fn covers(&self, (key, rank): &Write) -> bool {
        self.rank(key) >= Some(*rank)
    }

    pub(super) fn records(&self) -> impl ExactSizeIterator<Item = &Record> {
        self.winners.values()
    }

    /// The part that a watch with these filters compares.
    pub(super) fn select(&self, filters: &[Filter]) -> Cow<'_, Self> {
        if filters.is_empty() {
            return Cow::Borrowed(self);
        }
        let only_keys: Option<Vec<&str>> = filters.iter().map(Filter::only_key).collect();
        let records: Vec<&Record> = match only_keys {
            Some(keys) => keys.into_iter().filter_map(|key| self.get(&hash_key(key))).collect(),
            None => self.records().filter(|record| selects(filters, record)).collect(),
        };
        let mut part = Self::default();
        for record in records {
            part.insert(record.clone());
        }
        Cow::Owned(part)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.winners.is_empty()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// By how many bytes a record would grow the table.
    pub(super) fn growth(&self, record: &Record) -> u64 {
        self.growth_at(&record.key_hash(), cost(record))
    }

    /// The same for a record of this key that counts so many bytes.
    pub(super) fn growth_at(&self, key: &KeyHash, bytes: u64) -> u64 {
        bytes.saturating_sub(self.get(key).map_or(0, cost))
    }

    /// Returns the record that it replaces.
    pub(super) fn insert(&mut self, record: Record) -> Option<Record> {
        let replaced = self.remove(&record.key_hash());
        self.bytes += cost(&record);
        self.digest ^= short_hash(&record);
        self.winners.insert(record.key_hash(), record);
        replaced
    }

    pub(super) fn remove(&mut self, key: &KeyHash) -> Option<Record> {
        let record = self.winners.remove(key)?;
        self.bytes -= cost(&record);
        self.digest ^= short_hash(&record);
        Some(record)
    }

    pub(super) fn digest(&self) -> Option<u64> {
        (!self.is_empty()).then_some(self.digest)
    }

    pub(super) fn summary(&self) -> Summary<KeyHash> {
        Summary::new(self.records().map(|record| (record.key_hash(), short_hash(record))).collect())
    }
}

/// What a record counts in `values.size`.
pub(super) fn cost(record: &Record) -> u64 {
    record.size() as u64 + KEY_OVERHEAD
}

fn short_hash(record: &Record) -> u64 {
    u64::from_le_bytes(std::array::from_fn(|at| record.rank().hash[at]))
}
