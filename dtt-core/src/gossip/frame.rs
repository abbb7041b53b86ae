//! How the messages of a topic are framed on a stream, in the format of iroh-gossip 0.101.
//!
//! A stream carries one topic in one direction. It is a sequence of frames: a length (4 bytes, big-endian), and that many bytes in
//! [postcard's encoding](https://postcard.jamesmunns.com). The first frame is the topic's id, or what a v2 topic has in its place
//! (`access.rs`). Each further frame is a message.

use bytes::{Bytes, BytesMut};
use iroh::EndpointId;
use iroh_gossip::proto::{DeliveryScope, TopicId, topic};

use super::{
    hyparview::{Role, is_join},
    plumtree,
};
use crate::{
    base::ids::SessionId,
    peers::{Frames, Header, Proofs},
    wire::v2::{Envelope, Epoch, Period, short_form::PreviousEnvelope},
};

/// The first byte of PlumTree's messages.
pub(super) const PLUMTREE_TAG: u8 = 1;

/// The bytes that state a role. The first match counts, so a node that does not know the weak role reads that of a member.
const ROLES: [(&[u8], Role); 5] = [
    (&[0, 0, 0, 1], Role::Weak),
    (&[0, 0, 1], Role::Keeper),
    (&[0, 0, 0], Role::Member),
    (&[1, 0], Role::Leaf),
    (&[1, 1], Role::ReadingLeaf),
];

const EMPTY_ANNOUNCEMENT: &[u8] = &[PLUMTREE_TAG, 3, 0];
/// The first bytes of PlumTree's `Capabilities`, and the byte after that message by which a node says that it reads short frames.
const CAPABILITIES: &[u8] = &[PLUMTREE_TAG, 4];
const READS_SHORT_FRAMES: u8 = 1;

#[derive(Debug)]
pub(crate) enum Message {
    /// HyParView's. Most of them state no role, and in protocol version 1 none does.
    Membership(topic::Message<EndpointId>),
    /// One of HyParView's, followed by its sender's role.
    WithRole(topic::Message<EndpointId>, Role),
    Tree(plumtree::Message),
    /// It follows an empty announcement, so that its frame is one of PlumTree's.
    Epoch(Epoch),
}

/// A stream that a peer sends on.
#[derive(Debug)]
pub(crate) struct Incoming {
    pub(crate) peer: EndpointId,
    /// The number of its connection, and the stream's number on that connection.
    pub(crate) connection: u64,
    pub(crate) stream: u64,
    /// Its first frame, and the topic once that is identified.
    pub(crate) header: Header,
    pub(crate) topic: Option<TopicId>,
    /// The period of the proof, on a v2 topic.
    pub(crate) period: Option<Period>,
    pub(crate) proofs: Proofs,
    pub(crate) frames: Frames,
    /// A frame that has been read already.
    pub(crate) first: Option<BytesMut>,
    /// What its next short frame refers to.
    pub(crate) previous: PreviousEnvelope,
}

/// HyParView's `Disconnect`, from a node that leaves the swarm and from one that stays in it. They are encoded here since iroh-gossip sends
/// them only to peers that it counts as neighbors.
pub(super) const DISCONNECT_LEAVING: &[u8] = &[0, 0, 0, 4, 0, 5, 0, 0];
pub(super) const DISCONNECT_ALIVE: &[u8] = &[0, 0, 0, 4, 0, 5, 1, 0];

pub(super) const LENGTH: usize = size_of::<u32>();

/// A message with its length; `None` if it is longer than peers read.
pub(crate) fn encode(message: &Message, max_message_size: usize) -> Option<Bytes> {
    let mut frame = match message {
        Message::Membership(message) => [&[0; LENGTH][..], &postcard::to_vec(message).ok()?].concat(),
        Message::WithRole(message, role) => {
            let (bytes, _) = ROLES.iter().find(|(_, other)| other == role)?;
            [&[0; LENGTH][..], &postcard::to_vec(message).ok()?, bytes].concat()
        }
        Message::Epoch(epoch) => [&[0; LENGTH], EMPTY_ANNOUNCEMENT, &epoch.0.to_be_bytes()].concat(),
        Message::Tree(message) => message.append_to([&[0; LENGTH][..], &[PLUMTREE_TAG]].concat()),
    };
    if let Message::Tree(plumtree::Message::Capabilities(_)) = message {
        frame.push(READS_SHORT_FRAMES);
    }
    let length = frame.len() - LENGTH;
    frame[..LENGTH].copy_from_slice(&u32::try_from(length).ok()?.to_be_bytes());
    (length < max_message_size || is_push(message)).then(|| frame.into())
}

/// `None` if it is malformed, or longer than it may be.
pub(crate) fn decode(frame: &[u8], max_message_size: usize) -> Option<Message> {
    if let Some(epoch) = frame.strip_prefix(EMPTY_ANNOUNCEMENT).and_then(|rest| rest.first_chunk()) {
        return Some(Message::Epoch(Epoch(u128::from_be_bytes(*epoch))));
    }
    let message = match frame.split_first()? {
        (&PLUMTREE_TAG, message) => Message::Tree(plumtree::Message::from_bytes(message)?),
        _ => match postcard::take_from_bytes(frame).ok()? {
            (message @ topic::Message::Swarm(_), rest) => match ROLES.iter().find(|(bytes, _)| rest.starts_with(bytes))
            {
                Some((_, role)) => Message::WithRole(message, *role),
                None => Message::Membership(message),
            },
            _ => return None,
        },
    };
    (frame.len() <= max_message_size || is_push(&message)).then_some(message)
}

/// Whether the sender of a frame reads short frames. `None` if the frame does not state its sender's capabilities.
pub(super) fn reads_short_frames(frame: &[u8]) -> Option<bool> {
    let (_max_push, rest): (u32, _) = postcard::take_from_bytes(frame.strip_prefix(CAPABILITIES)?).ok()?;
    Some(rest.first() == Some(&READS_SHORT_FRAMES))
}

/// If a frame is a full member's join, returns that join with the weak role.
pub(super) fn as_weak_join(frame: &[u8]) -> Option<Bytes> {
    match decode(frame.get(LENGTH..)?, MAX_MESSAGE_SIZE)? {
        Message::WithRole(join, Role::Member | Role::Keeper) if is_join(&join) => {
            encode(&Message::WithRole(join, Role::Weak), MAX_MESSAGE_SIZE)
        }
        _ => None,
    }
}

/// The greatest value of `max_message_size`.
pub(super) const MAX_MESSAGE_SIZE: usize = 1 << 20;

/// Whether a frame of the broadcast tree is too long for this node to forward.
pub(super) fn is_oversized(message: &Message, length: usize, max_message_size: usize) -> bool {
    length > max_message_size && matches!(message, Message::Tree(_)) && !is_push(message)
}

/// Whether a message has a pushed payload. Only such a one may be longer than `max_message_size`.
pub(super) fn is_push(message: &Message) -> bool {
    matches!(message, Message::Tree(plumtree::Message::Push(_)))
}

/// The session and the number that the beginning of a frame names, if that frame has a pushed payload.
pub(crate) fn pushed_message(beginning: &[u8]) -> Option<(SessionId, u64)> {
    Envelope::claimed_message(plumtree::Message::pushed_content(beginning.strip_prefix(&[PLUMTREE_TAG])?)?)
}

/// What has come of the envelope and its payload, if this is the beginning of a frame with a pushed payload.
pub(super) fn pushed_content(beginning: &Bytes) -> Option<Bytes> {
    Some(beginning.slice_ref(plumtree::Message::pushed_content(beginning.strip_prefix(&[PLUMTREE_TAG])?)?))
}

/// Whether a member says that it leaves the swarm.
pub(super) fn is_leave(message: &Message) -> bool {
    matches!(message, Message::Membership(it) if it.is_disconnect())
        && encode(message, usize::MAX).is_some_and(|frame| frame == DISCONNECT_LEAVING)
}

/// The overhead of a gossip message whose length varint has two bytes, and the first length that needs three.
const MESSAGE_OVERHEAD: usize = 39;
const THREE_BYTE_LENGTH: usize = 1 << 14;

/// The most bytes of content that a gossip message of this size carries.
pub(crate) fn max_content(max_message_size: usize) -> usize {
    let limit = max_message_size.saturating_sub(MESSAGE_OVERHEAD);
    limit - usize::from(limit >= THREE_BYTE_LENGTH)
}

/// iroh-gossip's round has no constructor, and the same encoding.
pub(super) fn delivery_scope(scope: plumtree::Scope) -> DeliveryScope {
    let mut buffer = [0; 4];
    let converted = postcard::to_slice(&scope, &mut buffer).ok().and_then(|bytes| postcard::from_bytes(bytes).ok());
    converted.unwrap_or(DeliveryScope::Neighbors)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes are those that 0.1.12 sends.
    #[test]
    fn a_role_follows_a_join() {
        const JOIN: &[u8] = &[0, 0, 0];
        for (bytes, role) in [
            (&[0, 0, 0][..], Role::Member),
            (&[0, 0, 1], Role::Keeper),
            (&[0, 0, 0, 1], Role::Weak),
            (&[1, 0], Role::Leaf),
            (&[1, 1], Role::ReadingLeaf),
        ] {
            let frame = [JOIN, bytes].concat();
            let message = decode(&frame, 4096).unwrap();
            assert!(matches!(message, Message::WithRole(_, read) if read == role), "{message:?}");
            assert_eq!(encode(&message, 4096).unwrap()[LENGTH..], frame);
        }
        assert!(matches!(decode(JOIN, 4096), Some(Message::Membership(_))));
    }

    #[test]
    fn only_a_byte_after_its_capabilities_says_that_a_peer_reads_short_frames() {
        let own = encode(&Message::Tree(plumtree::Message::Capabilities(300)), 4096).unwrap();
        assert_eq!(own[LENGTH..], [1, 4, 172, 2, 1]);
        assert_eq!(reads_short_frames(&own[LENGTH..]), Some(true));
        // The second frame is that of a node of 0.1.12 which takes pushes of one byte.
        assert_eq!([&[1, 4, 172, 2][..], &[1, 4, 1]].map(reads_short_frames), [Some(false); 2]);
        assert_eq!(reads_short_frames(EMPTY_ANNOUNCEMENT), None);
    }

    #[test]
    fn farewells_are_what_the_state_machine_reads() {
        for (frame, alive) in [(DISCONNECT_LEAVING, "alive: false"), (DISCONNECT_ALIVE, "alive: true")] {
            let message = decode(&frame[LENGTH..], 4096).unwrap();
            assert!(format!("{message:?}").contains(alive), "{message:?}");
            assert_eq!(encode(&message, 4096).unwrap(), frame);
            assert_eq!(is_leave(&message), frame == DISCONNECT_LEAVING);
        }
    }
}
