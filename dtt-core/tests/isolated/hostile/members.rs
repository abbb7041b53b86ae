//! What a member knows of a topic, in both versions of the protocol: where its records stand, and how they are sealed.

use dtt_core::{
    Record, RotationHandle, TopicId, encryption_keypair, unix_minute,
    wire::{
        AddressHint, HintOwner, Slot, encode_hints, secret_hash,
        v2::{self, Period, TopicKeys},
    },
};
use ed25519_dalek::SigningKey;

/// A member's knowledge.
pub(crate) enum Members {
    V1 { topic: TopicId, secret: Vec<u8> },
    V2(TopicKeys),
}

/// A slot of the topic.
pub(crate) struct Place {
    /// The slot's minute, or the number of its period.
    number: u64,
    pub(crate) target: [u8; 20],
    /// The key that signs the slot's items.
    pub(crate) key: SigningKey,
    pub(crate) salt: Vec<u8>,
    /// The sequence number of an honest item at this time.
    pub(crate) seq: i64,
}

impl Members {
    pub(crate) fn new(protocol: &str, topic: &str, secret: &[u8]) -> Self {
        match protocol {
            "v1" => Self::V1 { topic: TopicId::new(topic), secret: secret.to_vec() },
            _ => Self::V2(
                TopicKeys::from_secret(topic.as_bytes(), secret, None).expect("the secret is no longer than it may be"),
            ),
        }
    }

    pub(crate) fn topic(&self) -> [u8; 32] {
        match self {
            Self::V1 { topic, .. } => topic.hash(),
            Self::V2(keys) => keys.topic_id().hash(),
        }
    }

    /// The slots that nodes may read or write now.
    pub(crate) fn places(&self) -> Vec<Place> {
        match self {
            Self::V1 { .. } => (unix_minute(-2)..=unix_minute(1)).map(|minute| self.place(minute)).collect(),
            Self::V2(_) => Period::to_read(unix_minute(0) * 60).map(|period| self.place(period.number())).collect(),
        }
    }

    /// The slot of this minute or period.
    pub(crate) fn place(&self, number: u64) -> Place {
        match self {
            Self::V1 { topic, .. } => {
                let slot = Slot::new(topic, number);
                let (key, salt) = (slot.signing_key().clone(), slot.salt().to_vec());
                Place { number, target: slot.target(), key, salt, seq: Slot::SEQ }
            }
            Self::V2(keys) => {
                let period = keys.period(Period::from_number(number));
                let (target, key) = (*period.target(), period.slot().signing_key().clone());
                Place { number, target, key, salt: Vec::new(), seq: unix_minute(0) as i64 * 60_000 }
            }
        }
    }

    /// The slot beside this one.
    pub(crate) fn next(&self, place: &Place) -> Place {
        self.place(place.number + 1)
    }

    /// The minute that an honest record in this slot states now.
    pub(crate) fn minute(&self, place: &Place) -> u64 {
        match self {
            Self::V1 { .. } => place.number,
            Self::V2(_) => unix_minute(0),
        }
    }

    /// A minute for which a record in this slot is refused.
    pub(crate) fn other_minute(&self, place: &Place) -> u64 {
        match self {
            Self::V1 { .. } => place.number ^ 1,
            // A DHT node may keep a record for longer than it is accepted.
            Self::V2(_) => unix_minute(-50),
        }
    }

    pub(crate) fn seal(&self, place: &Place, record: &Record) -> Vec<u8> {
        match self {
            Self::V1 { topic, secret } => {
                let key = encryption_keypair(topic, &RotationHandle::default(), secret_hash(secret), place.number);
                record.encrypt(&key).to_bytes().expect("it fits")
            }
            Self::V2(keys) => keys.period(Period::from_number(place.number)).seal(record).expect("it fits"),
        }
    }

    /// A value of the right form that nobody can open.
    pub(crate) fn unopenable(&self, noise: impl Fn(usize) -> Vec<u8>) -> Vec<u8> {
        match self {
            // The lengths are right, but the rest is noise.
            Self::V1 { .. } => [&512u32.to_le_bytes()[..], &noise(512), &32u64.to_le_bytes(), &noise(80)].concat(),
            Self::V2(_) => noise(600),
        }
    }

    pub(crate) fn encode_hints(&self, hints: [(HintOwner, &AddressHint); 2]) -> Vec<u8> {
        match self {
            Self::V1 { .. } => encode_hints(hints),
            Self::V2(_) => v2::encode_hints(hints),
        }
    }
}
