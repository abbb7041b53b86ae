//! The directory of keepers: members with a log, whom others can ask although they are no neighbors.
//!
//! It has the signed advertisements with the highest versions. So merging ends, and a quiet swarm sends nothing.

use ed25519_dalek::SigningKey;

use super::links::Links;
use crate::{
    base::{ids::PeerId, timeline::Millis},
    delivery::timers::{self, ms},
    wire::{
        TopicId,
        v2::{
            TOLERANCE,
            replication::{Advertisement, MAX_ADDRESS, MAX_KEEPERS},
        },
    },
};

#[derive(Debug)]
pub(super) struct Directory {
    topic: TopicId,
    key: SigningKey,
    /// The highest version first.
    pub(super) entries: Vec<Advertisement>,
    /// This node's address, as it advertises it.
    pub(super) address: Vec<u8>,
}

impl Directory {
    pub(super) fn new(topic: TopicId, key: SigningKey) -> Self {
        Self { topic, key, entries: Vec::new(), address: Vec::new() }
    }

    pub(super) fn get(&self, keeper: &PeerId) -> Option<&Advertisement> {
        self.entries.iter().find(|it| it.keeper == *keeper)
    }

    pub(super) fn others(&self) -> impl Iterator<Item = PeerId> {
        let own = self.key.verifying_key().to_bytes();
        self.entries.iter().map(|it| it.keeper).filter(move |keeper| *keeper != own)
    }

    /// Somebody waits for what the keepers hold.
    pub(super) fn link_to_all(&self, now: Millis, links: &mut Links) {
        self.others().for_each(|keeper| links.entry(keeper).or_default().needed_at = Some(now));
    }

    /// Returns whether it is new. A version lies at most twice the tolerance of clocks ahead, so a keeper can always outbid it.
    pub(super) fn merge(&mut self, unix_ms: u64, new: &Advertisement) -> bool {
        let oldest = unix_ms.saturating_sub(ms(timers::ADVERTISEMENT_LIFETIME) as u64);
        let rank = self.entries.partition_point(|it| (it.version, it.keeper) > (new.version, new.keeper));
        let is_new = (oldest..=unix_ms + 2000 * TOLERANCE).contains(&new.version)
            && rank < MAX_KEEPERS
            && self.get(&new.keeper).is_none_or(|known| known.version < new.version)
            && new.verify(&self.topic);
        if is_new {
            self.entries.retain(|it| it.keeper != new.keeper);
            self.entries.insert(rank, new.clone());
            self.entries.truncate(MAX_KEEPERS);
        }
        is_new
    }

    /// Drops what has expired. Only a clock that a peer has just accepted decides that.
    pub(super) fn expire(&mut self, unix_ms: u64) {
        self.entries.retain(|it| it.version + ms(timers::ADVERTISEMENT_LIFETIME) as u64 > unix_ms);
    }

    pub(super) fn advertise(&mut self, unix_ms: u64) -> bool {
        let version = self.entries.first().map_or(0, |first| first.version + 1).max(unix_ms);
        self.address.len() <= MAX_ADDRESS
            && self.merge(unix_ms, &Advertisement::sign(&self.topic, &self.key, version, self.address.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ed25519_dalek::SigningKey;

    #[test]
    fn forged_absurd_and_expired_advertisements_cannot_exclude_a_keeper() {
        const NOW: u64 = 1_800_000_000_000;
        const LATEST: u64 = NOW + 2000 * TOLERANCE;
        let (topic, key) = (TopicId::new("topic"), |seed| SigningKey::from_bytes(&[seed; 32]));
        let signed = |seed, version| Advertisement::sign(&topic, &key(seed), version, vec![1]);
        let mut directory = Directory::new(topic, key(0));
        for refused in [
            signed(1, u64::MAX),
            signed(1, LATEST + 1),
            signed(1, 5),
            Advertisement { address: vec![2], ..signed(1, NOW) },
        ] {
            assert!(!directory.merge(NOW, &refused));
        }
        assert!((1..=8).all(|seed| directory.merge(NOW, &signed(seed, LATEST))));
        assert!(!directory.merge(NOW, &signed(1, LATEST)));
        assert!(directory.advertise(NOW + 1));
        assert_eq!((directory.entries.len(), directory.others().count()), (8, 7));
        directory.expire(NOW + 2 * 86_400_000);
        assert!(directory.entries.is_empty());
    }
}
