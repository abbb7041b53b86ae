//! Finds the filtered feeds that a change may concern. So a write costs nothing for the leaves that follow other keys.

use std::collections::BTreeSet;

use crate::{
    base::ids::PeerId,
    wire::v2::{
        filter::prefixes,
        values::{KeyHash, hash_key},
    },
};

/// The peers, by the hashes of their filters' prefixes and of their tracked keys.
#[derive(Debug, Default)]
pub(super) struct Followers(BTreeSet<(KeyHash, PeerId)>);

impl Followers {
    pub(super) fn add(&mut self, peer: PeerId, prefixes: impl Iterator<Item = KeyHash>) {
        self.0.extend(prefixes.map(|prefix| (prefix, peer)));
    }

    pub(super) fn remove(&mut self, peer: PeerId, prefixes: impl Iterator<Item = KeyHash>) {
        for prefix in prefixes {
            self.0.remove(&(prefix, peer));
        }
    }

    pub(super) fn of(&self, key: &str) -> Vec<PeerId> {
        let mut peers = Vec::new();
        if self.0.is_empty() {
            return peers;
        }
        for prefix in prefixes(key).map(hash_key) {
            let entries = self.0.range((prefix, [0; 32])..=(prefix, [0xFF; 32]));
            peers.extend(entries.map(|(_, peer)| *peer));
        }
        peers
    }
}
