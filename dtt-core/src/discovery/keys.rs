//! What discovery needs of a topic's keys. `v2_keys.rs` and `topic_tracker/v1` provide it.

use std::{any::Any, fmt::Debug, ops::RangeInclusive, sync::Arc};

use mainline::MutableItem;

use crate::{
    base::{
        error::{RecordError, Result},
        ids::PeerId,
    },
    config::Protocol,
    dht::Place,
    wire::{AddressHint, FileKey, HintOwner, HintsError, LanKey, Record, TopicId, v2::Period},
};

pub(crate) type Keys = Arc<dyn KeySchedule>;

/// The keys of a topic over time, in one version of the protocol.
pub(crate) trait KeySchedule: Any + Debug + Send + Sync {
    fn protocol(&self) -> Protocol;

    fn topic_id(&self) -> &TopicId;

    /// The key of the file in which the node remembers the topic's members.
    fn file_key(&self) -> FileKey;

    /// The key of what members show on the local network in a period. This calls the rotation.
    fn lan_key(&self, period: Period) -> LanKey;

    /// Whether both are the keys of one topic, with the same secret and rotation.
    fn same(&self, other: &dyn Any) -> bool;

    /// The keys of a slot. This calls the rotation.
    fn slot(&self, slot: u64) -> Arc<dyn SlotKeys>;

    /// The slots of all clocks that may be right at a time.
    fn slots_at(&self, unix_seconds: u64) -> Vec<u64>;

    /// Whether newcomers read a slot at a time.
    fn is_read(&self, slot: u64, unix_seconds: u64) -> bool;

    /// The slots in which members with a wrong clock would publish, the most likely first. `far`: minutes on either side, where
    /// slots last a minute.
    fn slots_around(&self, unix_seconds: u64, far: RangeInclusive<u64>) -> Vec<u64>;

    /// Reads the address extension of a record.
    fn decode_hints(&self, extension: &[u8]) -> Result<Vec<(HintOwner, AddressHint)>, HintsError>;

    /// Whether peers may run iroh-gossip's own `net` part, which can go on counting a node that has left as its neighbor.
    fn has_foreign_peers(&self) -> bool;
}

/// The keys of one slot.
pub(crate) trait SlotKeys: Debug + Send + Sync {
    /// Where the slot is in the DHT.
    fn place(&self) -> Place;

    /// Decrypts and verifies a value from the slot.
    fn open(&self, value: &[u8], unix_seconds: u64) -> Result<Record, RecordError>;

    /// The minute of another node's record, if it shows that one of the two clocks is off.
    fn minute_of_other_clock(&self, value: &[u8], me: PeerId, unix_seconds: u64) -> Option<u64>;

    /// Whether nothing can be stored, since a member has written the largest sequence number.
    fn is_blocked(&self, highest_seen: Option<i64>) -> bool;

    /// The minute for which a record of this slot is signed at a time.
    fn record_minute(&self, unix_seconds: u64) -> u64;

    /// The size of a sealed record without an address extension.
    fn bare_record_bytes(&self) -> usize;

    /// The address extension of a record.
    fn encode_hints(&self, hints: &[(HintOwner, AddressHint)]) -> Vec<u8>;

    /// The item that stores a record. `None` if the slot is blocked.
    fn item(&self, record: &Record, unix_ms: u64, highest_seen: Option<i64>) -> Result<Option<SlotItem>>;
}

/// What is stored, and the sequence number with which it is compared.
pub(crate) struct SlotItem {
    pub(crate) item: MutableItem,
    pub(crate) cas: Option<i64>,
}
