//! What members send to each other: envelopes, and the packets of streams.

use bytes::Bytes;
use ed25519_dalek::SigningKey;
use iroh_base::EndpointId;

use crate::{
    base::ids::{PeerId, SessionId},
    delivery::replica::Verified,
    events::Message,
    wire::{
        TopicId,
        v2::{Detached, Envelope, Head},
    },
};

/// Larger contents are detached from their envelopes.
const MAX_INLINE: usize = 4000;

/// A part of a stream. The network delivers the packets between two members in order, or [ends the stream](Packet::resets).
#[derive(Debug, Clone)]
pub struct Packet {
    pub(super) stream: Stream,
    pub(super) body: Body,
}

/// The opener's first session, which tells its processes apart, and the number of its task.
pub(super) type Stream = (u64, u64);

#[derive(Debug, Clone)]
pub(super) enum Body {
    Request(Request),
    Response(Response),
}

/// From the opener of a stream.
#[derive(Debug, Clone)]
pub(super) enum Request {
    Watch(Vec<u8>),
    Want(Vec<u8>),
    FollowUp(Vec<u8>),
    Cancel,
}

#[derive(Debug, Clone)]
pub(super) enum Response {
    Frame(Bytes),
    End,
    Reset,
}

impl Packet {
    pub fn opens_stream(&self) -> bool {
        matches!(self.body, Body::Request(Request::Watch(_) | Request::Want(_)))
    }

    pub fn is_want(&self) -> bool {
        matches!(self.body, Body::Request(Request::Want(_)))
    }

    /// For a packet that is lost: the packets that end its stream at its sender and at its receiver.
    pub fn resets(&self) -> Option<[Self; 2]> {
        let to_opener = Self { stream: self.stream, body: Body::Response(Response::Reset) };
        let to_responder = Self { stream: self.stream, body: Body::Request(Request::Cancel) };
        match self.body {
            Body::Request(Request::Cancel) | Body::Response(Response::Reset) => None,
            Body::Request(_) => Some([to_opener, to_responder]),
            Body::Response(_) => Some([to_responder, to_opener]),
        }
    }
}

pub(super) fn topic() -> TopicId {
    TopicId::from_hash(&[7; 32])
}

/// The envelope of a message with so many bytes. Every content is zeros, so an envelope stands for its payload too.
pub(super) fn seal(key: &SigningKey, head: Head, size: usize) -> Bytes {
    if size <= MAX_INLINE {
        return Envelope::sign(&topic(), key, &head, &vec![0; size]);
    }
    let mut root = [0; 32];
    root[..8].copy_from_slice(&(size as u64).to_le_bytes());
    let payload = Detached { root, length: size as u64 };
    Envelope::sign(&topic(), key, &Head { detached: true, ..head }, &payload.to_bytes())
}

pub(super) fn content_of(payload: &Detached) -> Bytes {
    vec![0; payload.length as usize].into()
}

/// An envelope as the gate hands it on. No signature is checked, since only [`seal`] makes envelopes.
pub(super) fn verified(from: &PeerId, envelope: Bytes) -> Option<Verified> {
    let Envelope { author, head, signed, payload: content } = Envelope::of_log(&envelope)?;
    if head.number == u64::MAX {
        return None;
    }
    let payload = if head.detached { Some(Detached::from_bytes(&content)?) } else { None };

    let message = Message {
        content,
        origin: None,
        delivered_from: EndpointId::from_bytes(from).ok()?,
        #[cfg(feature = "net")]
        scope: iroh_gossip::proto::DeliveryScope::Neighbors,
        replayed: false,
        late: false,
        cursor: None,
        envelope,
    };
    Some(Verified {
        id: SessionId { author, session: head.session, signed },
        number: head.number,
        sent_ms: head.sent_ms,
        message,
        is_for_neighbors: head.neighbors_only,
        payload,
    })
}
