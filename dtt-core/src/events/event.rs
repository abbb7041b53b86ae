//! The events of a topic.

use iroh::EndpointId;

use super::{
    member::Member,
    message::{Gap, Message},
};
use crate::discovery::TopicState;

/// Something that happened on a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// A node became our direct neighbor.
    NeighborUp(EndpointId),
    /// A direct neighbor is no longer one.
    NeighborDown(EndpointId),
    /// A message came in.
    Received(Message),
    /// Messages of an author are missing here: this node lacked them, and no other member had them. Only topics of protocol version 2
    /// report this.
    Missed {
        /// The id of the node that wrote them.
        author: EndpointId,
        /// The author's session: see [`crate::Origin::session`]. It is 0 if a log of format 1 has noted the loss.
        session: u64,
        /// The number of the first one, as [`crate::Origin`] has it.
        first: u64,
        /// How many.
        count: u64,
    },
    /// The history is complete. Each message that `delivery.history` or `delivery.history_age` asks for, and that the neighbors and the
    /// responding keepers hold, has come or was reported as missed. The event comes once, also if there was no message, and never while
    /// the node is alone. A queue that is made later has it at its beginning.
    ///
    /// If those members had too few messages, a later neighbor may have more. Those still come, and [`Message::replayed`] is true.
    HistoryEnd,
    /// Events may be missing here. `Some` is their exact number: this subscriber was too slow, and its queue was full.
    /// `None` says that nobody can name or count them: a keeper went away before it had said what it holds, the members have forgotten
    /// sessions that this node has missed, a cursor is unknown or too old, or the gossip layer that a program brings
    /// ([`crate::AutoDiscoveryGossip`]) has lost events.
    Lagged(Option<u64>),
    /// The topic looks for neighbors, has joined, or is alone again.
    StateChanged(TopicState),
    /// Another process uses this node's key. Other nodes think that the two are one node, so each misses messages and
    /// neighbors. Each node needs a key of its own. If the two find each other, by a record or by a common neighbor, this
    /// comes once on each topic of both. A topic on a gossip layer that the program brought
    /// ([`crate::AutoDiscoveryGossip`]) cannot find out.
    KeyInUse,
    /// A member has come. This and the next two come once the program has asked for the members ([`crate::Topic::members`]).
    MemberJoined(Member),
    /// A member has another name or status, or has joined again.
    MemberChanged(Member),
    /// A member has left, or nobody can reach it.
    MemberLeft(Member),
}

impl From<Gap> for Event {
    fn from(Gap { author, session, first, count }: Gap) -> Self {
        Self::Missed { author, session, first, count }
    }
}

impl Event {
    pub(crate) fn content_bytes(&self) -> usize {
        if let Self::Received(message) = self { message.content.len() } else { 0 }
    }
}
