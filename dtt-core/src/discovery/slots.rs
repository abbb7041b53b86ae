//! Caches each slot's keys and verification results.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
    num::NonZeroUsize,
    sync::Arc,
};

use lru::LruCache;

use super::keys::{Keys, SlotKeys};
use crate::{
    base::{error::RecordError, time::Instant, token_bucket::TokenBucket},
    dht::Effort,
    wire::Record,
};

/// Values that may be verified per second, and at once. Opening one costs an eighth of a millisecond. So a flooded slot
/// takes at most a fortieth of a core, and no value is shut out for good.
const VERIFICATIONS_PER_SECOND: f64 = 200.0;
const VERIFICATION_BURST: f64 = 256.0;
/// Verified values of one slot that are remembered, so that none is verified twice.
const REMEMBERED: NonZeroUsize = NonZeroUsize::new(1024).unwrap();
/// How many slots before and after the latest one are kept.
const KEEP: u64 = 3;

#[derive(Debug)]
pub(crate) struct Slots {
    keys: Keys,
    by_number: BTreeMap<u64, Slot>,
    hasher: RandomState,
    budget: TokenBucket<Instant>,
    /// The slot that was the present one when a lookup was last urgent.
    urgent: Option<u64>,
}

#[derive(Debug)]
struct Slot {
    keys: Arc<dyn SlotKeys>,
    verified: LruCache<u64, Option<Arc<Record>>>,
    /// The highest sequence number that the slot has shown.
    highest: Option<i64>,
    /// Whether the slot has shown a record that can be opened.
    shown: bool,
    /// Whether this node has stored a record there, and whether it had when the last lookup began.
    stored: bool,
    was_stored: bool,
}

/// What a value from a slot turned out to be.
#[derive(Debug)]
pub(crate) enum Verified {
    /// A record that had not been seen before.
    New(Arc<Record>),
    /// A record that has been seen before.
    Known(Arc<Record>),
    /// Refused now for the first time.
    Refused(RecordError),
    /// Refused before, or beyond the number of values that may be verified now.
    Ignored,
}

impl Slots {
    pub(crate) fn new(keys: Keys, now: Instant) -> Self {
        let budget = TokenBucket::new(VERIFICATIONS_PER_SECOND, VERIFICATION_BURST, now);
        Self { keys, by_number: BTreeMap::new(), hasher: RandomState::new(), budget, urgent: None }
    }

    /// The keys of a slot, derived once.
    pub(crate) fn keys(&mut self, slot: u64) -> Arc<dyn SlotKeys> {
        self.slot(slot).keys.clone()
    }

    /// Notes the sequence number of an item. The slot's key has signed it, so a member has written it.
    pub(super) fn saw(&mut self, slot: u64, seq: i64) {
        let slot = self.slot(slot);
        slot.highest = slot.highest.max(Some(seq));
    }

    /// The highest sequence number that a slot has shown.
    pub(crate) fn highest(&mut self, slot: u64) -> Option<i64> {
        self.slot(slot).highest
    }

    /// Records that this node has stored a record.
    pub(crate) fn stored(&mut self, slot: u64) {
        self.slot(slot).stored = true;
    }

    /// Records that a lookup begins. Returns whether it is urgent: it is the first one, or the first one of a present slot that has
    /// begun since then. A node without neighbors stores no record before it ends.
    pub(super) fn looks_up(&mut self, slot: u64, unix_seconds: u64) -> bool {
        let present = self.keys.slots_at(unix_seconds).first().copied();
        let known = self.slot(slot);
        known.was_stored = known.stored;
        let is_new_present_slot = self.urgent < present && Some(slot) == present;
        let is_urgent = self.urgent.is_none() || is_new_present_slot;
        if is_urgent {
            self.urgent = present;
        }
        is_urgent
    }

    /// How much a node without neighbors asks. Hardly any member stores in another slot than the present one.
    pub(crate) fn effort(&self, slot: u64, unix_seconds: u64) -> Effort {
        let is_present = self.keys.slots_at(unix_seconds).first() == Some(&slot);
        if is_present { Effort::Full } else { Effort::Little }
    }

    /// Whether the slot has never shown any record, although the lookup that has ended should have shown this node's own one at
    /// least, or although there are values. All of them may be noise that hides the records of others. If a member has blocked the
    /// slot, the records are in another one.
    pub(super) fn is_hidden(&mut self, slot: u64) -> bool {
        let slot = self.slot(slot);
        let should_show = slot.was_stored || !slot.verified.is_empty();
        should_show && !slot.shown && !slot.keys.is_blocked(slot.highest)
    }

    /// Opens and verifies a value, once per distinct value: the nodes that store a slot mostly hold the same few.
    pub(crate) fn verify(&mut self, slot: u64, value: &[u8], unix_seconds: u64, now: Instant) -> Verified {
        let fingerprint = self.hasher.hash_one(value);
        if let Some(known) = self.slot(slot).verified.get(&fingerprint).cloned() {
            return known.map_or(Verified::Ignored, Verified::Known);
        }
        if !self.budget.try_take(1, now) {
            return Verified::Ignored;
        }
        let entry = self.slot(slot);
        let opened = entry.keys.open(value, unix_seconds).map(Arc::new);
        // A record whose minute is refused now may be accepted later.
        if !matches!(opened, Err(RecordError::Age { .. })) {
            entry.verified.put(fingerprint, opened.as_ref().ok().cloned());
        }
        entry.shown |= opened.is_ok();
        match opened {
            Ok(record) => Verified::New(record),
            Err(error) => Verified::Refused(error),
        }
    }

    fn slot(&mut self, slot: u64) -> &mut Slot {
        let near = slot.saturating_sub(KEEP)..=slot.saturating_add(KEEP);
        self.by_number.retain(|known, _| near.contains(known));
        let keys = &self.keys;
        self.by_number.entry(slot).or_insert_with(|| Slot {
            keys: keys.slot(slot),
            verified: LruCache::sparse(REMEMBERED),
            highest: None,
            shown: false,
            stored: false,
            was_stored: false,
        })
    }
}
#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ed25519_dalek::SigningKey;

    use super::*;
    use crate::wire::{RecordContent, TopicId, TopicKeys};

    const MINUTE: u64 = 29_000_000;

    fn record(keys: &TopicKeys, n: u32) -> Vec<u8> {
        let node = SigningKey::from_bytes(&[7; 32]);
        let content = RecordContent(n.to_le_bytes().to_vec());
        keys.minute(MINUTE).seal(&Record::sign_content(keys.topic_id().hash(), MINUTE, content, &node)).unwrap()
    }

    #[test]
    fn noise_shuts_no_record_out_for_good() {
        let keys = TopicKeys::new(TopicId::new("topic"), b"secret", None);
        let start = Instant::now();
        let mut slots = Slots::new(Arc::new(keys.clone()), start);
        let flood = |slots: &mut Slots, now| {
            (0..100_000u32)
                .filter(|n| matches!(slots.verify(MINUTE, &n.to_le_bytes(), 0, now), Verified::Refused(_)))
                .count()
        };
        assert_eq!(flood(&mut slots, start), 256, "as many as may be judged at once");
        let value = record(&keys, 0);
        assert!(matches!(slots.verify(MINUTE, &value, 0, start), Verified::Ignored));
        let later = start + Duration::from_millis(10);
        assert!(matches!(slots.verify(MINUTE, &value, 0, later), Verified::New(_)), "another lookup finds it again");
        assert!(matches!(slots.verify(MINUTE, &value, 0, later), Verified::Known(_)));
        assert_eq!(flood(&mut slots, start + Duration::from_secs(1)), 199);
    }

    #[test]
    fn a_slot_that_does_not_show_the_own_record_is_hidden() {
        let keys = TopicKeys::new(TopicId::new("topic"), b"secret", None);
        let mut slots = Slots::new(Arc::new(keys.clone()), Instant::now());
        slots.looks_up(MINUTE, MINUTE * 60);
        slots.stored(MINUTE);
        assert!(!slots.is_hidden(MINUTE), "the lookup began before the store had ended");
        slots.looks_up(MINUTE, MINUTE * 60);
        assert!(slots.is_hidden(MINUTE));
        slots.verify(MINUTE, b"noise", 0, Instant::now());
        assert!(slots.is_hidden(MINUTE));
        slots.verify(MINUTE, &record(&keys, 0), 0, Instant::now());
        assert!(!slots.is_hidden(MINUTE));

        assert!(!slots.is_hidden(MINUTE + 1), "it may be empty");
        slots.verify(MINUTE + 1, b"noise", 0, Instant::now());
        assert!(slots.is_hidden(MINUTE + 1), "a newcomer that could not store among so many liars");
    }

    #[test]
    fn the_first_look_is_urgent_and_so_is_the_first_one_of_each_new_slot() {
        let mut slots = Slots::new(Arc::new(TopicKeys::new(TopicId::new("topic"), b"secret", None)), Instant::now());
        let looks = [
            (MINUTE - 1, MINUTE, true),
            (MINUTE, MINUTE, false),
            (MINUTE - 1, MINUTE + 1, false),
            (MINUTE + 2, MINUTE + 1, false),
            (MINUTE + 1, MINUTE + 1, true),
            (MINUTE + 1, MINUTE + 1, false),
        ];
        for (at, (slot, present, is_urgent)) in looks.into_iter().enumerate() {
            assert_eq!(slots.looks_up(slot, present * 60), is_urgent, "look {at}");
        }
    }

    #[test]
    fn the_memory_of_a_slot_has_a_bound() {
        let keys = TopicKeys::new(TopicId::new("topic"), b"secret", None);
        let start = Instant::now();
        let mut slots = Slots::new(Arc::new(keys.clone()), start);
        for n in 0..2000u32 {
            let now = start + Duration::from_millis(10) * n;
            assert!(matches!(slots.verify(MINUTE, &record(&keys, n), 0, now), Verified::New(_)));
        }
        assert_eq!(slots.slot(MINUTE).verified.len(), REMEMBERED.get());
    }
}
