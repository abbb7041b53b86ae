//! The records of a redo log. They form a hash chain, and the database stores the hash of the last one that it has. So a record is replayed
//! only onto the state that it was written for, whatever else the file contains.
#![cfg_attr(not(feature = "fuzzing"), allow(unreachable_pub))]

/// Names a state of the database.
pub type ChainHash = [u8; 16];

/// The hash and the record of the change that follows `head`.
pub fn encode(head: ChainHash, change: &[u8]) -> (ChainHash, Vec<u8>) {
    let hash = chain(&head, change);
    (hash, postcard::to_allocvec(&(hash, change)).expect("plain data is encoded into memory"))
}

/// The changes that follow `head`, each with its hash, and where the last one ends.
pub fn decode(mut head: ChainHash, bytes: &[u8]) -> (Vec<(ChainHash, Vec<u8>)>, usize) {
    let (mut changes, mut end, mut rest) = (Vec::new(), 0, bytes);
    while let Ok(((hash, change), after)) = postcard::take_from_bytes::<(ChainHash, &[u8])>(rest) {
        rest = after;
        if hash == chain(&head, change) {
            (head, end) = (hash, bytes.len() - rest.len());
            changes.push((hash, change.to_vec()));
        }
    }
    (changes, end)
}

fn chain(previous: &ChainHash, change: &[u8]) -> ChainHash {
    let hash = blake3::Hasher::new().update(previous).update(change).finalize();
    std::array::from_fn(|at| hash.as_bytes()[at])
}
