use bytes::{BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use super::Detached;

/// What one member asks another one. The answer is a sequence of frames, each with a length of 4 bytes (big-endian).
///
/// On the wire: [postcard's encoding](https://postcard.jamesmunns.com), at most [`Question::MAX_BYTES`] bytes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Question {
    /// Messages. Each frame of the answer is the bytes of one [`super::Envelope`].
    Messages(Wanted),
    /// A payload that did not fit into its message. The first frame of the answer has the hashes of all pieces, 32 bytes
    /// each. Each further frame is a [`Part`]. The asker goes on with frames that have the numbers of the pieces that it wants,
    /// 4 bytes each (little-endian).
    Payload(Detached),
    /// A request of the program, with so many bytes. They follow in frames. The first frame of the answer is a [`super::Reply`].
    Request(u64),
    /// The members, for so many milliseconds. Each frame of the answer is a [`super::Card`]: first every one that is known, then each
    /// new one. The asker may go on with frames that have a new number of milliseconds from then on (8 bytes, little-endian).
    Members(u64),
    /// What the asker's log lacks of the messages that were sent since this unix time in milliseconds. The members compare their logs
    /// first: see [`crate::log`]. Then each frame of the answer is one [`super::Envelope`]. If its payload is elsewhere, the payload
    /// follows in frames.
    Log(u64),
    /// Whether the answering member has the message with this number of this session. The answer is one frame with one byte: 1 or 0.
    Has {
        /// The author's id.
        author: [u8; 32],
        /// The author's session.
        session: u64,
        /// The message's number.
        number: u64,
    },
}

/// Which messages a member lacks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Wanted {
    /// The sessions that the member knows, and what it lacks of each.
    pub sessions: Vec<Known>,
    /// Messages of other sessions are wanted if the answering member got them within this time, in milliseconds. A member
    /// that has just joined wants what was said since.
    pub since_ms: u64,
    /// So many of the last messages are wanted in any case.
    pub last: u32,
    /// Messages that came within this time are wanted in any case, in milliseconds.
    pub last_ms: u64,
    /// Whether the two members have just become neighbors. If the answering one is a newcomer, what was said before is not
    /// for it, and `sessions` tells where each author stands.
    pub greets: bool,
}

/// What a member has of one session.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Known {
    /// The author's id.
    pub author: [u8; 32],
    /// The author's session.
    pub session: u64,
    /// Whether the messages are signed.
    pub signed: bool,
    /// Numbers that are missing: the first one, and how many.
    pub missing: Vec<(u64, u64)>,
    /// Every message from this number on is missing as well. `None` if only the ranges are asked for.
    pub next: Option<u64>,
}

/// A frame of the answer about a payload, after the hashes.
///
/// On the wire: 0 and the numbers of the offered pieces, or 1, the number of a piece and the piece. Each number has 4 bytes
/// (little-endian).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Part {
    /// The answering member has these pieces.
    Offers(Vec<u32>),
    /// A piece with its number.
    Piece(u32, Bytes),
}

impl Part {
    /// The bytes of a frame.
    pub fn to_bytes(&self) -> Bytes {
        let mut bytes = BytesMut::new();
        match self {
            Self::Offers(numbers) => {
                bytes.put_u8(0);
                for number in numbers {
                    bytes.put_u32_le(*number);
                }
            }
            Self::Piece(number, piece) => {
                bytes.reserve(5 + piece.len());
                bytes.put_u8(1);
                bytes.put_u32_le(*number);
                bytes.put_slice(piece);
            }
        }
        bytes.freeze()
    }

    /// Reads a frame. `None` if it is malformed.
    pub fn from_bytes(bytes: &Bytes) -> Option<Self> {
        let (kind, rest) = bytes.split_first()?;
        match kind {
            0 => Some(Self::Offers(numbers(rest)?)),
            1 => Some(Self::Piece(u32::from_le_bytes(*rest.first_chunk()?), bytes.slice(5..))),
            _ => None,
        }
    }
}

/// Reads numbers of pieces. `None` if there are bytes left.
pub(crate) fn numbers(bytes: &[u8]) -> Option<Vec<u32>> {
    let (numbers, rest) = bytes.as_chunks();
    rest.is_empty().then(|| numbers.iter().map(|number| u32::from_le_bytes(*number)).collect())
}

impl Known {
    /// Whether the member lacks the message with this number.
    pub fn lacks(&self, number: u64) -> bool {
        let in_range = |(first, count): &(u64, u64)| number.checked_sub(*first).is_some_and(|place| place < *count);
        self.next.is_some_and(|next| number >= next) || self.missing.iter().any(in_range)
    }
}

impl Question {
    /// The most bytes that a question may have.
    pub const MAX_BYTES: usize = 16 * 1024;

    /// The bytes of a question. `None` if there are too many of them.
    pub fn to_bytes(&self) -> Option<Vec<u8>> {
        postcard::to_allocvec(self).ok().filter(|bytes| bytes.len() <= Self::MAX_BYTES)
    }

    /// Reads a question. `None` if it is malformed or too long.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (question, rest) = postcard::take_from_bytes(bytes.get(..bytes.len().min(Self::MAX_BYTES + 1))?).ok()?;
        (rest.is_empty() && bytes.len() <= Self::MAX_BYTES).then_some(question)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_is_read_as_it_was_written() {
        for (part, bytes) in [
            (Part::Offers(vec![]), &[0][..]),
            (Part::Offers(vec![1, 256]), &[0, 1, 0, 0, 0, 0, 1, 0, 0]),
            (Part::Piece(2, Bytes::from_static(b"ab")), &[1, 2, 0, 0, 0, b'a', b'b']),
        ] {
            assert_eq!(part.to_bytes(), bytes);
            assert_eq!(Part::from_bytes(&part.to_bytes()), Some(part));
        }
        for wrong in [&[][..], &[0, 1], &[1, 2, 0, 0], &[2, 0, 0, 0, 0]] {
            assert_eq!(Part::from_bytes(&Bytes::copy_from_slice(wrong)), None);
        }
    }
}
