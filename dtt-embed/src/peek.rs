//! Reads the slots of a topic without joining it.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    time::{SystemTime, UNIX_EPOCH},
};

use dtt_core::{
    Dht, DhtConfig, EndpointId, Error, GossipRecordContent, Protocol, Record, RecordError, Result, RotationHandle,
    TopicId, parse,
    wire::{
        AddressHint, HintOwner, TopicKeys,
        v2::{self, Period, Root, decode_hints},
    },
};

use crate::join_target::Place;

/// A place in the DHT that has the records of a topic for some time.
#[derive(Debug, Clone)]
pub struct Slot {
    /// When it begins: Unix time in minutes.
    pub minute: u64,
    /// The distinct values that DHT nodes have there.
    pub values: Vec<Value>,
}

/// A value of a slot.
#[derive(Debug, Clone)]
pub struct Value {
    /// Its bytes.
    pub size: usize,
    /// The record, or why it does not open.
    pub record: std::result::Result<Opened, String>,
}

/// A record that was opened with the topic's secret.
#[derive(Debug, Clone)]
pub struct Opened {
    /// Who published it.
    pub publisher: EndpointId,
    /// When it was signed: Unix time in minutes.
    pub minute: u64,
    /// Up to five of its publisher's neighbors.
    pub neighbors: Vec<EndpointId>,
    /// The hashes of the last five messages that its publisher received.
    pub message_hashes: Vec<[u8; 32]>,
    /// Where its publisher can be reached: relay URLs and socket addresses.
    pub addresses: Vec<String>,
}

/// Looks up slots of a topic, newest first: those of these minutes, or those that members read now. `protocol` is the version of a
/// topic that is given by its name. If the program has no secret (`is_member`), the values of a topic of version 1 are only counted.
pub async fn peek(
    place: Place,
    is_member: bool,
    protocol: Protocol,
    rotation: Option<RotationHandle>,
    dht: DhtConfig,
    minutes: Option<Vec<u64>>,
) -> Result<Vec<Slot>> {
    let is_v2 = match place {
        Place::Ticket(_) => true,
        Place::Name(..) => protocol == Protocol::V2,
        Place::Id(..) => false,
    };
    if is_v2 && !is_member {
        return Err(argument("secret", "a version 2 topic cannot be found without it"));
    }

    let keys = Keys::of(place, is_v2, rotation).await?;
    let dht = Dht::new(&dht);
    let mut slots = Vec::new();
    for (slot, unix_seconds) in keys.slots(minutes) {
        slots.push(keys.look(&dht, slot, unix_seconds, is_member).await?);
    }
    Ok(slots)
}

fn argument(argument: &'static str, problem: impl Into<String>) -> Error {
    Error::InvalidArgument { argument, problem: problem.into() }
}

enum Keys {
    V1(TopicKeys),
    V2(v2::TopicKeys),
}

impl Keys {
    async fn of(place: Place, is_v2: bool, rotation: Option<RotationHandle>) -> Result<Self> {
        let root = match place {
            Place::Id(id, secret) => return Ok(Self::V1(TopicKeys::new(id, &secret, rotation))),
            Place::Name(name, secret) if !is_v2 => {
                return Ok(Self::V1(TopicKeys::new(TopicId::new(name), &secret, rotation)));
            }
            Place::Name(name, secret) => {
                let stretch = tokio::task::spawn_blocking(move || Root::from_secret(&name, &secret)).await;
                stretch.map_err(|_| argument("secret", "it could not be stretched"))??
            }
            Place::Ticket(ticket) => ticket.root().clone(),
        };
        Ok(Self::V2(v2::TopicKeys::new(root, rotation)))
    }

    /// The numbers of the slots, newest first, each with the time for judging its records.
    fn slots(&self, minutes: Option<Vec<u64>>) -> Vec<(u64, u64)> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let mut slots: Vec<_> = match (self, minutes) {
            (Self::V1(_), Some(minutes)) => minutes.into_iter().map(|minute| (minute, now)).collect(),
            (Self::V1(_), None) => [1, 0, -1].map(|offset| (dtt_core::unix_minute(offset), now)).into(),
            (Self::V2(_), Some(minutes)) => {
                let times = minutes.into_iter().map(|minute| minute.saturating_mul(60));
                times.map(|time| (Period::at(time).number(), time)).collect()
            }
            (Self::V2(_), None) => Period::to_read(now).map(|period| (period.number(), now)).collect(),
        };
        slots.sort_by_key(|(slot, _)| std::cmp::Reverse(*slot));
        slots.dedup_by_key(|(slot, _)| *slot);
        slots
    }

    async fn look(&self, dht: &Dht, slot: u64, unix_seconds: u64, is_member: bool) -> Result<Slot> {
        type Open<'a> = Box<dyn Fn(&[u8]) -> std::result::Result<Record, RecordError> + Send + 'a>;
        let (minute, key, salt, open): (_, _, _, Open<'_>) = match self {
            Self::V1(keys) => {
                let keys = derived(|| keys.minute(slot))?;
                let key = keys.slot().signing_key().verifying_key();
                let salt = keys.slot().salt().to_vec();
                (slot, key, Some(salt), Box::new(move |value| keys.open(value)))
            }
            Self::V2(keys) => {
                let keys = derived(|| keys.period(Period::from_number(slot)))?;
                let minute = keys.period().minute();
                let key = keys.slot().signing_key().verifying_key();
                (minute, key, None, Box::new(move |value| keys.open(value, unix_seconds)))
            }
        };

        let items = dht.get(key, salt, None).await?;
        let open = |value: &[u8]| {
            if !is_member {
                return Err("the secret was not given".to_owned());
            }
            let record = open(value).map_err(|error| error.to_string())?;
            Opened::of(&record)
        };
        let values = items.iter().map(|item| Value { size: item.value().len(), record: open(item.value()) }).collect();
        Ok(Slot { minute, values })
    }
}

/// The keys of a slot. A program's rotation may fail.
fn derived<T>(derive: impl FnOnce() -> T) -> Result<T> {
    let keys = catch_unwind(AssertUnwindSafe(derive));
    keys.map_err(|_| argument("rotation", "it gave no seed, and the log says why"))
}

impl Opened {
    fn of(record: &Record) -> std::result::Result<Self, String> {
        let content: GossipRecordContent = record.content().unwrap_or_default();
        let hints = record.content_bytes().get(GossipRecordContent::BYTES..).unwrap_or_default();
        let own = |(owner, hint): (HintOwner, AddressHint)| match (owner, hint) {
            (HintOwner::Publisher, AddressHint::Relay(url)) => Some(url),
            (HintOwner::Publisher, AddressHint::Ip(address)) => Some(address.to_string()),
            _ => None,
        };
        Ok(Self {
            publisher: parse::endpoint_id(&record.pub_key()).map_err(|error| error.to_string())?,
            minute: record.unix_minute(),
            neighbors: content.peers().filter_map(|peer| parse::endpoint_id(peer).ok()).collect(),
            message_hashes: content.hashes().copied().collect(),
            // A record of version 1 has less room for addresses, so it never has too many.
            addresses: decode_hints(hints).unwrap_or_default().into_iter().filter_map(own).collect(),
        })
    }
}
