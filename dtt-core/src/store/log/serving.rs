//! Reading the messages that a peer lacks: in log order, but each author's by sequence number.
//!
//! The table of positions is not authenticated. Where it proves damaged, the entries themselves are searched.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
};

use bytes::Bytes;

use super::reading::LogReader;
use crate::{
    base::{
        ids::{PeerId, SessionId},
        task,
    },
    store::{
        files::{error::StoreError, file::catch_corruption, tables::Snapshot},
        memory::entry::Stored,
        proto::{Ranges, Session},
    },
    wire::v2::Detached,
};

/// An author's next message: its position, session and number. The lowest position is the greatest.
type Head = Reverse<(u64, SessionId, u64)>;

/// Bytes that are read in one go.
const BATCH_BYTES: usize = 1 << 18;

/// The progress of one response through the log.
#[derive(Debug)]
pub(crate) struct Serving {
    reader: LogReader,
    /// What the member still lacks.
    wanted: BTreeMap<SessionId, Ranges>,
    /// The next message of each author, by its position. `None` before the first batch.
    heads: Option<BinaryHeap<Head>>,
    /// Whether a message was skipped because its commit failed.
    is_partial: bool,
    /// The last position that was on disk before the present batch's snapshot.
    on_disk: u64,
    /// Set if the entries had to be searched.
    searched: Option<Search>,
}

/// The result of one pass over a log's entries.
#[derive(Debug)]
struct Search {
    /// The last position that it has covered.
    last: u64,
    /// The positions of the wanted messages.
    found: BTreeMap<(SessionId, u64), u64>,
}

impl LogReader {
    /// Begins to read these messages. Those that are not on disk yet are left out.
    pub(crate) fn serve(&self, wanted: BTreeMap<SessionId, Ranges>) -> Serving {
        Serving { reader: self.clone(), wanted, heads: None, is_partial: false, on_disk: 0, searched: None }
    }

    /// Whether a message can be read from the disk.
    pub(crate) async fn holds(&self, session_id: SessionId, number: u64) -> bool {
        let wanted = self
            .log
            .index(|held| held.contains(&session_id, number))
            .then(|| (session_id, Ranges::of(number, number + 1)));
        if wanted.is_some() && !self.log.is_failing() {
            // If this fails, the message is not found below.
            let _ = self.log.flush().await;
        }
        let serving = self.serve(wanted.into_iter().collect());
        serving.next().await.is_some_and(|(messages, _)| !messages.is_empty())
    }

    /// A payload of the log, with its author.
    pub(crate) async fn payload(&self, payload: Detached) -> Option<(PeerId, Bytes)> {
        let (reader, name) = (self.clone(), self.log.name_of_payload(&payload.root));
        let message = task::blocking(move || {
            let on_disk = reader.log.status.borrow().on_disk;
            reader.in_snapshot(|snapshot| match catch_corruption(|| snapshot.position(&(name, 0))) {
                Err(StoreError::Damaged) => {
                    let mut found = None;
                    reader.visit_messages(snapshot, on_disk, |_, message| {
                        if message.detached().is_some_and(|it| it.root == payload.root) {
                            found = Some(message);
                        }
                    })?;
                    Ok(found)
                }
                position => position?.map_or(Ok(None), |at| reader.message_at(snapshot, at)),
            })
        });
        let message = message.await?.ok()??;
        Some((message.id()?.0.author, message.payload?))
    }
}

impl Serving {
    /// The next messages, which are none at the end. `None` if the log cannot be read, and in place of the end if some were left out.
    pub(crate) async fn next(mut self) -> Option<(Vec<Stored>, Self)> {
        if self.wanted.is_empty() && self.heads.as_ref().is_none_or(BinaryHeap::is_empty) {
            return (!self.is_partial).then_some((Vec::new(), self));
        }
        // The permit covers one batch, so that a dead peer does not block others.
        let log = self.reader.log.clone();
        let _permit = log.read_permits.acquire().await.ok()?;
        let read = move || {
            let reader = self.reader.clone();
            self.on_disk = reader.log.status.borrow().on_disk;
            reader.in_snapshot(|snapshot| self.read(snapshot)).ok().map(|messages| (messages, self))
        };
        task::blocking(read).await?.filter(|(messages, rest)| !messages.is_empty() || !rest.is_partial)
    }

    fn read(&mut self, snapshot: &Snapshot) -> Result<Vec<Stored>, StoreError> {
        let mut heads = self.heads.take().unwrap_or_default();
        if heads.is_empty() {
            let mut authors: Vec<PeerId> = self.wanted.keys().map(|session_id| session_id.author).collect();
            authors.dedup();
            for author in authors {
                heads.extend(self.take_first(snapshot, author)?);
            }
        }
        let (mut messages, mut bytes) = (Vec::new(), 0);
        while bytes < BATCH_BYTES
            && let Some(Reverse((position, session_id, number))) = heads.pop()
        {
            match self.reader.message_at(snapshot, position)? {
                Some(message) if message.id() == Some((session_id, number)) => {
                    bytes += message.size();
                    messages.push(message);
                }
                other => match self.search(snapshot, session_id, number)?.filter(|found| *found != position) {
                    Some(found) => {
                        heads.push(Reverse((found, session_id, number)));
                        continue;
                    }
                    // Its repair would replace another message.
                    None if other.is_some() => {}
                    None => self.reader.mark_damaged(&session_id, number, position),
                },
            }
            heads.extend(self.take_first(snapshot, session_id.author)?);
        }
        self.heads = Some(heads);
        Ok(messages)
    }

    /// The author's first wanted message that is on disk.
    fn take_first(&mut self, snapshot: &Snapshot, author: PeerId) -> Result<Option<Head>, StoreError> {
        let least = SessionId { author, session: 0, signed: false };
        while let Some((&session_id, numbers)) =
            self.wanted.range_mut(least..).next().filter(|(it, _)| it.author == author)
        {
            let first = numbers.first().filter(|first| numbers.remove(*first));
            if numbers.is_empty() {
                self.wanted.remove(&session_id);
            }
            let Some(number) = first else { continue };
            match self.position(snapshot, session_id, number)? {
                Some(position) => return Ok(Some(Reverse((position, session_id, number)))),
                None => self.is_partial |= self.reader.log.is_failing(),
            }
        }
        Ok(None)
    }

    fn position(&mut self, snapshot: &Snapshot, id: SessionId, number: u64) -> Result<Option<u64>, StoreError> {
        match catch_corruption(|| snapshot.position(&(self.reader.log.name_of(&id), number))) {
            Err(StoreError::Damaged) => {}
            Ok(None) if self.is_in_snapshot(&id, number) => {}
            position => return position,
        }
        let found = self.search(snapshot, id, number)?;
        let has_searched_all = self.searched.as_ref().is_some_and(|search| search.last == self.on_disk);
        if found.is_none() && has_searched_all && self.is_in_snapshot(&id, number) {
            self.reader.mark_lost(&id, number);
        }
        Ok(found)
    }

    /// Whether the snapshot must have a message. That is not known if entries were added since.
    fn is_in_snapshot(&self, id: &SessionId, number: u64) -> bool {
        let state = self.reader.log.lock();
        let is_written = |it: &Session| it.numbers.contains(number) && !it.unwritten.contains(number);
        state.runs.last() == self.on_disk && state.held.session(id).is_some_and(is_written)
    }

    /// Finds a message without the table of positions. One pass over the log finds all that are still wanted.
    fn search(&mut self, snapshot: &Snapshot, id: SessionId, number: u64) -> Result<Option<u64>, StoreError> {
        if self.searched.is_none() {
            let is_wanted = |it: &(SessionId, u64)| {
                *it == (id, number) || self.wanted.get(&it.0).is_some_and(|numbers| numbers.contains(it.1))
            };
            let mut found = BTreeMap::new();
            self.reader.visit_messages(snapshot, self.on_disk, |position, message| {
                found.extend(message.id().filter(is_wanted).map(|id| (id, position)));
            })?;
            self.searched = Some(Search { last: self.on_disk, found });
        }
        Ok(self.searched.as_ref().and_then(|search| search.found.get(&(id, number)).copied()))
    }
}
