//! A piece of a file: the content of an ordinary message that describes itself. `spec/file-pieces.md` has the format.

use bytes::{Buf, BufMut, Bytes};

const MAGIC: &[u8; 8] = b"\xffdttfile";
const VERSION: u8 = 1;
/// The bytes before the note.
const HEADER: usize = MAGIC.len() + 1 + 32 + 8 + 4 + 2;

/// The bytes of the file in each piece but the last.
pub const PIECE_SIZE: usize = 256 << 10;
/// The most bytes of a note.
pub const MAX_NOTE: usize = 1024;
/// The most bytes of a file. No log holds so many.
pub const MAX_FILE_SIZE: u64 = 4 << 30;

/// What all pieces of a file have in common.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileHead {
    /// The result of [`hasher`] after the file's content.
    pub digest: [u8; 32],
    /// The file's size in bytes.
    pub size: u64,
    /// Bytes of the program's own, such as a name.
    pub note: Bytes,
}

/// One piece.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Piece {
    /// The file that the piece belongs to.
    pub file: FileHead,
    /// The piece's place in the file, from 0 on.
    pub index: u32,
    /// The file's bytes at that place.
    pub data: Bytes,
}

/// Why a message is no piece.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PieceError {
    /// It is some other message.
    #[error("it is no piece of a file")]
    Magic,
    /// A later release has written it.
    #[error("it is a piece of a file in format {0}, which needs a later release of dtt")]
    Version(u8),
    /// A field is beyond its limit, or does not fit the others.
    #[error("it is a malformed piece of a file")]
    Malformed,
}

/// How many pieces a file has. An empty file has one.
pub fn piece_count(size: u64) -> u32 {
    size.min(MAX_FILE_SIZE).div_ceil(PIECE_SIZE as u64).max(1) as u32
}

/// Where a piece begins in its file.
pub fn piece_offset(index: u32) -> u64 {
    u64::from(index) * PIECE_SIZE as u64
}

/// How many bytes of a file a piece has.
pub fn piece_length(size: u64, index: u32) -> usize {
    size.saturating_sub(piece_offset(index)).min(PIECE_SIZE as u64) as usize
}

/// The size of the largest message of a file.
pub fn largest_message(size: u64, note: &[u8]) -> usize {
    HEADER + note.len() + piece_length(size, 0)
}

/// Begins the digest of a file with this note. The file's content has to follow.
pub fn hasher(note: &[u8]) -> blake3::Hasher {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&(note.len() as u16).to_le_bytes());
    hasher.update(note);
    hasher
}

impl Piece {
    /// The content of the piece's message.
    pub fn to_bytes(&self) -> Bytes {
        let FileHead { digest, size, note } = &self.file;
        let mut bytes = Vec::with_capacity(HEADER + note.len() + self.data.len());
        bytes.put_slice(MAGIC);
        bytes.put_u8(VERSION);
        bytes.put_slice(digest);
        bytes.put_u64_le(*size);
        bytes.put_u32_le(self.index);
        bytes.put_u16_le(note.len() as u16);
        bytes.put_slice(note);
        bytes.put_slice(&self.data);
        bytes.into()
    }

    /// Decodes a message's content. The note is a copy, so that it does not keep the whole message in memory.
    pub fn from_bytes(content: &Bytes) -> Result<Self, PieceError> {
        if !content.starts_with(MAGIC) {
            return Err(PieceError::Magic);
        }

        let mut rest = content.slice(MAGIC.len()..);
        match rest.try_get_u8() {
            Ok(VERSION) => Self::from_fields(rest).ok_or(PieceError::Malformed),
            Ok(version) => Err(PieceError::Version(version)),
            Err(_) => Err(PieceError::Malformed),
        }
    }

    fn from_fields(mut rest: Bytes) -> Option<Self> {
        let mut digest = [0; 32];
        rest.try_copy_to_slice(&mut digest).ok()?;
        let size = rest.try_get_u64_le().ok()?;
        let index = rest.try_get_u32_le().ok()?;
        let note_length = usize::from(rest.try_get_u16_le().ok()?);

        let is_within_limits = size <= MAX_FILE_SIZE && index < piece_count(size) && note_length <= MAX_NOTE;
        if !is_within_limits || rest.len() != note_length + piece_length(size, index) {
            return None;
        }

        let note = Bytes::copy_from_slice(&rest.split_to(note_length));
        Some(Self { file: FileHead { digest, size, note }, index, data: rest })
    }
}

#[cfg(test)]
mod tests {
    use data_encoding::HEXUPPER;

    use super::*;

    fn piece(size: u64, index: u32, note: usize, data: usize) -> Piece {
        Piece {
            file: FileHead { digest: [7; 32], size, note: vec![1; note].into() },
            index,
            data: vec![2; data].into(),
        }
    }

    /// The example of the specification. Logs hold such bytes, so they must never change.
    #[test]
    fn a_piece_has_the_bytes_of_the_specification() {
        let digest = *hasher(b"a.txt").update(b"hello").finalize().as_bytes();
        assert_eq!(digest, *blake3::hash(b"\x05\x00a.txthello").as_bytes());
        let piece = Piece { file: FileHead { digest, size: 5, note: "a.txt".into() }, index: 0, data: "hello".into() };

        let page = include_str!("../../../../spec/file-pieces.md");
        let example = page.split("```text\n").nth(1).unwrap().split("```").next().unwrap();
        let specified: String = example.lines().filter_map(|line| line.split(' ').next()).collect();
        assert_eq!(HEXUPPER.encode(&piece.to_bytes()), specified);
        assert_eq!(Piece::from_bytes(&piece.to_bytes()), Ok(piece));
    }

    #[test]
    fn each_field_is_accepted_up_to_its_limit() {
        let whole = PIECE_SIZE as u64;
        let cases = [
            (piece(0, 0, 0, 0), true),
            (piece(0, 1, 0, 0), false),
            (piece(whole, 0, MAX_NOTE, PIECE_SIZE), true),
            (piece(whole, 0, MAX_NOTE + 1, PIECE_SIZE), false),
            (piece(whole, 1, 0, 0), false),
            (piece(whole + 1, 1, 0, 1), true),
            (piece(whole + 1, 1, 0, 2), false),
            (piece(whole + 1, 0, 0, 1), false),
            (piece(MAX_FILE_SIZE, 16_383, 0, PIECE_SIZE), true),
            (piece(MAX_FILE_SIZE + 1, 0, 0, PIECE_SIZE), false),
            (piece(u64::MAX, u32::MAX, 0, PIECE_SIZE), false),
        ];
        for (piece, is_valid) in cases {
            let expected = if is_valid { Ok(piece.clone()) } else { Err(PieceError::Malformed) };
            assert!(Piece::from_bytes(&piece.to_bytes()) == expected, "{} at {}", piece.file.size, piece.index);
        }
    }

    #[test]
    fn another_message_a_later_format_and_a_shortened_piece_are_told_apart() {
        assert_eq!(Piece::from_bytes(&"hello".into()), Err(PieceError::Magic));
        assert_eq!(Piece::from_bytes(&Bytes::from_static(b"\xffdttfile\x02")), Err(PieceError::Version(2)));

        let bytes = piece(3, 0, 2, 3).to_bytes();
        for length in MAGIC.len()..bytes.len() {
            assert_eq!(Piece::from_bytes(&bytes.slice(..length)), Err(PieceError::Malformed));
        }
    }
}
