//! Reads the slots of a topic.

use dtt_core::Protocol;
use dtt_embed::peek;
use napi::bindgen_prelude::Either;
use napi_derive::napi;

use crate::{
    call::Call,
    content::{Content, Given},
    fault::{Fault, Result},
    ids::hex,
    join_target::{GivenPlace, place},
    options::{OptionValue, read, whole},
    rotation::Rotation,
};

/// A place in the DHT that has the records of a topic for some time.
#[napi(object, object_from_js = false)]
pub struct Slot {
    /// When it begins: Unix time in minutes. It lasts 30 minutes, and one minute on a topic of protocol version 1.
    pub minute: f64,
    /// The distinct values that DHT nodes have there: their size, and the record or why it does not open.
    pub values: Vec<SlotValue>,
}

#[napi(object, object_from_js = false)]
pub struct SlotValue {
    pub size: f64,
    pub problem: Option<String>,
    pub record: Option<SlotRecord>,
}

/// A record in a slot, opened with the topic's secret.
#[napi(object, object_from_js = false)]
pub struct SlotRecord {
    /// Who published it.
    pub publisher: String,
    /// When it was signed: Unix time in minutes.
    pub minute: f64,
    /// Up to five of its publisher's neighbors.
    pub neighbors: Vec<String>,
    /// The hashes of the last five messages that its publisher received.
    pub message_hashes: Vec<Content>,
    /// Where its publisher can be reached: relay URLs and socket addresses.
    pub addresses: Vec<String>,
}

/// Looks up slots of a topic: those of these minutes, or those that members read now. Of the options,
/// those of the DHT count, and the protocol of a topic that is given by its name.
#[napi]
pub fn peek(
    place: GivenPlace,
    secret: Option<Given>,
    options: Vec<(String, OptionValue)>,
    rotation: Option<&Rotation>,
    minutes: Option<Vec<f64>>,
) -> Result<Call<Vec<Slot>>> {
    let is_ticket = matches!(&place, Either::B(known) if known.ticket.is_some());
    let (options, is_member) = (read(options)?, is_ticket || secret.is_some());
    // Nobody can find a version 2 topic without its secret.
    let is_v2 = is_member && options.get("protocol")? == "v2";
    let protocol = if is_v2 { Protocol::V2 } else { Protocol::V1 };
    let secret = secret.or_else(|| (!is_ticket).then(|| Given(Vec::new())));
    let (place, dht) = (self::place(place, secret)?, options.to_config().dht_config().clone());
    let rotation = rotation.map(Rotation::handle);
    let minutes = minutes
        .map(|minutes| minutes.into_iter().map(|minute| whole("minutes", minute)).collect::<Result<_>>())
        .transpose()?;
    Call::begin(async move {
        let slots = peek::peek(place, is_member, protocol, rotation, dht, minutes).await?;
        Ok::<_, Fault>(slots.into_iter().map(Slot::from).collect::<Vec<_>>())
    })
}

impl From<peek::Slot> for Slot {
    fn from(slot: peek::Slot) -> Self {
        Self { minute: slot.minute as f64, values: slot.values.into_iter().map(SlotValue::from).collect() }
    }
}

impl From<peek::Value> for SlotValue {
    fn from(value: peek::Value) -> Self {
        let (record, problem) = match value.record {
            Ok(record) => (Some(record.into()), None),
            Err(problem) => (None, Some(problem)),
        };
        Self { size: value.size as f64, problem, record }
    }
}

impl From<peek::Opened> for SlotRecord {
    fn from(record: peek::Opened) -> Self {
        Self {
            publisher: hex(record.publisher.as_bytes()),
            minute: record.minute as f64,
            neighbors: record.neighbors.iter().map(|peer| hex(peer.as_bytes())).collect(),
            message_hashes: record.message_hashes.iter().map(|hash| hash.to_vec().into()).collect(),
            addresses: record.addresses,
        }
    }
}
