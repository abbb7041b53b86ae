//! Peers, messages and Haves for the tests. A peer is named by a small number, and this node is peer 0.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
};

use bytes::Bytes;
use ed25519_dalek::SigningKey;
use iroh_base::EndpointId;

pub(super) use super::super::{EPOCH_MS, Wakeups, job};
pub(super) use crate::{
    DeliveryConfig,
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        timeline::Millis,
    },
    wire::v2::replication::Have,
};
use crate::{
    TopicId,
    delivery::replica::links::{Link, LinkState, Links},
    delivery::{
        harness::{Event, MemoryLog},
        replica::Output,
    },
    events::Message,
    store::Stored,
    wire::v2::replication::Hello,
    wire::v2::{Envelope, Head, replication::Advertisement},
};

pub(super) const KIB: usize = 1 << 10;
pub(super) const MIB: usize = 1 << 20;
/// The Unix time at which the replica's clock reads 0.
pub(super) const EPOCH: Millis = EPOCH_MS as Millis;

static KEYS: LazyLock<Vec<SigningKey>> = LazyLock::new(|| (0..24).map(super::super::key).collect());
static ZEROS: LazyLock<Bytes> = LazyLock::new(|| vec![0; 8 * MIB].into());

pub(super) fn topic() -> TopicId {
    TopicId::new("topic")
}

pub(super) fn key(name: u8) -> SigningKey {
    KEYS[usize::from(name)].clone()
}

pub(super) fn peer(name: u8) -> PeerId {
    KEYS[usize::from(name)].verifying_key().to_bytes()
}

pub(super) fn name_of(id: &PeerId) -> u8 {
    KEYS.iter().position(|key| key.verifying_key().as_bytes() == id).map_or(u8::MAX, |name| name as u8)
}

/// The session that an author began at time 0.
pub(super) fn session(author: u8) -> SessionId {
    session_at(author, 0)
}

pub(super) fn session_at(author: u8, start: Millis) -> SessionId {
    SessionId { author: peer(author), session: (EPOCH + start) as u64, signed: true }
}

pub(super) fn span(first: u64, end: u64) -> Ranges {
    Ranges::of(first, end)
}

pub(super) fn none() -> Ranges {
    Ranges::default()
}

/// The even numbers, in so many ranges.
pub(super) fn evens(parts: u64) -> Ranges {
    Ranges::of_all((0..parts).map(|part| (2 * part, 2 * part + 1)))
}

pub(super) fn zeros(length: usize) -> Bytes {
    ZEROS.slice(..length)
}

pub(super) fn defaults() -> DeliveryConfig {
    DeliveryConfig::default()
}

pub(super) fn envelope(id: SessionId, number: u64, is_detached: bool, content: &[u8]) -> Bytes {
    let head = Head { session: id.session, number, detached: is_detached, ..Head::default() };
    match KEYS.get(usize::from(name_of(&id.author))).filter(|_| id.signed) {
        Some(key) => Envelope::sign(&topic(), key, &head, content),
        None => Envelope::claim(&id.author, &head, content),
    }
}

/// An empty message, as peer 1 passes it on.
pub(super) fn message(id: SessionId, number: u64) -> Message {
    static SENDER: LazyLock<EndpointId> = LazyLock::new(|| EndpointId::from_verifying_key(KEYS[1].verifying_key()));
    Message {
        content: Bytes::new(),
        origin: None,
        delivered_from: *SENDER,
        #[cfg(feature = "net")]
        scope: iroh_gossip::proto::DeliveryScope::Neighbors,
        replayed: false,
        late: false,
        cursor: None,
        envelope: envelope(id, number, false, &[]),
    }
}

pub(super) fn stored(id: SessionId, number: u64) -> Stored {
    Stored::new(&envelope(id, number, false, &[]), &Bytes::new(), false)
}

/// The Have of a peer that knows of the messages before `end`, all so many milliseconds old, and holds none of them.
pub(super) fn claim(id: SessionId, end: u64, age: u64) -> Have {
    Have { marks: vec![(end, age)], author_has_log: None, settled: 0, ..super::super::have(id, end, 0, none()) }
}

/// The same if it holds them all.
pub(super) fn offer(id: SessionId, end: u64, age: u64) -> Have {
    Have { held: span(0, end), settled: end, ..claim(id, end, age) }
}

/// A peer has stored or delivered the messages before `end`.
pub(super) fn ack(id: SessionId, end: u64) -> Have {
    Have { confirmed: span(0, end), ..offer(id, end, 0) }
}

pub(super) fn advertisement(keeper: u8, version: u64) -> Advertisement {
    Advertisement::sign(&topic(), &key(keeper), version, vec![keeper])
}

/// A log of so many messages that remembers all its sessions.
pub(super) fn log_of(messages: usize) -> Arc<MemoryLog> {
    let log = MemoryLog::new(0, messages, usize::MAX);
    log.set_time(EPOCH);
    Arc::new(log)
}

pub(super) fn new_log() -> Arc<MemoryLog> {
    log_of(usize::MAX)
}

/// Commits. Returns what the log's readers get.
pub(super) fn commit(log: &MemoryLog) -> String {
    let text = |event| match event {
        Event::Message { number, .. } => format!("message {number}"),
        Event::Gap { first, end, .. } => format!("gap {first}..{end}"),
        Event::Lagged | Event::HistoryEnd => format!("{event:?}"),
    };
    log.commit().into_iter().map(text).collect::<Vec<_>>().join(", ")
}

pub(super) fn output_text(output: Output) -> String {
    match output {
        Output::Message(message) => {
            let kind = match (message.replayed, message.late) {
                (false, false) => "message",
                (true, false) => "replayed",
                (false, true) => "late",
                (true, true) => "replayed late",
            };
            format!("{kind} {}", Envelope::of_log(&message.envelope).unwrap().head.number)
        }
        Output::Gap(gap) => format!("gap {}..{}", gap.first, gap.first + gap.count),
        Output::Lagged | Output::HistoryEnd => format!("{output:?}"),
    }
}

pub(super) fn ranges_text(sessions: &BTreeMap<SessionId, Ranges>) -> String {
    let ranges = sessions.values().flat_map(Ranges::iter);
    ranges.map(|(first, end)| format!("{first}..{end}")).collect::<Vec<_>>().join(" ")
}

/// Takes a link through its transitions up to a state. A keeper is known as one in each state.
pub(super) fn link_in<'a>(
    links: &'a mut Links,
    name: u8,
    state: LinkState,
    hello: &Hello,
    now: Millis,
) -> &'a mut Link {
    let link = links.open(peer(name));
    link.dial(1, 1);
    link.connect(1, hello, None);
    match state {
        LinkState::Dialing => _ = links.renew(&peer(name)),
        LinkState::Reconciling => {}
        LinkState::Reconciled => link.end_round(now, 1, None),
        LinkState::Unreachable => links.back_off(now, &peer(name)),
    }
    links.open(peer(name))
}
