//! The tables of a log's file. Every call waits for the disk.
//!
//! `docs/reference/files.md` has the format. A file that a released version has written must open for good.

use std::{fmt, io::ErrorKind, path::Path};

use redb::{
    CompactionMode, Database, DatabaseError, ReadableDatabase, ReadableTable, ReadableTableMetadata, StorageError,
    TableDefinition,
};

type Table = TableDefinition<'static, &'static [u8], &'static [u8]>;

/// `format` ‖ the number of the format. Topic ‖ bytes of its entries ‖ its horizon (8 each, big-endian).
const ABOUT: Table = TableDefinition::new("dtt log");
/// The name of a topic ‖ its number in this file (4 bytes, big-endian).
const TOPICS: Table = TableDefinition::new("topics");
/// Topic ‖ position (8, big-endian) ‖ the sealed entry.
const ENTRIES: Table = TableDefinition::new("entries");
/// Topic ‖ name of the session (16) ‖ number of the message (8, big-endian) ‖ its position.
const PLACES: Table = TableDefinition::new("places");
/// Topic ‖ name of the session ‖ what there is of it, sealed.
const SESSIONS: Table = TableDefinition::new("sessions");

/// Topic ‖ the payloads that have come in part, sealed. Topic ‖ name of such a payload (16) ‖ number of a piece (8, big-endian) ‖ the
/// sealed piece. Files that nobody has begun a payload in lack it.
const PIECES: Table = TableDefinition::new("pieces");

const FORMAT: u8 = 1;
/// A file that is so many times as large as what is in it has room to give back, unless it is small.
const EMPTY: u64 = 3;
const SMALL: u64 = 16 << 20;
/// redb's cache. The system has one, too.
const CACHE: usize = 4 << 20;

/// The number of a topic in the file.
pub(super) type Number = [u8; 4];
/// The name of a session.
pub(super) type Name = [u8; 16];

/// Why something was not read or written.
#[derive(Debug)]
pub(super) struct Problem(String);

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Problem {
    pub(super) fn closed() -> Self {
        Self("it is closed".to_owned())
    }

    pub(super) fn damaged() -> Self {
        Self("it is damaged".to_owned())
    }

    pub(super) fn in_use() -> Self {
        Self("another node of this process has the topic's log in it; each needs a file of its own".to_owned())
    }
}

macro_rules! problems { ($($error:ident)+) => { $(
    impl From<redb::$error> for Problem {
        fn from(error: redb::$error) -> Self {
            Self(redb::Error::from(error).to_string())
        }
    }
)+ } }
problems!(TransactionError TableError StorageError CommitError CompactionError);

impl From<DatabaseError> for Problem {
    fn from(error: DatabaseError) -> Self {
        Self(match error {
            DatabaseError::DatabaseAlreadyOpen => "another process uses it".to_owned(),
            DatabaseError::Storage(StorageError::Io(error)) if error.kind() == ErrorKind::InvalidData => {
                "it is no log, or it is damaged".to_owned()
            }
            DatabaseError::Storage(StorageError::Corrupted(_)) => return Self::damaged(),
            other => redb::Error::from(other).to_string(),
        })
    }
}

type Result<T> = std::result::Result<T, Problem>;

/// An entry with its position, sealed.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) position: u64,
    /// The session and the number, if it is a message.
    pub(super) place: Option<(Name, u64)>,
    pub(super) sealed: Vec<u8>,
}

/// What changes in a topic.
#[derive(Debug)]
pub(super) struct Changes {
    pub(super) topic: Number,
    pub(super) added: Vec<Row>,
    /// Positions, with the places of their messages.
    pub(super) removed: Vec<(u64, Option<(Name, u64)>)>,
    /// Each session that changes. `None` if nothing of it is left.
    pub(super) sessions: Vec<(Name, Option<Vec<u8>>)>,
    pub(super) about: About,
}

/// What changes in the payloads that have come in part.
#[derive(Debug)]
pub(super) struct Pieces {
    /// All of those payloads, sealed.
    pub(super) begun: Vec<u8>,
    pub(super) name: Name,
    /// Sealed pieces of the payload with this name, each with its number.
    pub(super) added: Vec<(u64, Vec<u8>)>,
    /// Pieces that go, each with the name of its payload.
    pub(super) gone: Vec<(Name, u64)>,
}

/// What a topic's log needs when it is opened.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct About {
    /// Bytes of all entries.
    pub(super) bytes: u64,
    /// What was sent before this time had to go, since the log was full. Nobody is asked for it again.
    pub(super) horizon: u64,
}

impl About {
    fn of(bytes: &[u8]) -> Self {
        // The format's number is shorter.
        let Some((bytes, horizon)) = bytes.split_first_chunk::<8>() else { return Self::default() };
        Self { bytes: u64::from_be_bytes(*bytes), horizon: last_number(horizon) }
    }
}

#[derive(Debug)]
pub(super) struct Store(Database);

#[cfg(feature = "simulation")]
#[derive(Debug)]
struct Simulated(Box<dyn redb::StorageBackend>);

#[cfg(feature = "simulation")]
impl redb::StorageBackend for Simulated {
    fn len(&self) -> std::result::Result<u64, redb::BackendError> {
        self.0.len()
    }
    fn read(&self, offset: u64, out: &mut [u8]) -> std::result::Result<(), redb::BackendError> {
        self.0.read(offset, out)
    }
    fn set_len(&self, len: u64) -> std::result::Result<(), redb::BackendError> {
        self.0.set_len(len)
    }
    fn sync_data(&self) -> std::result::Result<(), redb::BackendError> {
        self.0.sync_data()
    }
    fn write(&self, offset: u64, data: &[u8]) -> std::result::Result<(), redb::BackendError> {
        self.0.write(offset, data)
    }
}

fn key(parts: &[&[u8]]) -> Vec<u8> {
    parts.concat()
}

fn place_key(topic: &Number, (name, number): &(Name, u64)) -> Vec<u8> {
    key(&[topic, name, &number.to_be_bytes()])
}

/// The last 8 bytes of a key or a value.
fn last_number(bytes: &[u8]) -> u64 {
    bytes.last_chunk().map_or(0, |last| u64::from_be_bytes(*last))
}

impl Store {
    /// Makes the file if there is none.
    pub(super) fn open(path: &Path) -> Result<Self> {
        let mut builder = Database::builder();
        builder.set_cache_size(CACHE);
        #[cfg(feature = "simulation")]
        let db = match crate::net::host::simulated() {
            Some(host) => builder.create_with_backend(Simulated(host.open(path).map_err(StorageError::Io)?))?,
            None => builder.create(path)?,
        };
        #[cfg(not(feature = "simulation"))]
        let db = builder.create(path)?;
        let changes = db.begin_write()?;
        let format = {
            let mut about = changes.open_table(ABOUT)?;
            let format = about.get(&b"format"[..])?.map(|format| format.value().to_vec());
            if format.is_none() {
                about.insert(&b"format"[..], &[FORMAT][..])?;
            }
            // Whoever reads finds every table.
            for table in [TOPICS, ENTRIES, PLACES, SESSIONS] {
                changes.open_table(table)?;
            }
            format
        };
        match format {
            Some(format) if format != [FORMAT] => {
                changes.abort()?;
                Err(Problem("its format is not known, a newer version may have written it".to_owned()))
            }
            Some(_) => {
                changes.abort()?;
                Self(db).without_room(path)
            }
            None => {
                changes.commit()?;
                Ok(Self(db))
            }
        }
    }

    /// Gives room back to the disk, if most of the file is empty. That would hold up others later.
    fn without_room(mut self, path: &Path) -> Result<Self> {
        let used = {
            let reading = self.0.begin_read()?;
            let mut used = 0;
            let abouts = reading.open_table(ABOUT)?;
            for about in abouts.range(..)? {
                used += About::of(about?.1.value()).bytes;
            }
            used
        };
        if std::fs::metadata(path).is_ok_and(|file| file.len() > used.saturating_mul(EMPTY) + SMALL) {
            self.0.compact(CompactionMode::Balanced)?;
        }
        Ok(self)
    }

    /// The number of a topic, which it gets if it has none.
    pub(super) fn topic(&self, name: &Name) -> Result<Number> {
        let changes = self.0.begin_write()?;
        let (number, is_new) = {
            let mut topics = changes.open_table(TOPICS)?;
            let known = topics.get(&name[..])?.and_then(|number| number.value().try_into().ok());
            let number = known.unwrap_or((topics.len()? as u32).to_be_bytes());
            if known.is_none() {
                topics.insert(&name[..], &number[..])?;
            }
            (number, known.is_none())
        };
        if is_new {
            changes.commit()?
        } else {
            changes.abort()?
        }
        Ok(number)
    }

    /// What there is of each session, sealed.
    pub(super) fn sessions(&self, topic: &Number, mut each: impl FnMut(Name, &[u8])) -> Result<()> {
        let reading = self.0.begin_read()?;
        let sessions = reading.open_table(SESSIONS)?;
        for session in sessions.range(&topic[..]..=&key(&[topic, &[0xFF; 16]])[..])? {
            let (name, sealed) = session?;
            if let Some(name) = name.value().last_chunk() {
                each(*name, sealed.value());
            }
        }
        Ok(())
    }

    pub(super) fn about(&self, topic: &Number) -> Result<About> {
        let reading = self.0.begin_read()?;
        let about = reading.open_table(ABOUT)?;
        Ok(about.get(&topic[..])?.map(|about| About::of(about.value())).unwrap_or_default())
    }

    /// The last position.
    pub(super) fn last(&self, topic: &Number) -> Result<Option<u64>> {
        let reading = self.0.begin_read()?;
        let entries = reading.open_table(ENTRIES)?;
        let last = entries.range(&topic[..]..=&key(&[topic, &[0xFF; 8]])[..])?.next_back().transpose()?;
        Ok(last.map(|(position, _)| last_number(position.value())))
    }

    /// Entries from a position on, as long as `more` wants them.
    pub(super) fn read(&self, topic: &Number, from: u64, mut more: impl FnMut(u64, &[u8]) -> bool) -> Result<()> {
        let reading = self.0.begin_read()?;
        let entries = reading.open_table(ENTRIES)?;
        for entry in entries.range(&key(&[topic, &from.to_be_bytes()])[..]..=&key(&[topic, &[0xFF; 8]])[..])? {
            let (position, sealed) = entry?;
            if !more(last_number(position.value()), sealed.value()) {
                break;
            }
        }
        Ok(())
    }

    /// The position of a message.
    pub(super) fn position(&self, topic: &Number, place: &(Name, u64)) -> Result<Option<u64>> {
        let reading = self.0.begin_read()?;
        let places = reading.open_table(PLACES)?;
        Ok(places.get(&place_key(topic, place)[..])?.map(|position| last_number(position.value())))
    }

    /// The payloads that have come in part, sealed.
    pub(super) fn begun(&self, topic: &Number) -> Option<Vec<u8>> {
        let pieces = self.0.begin_read().ok()?.open_table(PIECES).ok()?;
        Some(pieces.get(&topic[..]).ok()??.value().to_vec())
    }

    /// The pieces of a payload.
    pub(super) fn pieces(&self, topic: &Number, name: &Name, mut each: impl FnMut(u64, &[u8])) -> Result<()> {
        let pieces = self.0.begin_read()?.open_table(PIECES)?;
        for piece in pieces.range(&key(&[topic, name])[..]..=&key(&[topic, name, &[0xFF; 8]])[..])? {
            let (number, sealed) = piece?;
            each(last_number(number.value()), sealed.value());
        }
        Ok(())
    }

    pub(super) fn change_pieces(&self, topic: &Number, Pieces { begun, name, added, gone }: Pieces) -> Result<()> {
        let mut writing = self.0.begin_write()?;
        writing.set_quick_repair(true);
        {
            let mut pieces = writing.open_table(PIECES)?;
            for piece in gone {
                pieces.remove(&place_key(topic, &piece)[..])?;
            }
            for (number, sealed) in added {
                pieces.insert(&place_key(topic, &(name, number))[..], &sealed[..])?;
            }
            pieces.insert(&topic[..], &begun[..])?;
        }
        writing.commit()?;
        Ok(())
    }

    /// Writes all of this, or nothing. It is on the disk afterwards.
    pub(super) fn write(&self, all: &[Changes]) -> Result<()> {
        let mut writing = self.0.begin_write()?;
        // Otherwise the whole file is read after a crash.
        writing.set_quick_repair(true);
        {
            let (mut entries, mut places) = (writing.open_table(ENTRIES)?, writing.open_table(PLACES)?);
            let (mut sessions, mut abouts) = (writing.open_table(SESSIONS)?, writing.open_table(ABOUT)?);
            for Changes { topic, added, removed, sessions: changed, about } in all {
                let about = [about.bytes.to_be_bytes(), about.horizon.to_be_bytes()].concat();
                abouts.insert(&topic[..], &about[..])?;
                for Row { position, place, sealed } in added {
                    let position = position.to_be_bytes();
                    entries.insert(&key(&[topic, &position])[..], &sealed[..])?;
                    if let Some(place) = place {
                        places.insert(&place_key(topic, place)[..], &position[..])?;
                    }
                }
                for (position, place) in removed {
                    entries.remove(&key(&[topic, &position.to_be_bytes()])[..])?;
                    if let Some(place) = place {
                        places.remove(&place_key(topic, place)[..])?;
                    }
                }
                for (name, session) in changed {
                    let name = key(&[topic, name]);
                    match session {
                        Some(session) => sessions.insert(&name[..], &session[..])?,
                        None => sessions.remove(&name[..])?,
                    };
                }
            }
        }
        writing.commit()?;
        Ok(())
    }
}
