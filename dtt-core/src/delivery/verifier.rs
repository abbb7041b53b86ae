//! Checks who wrote a message of a private topic, and whether it may come on this way.

use std::{
    num::NonZeroUsize,
    time::{Duration, UNIX_EPOCH},
};

use bytes::Bytes;
use ed25519_dalek::VerifyingKey;
use iroh::EndpointId;
use iroh_gossip::proto::DeliveryScope;
use lru::LruCache;

use super::{proto::Heard, signatures::Signatures};
use crate::{
    base::ids::{PeerId, SessionId},
    config::TopicConfig,
    events::{Message, Origin},
    stats::Refusal,
    store::Stored,
    wire::{
        TopicId,
        v2::{Detached, Envelope, EnvelopeError, Head, Unsigned},
    },
};

/// Authors whose keys are remembered.
const MAX_AUTHORS: NonZeroUsize = NonZeroUsize::new(256).unwrap();

/// How a message came.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    /// By gossip.
    Live(DeliveryScope),
    /// This node lacked it, and asked for it.
    Repaired,
    /// This node asked for what was said before it joined.
    Replayed,
}

/// A message that its author has written.
pub(crate) struct Verified {
    pub(crate) heard: Heard,
    /// What the program gets. If there is a payload, its content is still missing.
    pub(crate) message: Message,
    /// What has to be fetched.
    pub(crate) payload: Option<Detached>,
}

pub(crate) struct Verifier {
    topic: TopicId,
    unsigned: Unsigned,
    /// The keys of others who spoke lately.
    keys: LruCache<PeerId, VerifyingKey>,
    /// What was verified ahead.
    pub(crate) signatures: Signatures,
}

impl Verifier {
    pub(crate) fn new(topic: TopicId, config: &TopicConfig) -> Self {
        let unsigned = if config.unsigned_messages() { Unsigned::Accept } else { Unsigned::Refuse };
        Self { topic, unsigned, keys: LruCache::sparse(MAX_AUTHORS), signatures: Signatures::new(topic) }
    }

    pub(crate) fn verify(&mut self, from: EndpointId, bytes: Bytes, way: Way) -> Result<Verified, Refusal> {
        self.verify_unless(from, bytes, way, |_, _, _| false)
    }

    /// `is_known` tells whether these very bytes were verified before. A node that is behind gets many messages twice, by gossip and in
    /// an answer, and would fall further behind.
    pub(crate) fn verify_unless(
        &mut self,
        from: EndpointId,
        bytes: Bytes,
        way: Way,
        is_known: impl Fn(&SessionId, u64, &Bytes) -> bool,
    ) -> Result<Verified, Refusal> {
        let is_valid = self.signatures.take(&bytes) || is_cached(&bytes, is_known);
        let known = Envelope::of_log(&bytes).filter(|_| is_valid);
        let mut key = |author: &PeerId| {
            if let Some(key) = self.keys.get(author) {
                return Some(*key);
            }
            let key = VerifyingKey::from_bytes(author).ok()?;
            self.keys.put(*author, key);
            Some(key)
        };
        let envelope = match known {
            Some(envelope) => envelope,
            None => Envelope::decode_by(&self.topic, bytes.clone(), self.unsigned, &mut key)?,
        };
        let author = EndpointId::from_verifying_key(key(&envelope.author).ok_or(Refusal::Signature)?);
        let (head, signed) = (envelope.head, envelope.signed);
        // Gossip hands on what is for the whole swarm. So the author itself delivers what is for its neighbors.
        let fits = match way {
            Way::Live(DeliveryScope::Neighbors) => head.neighbors_only && !head.detached && from == author,
            _ => !head.neighbors_only,
        };
        if !fits {
            return Err(Refusal::Scope);
        }
        let payload = match head.detached {
            true => Some(Detached::from_bytes(&envelope.payload).ok_or(Refusal::Malformed)?),
            false => None,
        };
        let voice = SessionId { author: envelope.author, session: head.session, signed };
        let logged = way == Way::Repaired;
        let origin = origin(author, &head, signed);
        let scope = if let Way::Live(scope) = way { scope } else { far() };
        Ok(Verified {
            heard: Heard { voice, number: head.number, sent_ms: head.sent_ms, bytes: bytes.clone(), logged },
            message: Message {
                content: envelope.payload,
                origin: Some(origin),
                delivered_from: from,
                scope,
                replayed: false,
                late: false,
                cursor: None,
                envelope: bytes,
            },
            payload,
        })
    }
}

/// Whether `is_known` has these very bytes as a signed message.
pub(crate) fn is_cached(bytes: &Bytes, is_known: impl Fn(&SessionId, u64, &Bytes) -> bool) -> bool {
    Envelope::of_log(bytes).is_some_and(|Envelope { author, head, signed, .. }| {
        signed && is_known(&SessionId { author, session: head.session, signed }, head.number, bytes)
    })
}

fn origin(author: EndpointId, head: &Head, signed: bool) -> Origin {
    // The author may claim a time that this system cannot represent.
    let sent_at = UNIX_EPOCH.checked_add(Duration::from_millis(head.sent_ms)).unwrap_or(UNIX_EPOCH);
    Origin { author, session: head.session, number: head.number, sent_at, signed }
}

/// A message of the log, which was verified before it came there. `None` if its author is no key.
pub(crate) fn of_log(said: Stored, cursor: u64) -> Option<Message> {
    let Envelope { author, head, signed, payload } = said.read()?;
    let author = EndpointId::from_bytes(&author).ok()?;
    Some(Message {
        content: said.payload.unwrap_or(payload),
        origin: Some(origin(author, &head, signed)),
        delivered_from: author,
        scope: far(),
        replayed: said.replayed,
        late: said.late,
        cursor: Some(cursor),
        envelope: said.envelope,
    })
}

/// The scope of a message that did not come by gossip. Its distance has no constructor, so it comes from its encoding.
fn far() -> DeliveryScope {
    postcard::from_bytes(&[0, 0xFF, 0xFF, 0x03]).unwrap_or(DeliveryScope::Neighbors)
}

impl From<EnvelopeError> for Refusal {
    fn from(error: EnvelopeError) -> Self {
        match error {
            EnvelopeError::Magic | EnvelopeError::TooShort { .. } | EnvelopeError::Flags(_) => Self::Malformed,
            EnvelopeError::Unsigned => Self::Unsigned,
            EnvelopeError::Key | EnvelopeError::Signature => Self::Signature,
        }
    }
}
