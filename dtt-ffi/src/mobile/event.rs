//! What happens on a topic.

use std::{
    hash::{Hash, Hasher},
    time::SystemTime,
};

use dtt_core::DeliveryScope;
use dtt_embed::representable;

use super::ids::NodeId;

/// The state of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Enum)]
pub enum TopicState {
    /// It looks for a first neighbor.
    LookingUp,
    /// It has a neighbor.
    Joined,
    /// Its last neighbor has gone, and it looks for another one.
    Alone,
}

impl From<dtt_core::TopicState> for TopicState {
    fn from(state: dtt_core::TopicState) -> Self {
        match state {
            dtt_core::TopicState::LookingUp => Self::LookingUp,
            dtt_core::TopicState::Joined => Self::Joined,
            dtt_core::TopicState::Alone => Self::Alone,
        }
    }
}

/// Whom a message was sent to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, uniffi::Enum)]
pub enum MessageScope {
    /// The whole swarm.
    Swarm,
    /// The direct neighbors of its author.
    Neighbors,
}

/// A message that came in.
#[derive(Debug, Clone, Eq, uniffi::Record)]
#[uniffi::export(Eq, Hash)]
pub struct Message {
    /// What was sent.
    pub content: Vec<u8>,
    /// The id of the node that wrote it. On a topic of protocol version 1 there is none, since messages do not say it.
    pub author: Option<NodeId>,
    /// The session in which its author sent it. Author, session and number together identify the message everywhere and
    /// forever. A session begins when an author joins the topic, and a later session has a larger number. There is none
    /// on a topic of protocol version 1.
    pub session: Option<u64>,
    /// Its number within the session: 0, 1, 2 and so on. Messages to neighbors only have numbers of their own. There is
    /// none on a topic of protocol version 1.
    pub number: Option<u64>,
    /// When its author sent it, by the author's own clock. There is no time on a topic of protocol version 1.
    pub sent_at: Option<SystemTime>,
    /// Whether its author has signed it. If not, any member may have written it. That happens only with the option
    /// `unsignedMessages`, and on topics of protocol version 1.
    pub signed: bool,
    /// Whether it was sent before this node joined. It came because of the options `history` and `historyAge` of
    /// `DeliveryConfig`.
    pub replayed: bool,
    /// The node that handed it over, which need not be its author.
    pub delivered_from: NodeId,
    /// Whom it was sent to.
    pub scope: MessageScope,
    /// Its place in the topic's log. A program that saves it goes on behind this message after a restart. There is none if the event
    /// does not come from there.
    #[uniffi(default = None)]
    pub cursor: Option<u64>,
    /// Whether a later message of its author has come before it. That happens if nobody who had this one could be reached in time.
    #[uniffi(default = false)]
    pub late: bool,
    /// Whether it came straight from its author. Comparisons ignore this.
    #[uniffi(default = false)]
    pub direct: bool,
}

impl Message {
    /// Programs compare messages with ones that they have constructed without `direct`.
    fn compared(&self) -> impl Eq + Hash {
        let origin = (&self.author, self.session, self.number, self.sent_at, self.signed);
        (&self.content, origin, self.replayed, &self.delivered_from, self.scope, self.cursor, self.late)
    }
}

impl PartialEq for Message {
    fn eq(&self, other: &Self) -> bool {
        self.compared() == other.compared()
    }
}

impl Hash for Message {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.compared().hash(state);
    }
}

/// Which message it is, everywhere and for good. A `Message` has the same parts.
#[derive(Debug, Clone, PartialEq, Eq, Hash, uniffi::Record)]
#[uniffi::export(Eq, Hash)]
pub struct MessageId {
    /// The id of the node that wrote it.
    pub author: NodeId,
    /// The session in which its author sent it.
    pub session: u64,
    /// Its number within the session.
    pub number: u64,
}

impl From<dtt_core::MessageId> for MessageId {
    fn from(id: dtt_core::MessageId) -> Self {
        Self { author: id.author.into(), session: id.session, number: id.number }
    }
}

/// Something that happened on a topic.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Enum)]
pub enum Event {
    /// A message came in.
    Received {
        /// The message.
        message: Message,
    },
    /// A node became our direct neighbor.
    NeighborUp {
        /// Its id.
        peer: NodeId,
    },
    /// A direct neighbor is no longer one.
    NeighborDown {
        /// Its id.
        peer: NodeId,
    },
    /// Messages of an author are missing here: this node lacked them, and no other member had them. Only version 2 topics
    /// have this event.
    Missed {
        /// The id of the node that wrote them.
        author: NodeId,
        /// The number of the first one, as `Message` has it.
        first: u64,
        /// How many.
        count: u64,
        /// The session in which the author sent them. It is 0 if a log of format 1 has noted the loss.
        session: u64,
    },
    /// The history that `history` or `historyAge` of `DeliveryConfig` asks for has come. This event comes once, also if
    /// there was no message. It does not come while the topic has no neighbor. A later subscriber gets it first.
    HistoryEnd,
    /// Events are missing here. Either this subscriber was too slow and its queue was full, or no member can name
    /// the messages that this node may have missed.
    Lagged {
        /// Their exact number. There is none if nobody can count them.
        missed: Option<u64>,
    },
    /// The topic looks for neighbors, has joined, or is alone again.
    StateChanged {
        /// The new state.
        state: TopicState,
    },
    /// Another process uses this node's key. Other nodes think that the two are one node, so each misses messages and
    /// neighbors. Each node needs a key of its own. If the two find each other, this comes once on each topic of both.
    KeyInUse,
}

impl From<dtt_core::Message> for Message {
    fn from(message: dtt_core::Message) -> Self {
        let origin = message.origin;
        Self {
            direct: message.is_direct(),
            content: message.content.into(),
            author: origin.map(|origin| origin.author.into()),
            session: origin.map(|origin| origin.session),
            number: origin.map(|origin| origin.number),
            sent_at: origin.map(|origin| representable(origin.sent_at)),
            signed: origin.is_some_and(|origin| origin.signed),
            replayed: message.replayed,
            delivered_from: message.delivered_from.into(),
            scope: match message.scope {
                DeliveryScope::Swarm(_) => MessageScope::Swarm,
                DeliveryScope::Neighbors => MessageScope::Neighbors,
            },
            cursor: message.cursor,
            late: message.late,
        }
    }
}

/// `None` for an event that this layer does not know.
pub(super) fn event(event: dtt_core::Event) -> Option<Event> {
    Some(match event {
        dtt_core::Event::Received(message) => Event::Received { message: message.into() },
        dtt_core::Event::Missed { author, session, first, count } => {
            Event::Missed { author: author.into(), first, count, session }
        }
        dtt_core::Event::HistoryEnd => Event::HistoryEnd,
        dtt_core::Event::NeighborUp(peer) => Event::NeighborUp { peer: peer.into() },
        dtt_core::Event::NeighborDown(peer) => Event::NeighborDown { peer: peer.into() },
        dtt_core::Event::Lagged(missed) => Event::Lagged { missed },
        dtt_core::Event::StateChanged(state) => Event::StateChanged { state: state.into() },
        dtt_core::Event::KeyInUse => Event::KeyInUse,
        _ => return None,
    })
}
