//! The Merkle tree of messages that share a signature. Siblings are hashed in sorted order, so a proof needs no index and has one form.

pub(super) type Hash = [u8; 32];

/// Levels of a tree, and so hashes in a proof.
pub(super) const MAX_DEPTH: usize = 6;
/// Inner nodes are keyed hashes, so none passes for a leaf.
const NODE_KEY: &Hash = b"dtt/2 batch: inner node of tree.";

pub(super) fn leaf(bytes: &[u8]) -> Hash {
    blake3::hash(bytes).into()
}

fn parent(one: Hash, other: &Hash) -> Hash {
    blake3::keyed_hash(NODE_KEY, [one.min(*other), one.max(*other)].as_flattened()).into()
}

pub(super) fn root(leaf: Hash, proof: &[Hash]) -> Hash {
    proof.iter().fold(leaf, parent)
}

/// The root, and each leaf's proof. A node without a sibling moves up as it is.
#[cfg(feature = "net")]
pub(super) fn build(mut level: Vec<Hash>) -> (Hash, Vec<Vec<Hash>>) {
    let mut proofs = vec![Vec::new(); level.len()];
    let mut depth = 0;
    while level.len() > 1 {
        for (at, proof) in proofs.iter_mut().enumerate() {
            if let Some(sibling) = level.get((at >> depth) ^ 1) {
                proof.push(*sibling);
            }
        }
        level = level.chunks(2).map(|pair| root(pair[0], &pair[1..])).collect();
        depth += 1;
    }
    (level.first().copied().unwrap_or_default(), proofs)
}
