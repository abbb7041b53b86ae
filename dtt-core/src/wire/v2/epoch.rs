//! An epoch identifies a connected swarm. Neighbors pass the highest one on, and whoever loses a neighbor begins a higher one. So the
//! two sides of a partition have different epochs, although nobody publishes.

/// Marks an epoch among the message hashes of a record.
const PREFIX: &[u8; 16] = b"dtt/2 swarm id: ";

/// A counter in the upper half, and a random number in the lower one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Epoch(pub(crate) u128);

impl Epoch {
    /// `None` if a faulty member has used the counter up.
    pub(crate) fn next(self, random: u64) -> Option<Self> {
        Some(Self((self.0 | u128::from(u64::MAX)).checked_add(1)? | u128::from(random)))
    }

    pub(crate) fn to_hash(self) -> [u8; 32] {
        let parts = [*PREFIX, self.0.to_be_bytes()];
        std::array::from_fn(|at| parts.as_flattened()[at])
    }

    pub(crate) fn from_hash(hash: &[u8; 32]) -> Option<Self> {
        Some(Self(u128::from_be_bytes(*hash.strip_prefix(PREFIX)?.first_chunk()?)))
    }
}
