//! Whatever a member sends as a piece of a file, an accepted piece lies within its file and its limits, and has only one encoding.

#![no_main]

use dtt_core::wire::v2::piece::{MAX_FILE_SIZE, MAX_NOTE, PIECE_SIZE, Piece};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    // Only a file's last piece is short enough for the fuzzer to write, so each input is also tried with the data of a whole piece.
    for content in [bytes.to_vec(), [bytes, &vec![0; PIECE_SIZE]].concat()] {
        let content = content.into();
        let Ok(piece) = Piece::from_bytes(&content) else { continue };

        let end = u64::from(piece.index) * PIECE_SIZE as u64 + piece.data.len() as u64;
        assert!(end <= piece.file.size && piece.file.size <= MAX_FILE_SIZE);
        assert!(piece.data.len() == PIECE_SIZE || end == piece.file.size);
        assert!(piece.file.note.len() <= MAX_NOTE);
        assert!(piece.to_bytes() == content);
    }
});
