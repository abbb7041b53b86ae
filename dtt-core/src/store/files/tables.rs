//! Reads and writes the rows of a log's topics. Every call waits for the disk.

use std::{ops::RangeInclusive, path::Path};

use redb::{ReadOnlyTable, ReadableTable, ReadableTableMetadata};

use super::{
    database::Database,
    error::Result,
    schema::{
        self, Change, Changes, ENTRIES, IndexKey, Kind, METADATA, Metadata, Name, PIECES, POSITIONS, PieceChanges,
        RECORDS, Record, SESSIONS, TOPICS, TopicNumber, encode_index_key, entry_key, key, last_number, position_of,
        prefix_end,
    },
};
use crate::{store::formats::frames::FileId, wire::LogKey};

/// A file is compacted if it exceeds this multiple of its content by more than a slack.
const COMPACTION_RATIO: u64 = 3;
/// The slack when a file is opened, and after `log.size` was lowered.
pub(crate) const SLACK_AT_OPEN: u64 = 16 << 20;
pub(crate) const SLACK_AFTER_TRIMMING: u64 = 2 << 20;

#[derive(Debug)]
pub(crate) struct Tables {
    pub(crate) database: Database,
}

/// A read transaction on one topic.
pub(crate) struct Snapshot {
    topic: TopicNumber,
    entries: ReadOnlyTable<&'static [u8], &'static [u8]>,
    index_keys: ReadOnlyTable<&'static [u8], &'static [u8]>,
}

impl Tables {
    /// Makes the file if there is none. `given` is the path that the program has named.
    pub(crate) fn open(path: &Path, given: &Path) -> Result<Self> {
        Ok(Self { database: Database::open(path, given)? })
    }

    /// Compacts the file if most of it is free space.
    pub(crate) fn shrink(&mut self, slack: u64) -> Result<()> {
        let least_used = self.database.file.len()?.saturating_sub(slack) / COMPACTION_RATIO;
        if self.uses_less_than(least_used)? { self.database.compact() } else { Ok(()) }
    }

    fn uses_less_than(&self, limit: u64) -> Result<bool> {
        let reading = self.database.begin_read()?;
        let mut used = 0u64;
        for metadata in reading.open_table(METADATA)?.range(..)? {
            let (topic, metadata) = metadata?;
            if topic.value().len() == size_of::<TopicNumber>() {
                used = used.saturating_add(Metadata::of(metadata.value()).bytes);
            }
        }
        // Only the entries have a stored size. Measuring another table reads all of its pages.
        for table in [RECORDS, SESSIONS, PIECES] {
            if used >= limit {
                break;
            }
            let stats = match reading.open_table(table) {
                Err(redb::TableError::TableDoesNotExist(_)) => continue,
                table => table?.stats()?,
            };
            used += stats.stored_bytes() + stats.metadata_bytes() + stats.fragmented_bytes();
        }
        Ok(used < limit)
    }

    /// The number of a topic, which it gets if it has none. The row with its name is not authenticated. If that row were trusted, one wrong
    /// bit would make the topic look new, so the number whose progress the topic's key opens comes first.
    pub(crate) fn topic(&self, log_key: &LogKey) -> Result<TopicNumber> {
        let (name, reading) = (log_key.name(), self.database.begin_read()?);
        let named = reading.open_table(TOPICS)?.get(&name[..])?.and_then(|it| it.value().try_into().ok());
        let (metadata, progress) = (reading.open_table(METADATA)?, [Record::Progress as u8]);
        for number in named.into_iter().chain(schema::topics(&reading)?) {
            let sealed = metadata.get(&key(&[&number, &progress])[..])?;
            if sealed.is_some_and(|sealed| log_key.open(&progress, sealed.value()).is_some()) {
                if Some(number) != named {
                    let path = self.database.file.path.display();
                    tracing::warn!(target: "dtt::topic", "the log {path} has a damaged table of topics");
                }
                return Ok(number);
            }
        }
        if let Some(number) = named {
            return Ok(number);
        }
        drop((metadata, reading));
        self.database.checkpoint(|writing| {
            let mut topics = writing.open_table(TOPICS)?;
            let number = (topics.len()? as u32).to_be_bytes();
            topics.insert(&name[..], &number[..])?;
            Ok(number)
        })
    }

    /// The keys and values of a kind of records whose keys go on with this prefix.
    pub(crate) fn rows(&self, kind: Kind, prefix: &[&[u8]]) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        schema::rows(&self.database.begin_read()?, kind, prefix)
    }

    pub(crate) fn journal_id(&self, topic: &TopicNumber) -> Result<Option<FileId>> {
        schema::journal_id(&self.database.begin_read()?, topic)
    }

    /// Visits each copy of each session's sealed index.
    pub(crate) fn sessions(&self, topic: &TopicNumber, mut each: impl FnMut(Name, &[u8])) -> Result<()> {
        for session in self.database.begin_read()?.open_table(SESSIONS)?.range(&topic[..]..&prefix_end(topic)[..])? {
            let (name, sealed) = session?;
            if let Some(name) = name.value().last_chunk() {
                each(*name, sealed.value());
            }
        }
        Ok(())
    }

    pub(crate) fn metadata(&self, topic: &TopicNumber) -> Result<Metadata> {
        let metadata = self.database.begin_read()?.open_table(METADATA)?;
        Ok(metadata.get(&topic[..])?.map(|metadata| Metadata::of(metadata.value())).unwrap_or_default())
    }

    pub(crate) fn record(&self, topic: &TopicNumber, record: Record) -> Result<Option<Vec<u8>>> {
        let metadata = self.database.begin_read()?.open_table(METADATA)?;
        Ok(metadata.get(&key(&[topic, &[record as u8]])[..])?.map(|sealed| sealed.value().to_vec()))
    }

    pub(crate) fn snapshot(&self, topic: &TopicNumber) -> Result<Snapshot> {
        let reading = self.database.begin_read()?;
        Ok(Snapshot {
            topic: *topic,
            entries: reading.open_table(ENTRIES)?,
            index_keys: reading.open_table(POSITIONS)?,
        })
    }

    /// The partial downloads, sealed.
    pub(crate) fn partials(&self, topic: &TopicNumber) -> Result<Option<Vec<u8>>> {
        match self.database.begin_read()?.open_table(PIECES) {
            Err(redb::TableError::TableDoesNotExist(_)) => Ok(None),
            pieces => Ok(pieces?.get(&topic[..])?.map(|sealed| sealed.value().to_vec())),
        }
    }

    /// The pieces of a payload.
    pub(crate) fn pieces(&self, topic: &TopicNumber, name: &Name, mut each: impl FnMut(u64, &[u8])) -> Result<()> {
        let pieces = self.database.begin_read()?.open_table(PIECES)?;
        for piece in pieces.range(&key(&[topic, name])[..]..=&key(&[topic, name, &[0xFF; 8]])[..])? {
            let (number, sealed) = piece?;
            each(last_number(number.value()), sealed.value());
        }
        Ok(())
    }

    pub(crate) fn change_pieces(
        &self,
        topic: &TopicNumber,
        PieceChanges { partials, name, added, deleted }: PieceChanges,
    ) -> Result<()> {
        self.database.checkpoint(|writing| {
            let mut pieces = writing.open_table(PIECES)?;
            for piece in deleted {
                pieces.remove(&encode_index_key(topic, &piece)[..])?;
            }
            for (number, sealed) in added {
                pieces.insert(&encode_index_key(topic, &(name, number))[..], &sealed[..])?;
            }
            pieces.insert(&topic[..], &partials[..])?;
            Ok(())
        })
    }

    /// Commits atomically and durably.
    pub(crate) fn write(&self, topic: &TopicNumber, changes: Changes) -> Result<()> {
        self.database.write(&Change::Entries(*topic, changes))
    }

    pub(crate) fn delete(&self, topic: &TopicNumber) -> Result<()> {
        self.database.checkpoint(|writing| schema::delete(writing, topic))
    }
}

impl Snapshot {
    /// The first position and the last one.
    pub(crate) fn bounds(&self) -> Result<Option<(u64, u64)>> {
        let mut all = self.entries.range(&self.topic[..]..&prefix_end(&self.topic)[..])?;
        let [first, last] = [all.next(), all.next_back()].map(|row| row.transpose());
        let [first, last] = [first?, last?].map(|row| row.map(|(key, _)| position_of(key.value())));
        Ok(first.map(|first| (first, last.unwrap_or(first))))
    }

    /// The sealed entries at these positions, as long as `more` wants them. redb verifies no checksum here, so one key outside the range
    /// may be damaged, and only the second in a row ends it.
    pub(crate) fn read(&self, positions: RangeInclusive<u64>, mut more: impl FnMut(u64, &[u8]) -> bool) -> Result<()> {
        let (first, last) =
            (entry_key(&self.topic, *positions.start(), 0), entry_key(&self.topic, *positions.end(), 0));
        let (end, mut position, mut sealed, mut was_past) = (prefix_end(&last), None, Vec::new(), false);
        for row in self.entries.range(&first[..]..)? {
            let (key, part) = row?;
            let is_past = key.value() >= &end[..];
            if std::mem::replace(&mut was_past, is_past) && is_past {
                break;
            }
            if is_past || key.value() < &first[..] {
                continue;
            }
            let next = position_of(key.value());
            if let Some(whole) = position.replace(next).filter(|position| *position != next) {
                if !more(whole, &sealed) {
                    return Ok(());
                }
                sealed.clear();
            }
            sealed.extend_from_slice(part.value());
            // Only a full part may have a successor. The next row may lie in a damaged page, which must not cost this entry.
            if part.value().len() != schema::PART_BYTES {
                if !more(next, &sealed) {
                    return Ok(());
                }
                position = None;
                sealed.clear();
            }
        }
        position.into_iter().for_each(|position| _ = more(position, &sealed));
        Ok(())
    }

    /// The position of the `count`th entry with at least `size` bytes, counted backwards from `last`, or that of the first one.
    pub(crate) fn count_back(&self, last: u64, count: usize, size: usize) -> Result<Option<u64>> {
        let (end, mut found, mut left) = (entry_key(&self.topic, last, 0), None, count);
        for row in self.entries.range(&self.topic[..]..=&end[..])?.rev() {
            if left == 0 {
                break;
            }
            let (key, sealed) = row?;
            if key.value().len() == end.len() && sealed.value().len() >= size {
                (found, left) = (Some(position_of(key.value())), left - 1);
            }
        }
        Ok(found)
    }

    /// The position of a message.
    pub(crate) fn position(&self, index_key: &IndexKey) -> Result<Option<u64>> {
        Ok(self
            .index_keys
            .get(&encode_index_key(&self.topic, index_key)[..])?
            .map(|position| last_number(position.value())))
    }

    /// The index keys of a position. This scans the topic's whole index.
    pub(crate) fn index_keys_of(&self, position: u64) -> Result<Vec<IndexKey>> {
        let mut found = Vec::new();
        for index_key in self.index_keys.range(&self.topic[..]..&prefix_end(&self.topic)[..])? {
            let (key, at) = index_key?;
            let name = key.value().get(size_of::<TopicNumber>()..).and_then(|rest| rest.first_chunk());
            found.extend(
                name.filter(|_| last_number(at.value()) == position).map(|name| (*name, last_number(key.value()))),
            );
        }
        Ok(found)
    }
}
