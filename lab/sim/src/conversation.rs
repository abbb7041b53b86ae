//! What a node hears and says on a private topic.

use std::collections::BTreeMap;

use bytes::Bytes;
use dtt_core::{
    TopicConfig,
    harness::{Member, SessionId},
    tracker::Now,
    wire::v2::{Envelope, Head},
};
use ed25519_dalek::SigningKey;

use crate::{ids::peer_id, network::NodeId, queue::Time};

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
    /// The engine's replica, with the default options and without a log.
    pub(crate) member: Member,
    pub(crate) wakes: Option<Time>,
    /// The last message that the program got of each session.
    pub(crate) last: BTreeMap<SessionId, u64>,
}

impl Conversation {
    pub(crate) fn new(id: NodeId, now: Now) -> Self {
        // The replica needs ids that are real keys, which the rest of the simulation does without.
        let member = Member::new(now, SigningKey::from_bytes(&peer_id(id)), &TopicConfig::default(), None);
        Self { member, wakes: None, last: BTreeMap::new() }
    }
}
