//! Messages of the state machine, whose types are private: they are known by their bytes.

use iroh_gossip::proto::{PeerIdentity, topic::Message};

/// Byte prefixes of `Join`, `Neighbor`, and `Neighbor` of high priority. The first and the last are accepted even into a full active view.
pub(super) const JOIN: &[u8] = &[0, 0];
pub(super) const NEIGHBOR: &[u8] = &[0, 4];
pub(super) const URGENT: &[u8] = &[0, 4, 0];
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
