//! Which of this node's own messages are the pieces of which file.
//!
//! The entries say that too. But the ledger has to know at once when a keeper acknowledges a piece, also in a later run, and cannot wait
//! for the disk.

use serde::{Deserialize, Serialize};

use super::{Ranges, Session};
use crate::wire::v2::piece::{Piece, piece_count};

/// At least what a piece counts for in `log.size` beside the file's bytes: its header and note, its envelope, and its entry.
const PIECE_OVERHEAD: u64 = 2048;

/// Pieces of one file that follow each other in one session. Other messages may lie between them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SentFile {
    pub(crate) digest: [u8; 32],
    pub(crate) size: u64,
    /// The index of the piece that has the lowest number.
    pub(crate) first_index: u32,
    pub(crate) numbers: Ranges,
    /// Whether a keeper has had too small a log for the file.
    pub(crate) has_met_small_keeper: bool,
}

/// The most bytes that a file, or the rest of one, takes in a log.
pub(crate) fn logged_size(size: u64) -> u64 {
    size.saturating_add(u64::from(piece_count(size)) * PIECE_OVERHEAD)
}

/// The `log.size` that holds so many bytes of one author. A full log may keep a quarter of its size for other authors.
pub(crate) fn needed_log_size(bytes: u64) -> u64 {
    bytes.div_ceil(3).saturating_mul(4)
}

impl SentFile {
    pub(crate) fn next_index(&self) -> u32 {
        self.first_index.saturating_add(self.numbers.count() as u32)
    }

    pub(crate) fn needed_log_size(&self) -> u64 {
        needed_log_size(logged_size(self.size))
    }

    fn is_continued_by(&self, piece: &Piece) -> bool {
        self.digest == piece.file.digest && self.next_index() == piece.index
    }

    fn has_all_pieces(&self) -> bool {
        self.first_index == 0 && self.next_index() == piece_count(self.size)
    }
}

impl Session {
    /// This node has published a piece under this number. A journal may repeat earlier pieces.
    pub(crate) fn note_piece(&mut self, number: u64, piece: &Piece) {
        if let Some(last) = self.annex.files.last_mut() {
            if Some(number) < last.numbers.end() {
                return;
            }
            if last.is_continued_by(piece) {
                last.numbers.insert(number);
                return;
            }
        }

        self.forget_files(piece.file.size);
        self.annex.files.push(SentFile {
            digest: piece.file.digest,
            size: piece.file.size,
            first_index: piece.index,
            numbers: Ranges::of(number, number + 1),
            has_met_small_keeper: false,
        });
    }

    /// Each commit writes the list, so the list keeps only the files that still matter when one of this size begins.
    ///
    /// A stored file may yet meet another keeper that is too small for it. A later file that is no smaller shows that too.
    fn forget_files(&mut self, next_size: u64) {
        let stored = &self.annex.receipts.stored;
        let mut largest_later = next_size;
        let mut kept = Vec::new();
        for file in std::mem::take(&mut self.annex.files).into_iter().rev() {
            let is_stored = file.has_all_pieces() && file.numbers.without(stored).is_empty();
            let is_held = !file.numbers.within(&self.numbers).is_empty();
            if is_held && (!is_stored || file.size > largest_later) {
                largest_later = largest_later.max(file.size);
                kept.push(file);
            }
        }
        kept.reverse();
        self.annex.files = kept;
    }

    /// The numbers of the pieces of the files that meet a condition.
    pub(crate) fn pieces(&self, condition: impl Fn(&SentFile) -> bool) -> Ranges {
        Ranges::of_all(self.annex.files.iter().filter(|file| condition(file)).flat_map(|file| file.numbers.iter()))
    }

    /// A keeper with this `log.size` takes the session's messages. Returns whether that has changed anything.
    pub(crate) fn note_keeper_size(&mut self, log_size: u64) -> bool {
        let mut has_changed = false;
        for file in self.annex.files.iter_mut().filter(|file| file.needed_log_size() > log_size) {
            has_changed |= !std::mem::replace(&mut file.has_met_small_keeper, true);
        }
        has_changed
    }
}
