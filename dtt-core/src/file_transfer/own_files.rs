//! The files that were published through a log, as its index knows them. A file may span several sessions.

use std::collections::HashMap;

use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
    },
    store::proto::{Held, SentFile, Session},
    wire::v2::piece::{PIECE_SIZE, piece_count, piece_length, piece_offset},
};

/// A message's session and number.
pub(super) type Place = (SessionId, u64);

/// One copy of a file in the log. A file that was sent again has several.
#[derive(Debug)]
pub(super) struct OwnFile {
    pub(super) digest: [u8; 32],
    pub(super) size: u64,
    /// The first piece that the index knows.
    pub(super) first: Place,
    pub(super) next_index: u32,
    /// The bytes of the file that a keeper has acknowledged.
    pub(super) stored: u64,
    /// The pieces that no keeper has acknowledged.
    pub(super) unstored: Vec<(SessionId, Ranges)>,
    /// The last piece that the log holds.
    pub(super) last_held: Option<Place>,
    /// Whether the log holds a piece that no keeper has acknowledged.
    pub(super) is_waiting: bool,
    /// Whether a piece may never reach a keeper: the log has lost that piece, or `sync` has given it up.
    pub(super) is_broken: bool,
}

impl OwnFile {
    pub(super) fn author(&self) -> PeerId {
        self.first.0.author
    }

    pub(super) fn is_finished(&self) -> bool {
        self.next_index >= piece_count(self.size)
    }

    /// The bytes of the file that were published.
    pub(super) fn published(&self) -> u64 {
        piece_offset(self.next_index).min(self.size)
    }

    fn new(id: SessionId, run: &SentFile) -> Self {
        Self {
            digest: run.digest,
            size: run.size,
            first: (id, run.numbers.first().unwrap_or(0)),
            next_index: run.first_index,
            stored: 0,
            unstored: Vec::new(),
            last_held: None,
            is_waiting: false,
            is_broken: run.first_index > 0,
        }
    }

    fn add(&mut self, id: SessionId, session: &Session, run: &SentFile) {
        let receipts = &session.annex.receipts;
        let held = run.numbers.within(&session.numbers);
        let unstored = run.numbers.without(&receipts.stored);

        self.next_index = run.next_index();
        self.stored += stored_bytes(run, &receipts.stored);
        self.last_held = held.end().map(|end| (id, end - 1)).or(self.last_held);
        self.is_waiting |= !unstored.within(&held).is_empty();

        let is_given_up = unstored.first().is_some_and(|first| Some(first) < receipts.answered);
        self.is_broken |= is_given_up || !unstored.without(&held).is_empty();
        self.unstored.push((id, unstored));
    }
}

/// Only a file's last piece can be short, and that piece ends its run.
fn stored_bytes(run: &SentFile, stored: &Ranges) -> u64 {
    let pieces = run.numbers.within(stored);
    let bytes = pieces.count() * PIECE_SIZE as u64;
    if pieces.is_empty() || pieces.end() != run.numbers.end() {
        return bytes;
    }
    bytes - (PIECE_SIZE - piece_length(run.size, run.next_index() - 1)) as u64
}

/// The sessions that were published through the log, under any key, the oldest first.
pub(super) fn own_sessions(held: &Held) -> Vec<(&SessionId, &Session)> {
    let mut own: Vec<_> = held.sessions.iter().filter(|(_, it)| it.annex.receipts.answered.is_some()).collect();
    own.sort_unstable_by_key(|(id, _)| (id.session, **id));
    own
}

/// The oldest first.
pub(super) fn own_files(held: &Held) -> Vec<OwnFile> {
    let mut files: Vec<OwnFile> = Vec::new();
    let mut latest_copies = HashMap::new();
    for (id, session) in own_sessions(held) {
        for run in &session.annex.files {
            let latest = latest_copies.get(&(id.author, run.digest)).copied();
            let continued = latest.filter(|place: &usize| files[*place].next_index == run.first_index);
            let place = continued.unwrap_or(files.len());
            if continued.is_none() {
                files.push(OwnFile::new(*id, run));
                latest_copies.insert((id.author, run.digest), place);
            }
            files[place].add(*id, session, run);
        }
    }
    files
}

/// The file of the piece that was published last.
pub(super) fn newest(files: &[OwnFile]) -> Option<&OwnFile> {
    files.iter().max_by_key(|file| file.last_held.map(|(id, number)| (id.session, number)))
}
