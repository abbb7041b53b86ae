use serde::{Deserialize, Serialize};

/// A payload that does not fit into a message. The message says what it is, and members fetch it from each other.
///
/// The payload is cut into pieces of [`Detached::PIECE`] bytes. The last one may be shorter. The *root* is the BLAKE3 hash
/// of the pieces' BLAKE3 hashes, one after the other. So each piece can be verified when it comes, as in BEP 3.
///
/// On the wire: root (32 bytes) ‖ length (8, little-endian).
///
/// ```
/// use dtt_core::wire::v2::Detached;
///
/// let payload = vec![7; 100_000];
/// let (detached, hashes) = Detached::of(&payload);
/// assert_eq!((detached.length, hashes.len()), (100_000, 7 * 32));
/// assert!(detached.has_hashes(&hashes));
/// assert!(detached.has_piece(&hashes, 6, &payload[6 * Detached::PIECE..]));
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Detached {
    /// The hash of the pieces' hashes.
    pub root: [u8; 32],
    /// Bytes of the payload.
    pub length: u64,
}

impl Detached {
    /// Bytes of a piece.
    pub const PIECE: usize = 16 * 1024;
    /// Bytes that a message carries in place of the payload.
    pub const BYTES: usize = 32 + 8;

    /// What a message says of this payload, and the hashes of its pieces, 32 bytes each.
    pub fn of(payload: &[u8]) -> (Self, Vec<u8>) {
        let hashes: Vec<u8> = payload.chunks(Self::PIECE).flat_map(|piece| *blake3::hash(piece).as_bytes()).collect();
        (Self { root: *blake3::hash(&hashes).as_bytes(), length: payload.len() as u64 }, hashes)
    }

    /// What a message carries.
    pub fn to_bytes(&self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        bytes[..32].copy_from_slice(&self.root);
        bytes[32..].copy_from_slice(&self.length.to_le_bytes());
        bytes
    }

    /// Reads what a message carries. `None` if it has another length.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (root, length) = bytes.split_first_chunk::<32>()?;
        Some(Self { root: *root, length: u64::from_le_bytes(length.try_into().ok()?) })
    }

    /// How many pieces the payload has.
    pub fn pieces(&self) -> u64 {
        self.length.div_ceil(Self::PIECE as u64)
    }

    /// Whether these are the hashes of the payload's pieces.
    pub fn has_hashes(&self, hashes: &[u8]) -> bool {
        Some(hashes.len() as u64) == self.pieces().checked_mul(32) && *blake3::hash(hashes).as_bytes() == self.root
    }

    /// Whether this is the piece with this number. The hashes have been verified.
    pub fn has_piece(&self, hashes: &[u8], number: usize, piece: &[u8]) -> bool {
        let expected = hashes.as_chunks::<32>().0.get(number);
        let before = (number * Self::PIECE) as u64;
        let length = self.length.saturating_sub(before).min(Self::PIECE as u64);
        piece.len() as u64 == length && expected == Some(blake3::hash(piece).as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_is_verified_piece_by_piece() {
        for length in [0, 1, Detached::PIECE, Detached::PIECE + 1, 3 * Detached::PIECE] {
            let payload: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            let (detached, hashes) = Detached::of(&payload);
            assert_eq!(Detached::from_bytes(&detached.to_bytes()), Some(detached));
            assert!(detached.has_hashes(&hashes) && !detached.has_hashes(&[&hashes[..], &[0; 32]].concat()));
            assert_eq!(detached.pieces() as usize, payload.chunks(Detached::PIECE).count());
            for (number, piece) in payload.chunks(Detached::PIECE).enumerate() {
                assert!(detached.has_piece(&hashes, number, piece));
                assert!(!detached.has_piece(&hashes, number + 1, piece));
                assert!(!detached.has_piece(&hashes, number, &piece[1..]));
            }
            // A wrong length is found out, whoever claims it.
            let longer = Detached { length: detached.length + Detached::PIECE as u64, ..detached };
            assert!(!longer.has_hashes(&hashes));
        }
        assert_eq!(Detached::from_bytes(&[0; 39]), None);
        assert!(!Detached { root: [0; 32], length: u64::MAX }.has_hashes(&[]));
    }
}
