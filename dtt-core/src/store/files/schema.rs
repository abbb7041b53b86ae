//! The tables of a log's file, their keys, and the changes that a commit makes to them.
//!
//! `spec/files.md` has the format. A file that a released version has written must open permanently.

use redb::{
    ReadTransaction, ReadableTable, ReadableTableMetadata, TableDefinition, TableError, TableHandle, WriteTransaction,
};
use serde::{Deserialize, Serialize};

use super::error::{Result, StoreError};
use crate::{base::trailing, store::formats::frames::FileId};

pub(crate) type Table = TableDefinition<'static, &'static [u8], &'static [u8]>;

/// [`FORMAT`], [`HEAD`] and [`ORIGIN`]. Topic → bytes of its entries ‖ its horizon (8 each, big-endian). Topic ‖ [`Record`] → that
/// record, sealed.
pub(crate) const METADATA: Table = TableDefinition::new("dtt log");
/// The name of a topic → its number in this file (4 bytes, big-endian).
pub(crate) const TOPICS: Table = TableDefinition::new("topics");
/// Topic ‖ position (8, big-endian) → the sealed entry. A long one goes on under the same key ‖ the number of the part (2, big-endian).
pub(crate) const ENTRIES: Table = TableDefinition::new("entries");
/// Topic ‖ name of a session (16) ‖ number of a message (8, big-endian) → its position. So does the name of its payload, with 0.
pub(crate) const POSITIONS: Table = TableDefinition::new("places");
/// Topic ‖ name of a session → its part of the index, sealed. Topic ‖ 0xFF ‖ the name → a copy, since no entry shows what was trimmed.
pub(crate) const SESSIONS: Table = TableDefinition::new("sessions");
/// Topic → the partial downloads, sealed. Topic ‖ name of such a payload (16) ‖ number of a piece (8, big-endian) → the sealed piece. The
/// table is created on first use.
pub(crate) const PIECES: Table = TableDefinition::new("pieces");
/// [`Kind`] ‖ the rest of the key → the row. Earlier releases do not make the table.
pub(crate) const RECORDS: Table = TableDefinition::new("records");
/// The named records and [`FILE_ROWS`] once more, under the same keys. A copy in the same table would usually lie in the same page. Earlier
/// releases neither make nor update the table.
pub(crate) const COPIES: Table = TableDefinition::new("copies");

/// The keys of the file's format, of its place in the redo log, and of its path while it is open.
pub(crate) const FORMAT: &[u8] = b"format";
pub(crate) const HEAD: &[u8] = b"redo log";
pub(crate) const ORIGIN: &[u8] = b"origin";
pub(crate) const FILE_ROWS: [&[u8]; 3] = [FORMAT, HEAD, ORIGIN];
/// The key of a keeper's limits in [`METADATA`]. Unlike the rows above, a backup has this one.
pub(crate) const LIMITS: &[u8] = b"limits";
/// With topic ‖ name of a reader, the key of that reader's sealed position in [`METADATA`]. It does not begin with the topic, so it
/// outlasts [`delete`], and the reader learns that its log is another one.
pub(crate) const READER: &[u8] = b"reader";

pub(crate) mod format {
    pub(crate) const CLOSED: u8 = 2;
    /// An earlier release has the file open. The hash of the last applied redo record follows.
    pub(crate) const RELEASED_OPEN: u8 = 3;
    /// Earlier releases refuse this and the next one. They would overlook the records, and with them a removal.
    pub(crate) const CLOSED_WITH_RECORDS: u8 = 4;
    /// A redo log exists, and may have more.
    pub(crate) const OPEN: u8 = 5;
}

/// redb rounds a value up to a power of two, which would double the disk usage of some payloads. A part just fits 16 KiB.
pub(crate) const PART_BYTES: usize = (16 << 10) - 64;

/// The number of a topic in the file.
pub(crate) type TopicNumber = [u8; 4];
/// The keyed hash that identifies a topic, a session or a payload in the file.
pub(crate) type Name = [u8; 16];
/// A key of the index from message ids and payloads to positions.
pub(crate) type IndexKey = (Name, u64);

/// The records that exist once per topic.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Record {
    Runs = 1,
    Progress = 2,
    /// Empty. The file was rebuilt, and the topic's index was not compared with its entries since.
    Rebuilt = 3,
    /// Only a [`RowChange`] may write it, since earlier releases cannot decode this case.
    Keepers = 4,
}

impl Record {
    pub(crate) fn key(self, topic: &TopicNumber) -> Vec<u8> {
        key(&[topic, &[self as u8]])
    }
}

/// The first byte of a key in the table of records.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    /// Topic ‖ name → a named record, sealed.
    Record = 1,
    /// The only copy that earlier releases read.
    RecordCopy = 2,
    /// Topic → the id of its journal, while that file exists.
    Journal = 3,
    /// Topic ‖ hash → what was found beside the database.
    Salvage = 4,
    /// Hash → the name and the content of an access file of an earlier release.
    AccessFile = 5,
    /// Topic ‖ name of a key → its retained value, sealed.
    Value = 6,
}

/// One commit, as the redo log has it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Change {
    Entries(TopicNumber, Changes),
    Rows(Vec<RowChange>),
}

/// Sets or deletes a row of any table.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RowChange {
    pub(super) table: String,
    pub(super) key: Vec<u8>,
    pub(super) value: Option<Vec<u8>>,
}

impl RowChange {
    /// A row of the table of records.
    pub(crate) fn of(kind: Kind, parts: &[&[u8]], value: Option<Vec<u8>>) -> Self {
        Self { value, ..Self::removal(key(&[&[kind as u8], &key(parts)])) }
    }

    pub(crate) fn new(table: Table, key: Vec<u8>, value: Option<Vec<u8>>) -> Self {
        Self { table: table.name().to_owned(), key, value }
    }

    pub(crate) fn position(topic: &TopicNumber, index_key: &IndexKey, position: u64) -> Self {
        Self::new(POSITIONS, encode_index_key(topic, index_key), Some(position.to_be_bytes().to_vec()))
    }

    /// Deletes the record with a key that [`rows`] has returned.
    pub(crate) fn removal(key: Vec<u8>) -> Self {
        Self::new(RECORDS, key, None)
    }
}

/// An entry with its position, sealed.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) position: u64,
    pub(crate) index_keys: Vec<IndexKey>,
    pub(crate) sealed: Vec<u8>,
}

/// One commit of a topic.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Changes {
    pub(crate) added: Vec<Row>,
    pub(crate) removed: Vec<(u64, Vec<IndexKey>)>,
    /// Each session that changes. `None` if it is forgotten.
    pub(crate) sessions: Vec<(Name, Option<Vec<u8>>)>,
    pub(crate) records: Vec<(Record, Vec<u8>)>,
    pub(crate) metadata: Metadata,
    /// Each row of values that changes. `None` if it is deleted.
    #[serde(deserialize_with = "trailing::or_default")]
    pub(crate) values: Vec<(Name, Option<Vec<u8>>)>,
}

/// One commit of partial downloads.
#[derive(Debug)]
pub(crate) struct PieceChanges {
    /// The list of partial downloads, sealed.
    pub(crate) partials: Vec<u8>,
    pub(crate) name: Name,
    /// Sealed pieces of the payload with this name, each with its number.
    pub(crate) added: Vec<(u64, Vec<u8>)>,
    /// Pieces to delete, each with the name of its payload.
    pub(crate) deleted: Vec<(Name, u64)>,
}

/// A topic's unencrypted metadata.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Metadata {
    /// Bytes of all entries.
    pub(crate) bytes: u64,
    /// Format 1 forgot which messages it had trimmed. They were sent up to this unix time, and nobody is asked for them.
    pub(crate) horizon: u64,
}

impl Metadata {
    pub(crate) fn of(bytes: &[u8]) -> Self {
        let Some((bytes, horizon)) = bytes.split_first_chunk::<8>() else { return Self::default() };
        Self { bytes: u64::from_be_bytes(*bytes), horizon: last_number(horizon) }
    }
}

pub(crate) fn key(parts: &[&[u8]]) -> Vec<u8> {
    parts.concat()
}

/// A key that is greater than all with this prefix.
pub(crate) fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    key(&[prefix, &[0xFF; 25]])
}

pub(crate) fn encode_index_key(topic: &TopicNumber, (name, number): &IndexKey) -> Vec<u8> {
    key(&[topic, name, &number.to_be_bytes()])
}

pub(crate) fn entry_key(topic: &TopicNumber, position: u64, part: usize) -> Vec<u8> {
    let part = (part as u16).to_be_bytes();
    key(&[topic, &position.to_be_bytes(), if part == [0, 0] { &[] } else { &part }])
}

pub(crate) fn position_of(entry_key: &[u8]) -> u64 {
    last_number(entry_key.get(..12).unwrap_or_default())
}

pub(crate) fn part_of(entry_key: &[u8]) -> usize {
    entry_key.get(12..).and_then(<[u8]>::first_chunk).map_or(0, |part| u16::from_be_bytes(*part).into())
}

/// The last 8 bytes of a key or a value.
pub(crate) fn last_number(bytes: &[u8]) -> u64 {
    bytes.last_chunk().map_or(0, |last| u64::from_be_bytes(*last))
}

/// Read transactions cannot create tables.
pub(crate) fn create_tables(writing: &WriteTransaction) -> Result<()> {
    for table in [TOPICS, ENTRIES, POSITIONS, SESSIONS] {
        writing.open_table(table)?;
    }
    Ok(())
}

/// Records that the database needs no redo log.
pub(crate) fn mark_closed(writing: &WriteTransaction) -> Result<()> {
    let format = if writing.open_table(RECORDS)?.is_empty()? { format::CLOSED } else { format::CLOSED_WITH_RECORDS };
    writing.open_table(METADATA)?.insert(FORMAT, &[format][..])?;
    Ok(())
}

/// Brings the copies of [`FILE_ROWS`] up to date.
pub(crate) fn copy_file_rows(writing: &WriteTransaction) -> Result<()> {
    for key in FILE_ROWS {
        let value = writing.open_table(METADATA)?.get(key)?.map(|value| value.value().to_vec());
        Change::Rows(vec![RowChange::new(COPIES, key.to_vec(), value)]).apply(writing)?;
    }
    Ok(())
}

/// An earlier release changes [`HEAD`] when it opens a topic, and leaves the copies as they are. Their access list may then lack a removal.
pub(crate) fn has_current_copies(reading: &ReadTransaction) -> Result<bool> {
    let copies = match reading.open_table(COPIES) {
        Err(TableError::TableDoesNotExist(_)) => return Ok(false),
        copies => copies?,
    };

    let copied = copies.get(HEAD)?.map(|head| head.value().to_vec());
    let present = reading.open_table(METADATA)?.get(HEAD)?.map(|head| head.value().to_vec());
    Ok(copied.is_some() && copied == present)
}

/// Replaces all copies with those of the present named records.
pub(crate) fn renew_copies(writing: &WriteTransaction) -> Result<()> {
    let first = [Kind::Record as u8];
    let mut copies = Vec::new();
    for row in writing.open_table(RECORDS)?.range(&first[..]..&prefix_end(&first)[..])? {
        let (key, value) = row?;
        copies.push(RowChange::new(COPIES, key.value().to_vec(), Some(value.value().to_vec())));
    }

    writing.delete_table(COPIES)?;
    Change::Rows(copies).apply(writing)
}

/// Whether a row is of use although its page may be an older one. An older index, access list or place in the redo log would pass for the
/// present one, whereas a topic verifies these rows by its index and by the values' ranks.
pub(crate) fn is_safe_if_outdated(table: &str, key: &[u8]) -> bool {
    if table == RECORDS.name() {
        return [Kind::Value, Kind::Salvage].iter().any(|kind| key.first() == Some(&(*kind as u8)));
    }
    table == ENTRIES.name() || table == POSITIONS.name()
}

/// Visits the rows of all tables, and so has each page judged.
pub(crate) fn visit_all(
    reading: &ReadTransaction,
    mut visit: impl FnMut(&str, &[u8], &[u8]) -> Result<()>,
) -> Result<()> {
    for handle in reading.list_tables()? {
        let table = reading.open_table(TableDefinition::<&[u8], &[u8]>::new(handle.name()))?;
        let mut previous = Vec::new();
        let mut count = 0;

        // An older leaf of entries shows only by its keys, or by their number.
        for row in table.iter()? {
            let (key, value) = row?;
            if count > 0 && key.value() <= &previous[..] {
                return Err(StoreError::Damaged);
            }

            visit(handle.name(), key.value(), value.value())?;
            key.value().clone_into(&mut previous);
            count += 1;
        }

        if count != table.len()? {
            return Err(StoreError::Damaged);
        }
    }
    Ok(())
}

/// Whether a table can have a key of this length. The keys of entries fit no other table.
pub(crate) fn fits(table: &str, key: &[u8]) -> bool {
    let lengths: [(Table, &[usize]); 3] = [(ENTRIES, &[12, 14]), (POSITIONS, &[28]), (SESSIONS, &[20, 21])];
    lengths.iter().all(|(known, lengths)| known.name() != table || lengths.contains(&key.len()))
}

/// Whether a row is about this very file, so that a backup must not have it.
pub(crate) fn describes_side_files(table: &str, key: &[u8]) -> bool {
    let is_file_row = [METADATA.name(), COPIES.name()].contains(&table) && FILE_ROWS.contains(&key);
    let is_journal_record = table == RECORDS.name() && key.first() == Some(&(Kind::Journal as u8));
    is_file_row || is_journal_record
}

/// The numbers of all topics.
pub(crate) fn topics(reading: &ReadTransaction) -> Result<impl Iterator<Item = TopicNumber> + use<>> {
    Ok((0..reading.open_table(TOPICS)?.len()? as u32).map(u32::to_be_bytes))
}

/// The keys and values of a kind of records whose keys go on with this prefix.
pub(crate) fn rows(reading: &ReadTransaction, kind: Kind, prefix: &[&[u8]]) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let records = match reading.open_table(RECORDS) {
        Err(TableError::TableDoesNotExist(_)) => return Ok(Vec::new()),
        records => records?,
    };

    let first = key(&[&[kind as u8], &key(prefix)]);
    let mut found = Vec::new();
    for row in records.range(&first[..]..&prefix_end(&first)[..])? {
        let (key, value) = row?;
        found.push((key.value().to_vec(), value.value().to_vec()));
    }
    Ok(found)
}

pub(crate) fn journal_id(reading: &ReadTransaction, topic: &TopicNumber) -> Result<Option<FileId>> {
    Ok(rows(reading, Kind::Journal, &[topic])?.pop().and_then(|(_, id)| id.try_into().ok()))
}

/// Deletes everything of a topic but its number, its named records and the id of its journal.
pub(crate) fn delete(writing: &WriteTransaction, topic: &TopicNumber) -> Result<()> {
    let own = [METADATA, ENTRIES, POSITIONS, SESSIONS, PIECES].map(|table| (table, topic.to_vec()));
    let records = [Kind::Salvage, Kind::Value].map(|kind| (RECORDS, key(&[&[kind as u8], topic])));
    for (table, first) in own.into_iter().chain(records) {
        writing.open_table(table)?.retain_in(&first[..]..&prefix_end(&first)[..], |_, _| false)?;
    }
    Ok(())
}

impl Change {
    /// A lower bound on its encoding, which is cheap to know.
    pub(crate) fn least_size(&self) -> usize {
        match self {
            Self::Entries(_, changes) => {
                let values = changes.values.iter().filter_map(|(_, sealed)| sealed.as_ref());
                changes.added.iter().map(|row| &row.sealed).chain(values).map(Vec::len).sum()
            }
            Self::Rows(rows) => rows.iter().filter_map(|row| row.value.as_ref()).map(Vec::len).sum(),
        }
    }

    pub(crate) fn apply(&self, writing: &WriteTransaction) -> Result<()> {
        match self {
            Self::Entries(topic, changes) => changes.apply(topic, writing),
            Self::Rows(rows) => rows.iter().try_for_each(|RowChange { table, key, value }| {
                let mut table = writing.open_table(TableDefinition::<&[u8], &[u8]>::new(table))?;
                match value {
                    Some(value) => table.insert(&key[..], &value[..])?,
                    None => table.remove(&key[..])?,
                };
                Ok(())
            }),
        }
    }
}

type OpenTable<'a> = redb::Table<'a, &'static [u8], &'static [u8]>;

impl Changes {
    /// Only one table is open at a time. If redb panics over a damaged page while it opens a table, dropping another one aborts the process.
    fn apply(&self, topic: &TopicNumber, writing: &WriteTransaction) -> Result<()> {
        self.write_metadata(topic, writing.open_table(METADATA)?)?;
        self.write_entries(topic, writing.open_table(ENTRIES)?)?;
        self.write_index_keys(topic, writing.open_table(POSITIONS)?)?;
        self.write_sessions(topic, writing.open_table(SESSIONS)?)?;
        if !self.values.is_empty() {
            self.write_values(topic, writing.open_table(RECORDS)?)?;
        }
        Ok(())
    }

    fn write_metadata(&self, topic: &TopicNumber, mut table: OpenTable<'_>) -> Result<()> {
        let metadata = [self.metadata.bytes.to_be_bytes(), self.metadata.horizon.to_be_bytes()];
        table.insert(&topic[..], metadata.as_flattened())?;
        for (record, sealed) in &self.records {
            table.insert(&record.key(topic)[..], &sealed[..])?;
        }
        Ok(())
    }

    fn write_entries(&self, topic: &TopicNumber, mut entries: OpenTable<'_>) -> Result<()> {
        for (position, _) in &self.removed {
            let mut part = 0;
            while entries
                .remove(&entry_key(topic, *position, part)[..])?
                .is_some_and(|it| it.value().len() == PART_BYTES)
            {
                part += 1;
            }
        }
        for Row { position, sealed, .. } in &self.added {
            for (part, bytes) in sealed.chunks(PART_BYTES).enumerate() {
                entries.insert(&entry_key(topic, *position, part)[..], bytes)?;
            }
        }
        Ok(())
    }

    fn write_index_keys(&self, topic: &TopicNumber, mut index_keys: OpenTable<'_>) -> Result<()> {
        for (position, entry_keys) in &self.removed {
            for index_key in entry_keys.iter().map(|index_key| encode_index_key(topic, index_key)) {
                // A later message may have the same payload.
                if index_keys.get(&index_key[..])?.is_some_and(|at| last_number(at.value()) == *position) {
                    index_keys.remove(&index_key[..])?;
                }
            }
        }
        for Row { position, index_keys: entry_keys, .. } in &self.added {
            for index_key in entry_keys {
                index_keys.insert(&encode_index_key(topic, index_key)[..], &position.to_be_bytes()[..])?;
            }
        }
        Ok(())
    }

    fn write_sessions(&self, topic: &TopicNumber, mut sessions: OpenTable<'_>) -> Result<()> {
        for (name, session) in &self.sessions {
            for copy in [key(&[topic, name]), key(&[topic, &[0xFF], name])] {
                match session {
                    Some(session) => sessions.insert(&copy[..], &session[..])?,
                    None => sessions.remove(&copy[..])?,
                };
            }
        }
        Ok(())
    }

    fn write_values(&self, topic: &TopicNumber, mut records: OpenTable<'_>) -> Result<()> {
        for (name, sealed) in &self.values {
            let key = key(&[&[Kind::Value as u8], topic, name]);
            match sealed {
                Some(sealed) => records.insert(&key[..], &sealed[..])?,
                None => records.remove(&key[..])?,
            };
        }
        Ok(())
    }
}
