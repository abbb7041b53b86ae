//! The content of a file behind a page cache: what was written survives its process, and what was synced survives a loss of power.

use std::collections::BTreeSet;

pub(super) const SECTOR: usize = 512;

#[derive(Debug, Default)]
pub(super) struct File {
    pub(super) cached: Vec<u8>,
    pub(super) durable: Vec<u8>,
    pub(super) unsynced: Vec<Change>,
    pub(super) last_write: usize,
    /// The offsets of the sectors that fail each read. As on a real drive, writing a whole sector mends it.
    pub(super) unreadable: BTreeSet<usize>,
}

#[derive(Debug, Clone)]
pub(super) enum Change {
    Resize(usize),
    Write(usize, Vec<u8>),
}

impl File {
    pub(super) fn change(&mut self, change: Change) {
        change.apply(&mut self.cached);
        self.unreadable.retain(|sector| match &change {
            Change::Resize(length) => sector < length,
            Change::Write(offset, bytes) => sector < offset || sector + SECTOR > offset + bytes.len(),
        });
        self.last_write = 0;
        self.unsynced.push(change);
    }
}

impl Change {
    /// What a loss of power leaves of it. A write reaches the disk whole, not at all, or torn: with any of its sectors.
    pub(super) fn interrupted(self) -> Vec<Self> {
        match (self, rand::random_range(0..3)) {
            (Self::Write(..), 0) => Vec::new(),
            (Self::Write(offset, bytes), 1) => {
                let (first, rest) = bytes.split_at(bytes.len().min(SECTOR - offset % SECTOR));
                let (mut survivors, mut at) = (Vec::new(), offset);
                for sector in [first].into_iter().chain(rest.chunks(SECTOR)) {
                    if rand::random() {
                        survivors.push(Self::Write(at, sector.to_vec()));
                    }
                    at += sector.len();
                }
                survivors
            }
            (change, _) => vec![change],
        }
    }

    pub(super) fn apply(&self, file: &mut Vec<u8>) {
        let end = match self {
            Self::Resize(length) => *length,
            Self::Write(offset, bytes) => file.len().max(offset + bytes.len()),
        };
        file.truncate(end);
        file.extend_from_slice(&vec![0; end - file.len()]);
        if let Self::Write(offset, bytes) = self {
            file[*offset..][..bytes.len()].copy_from_slice(bytes);
        }
    }
}
