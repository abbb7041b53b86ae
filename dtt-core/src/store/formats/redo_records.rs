//! The records of a redo log. They form a hash chain, and the database stores the hash of the last one that it has. So a record is replayed
//! only onto the state that it was written for, whatever else the file contains. They are also numbered, which tells a record behind a
//! damaged one from a leftover of the time before the last checkpoint.
#![cfg_attr(not(feature = "fuzzing"), allow(unreachable_pub))]

use serde::{Deserialize, Serialize};

use super::frames::{self, FileId};

/// Names a state of the database.
pub type ChainHash = [u8; 16];

/// The bytes of a record beside its change.
pub const OVERHEAD: usize = frames::OVERHEAD + size_of::<u64>() + 2 * size_of::<ChainHash>();

/// How far the database has got in its redo log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The id of the redo log.
    pub id: FileId,
    /// Counts the records and the checkpoints.
    pub number: u64,
    /// The hash of the last record, or a random one after a checkpoint.
    pub hash: ChainHash,
}

/// What a redo log has beyond the database.
#[derive(Debug, PartialEq, Eq)]
pub struct Replay {
    /// The changes that continue the database's state.
    pub changes: Vec<Vec<u8>>,
    /// The state after the last of them.
    pub head: Head,
    /// Where the last of them ends.
    pub end: usize,
    /// Later changes, whose predecessors are lost.
    pub stranded: Vec<Vec<u8>>,
    /// Whether no damage explains the stranded changes. They then follow a checkpoint that the database lacks.
    pub is_newer: bool,
}

/// The record of the change that follows `head`, and the state after it.
pub fn encode(head: Head, change: &[u8]) -> (Head, Vec<u8>) {
    let number = head.number.wrapping_add(1);
    let mut body = [&number.to_le_bytes()[..], &head.hash, change].concat();
    let hash = hash(&[&body]);
    body.extend(hash);
    (Head { number, hash, ..head }, frames::encode(head.id, &body))
}

/// What a file has beyond `head`.
pub fn decode(head: Head, file: &[u8]) -> Replay {
    let verify = |body: &[u8]| {
        let (content, own) = body.split_last_chunk::<16>()?;
        let (number, rest) = content.split_first_chunk::<8>()?;
        let (previous, change) = rest.split_first_chunk::<16>()?;
        (hash(&[content]) == *own).then(|| (u64::from_le_bytes(*number), *previous, *own, change.to_vec()))
    };

    let mut replay = Replay { changes: Vec::new(), head, end: frames::HEADER, stranded: Vec::new(), is_newer: false };
    for frame in frames::decode(head.id, file, verify) {
        let (number, previous, hash, change) = frame.value;
        if previous == replay.head.hash {
            replay.head = Head { number, hash, ..head };
            replay.end = frame.end;
            replay.changes.push(change);
        } else if number > replay.head.number {
            replay.is_newer |= replay.stranded.is_empty() && !frame.follows_damage;
            replay.stranded.push(change);
        }
    }
    replay
}

/// The changes that follow `head` in a redo log of format 3, which has neither frames nor numbers.
pub fn decode_format_3(mut head: ChainHash, mut file: &[u8]) -> Vec<Vec<u8>> {
    let mut changes = Vec::new();
    while let Ok(((own, change), rest)) = postcard::take_from_bytes::<(ChainHash, &[u8])>(file) {
        file = rest;
        if own == hash(&[&head, change]) {
            head = own;
            changes.push(change.to_vec());
        }
    }
    changes
}

/// The first 16 bytes of BLAKE3.
pub(crate) fn hash(parts: &[&[u8]]) -> ChainHash {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        hasher.update(part);
    }
    let hash = hasher.finalize();
    std::array::from_fn(|at| hash.as_bytes()[at])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_wrong_bit_costs_one_record_and_shows_unless_that_is_the_last() {
        let start = Head { id: *b"12345678", number: 7, hash: [1; 16] };
        let (mut head, mut file) = (start, frames::header(start.id));
        for change in 0..3 {
            let record;
            (head, record) = encode(head, &[change]);
            file.extend(record);
        }
        let all = [vec![0], vec![1], vec![2]];
        let whole = Replay { changes: all.to_vec(), head, end: file.len(), stranded: vec![], is_newer: false };
        assert_eq!(decode(start, &file), whole);
        assert!(decode(Head { number: 6, hash: [3; 16], ..start }, &file).is_newer);
        for bit in frames::HEADER * 8..file.len() * 8 {
            let (mut damaged, hit) = (file.clone(), (bit / 8 - frames::HEADER) / (OVERHEAD + 1));
            damaged[bit / 8] ^= 1 << (bit % 8);
            let replay = decode(start, &damaged);
            assert_eq!((&replay.changes[..], &replay.stranded[..]), (&all[..hit], &all[hit + 1..]), "bit {bit}");
            assert!(!replay.is_newer, "bit {bit}");
        }
        let after_checkpoint = decode(Head { number: head.number + 1, hash: [2; 16], ..head }, &file);
        assert!(after_checkpoint.changes.is_empty() && after_checkpoint.stranded.is_empty());
    }
}
