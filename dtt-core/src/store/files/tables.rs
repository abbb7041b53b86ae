//! Reads and writes the rows of a log's topics. Every call waits for the disk.

use std::{path::Path, sync::Arc};

use redb::{ReadableTable, ReadableTableMetadata};

use super::{
    database::Database,
    database_file::DatabaseFile,
    error::{Result, StoreError, catch_corruption},
    rebuilding,
    schema::{
        self, Change, Changes, ENTRIES, Kind, METADATA, Metadata, Name, PIECES, PieceChanges, RECORDS, Record,
        SESSIONS, TOPICS, TopicNumber, encode_index_key, key, last_number, position_of, prefix_end,
    },
    snapshot::{OnMismatch, Snapshot},
};
use crate::{base::ranges::Ranges, store::formats::frames::FileId, wire::LogKey};

/// A file is compacted if it exceeds this multiple of its content by more than a slack.
const COMPACTION_RATIO: u64 = 3;
/// The slack when a file is opened, and after `log.size` was lowered.
pub(crate) const SLACK_AT_OPEN: u64 = 16 << 20;
pub(crate) const SLACK_AFTER_TRIMMING: u64 = 2 << 20;

#[derive(Debug)]
pub(crate) struct Tables {
    pub(crate) database: Database,
}

impl Tables {
    /// Makes the file if there is none. `given` is the path that the program has named.
    pub(crate) fn open(path: &Path, given: &Path) -> Result<Self> {
        Self::open_locked(&mut DatabaseFile::lock(path)?, given, rebuilding::rebuild)
    }

    /// `file` follows a rebuild, even if opening fails afterward.
    pub(super) fn open_locked(
        file: &mut Arc<DatabaseFile>,
        given: &Path,
        rebuild: impl Fn(&DatabaseFile) -> Result<Arc<DatabaseFile>>,
    ) -> Result<Self> {
        let open = |file: &Arc<DatabaseFile>| {
            rebuilding::verify_before_opening(file)?;
            catch_corruption(|| Ok(Self { database: Database::open(file.clone(), given)? }))
        };

        *file = file.reopened();
        match open(file) {
            Err(StoreError::Damaged) => {
                *file = rebuild(file)?;
                open(file)
            }
            opened => opened,
        }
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
        for table in [RECORDS, SESSIONS, PIECES, schema::COPIES] {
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
        let name = log_key.name();
        let reading = self.database.begin_read()?;
        let named = reading.open_table(TOPICS)?.get(&name[..])?.and_then(|it| it.value().try_into().ok());

        let metadata = reading.open_table(METADATA)?;
        let progress = [Record::Progress as u8];
        for number in named.into_iter().chain(schema::topics(&reading)?) {
            let sealed = metadata.get(&key(&[&number, &progress])[..])?;
            if sealed.is_some_and(|sealed| log_key.open(&progress, sealed.value()).is_some()) {
                return Ok(number);
            }
        }
        if let Some(number) = named {
            return Ok(number);
        }

        drop(metadata);
        drop(reading);
        self.database.checkpoint(|writing| {
            let mut topics = writing.open_table(TOPICS)?;
            let number = (topics.len()? as u32).to_be_bytes();
            topics.insert(&name[..], &number[..])?;
            Ok(number)
        })
    }

    /// Gives a topic its name back, in case a rebuild could not read it.
    pub(crate) fn restore_name(&self, topic: &TopicNumber, log_key: &LogKey) -> Result<()> {
        self.database.checkpoint(|writing| {
            let mut topics = writing.open_table(TOPICS)?;
            if topics.get(&log_key.name()[..])?.is_none() {
                topics.retain(|_, number| number != topic)?;
                topics.insert(&log_key.name()[..], &topic[..])?;
            }
            Ok(())
        })
    }

    /// A row of a table that may be missing.
    pub(crate) fn get(&self, table: schema::Table, key: &[u8]) -> Result<Option<Vec<u8>>> {
        match self.database.begin_read()?.open_table(table) {
            Err(redb::TableError::TableDoesNotExist(_)) => Ok(None),
            table => Ok(table?.get(key)?.map(|value| value.value().to_vec())),
        }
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
        Ok(metadata.get(&record.key(topic)[..])?.map(|sealed| sealed.value().to_vec()))
    }

    pub(crate) fn snapshot(&self, topic: &TopicNumber, on_mismatch: OnMismatch) -> Result<Snapshot> {
        Snapshot::new(&self.database.begin_read()?, *topic, on_mismatch)
    }

    /// Deletes each row of a topic's entries that is no part of an entry at these positions.
    pub(crate) fn retain_entries(&self, topic: &TopicNumber, positions: &Ranges) -> Result<()> {
        let mut next_part = None;
        let is_kept = |key: &[u8], bytes: &[u8]| {
            let position = position_of(key);
            let part = schema::part_of(key);
            let is_kept = positions.contains(position) && (part == 0 || next_part == Some((position, part)));
            next_part = (is_kept && bytes.len() == schema::PART_BYTES).then_some((position, part + 1));
            is_kept
        };
        self.database.checkpoint(|writing| {
            Ok(writing.open_table(ENTRIES)?.retain_in(&topic[..]..&prefix_end(topic)[..], is_kept)?)
        })
    }

    /// The partial downloads, sealed.
    pub(crate) fn partials(&self, topic: &TopicNumber) -> Result<Option<Vec<u8>>> {
        self.get(PIECES, topic)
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
