//! PlumTree's messages. The first four are those of iroh-gossip 0.101, byte for byte.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The largest payload that is pushed. Larger ones are fetched in pieces from all neighbors, which spares the author's uplink.
pub const MAX_PUSH: usize = 128 << 10;

/// The BLAKE3 hash of a message's content, without a pushed payload.
pub(super) type Id = [u8; 32];
/// Names an author's tree: the first bytes of its key. Authors with the same ones share a tree.
pub(super) type Root = [u8; 8];

/// What neighbors send each other, in postcard's encoding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// A program's message.
    Gossip(Gossip),
    /// Asks for announcements in place of the messages of the shared tree.
    Prune,
    /// Asks for an announced message, and for all further ones of its tree. The number is its round.
    Graft(Option<Id>, u16),
    /// Announces messages, each with its round. An empty list asks for [`Message::Capabilities`]. No payload is pushed before that.
    IHave(Vec<(Id, u16)>),
    /// The sender keeps a tree for each author, and takes pushed payloads of up to this many bytes.
    Capabilities(u32),
    /// [`Message::Prune`] for one author's tree.
    PruneAuthor(Root),
    /// [`Message::Gossip`] whose content is a detached envelope followed by its payload.
    Push(Gossip),
}

/// An application message with its routing data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gossip {
    pub(super) id: Id,
    /// On a v2 topic, an envelope.
    pub content: Bytes,
    /// How far it goes.
    pub scope: Scope,
}

/// How far a message goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scope {
    /// To everybody. The number is its round: how often it has been forwarded.
    Swarm(u16),
    /// To the author's neighbors.
    Neighbors,
}

impl Message {
    /// `None` if the bytes are malformed.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }

    /// If these bytes begin like a [`Message::Push`], the rest from its content on.
    pub fn pushed_content(beginning: &[u8]) -> Option<&[u8]> {
        const PUSH: u32 = 6;
        let ((kind, _id, _length), rest) = postcard::take_from_bytes::<(u32, Id, u64)>(beginning).ok()?;
        (kind == PUSH).then_some(rest)
    }

    /// Appends the message to `bytes`.
    pub fn append_to(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        if let Self::Gossip(gossip) | Self::Push(gossip) = self {
            bytes.reserve_exact(gossip.content.len() + size_of::<Gossip>());
        }
        postcard::to_extend(self, &mut bytes).expect("plain data is encoded into memory");
        bytes
    }
}
