//! What a node hears and says on a private topic.

use std::collections::BTreeMap;

use bytes::Bytes;
use dtt_core::{
    DeliveryConfig,
    talk::{Talk, Voice},
    tracker::Now,
    wire::v2::{Envelope, Head},
};

use crate::{draw::mix, ids::peer_id, network::NodeId, queue::Time};

/// The number of a message in the whole run.
pub(crate) type Number = u64;

/// A message of so many bytes, which names its author as an envelope does.
pub(crate) fn envelope(author: NodeId, number: Number, bytes: usize) -> Bytes {
    let mut payload = vec![0; bytes - Envelope::UNSIGNED_OVERHEAD];
    payload[..size_of::<Number>()].copy_from_slice(&number.to_le_bytes());
    Envelope::claim(&peer_id(author), &Head::default(), &payload)
}

pub(crate) fn message_number(content: &[u8]) -> Number {
    Number::from_le_bytes(std::array::from_fn(|at| content[Envelope::UNSIGNED_OVERHEAD + at]))
}

/// A node's side of the conversation.
#[derive(Debug)]
pub(crate) struct Conversation {
    pub(crate) voice: Voice,
    pub(crate) next: u64,
    /// The state machine of private topics, with its default configuration. Other topics have none.
    pub(crate) talk: Option<Talk<Number>>,
    pub(crate) wakes: Option<Time>,
    /// The last message that the program got of each session.
    pub(crate) last: BTreeMap<Voice, u64>,
}

impl Conversation {
    pub(crate) fn new(id: NodeId, life: u64, private: bool, seed: u64, now: Now) -> Self {
        let voice = Voice { author: peer_id(id), session: now.unix.as_millis() as u64, signed: true };
        let talk = private.then(|| Talk::new(voice, &DeliveryConfig::default(), mix(&[seed, 12, life]), now));
        Self { voice, next: 0, talk, wakes: None, last: BTreeMap::new() }
    }
}
