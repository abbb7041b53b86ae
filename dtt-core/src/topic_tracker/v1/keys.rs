//! The slots of protocol version 1: one for each minute.

use std::{any::Any, ops::RangeInclusive, sync::Arc};

use mainline::MutableItem;

use crate::{
    base::{
        error::{RecordError, Result},
        ids::PeerId,
    },
    config::Protocol,
    dht::Place,
    discovery::{KeySchedule, SlotItem, SlotKeys},
    wire::{
        AddressHint, FileKey, HintOwner, HintsError, LanKey, MAX_HINTS_BYTES, MAX_SEALED_BYTES, MinuteKeys, Record,
        Slot, TopicId, TopicKeys, decode_hints, encode_hints, v2::Period,
    },
};

impl KeySchedule for TopicKeys {
    fn protocol(&self) -> Protocol {
        Protocol::V1
    }

    fn topic_id(&self) -> &TopicId {
        self.topic_id()
    }

    fn file_key(&self) -> FileKey {
        self.file_key()
    }

    fn lan_key(&self, period: Period) -> LanKey {
        self.lan_key(period.minute())
    }

    fn same(&self, other: &dyn Any) -> bool {
        other.downcast_ref().is_some_and(|other| self.same(other))
    }

    fn slot(&self, slot: u64) -> Arc<dyn SlotKeys> {
        Arc::new(self.minute(slot))
    }

    fn slots_at(&self, unix_seconds: u64) -> Vec<u64> {
        vec![unix_seconds / 60]
    }

    fn is_read(&self, slot: u64, unix_seconds: u64) -> bool {
        slot.saturating_add(1) >= unix_seconds / 60
    }

    fn slots_around(&self, unix_seconds: u64, far: RangeInclusive<u64>) -> Vec<u64> {
        let now = unix_seconds / 60;
        far.flat_map(|far| [now.saturating_add(far), now.saturating_sub(far)]).collect()
    }

    fn decode_hints(&self, extension: &[u8]) -> Result<Vec<(HintOwner, AddressHint)>, HintsError> {
        decode_hints(extension)
    }

    fn has_foreign_peers(&self) -> bool {
        true
    }
}

impl SlotKeys for MinuteKeys {
    fn place(&self) -> Place {
        Place { key: self.slot().public_key(), salt: self.slot().salt().to_vec() }
    }

    fn open(&self, value: &[u8], _: u64) -> Result<Record, RecordError> {
        self.open(value)
    }

    fn minute_of_other_clock(&self, value: &[u8], me: PeerId, unix_seconds: u64) -> Option<u64> {
        let minute = self.open(value).ok().filter(|record| record.pub_key() != me)?.unix_minute();
        (minute != unix_seconds / 60).then_some(minute)
    }

    fn is_blocked(&self, _: Option<i64>) -> bool {
        false
    }

    fn record_minute(&self, _: u64) -> u64 {
        self.slot().minute()
    }

    fn bare_record_bytes(&self) -> usize {
        MAX_SEALED_BYTES - MAX_HINTS_BYTES
    }

    fn encode_hints(&self, hints: &[(HintOwner, AddressHint)]) -> Vec<u8> {
        encode_hints(hints.iter().map(|(owner, hint)| (*owner, hint)))
    }

    fn item(&self, record: &Record, _: u64, _: Option<i64>) -> Result<Option<SlotItem>> {
        let slot = self.slot();
        let value = self.seal(record)?;
        let item = MutableItem::new(slot.signing_key().clone(), &value, Slot::SEQ, Some(slot.salt()));
        // The deployed protocol compares the sequence number, which is always the same.
        Ok(Some(SlotItem { item, cas: Some(Slot::SEQ) }))
    }
}
