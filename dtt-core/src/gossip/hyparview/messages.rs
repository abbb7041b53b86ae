//! Messages of the state machine, whose types are private: they are known by their bytes.

use iroh_gossip::proto::{PeerData, PeerIdentity, topic::Message};
use serde::Serialize;

/// Byte prefixes of `Join`, `Neighbor`, and `Neighbor` of high priority. The first and the last are accepted even into a full active view.
pub(super) const JOIN: &[u8] = &[0, 0];
pub(super) const NEIGHBOR: &[u8] = &[0, 4];
pub(super) const URGENT: &[u8] = &[0, 4, 0];

/// `Neighbor` of low priority.
pub(super) const REQUEST: &[u8] = &[0, 4, 1];
pub(super) const SHUFFLE: &[u8] = &[0, 2];
/// A whole `Disconnect` of a node that stays in the swarm, and of one that leaves it.
pub(super) const REFUSAL: &[u8] = &[0, 5, 1, 0];
pub(super) const LEAVING: &[u8] = &[0, 5, 0, 0];
/// Names other peers.
pub(super) const SHUFFLE_REPLY: &[u8] = &[0, 3];
/// A whole `ShuffleReply` that names nobody.
pub(super) const EMPTY_LIST: &[u8] = &[0, 3, 0];
/// A whole `Neighbor` of low priority, without data.
pub(super) const NEIGHBOR_REPLY: &[u8] = &[0, 4, 1, 0];

/// Whether a message begins with one of these.
pub(super) fn begins_with<P: PeerIdentity>(message: &Message<P>, beginnings: &[&[u8]]) -> bool {
    if !matches!(message, Message::Swarm(_)) {
        return false;
    }
    let bytes = postcard::to_allocvec(message).unwrap_or_default();
    beginnings.iter().any(|beginning| bytes.starts_with(beginning))
}

/// The message of these bytes.
pub(super) fn message<P: PeerIdentity>(bytes: &[u8]) -> Option<Message<P>> {
    postcard::from_bytes(bytes).ok()
}

/// Gives a `Neighbor` high or low priority.
pub(super) fn set_urgent<P: PeerIdentity>(neighbor: &mut Message<P>, is_urgent: bool) {
    let mut bytes = postcard::to_allocvec(neighbor).unwrap_or_default();
    if bytes.starts_with(NEIGHBOR) {
        bytes[NEIGHBOR.len()] = u8::from(!is_urgent);
        message(&bytes).into_iter().for_each(|changed| *neighbor = changed);
    }
}

/// The message with this beginning and these further fields.
pub(super) fn compose<P: PeerIdentity>(beginning: &[u8], fields: &impl Serialize) -> Option<Message<P>> {
    message(&postcard::to_extend(fields, beginning.to_vec()).ok()?)
}

/// How to reach the sender of a `Join` or a `Neighbor`.
pub(super) fn sender_data<P: PeerIdentity>(message: &Message<P>) -> Option<PeerData> {
    let bytes = postcard::to_allocvec(message).ok()?;
    postcard::from_bytes([JOIN, URGENT, REQUEST].into_iter().find_map(|it| bytes.strip_prefix(it))?).ok()?
}

pub(crate) fn is_join<P: PeerIdentity>(message: &Message<P>) -> bool {
    begins_with(message, &[JOIN])
}
