//! What no keeper has stored yet, with a row for each message or file.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use iroh::EndpointId;

use super::own_files::{self, Place};
use crate::{
    base::{
        error::{Error, Result},
        ids::SessionId,
        ranges::Ranges,
        sync::Unpoisoned,
    },
    events::MessageId,
    store::{Log, Store, proto::Held},
    wire::v2::piece::Piece,
};

/// So many bytes of an ordinary message serve as its note.
const MESSAGE_NOTE: usize = 256;
/// So many messages are read from the log at once.
const READ_BATCH: usize = 8;

/// A message or a file of this node that no keeper has stored yet: see [`Topic::unconfirmed`](crate::Topic::unconfirmed).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Upload {
    /// The id of the message, or of the file's first piece.
    pub id: MessageId,
    /// The file's note, or the message's first 256 bytes.
    pub note: Bytes,
    /// The size of the file or message, in bytes.
    pub size: u64,
    /// How many of those bytes this node has published. It is less than the size only for a file that is unfinished.
    pub published: u64,
    /// How many of those bytes a keeper has acknowledged. It is 0 for a message, which is acknowledged as a whole.
    pub stored: u64,
}

/// What only a row's entry in the log can tell.
#[derive(Debug, Clone, Default)]
struct Head {
    note: Bytes,
    size: u64,
}

impl Head {
    fn of_message(content: &Bytes) -> Self {
        let note = Bytes::copy_from_slice(&content[..content.len().min(MESSAGE_NOTE)]);
        Self { note, size: content.len() as u64 }
    }

    fn of_file(content: &Bytes) -> Option<Self> {
        Piece::from_bytes(content).ok().map(|piece| Self { note: piece.file.note, size: piece.file.size })
    }
}

/// What the index tells of a row.
#[derive(Debug)]
struct Row {
    first: Place,
    /// The entry that has the row's head.
    entry: Place,
    /// For a file, the bytes that are published and those that are stored.
    progress: Option<(u64, u64)>,
}

impl Row {
    fn of_message(place: Place) -> Self {
        Self { first: place, entry: place, progress: None }
    }

    fn upload(&self, head: &Head) -> Option<Upload> {
        let (id, number) = self.first;
        let (published, stored) = self.progress.unwrap_or((head.size, 0));
        let id = MessageId::new(EndpointId::from_bytes(&id.author).ok()?, id.session, number);
        Some(Upload { id, note: head.note.clone(), size: head.size, published, stored })
    }
}

/// The heads of the last call's rows. A progress bar asks several times a second, and must not read the log each time.
#[derive(Debug, Default)]
pub(crate) struct Listing(Mutex<HashMap<Place, Head>>);

impl Listing {
    pub(crate) async fn of_log(&self, log: &Arc<Log>, limit: usize) -> Result<Vec<Upload>> {
        let rows = log.index(|held| oldest_rows(held, limit));
        let mut heads = self.known_heads(&rows);
        let unread: Vec<&Row> = rows.iter().filter(|row| !heads.contains_key(&row.first)).collect();
        if !unread.is_empty() {
            heads.extend(Box::pin(log.with_file(read_heads(log, &unread))).await?);
        }

        // A row without a head was trimmed or found damaged meanwhile.
        let uploads = rows.iter().filter_map(|row| row.upload(heads.get(&row.first)?)).collect();
        *self.0.lock().unpoisoned() = heads;
        Ok(uploads)
    }

    /// Without a log, the node knows only the id of a message that has left its memory.
    pub(crate) fn of_memory(store: &Store, limit: usize) -> Vec<Upload> {
        let places = store.unstored_without_log().flat_map(|(id, numbers)| places(id, numbers));
        let upload = |(id, number): Place| {
            let head = store.memory.content(&id, number).map_or_else(Head::default, |it| Head::of_message(&it));
            Row::of_message((id, number)).upload(&head)
        };
        places.take(limit).filter_map(upload).collect()
    }

    fn known_heads(&self, rows: &[Row]) -> HashMap<Place, Head> {
        let known = self.0.lock().unpoisoned();
        rows.iter().filter_map(|row| Some((row.first, known.get(&row.first)?.clone()))).collect()
    }
}

fn places(id: SessionId, numbers: Ranges) -> impl Iterator<Item = Place> {
    let ranges: Vec<_> = numbers.iter().collect();
    ranges.into_iter().flat_map(|(first, end)| first..end).map(move |number| (id, number))
}

fn oldest_rows(held: &Held, limit: usize) -> Vec<Row> {
    let messages = own_files::own_sessions(held).into_iter().flat_map(|(id, session)| {
        let unstored = session.numbers.without(&session.annex.receipts.stored);
        places(*id, unstored.without(&session.pieces(|_| true)))
    });
    let mut rows: Vec<Row> = messages.take(limit).map(Row::of_message).collect();

    let files = own_files::own_files(held);
    let unfinished = own_files::newest(&files).filter(|file| !file.is_finished()).map(|file| file.first);
    for file in files.iter().filter(|file| file.is_waiting || Some(file.first) == unfinished) {
        let progress = Some((file.published(), file.stored));
        rows.extend(file.last_held.map(|entry| Row { first: file.first, entry, progress }));
    }

    rows.sort_unstable_by_key(|row| (row.first.0.session, row.first));
    rows.truncate(limit);
    rows
}

async fn read_heads(log: &Arc<Log>, rows: &[&Row]) -> Result<Vec<(Place, Head)>> {
    let mut heads = Vec::new();
    for batch in rows.chunks(READ_BATCH) {
        let mut wanted = BTreeMap::<SessionId, Ranges>::new();
        for Row { entry: (id, number), .. } in batch {
            wanted.entry(*id).or_default().insert(*number);
        }

        let unreadable = || Error::System(format!("the log {} cannot be read now", log.path().display()));
        for message in log.read_held(&wanted).await.ok_or_else(unreadable)? {
            let Some(row) = batch.iter().find(|row| Some(row.entry) == message.id()) else { continue };
            let Some(content) = message.content() else { continue };
            let head = if row.progress.is_some() { Head::of_file(&content) } else { Some(Head::of_message(&content)) };
            heads.extend(head.map(|head| (row.first, head)));
        }
    }
    Ok(heads)
}
