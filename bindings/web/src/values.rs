//! The engine's values as the Node.js package has them, and back.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dtt_core::{
    AccessList, DeliveryScope, EndpointAddr, EndpointId, Event, Member, Message, MessageId, TopicState, Upload, parse,
    statistics::{Statistics, Value},
};
use js_sys::{Array, Date, Object, Reflect, Uint8Array};
use wasm_bindgen::prelude::*;

use crate::fault::{Result, invalid};

/// A year, in milliseconds.
const LONGEST: f64 = 365.0 * 86_400_000.0;

macro_rules! object {
    ($($name:ident: $value:expr),* $(,)?) => { $crate::values::of_fields(&[$((stringify!($name), $value.into())),*]) };
}
pub(crate) use object;

pub fn of_fields(fields: &[(&str, JsValue)]) -> JsValue {
    let object = Object::new();
    fields.iter().filter(|(_, value)| !value.is_undefined()).for_each(|(name, value)| set(&object, name, value));
    object.into()
}

fn set(object: &Object, name: &str, value: &JsValue) {
    Reflect::set(object, &name.into(), value).expect("a new object takes any property");
}

pub fn field(object: &JsValue, name: &str) -> JsValue {
    Reflect::get(object, &name.into()).unwrap_or_default()
}

pub fn array(items: impl IntoIterator<Item: Into<JsValue>>) -> Array {
    items.into_iter().map(Into::<JsValue>::into).collect()
}

pub fn texts(list: &JsValue) -> Vec<String> {
    list.dyn_ref::<Array>().into_iter().flat_map(Array::iter).map(|it| it.as_string().unwrap_or_default()).collect()
}

pub fn bytes(argument: &'static str, given: &JsValue) -> Result<Vec<u8>> {
    let bytes = given.as_string().map(String::into_bytes).or_else(|| given.dyn_ref().map(Uint8Array::to_vec));
    bytes.ok_or_else(|| invalid(argument, "a string or a Uint8Array is needed"))
}

pub fn content(bytes: &[u8]) -> Uint8Array {
    bytes.into()
}

pub fn unhex(argument: &'static str, text: &JsValue) -> Result<[u8; 32]> {
    let bytes = data_encoding::HEXLOWER_PERMISSIVE.decode(text.as_string().unwrap_or_default().as_bytes());
    bytes.unwrap_or_default().try_into().map_err(|_| invalid(argument, "64 hexadecimal digits are needed"))
}

pub fn id(argument: &'static str, text: &JsValue) -> Result<EndpointId> {
    Ok(parse::endpoint_id(&unhex(argument, text)?)?)
}

pub fn time(argument: &'static str, millis: f64) -> Result<Duration> {
    time_at_least(argument, millis, 0.0)
}

pub fn time_at_least(argument: &'static str, millis: f64, least: f64) -> Result<Duration> {
    let time = (least..=LONGEST).contains(&millis).then(|| Duration::from_secs_f64(millis / 1000.0));
    time.ok_or_else(|| {
        invalid(argument, format!("{millis} ms are given, {least} to {LONGEST} ms (a year) are possible"))
    })
}

pub fn whole(argument: &'static str, number: &JsValue) -> Result<u64> {
    let number = number.as_f64().filter(|it| it.fract() == 0.0 && *it >= 0.0);
    number.map(|it| it as u64).ok_or_else(|| invalid(argument, "a whole number from 0 is needed"))
}

pub fn message_id(given: &JsValue) -> Result<MessageId> {
    let number = |name| whole(name, &field(given, name));
    Ok(MessageId::new(id("author", &field(given, "author"))?, number("session")?, number("number")?))
}

pub fn sent(id: MessageId) -> JsValue {
    object! { author: id.author.to_string(), session: id.session as f64, number: id.number as f64 }
}

pub fn upload(it: Upload) -> JsValue {
    object! {
        id: sent(it.id),
        note: content(&it.note),
        size: it.size as f64,
        published: it.published as f64,
        stored: it.stored as f64,
    }
}

pub fn address(given: &JsValue) -> Result<EndpointAddr> {
    let address = EndpointAddr::new(id("peers", &field(given, "id"))?);
    texts(&field(given, "relayUrls"))
        .iter()
        .try_fold(address, |address, url| Ok(address.with_relay_url(parse::relay_url(url)?)))
}

pub fn date(time: SystemTime) -> Date {
    // An author may claim a time beyond the last `Date`.
    Date::new(&(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as f64).min(8.64e15).into())
}

pub fn member(it: Member) -> JsValue {
    object! { id: it.id.to_string(), nick: it.nick, status: content(&it.status), since: it.since.map(date) }
}

/// An object with a text for each key.
fn by_id(texts: impl Iterator<Item = (EndpointId, String)>) -> JsValue {
    let object = Object::new();
    for (id, text) in texts {
        set(&object, &id.to_string(), &text.into());
    }
    object.into()
}

pub fn access_list(access: AccessList) -> JsValue {
    object! {
        version: access.version as f64,
        owner: access.owner.to_string(),
        members: by_id(access.members.into_iter().map(|(id, role)| (id, role.to_string()))),
        removed: array(access.removed.iter().map(ToString::to_string)),
        hasConflict: access.has_conflict,
        names: by_id(access.names.into_iter()),
    }
}

pub fn state(state: TopicState) -> &'static str {
    match state {
        TopicState::LookingUp => "lookingUp",
        TopicState::Joined => "joined",
        TopicState::Alone => "alone",
    }
}

pub fn event(event: Event) -> Option<JsValue> {
    Some(match event {
        Event::Received(message) => received(&message),
        Event::NeighborUp(peer) => object! { type: "neighborUp", peer: peer.to_string() },
        Event::NeighborDown(peer) => object! { type: "neighborDown", peer: peer.to_string() },
        Event::Missed { author, session, first, count } => object! {
            type: "missed", author: author.to_string(), session: session as f64, first: first as f64, count: count as f64
        },
        Event::Lagged(missed) => object! { type: "lagged", missed: missed.map(|it| it as f64) },
        Event::StateChanged(it) => object! { type: "stateChanged", state: state(it) },
        Event::KeyInUse => object! { type: "keyInUse" },
        Event::HistoryEnd => object! { type: "historyEnd" },
        Event::MemberJoined(it) => object! { type: "memberJoined", member: member(it) },
        Event::MemberChanged(it) => object! { type: "memberChanged", member: member(it) },
        Event::MemberLeft(it) => object! { type: "memberLeft", member: member(it) },
        _ => return None,
    })
}

fn received(message: &Message) -> JsValue {
    let origin = message.origin.as_ref();
    object! {
        type: "received",
        content: content(&message.content),
        author: origin.map(|it| it.author.to_string()),
        session: origin.map(|it| it.session as f64),
        number: origin.map(|it| it.number as f64),
        sentAt: origin.map(|it| date(it.sent_at)),
        signed: origin.is_some_and(|it| it.signed),
        replayed: message.replayed,
        late: message.late,
        deliveredFrom: message.delivered_from.to_string(),
        direct: message.is_direct(),
        neighborsOnly: message.scope == DeliveryScope::Neighbors,
    }
}

pub fn statistics(all: &dyn Statistics) -> JsValue {
    let object = Object::new();
    all.each(&mut |statistic| {
        let mut words = statistic.name.split('_');
        let first = words.next().unwrap_or_default().to_owned();
        let value = match statistic.value {
            Value::Count(count) => (count as f64).into(),
            Value::Time(time) => time.map(|time| time.as_secs_f64() * 1000.0).into(),
            Value::Part(part) => statistics(part),
            _ => return,
        };
        set(&object, &words.fold(first, |name, word| name + &word[..1].to_ascii_uppercase() + &word[1..]), &value);
    });
    object.into()
}
