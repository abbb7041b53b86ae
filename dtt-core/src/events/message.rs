//! Received messages, their origins, and gaps.

use std::time::SystemTime;

use bytes::Bytes;
use iroh_base::EndpointId;
#[cfg(feature = "net")]
use iroh_gossip::{api, proto::DeliveryScope};

use crate::base::ids::SessionId;

/// A received message.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Message {
    /// The application's bytes.
    pub content: Bytes,
    /// Who wrote it, and when. `None` on a topic of protocol version 1, whose messages carry no author.
    pub origin: Option<Origin>,
    /// The node that forwarded it, which need not be its author.
    pub delivered_from: EndpointId,
    /// Whether it came to the whole swarm, and over how many hops, or to the author's neighbors only. If this node asked
    /// for the message later, the number of hops is the largest one.
    #[cfg(feature = "net")]
    pub scope: DeliveryScope,
    /// Whether it came with the history that `delivery.history` asks for. It was sent before this node joined, or just after. From a log
    /// ([`crate::Topic::subscribe_after`]): whether it was published while this node was offline.
    pub replayed: bool,
    /// Whether a later message of its author has come before it. That happens if nobody who had this one could be reached in time.
    /// A message that was reported as missed comes late only from a log. So does the repair of a damaged entry.
    pub late: bool,
    /// Its position in the topic's log. A program that saves it can resume after this message on restart. Only
    /// queues that read the log, such as [`crate::Topic::subscribe_after`], set it.
    pub cursor: Option<u64>,
    /// The message as it was on the wire, for the log. Empty on a topic of version 1.
    pub(crate) envelope: Bytes,
}

/// Who wrote a message, and when.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Origin {
    /// The id of the node that wrote the message.
    pub author: EndpointId,
    /// The author's session: the unix time in milliseconds at which it joined the topic, or more. A later session of an
    /// author has a larger number.
    pub session: u64,
    /// The number of the message within the session: 0, 1, 2 and so on. Messages to neighbors only have numbers of their
    /// own.
    pub number: u64,
    /// When the author sent it, by its own clock.
    pub sent_at: SystemTime,
    /// Whether the author has signed all of this. If not, any member may have written it. That happens only on topics with
    /// `unsigned_messages`.
    pub signed: bool,
}

/// Messages of one session that a subscriber does not get: nobody had them, or they were trimmed, damaged or too large.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Gap {
    /// The id of the node that wrote them.
    pub author: EndpointId,
    /// The author's session: see [`Origin::session`]. It is 0 in a gap that a log of format 1 has noted.
    pub session: u64,
    /// The number of the first one.
    pub first: u64,
    /// How many.
    pub count: u64,
}

impl Gap {
    /// The numbers from `first` to before `end`. `None` if there are none, or if the author of unsigned messages is no key.
    pub(crate) fn new(session_id: &SessionId, first: u64, end: u64) -> Option<Self> {
        let author = EndpointId::from_bytes(&session_id.author).ok()?;
        (first < end).then(|| Self { author, session: session_id.session, first, count: end - first })
    }
}

/// A message's globally unique, permanent id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub struct MessageId {
    /// The id of the node that wrote the message.
    pub author: EndpointId,
    /// The author's session: see [`Origin::session`].
    pub session: u64,
    /// The number of the message within the session.
    pub number: u64,
}

impl MessageId {
    /// The id with these parts.
    pub fn new(author: EndpointId, session: u64, number: u64) -> Self {
        Self { author, session, number }
    }
}

impl Origin {
    /// The message's id.
    pub fn id(&self) -> MessageId {
        MessageId::new(self.author, self.session, self.number)
    }
}

#[cfg(feature = "net")]
impl Message {
    /// Whether it was received from the author itself, by gossip or in response to a request. The log does not record this.
    pub fn is_direct(&self) -> bool {
        let is_from_author = self.origin.is_some_and(|origin| origin.author == self.delivered_from);
        let is_live_from_author = is_from_author && self.cursor.is_none();
        self.scope.is_direct() || is_live_from_author
    }
}

#[cfg(feature = "net")]
impl From<api::Message> for Message {
    /// A message of version 1.
    fn from(message: api::Message) -> Self {
        let api::Message { content, scope, delivered_from } = message;
        Self {
            content,
            origin: None,
            delivered_from,
            scope,
            replayed: false,
            late: false,
            cursor: None,
            envelope: Bytes::new(),
        }
    }
}

#[cfg(feature = "net")]
impl From<Message> for api::Message {
    fn from(message: Message) -> Self {
        let Message { content, scope, delivered_from, .. } = message;
        Self { content, scope, delivered_from }
    }
}

#[cfg(all(test, feature = "net"))]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn an_answer_of_the_author_is_direct() {
        let [author, other] = [1, 2].map(|n| iroh::SecretKey::from_bytes(&[n; 32]).public());
        let origin = Some(Origin { author, session: 1, number: 0, sent_at: UNIX_EPOCH, signed: true });
        // The largest distance, which messages have that did not come by gossip.
        let scope = postcard::from_bytes(&[0, 0xFF, 0xFF, 0x03]).expect("a distance");
        let (content, envelope) = (Bytes::new(), Bytes::new());
        let answer = Message {
            content,
            origin,
            delivered_from: author,
            scope,
            replayed: false,
            late: false,
            cursor: None,
            envelope,
        };
        assert!(answer.is_direct());
        assert!(!Message { delivered_from: other, ..answer.clone() }.is_direct());
        assert!(!Message { cursor: Some(1), ..answer.clone() }.is_direct(), "the log does not say who handed it over");
        let by_gossip = Message { origin: None, scope: DeliveryScope::Neighbors, ..answer };
        assert!(by_gossip.is_direct());
    }
}
