//! A read transaction on one topic's entries and their positions. Every call blocks.

use std::ops::RangeInclusive;

use redb::{ReadOnlyTable, ReadTransaction, ReadableTable};

use super::{
    error::{Result, StoreError, catch_corruption},
    schema::{
        self, ENTRIES, IndexKey, POSITIONS, TopicNumber, encode_index_key, entry_key, last_number, position_of,
        prefix_end,
    },
};

/// What a read does if the file lacks what the topic's index lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnMismatch {
    /// The writer runs meanwhile, so the index may just be newer.
    Retry,
    /// Nothing is committed meanwhile, so the file is damaged.
    Rebuild,
    /// The file cannot be rebuilt now, and the read goes on behind the damage.
    Skip,
}

pub(crate) struct Snapshot {
    topic: TopicNumber,
    entries: ReadOnlyTable<&'static [u8], &'static [u8]>,
    index_keys: ReadOnlyTable<&'static [u8], &'static [u8]>,
    pub(crate) on_mismatch: OnMismatch,
}

impl Snapshot {
    pub(super) fn new(reading: &ReadTransaction, topic: TopicNumber, on_mismatch: OnMismatch) -> Result<Self> {
        Ok(Self {
            topic,
            entries: reading.open_table(ENTRIES)?,
            index_keys: reading.open_table(POSITIONS)?,
            on_mismatch,
        })
    }

    /// The caller has found that the file differs from the index. Fails unless damage is skipped.
    pub(crate) fn mismatch(&self) -> Result<()> {
        match self.on_mismatch {
            OnMismatch::Retry => Err(StoreError::Stale),
            OnMismatch::Rebuild => Err(StoreError::Damaged),
            OnMismatch::Skip => Ok(()),
        }
    }

    /// `None` if a read has met damage that is skipped.
    fn unless_damaged<T>(&self, read: impl FnOnce() -> Result<T>) -> Result<Option<T>> {
        match catch_corruption(read) {
            Err(StoreError::Damaged) if self.on_mismatch == OnMismatch::Skip => Ok(None),
            read => read.map(Some),
        }
    }

    /// The first position and the last one.
    pub(crate) fn bounds(&self) -> Result<Option<(u64, u64)>> {
        let mut all = self.entries.range(&self.topic[..]..&prefix_end(&self.topic)[..])?;
        let [first, last] = [all.next(), all.next_back()].map(|row| row.transpose());
        let [first, last] = [first?, last?].map(|row| row.map(|(key, _)| position_of(key.value())));
        Ok(first.map(|first| (first, last.unwrap_or(first))))
    }

    /// Visits the sealed entries at these positions, as long as `more` wants them. Returns false if it has ended at damage that is skipped.
    pub(crate) fn read(&self, positions: RangeInclusive<u64>, more: impl FnMut(u64, &[u8]) -> bool) -> Result<bool> {
        Ok(self.unless_damaged(|| self.read_rows(positions, more))?.is_some())
    }

    fn read_rows(&self, positions: RangeInclusive<u64>, mut more: impl FnMut(u64, &[u8]) -> bool) -> Result<()> {
        let mut previous = entry_key(&self.topic, *positions.start(), 0);
        let end = prefix_end(&entry_key(&self.topic, *positions.end(), 0));
        // The entry whose parts were all full so far.
        let mut unfinished = None;
        let mut sealed = Vec::new();

        for row in self.entries.range(&previous.clone()[..]..)? {
            let (key, part) = row?;
            let key = key.value();
            // redb verifies no checksum here. Only the row after a damaged key may show it, so one more row is read at the end.
            if key < &previous[..] {
                return Err(StoreError::Damaged);
            }
            if previous >= end {
                break;
            }
            key.clone_into(&mut previous);

            let position = position_of(key);
            if let Some(whole) = unfinished.take_if(|unfinished| *unfinished != position) {
                if !more(whole, &sealed) {
                    return Ok(());
                }
                sealed.clear();
            }

            if previous >= end || schema::part_of(key) * schema::PART_BYTES != sealed.len() {
                continue;
            }
            sealed.extend_from_slice(part.value());
            unfinished = (part.value().len() == schema::PART_BYTES).then_some(position);
            if unfinished.is_none() {
                if !more(position, &sealed) {
                    return Ok(());
                }
                sealed.clear();
            }
        }

        if let Some(whole) = unfinished {
            more(whole, &sealed);
        }
        Ok(())
    }

    /// Whether a search for an entry's key finds it. Unlike [`Snapshot::read`], that depends on the keys in the branches.
    pub(crate) fn finds(&self, position: u64) -> Result<bool> {
        Ok(self.entries.get(&entry_key(&self.topic, position, 0)[..])?.is_some())
    }

    /// The position of the `count`th entry with at least `size` bytes, counted backwards from `last`, or that of the first one.
    pub(crate) fn count_back(&self, last: u64, count: usize, size: usize) -> Result<Option<u64>> {
        let end = entry_key(&self.topic, last, 0);
        let mut found = None;
        let mut left = count;
        for row in self.entries.range(&self.topic[..]..=&end[..])?.rev() {
            if left == 0 {
                break;
            }
            let (key, sealed) = row?;
            if key.value().len() == end.len() && sealed.value().len() >= size {
                found = Some(position_of(key.value()));
                left -= 1;
            }
        }
        Ok(found)
    }

    /// The position of a message.
    pub(crate) fn position(&self, index_key: &IndexKey) -> Result<Option<u64>> {
        let key = encode_index_key(&self.topic, index_key);
        let get = || Ok(self.index_keys.get(&key[..])?.map(|position| last_number(position.value())));
        Ok(self.unless_damaged(get)?.flatten())
    }

    /// The index keys of a position. This scans the topic's whole index.
    pub(crate) fn index_keys_of(&self, position: u64) -> Result<Vec<IndexKey>> {
        let mut found = Vec::new();
        self.unless_damaged(|| {
            for index_key in self.index_keys.range(&self.topic[..]..&prefix_end(&self.topic)[..])? {
                let (key, at) = index_key?;
                let name = key.value().get(size_of::<TopicNumber>()..).and_then(|rest| rest.first_chunk());
                found.extend(
                    name.filter(|_| last_number(at.value()) == position).map(|name| (*name, last_number(key.value()))),
                );
            }
            Ok(())
        })?;
        Ok(found)
    }
}
