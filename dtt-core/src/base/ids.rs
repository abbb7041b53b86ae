//! Ids that every layer uses.

/// The 32-byte public key of a node.
pub type PeerId = [u8; 32];

/// An author in one of its sessions. Unsigned messages only claim their author, so they are kept apart from signed ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct SessionId {
    /// The author's id.
    pub author: PeerId,
    /// The author's session: see [`crate::wire::v2::Author`].
    pub session: u64,
    /// Whether the author signs its messages.
    pub signed: bool,
}
