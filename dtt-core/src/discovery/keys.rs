//! A topic's keys in either version of the protocol.

use std::ops::RangeInclusive;

use mainline::MutableItem;

use crate::{
    base::{
        error::{RecordError, Result},
        ids::PeerId,
    },
    config::Protocol,
    dht::Place,
    wire::{
        AddressHint, FileKey, HintOwner, LanKey, MinuteKeys, Record, Slot, TopicId, TopicKeys, encode_hints,
        v2::{self, PERIOD, Period, PeriodKeys, TOLERANCE},
    },
};

/// The most hours by which a clock is off that shows the time of another zone.
const MAX_HOURS: u64 = 12;

/// The keys of a topic's member.
#[derive(Debug, Clone)]
pub(crate) enum Keys {
    V1(TopicKeys),
    V2(v2::TopicKeys),
}

impl Keys {
    pub(crate) fn protocol(&self) -> Protocol {
        match self {
            Self::V1(_) => Protocol::V1,
            Self::V2(_) => Protocol::V2,
        }
    }

    pub(crate) fn topic_id(&self) -> &TopicId {
        match self {
            Self::V1(keys) => keys.topic_id(),
            Self::V2(keys) => keys.topic_id(),
        }
    }

    /// The key of the file in which the node remembers the topic's members.
    pub(crate) fn file_key(&self) -> FileKey {
        match self {
            Self::V1(keys) => keys.file_key(),
            Self::V2(keys) => keys.file_key(),
        }
    }

    /// The key of what members show on the local network in a period. This calls the rotation.
    pub(crate) fn lan_key(&self, period: Period) -> LanKey {
        match self {
            Self::V1(keys) => keys.lan_key(period.minute()),
            Self::V2(keys) => keys.period(period).lan_key(),
        }
    }

    /// Whether both are the keys of one topic, with the same secret and rotation.
    pub(crate) fn same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::V1(one), Self::V1(other)) => one.same(other),
            (Self::V2(one), Self::V2(other)) => one.same(other),
            _ => false,
        }
    }

    /// The keys of a slot: that of a minute, or that of a period. This calls the rotation.
    pub(crate) fn slot(&self, slot: u64) -> SlotKeys {
        match self {
            Self::V1(keys) => SlotKeys::V1(Box::new(keys.minute(slot))),
            Self::V2(keys) => SlotKeys::V2(Box::new(keys.period(Period::from_number(slot)))),
        }
    }

    /// The slots of all clocks that may be right at a time.
    pub(crate) fn slots_at(&self, unix_seconds: u64) -> Vec<u64> {
        match self {
            Self::V1(_) => vec![unix_seconds / 60],
            Self::V2(_) => Period::to_read(unix_seconds).map(Period::number).collect(),
        }
    }

    /// Whether newcomers read a slot at a time.
    pub(crate) fn is_read(&self, slot: u64, unix_seconds: u64) -> bool {
        match self {
            Self::V1(_) => slot.saturating_add(1) >= unix_seconds / 60,
            Self::V2(_) => Period::to_read(unix_seconds).any(|period| period.number() == slot),
        }
    }

    /// The slots around a time in which records of members stand whose clocks are off, the most likely first. `far`: minutes on either
    /// side. In version 2, they are those of the hour before and after, and then those of clocks that are off by whole hours, as after
    /// a wrong time zone.
    pub(crate) fn slots_around(&self, unix_seconds: u64, far: RangeInclusive<u64>) -> Vec<u64> {
        match self {
            Self::V1(_) => {
                let now = unix_seconds / 60;
                far.flat_map(|far| [now.saturating_add(far), now.saturating_sub(far)]).collect()
            }
            Self::V2(_) => {
                let now = Period::at(unix_seconds).number();
                let hour = 3600 / PERIOD;
                let far = (0..=hour).chain((2..=MAX_HOURS).map(|hours| hours * hour));
                far.flat_map(|far| [now + far, now.saturating_sub(far)]).skip(1).collect()
            }
        }
    }
}

/// The keys of one slot.
#[derive(Debug)]
pub(crate) enum SlotKeys {
    V1(Box<MinuteKeys>),
    V2(Box<PeriodKeys>),
}

impl SlotKeys {
    /// Where the slot is in the DHT.
    pub(crate) fn place(&self) -> Place {
        match self {
            Self::V1(keys) => Place { key: keys.slot().public_key(), salt: keys.slot().salt().to_vec() },
            Self::V2(keys) => Place { key: keys.slot().public_key(), salt: Vec::new() },
        }
    }

    /// Opens and verifies a value from the slot.
    pub(crate) fn open(&self, value: &[u8], unix_seconds: u64) -> Result<Record, RecordError> {
        match self {
            Self::V1(keys) => keys.open(value),
            Self::V2(keys) => keys.open(value, unix_seconds),
        }
    }

    /// The minute of another node's record, if it shows that one of the two clocks is off. The slots of version 1 that
    /// are looked at for this are those of such minutes.
    pub(crate) fn minute_of_other_clock(&self, value: &[u8], me: PeerId, unix_seconds: u64) -> Option<u64> {
        let record = match (self, self.open(value, unix_seconds)) {
            // At its own time it is a record like any other.
            (Self::V2(keys), Err(RecordError::Age { found, .. })) => keys.open(value, found.saturating_mul(60)),
            (_, opened) => opened,
        };
        let record = record.ok().filter(|record| record.pub_key() != me)?;
        let tolerance = if matches!(self, Self::V1(_)) { 0 } else { TOLERANCE / 60 };
        Some(record.unix_minute()).filter(|minute| minute.abs_diff(unix_seconds / 60) > tolerance)
    }

    /// Whether nothing can be stored, since a member has written the largest sequence number.
    pub(crate) fn is_blocked(&self, highest_seen: Option<i64>) -> bool {
        matches!(self, Self::V2(_)) && v2::Slot::next_seq(0, highest_seen).is_none()
    }

    /// The minute for which a record of this slot is signed at a time.
    pub(crate) fn record_minute(&self, unix_seconds: u64) -> u64 {
        match self {
            Self::V1(keys) => keys.slot().minute(),
            Self::V2(_) => unix_seconds / 60,
        }
    }

    /// The address extension of a record.
    pub(crate) fn encode_hints(&self, hints: &[(HintOwner, AddressHint)]) -> Vec<u8> {
        let hints = hints.iter().map(|(owner, hint)| (*owner, hint));
        match self {
            Self::V1(_) => encode_hints(hints),
            Self::V2(_) => v2::encode_hints(hints),
        }
    }

    /// The item that stores a record. `None` if the slot is blocked.
    pub(crate) fn item(&self, record: &Record, unix_ms: u64, highest_seen: Option<i64>) -> Result<Option<Stored>> {
        Ok(match self {
            Self::V1(keys) => {
                let (slot, value) = (keys.slot(), keys.seal(record)?);
                let item = MutableItem::new(slot.signing_key().clone(), &value, Slot::SEQ, Some(slot.salt()));
                // The deployed protocol compares the sequence number, which is always the same.
                Some(Stored { item, cas: Some(Slot::SEQ) })
            }
            Self::V2(keys) => {
                let value = keys.seal(record)?;
                let seq = v2::Slot::next_seq(unix_ms, highest_seen);
                seq.map(|seq| MutableItem::new(keys.slot().signing_key().clone(), &value, seq, None))
                    .map(|item| Stored { item, cas: None })
            }
        })
    }
}

/// What is stored, and the sequence number with which it is compared.
pub(crate) struct Stored {
    pub(crate) item: MutableItem,
    pub(crate) cas: Option<i64>,
}
