//! The frames that carry a payload.

use bytes::{BufMut, Bytes, BytesMut};

/// A frame of the response to a request for a payload. The first frame has the hashes of all pieces instead, 32 bytes each.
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
