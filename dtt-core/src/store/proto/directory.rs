//! The directory of store nodes ("keepers"): members with a log, which non-neighbors can query too.
//!
//! Neighbors merge their directories, and pass on what changed. A directory is the entries with the highest versions, so merging
//! ends, and a quiet swarm sends nothing.
#![cfg_attr(not(feature = "fuzzing"), allow(unreachable_pub))]

use serde::{Deserialize, Serialize};

use crate::base::ids::PeerId;

/// The most keepers in a directory.
pub const MAX_KEEPERS: usize = 8;
/// The most bytes of an address. A full directory fits into a request.
pub(crate) const MAX_ADDRESS: usize = 1024;

/// A member with a log.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Keeper {
    /// A Lamport clock: higher than all versions that the keeper knew when it advertised itself.
    pub version: u64,
    /// Its id.
    pub id: PeerId,
    /// Where it can be reached, as in a join message.
    pub address: Vec<u8>,
}

/// The limits of a member's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capacity {
    /// `log.size`.
    pub size: u64,
    /// `log.keep`, in seconds.
    pub keep: u64,
    /// `delivery.max_payload`.
    pub max_payload: u64,
}

impl Capacity {
    const UNKNOWN: Self = Self { size: u64::MAX, keep: u64::MAX, max_payload: u64::MAX };

    /// Whether this log keeps all that the other one does.
    pub fn covers(&self, other: &Self) -> bool {
        self.size >= other.size && self.keep >= other.keep && self.max_payload >= other.max_payload
    }
}

/// What neighbors send each other.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Directory {
    /// The sender's log.
    pub log: Option<Capacity>,
    /// The highest version first.
    pub keepers: Vec<Keeper>,
    /// Whether the sender has learned of a member without a log.
    pub is_mixed: bool,
}

impl Directory {
    /// Its bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        let fields = (self.log.is_some(), &self.keepers, self.log.unwrap_or(Capacity::UNKNOWN), self.is_mixed);
        postcard::to_allocvec(&fields).unwrap_or_default()
    }

    /// `None` if it is malformed or too large. The last two fields are optional, and later versions may add more.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let ((has_log, keepers), rest): ((bool, Vec<Keeper>), _) = postcard::take_from_bytes(bytes).ok()?;
        let (capacity, is_mixed) = postcard::from_bytes(rest).unwrap_or((Capacity::UNKNOWN, !keepers.is_empty()));
        let fits = keepers.len() <= MAX_KEEPERS && keepers.iter().all(|keeper| keeper.address.len() <= MAX_ADDRESS);
        fits.then_some(Self { log: has_log.then_some(capacity), keepers, is_mixed })
    }

    /// Merges entries. Returns the new ones.
    pub fn merge(&mut self, theirs: Vec<Keeper>) -> Vec<Keeper> {
        let before = self.keepers.clone();
        let mut all = [before.clone(), theirs].concat();
        all.sort_by(|one, other| other.cmp(one));
        self.keepers.clear();
        for keeper in all {
            if self.keepers.len() < MAX_KEEPERS && !self.names(&keeper.id) {
                self.keepers.push(keeper);
            }
        }
        self.keepers.iter().filter(|keeper| !before.contains(keeper)).cloned().collect()
    }

    /// Whether it has an entry of this member.
    pub fn names(&self, id: &PeerId) -> bool {
        self.keepers.iter().any(|keeper| keeper.id == *id)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn keeper((version, id): (u64, u8)) -> Keeper {
        Keeper { version, id: [id; 32], address: vec![id] }
    }

    proptest! {
        #[test]
        fn the_order_of_merging_does_not_matter(entries in prop::collection::vec((0u64..5, 0u8..20), 0..40)) {
            let keepers: Vec<Keeper> = entries.into_iter().map(keeper).collect();
            let (mut forward, mut backward) = (Directory::default(), Directory::default());
            keepers.iter().for_each(|keeper| drop(forward.merge(vec![keeper.clone()])));
            keepers.iter().rev().for_each(|keeper| drop(backward.merge(vec![keeper.clone()])));
            prop_assert_eq!(&forward, &backward);
            prop_assert_eq!(forward.merge(keepers), vec![], "nothing is passed on twice");
            prop_assert_eq!(Directory::from_bytes(&forward.to_bytes()), Some(forward));
        }
    }

    #[test]
    fn the_limits_of_a_log_are_optional() {
        let log = Capacity { size: 1, keep: 2, max_payload: 3 };
        let directory = Directory { log: Some(log), keepers: Vec::new(), is_mixed: true };
        assert_eq!(directory.to_bytes(), [1, 0, 1, 2, 3, 1]);
        assert_eq!(Directory::from_bytes(&[1, 0, 1, 2, 3, 1, 9]), Some(directory));
        let unknown = Directory::from_bytes(&[1, 0]).unwrap().log.unwrap();
        assert!(unknown.covers(&log) && log.covers(&log) && !log.covers(&Capacity { keep: 3, ..log }));
    }

    #[test]
    fn a_directory_beyond_its_limits_is_refused() {
        let read = |keepers| Directory::from_bytes(&Directory { keepers, ..Directory::default() }.to_bytes()).is_some();
        let with_address = |length| Keeper { address: vec![0; length], ..keeper((0, 0)) };
        assert!(read(vec![with_address(MAX_ADDRESS); MAX_KEEPERS]));
        assert!(!read(vec![with_address(0); MAX_KEEPERS + 1]));
        assert!(!read(vec![with_address(MAX_ADDRESS + 1)]));
    }
}
