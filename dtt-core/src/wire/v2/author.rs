use std::fmt;

use bytes::Bytes;
use ed25519_dalek::SigningKey;

use super::{Detached, Envelope, Head};
use crate::wire::TopicId;

/// The author of a topic's messages: it gives each message its number.
///
/// A *session* is the time between joining a topic and leaving it. Its number is the unix time in milliseconds at which
/// it began, or one more than the author's last session if that is larger. Within it, messages to the whole swarm are
/// numbered 0, 1, 2 and so on, and so are messages to neighbors only. So receivers can tell a replay, and they notice if a
/// message is missing.
pub struct Author {
    topic: TopicId,
    key: SigningKey,
    signs: bool,
    session: u64,
    next: u64,
    next_direct: u64,
}

impl Author {
    /// Begins a session. `earlier` is the last session of this key in this topic, as far as it is known. Without `signs`,
    /// messages have no signature.
    pub fn new(topic: TopicId, key: SigningKey, signs: bool, unix_ms: u64, earlier: Option<u64>) -> Self {
        let session = earlier.map_or(unix_ms, |earlier| earlier.saturating_add(1).max(unix_ms));
        Self { topic, key, signs, session, next: 0, next_direct: 0 }
    }

    /// The session's number.
    pub fn session(&self) -> u64 {
        self.session
    }

    /// The number of the next message to the whole swarm.
    pub fn next(&self) -> u64 {
        self.next
    }

    /// The bytes of the next message.
    pub fn say(&mut self, payload: &[u8], sent_ms: u64, neighbors_only: bool) -> Bytes {
        let next = if neighbors_only { &mut self.next_direct } else { &mut self.next };
        let head = Head { session: self.session, number: *next, sent_ms, neighbors_only, detached: false };
        *next += 1;
        self.envelope(&head, payload)
    }

    /// The bytes of the next message to the whole swarm, whose payload is elsewhere.
    pub fn say_detached(&mut self, payload: &Detached, sent_ms: u64) -> Bytes {
        let head = Head { session: self.session, number: self.next, sent_ms, neighbors_only: false, detached: true };
        self.next += 1;
        self.envelope(&head, &payload.to_bytes())
    }

    /// The last message to the whole swarm has not left this node. The next one gets its number.
    #[cfg(feature = "net")]
    pub(crate) fn take_back(&mut self) {
        self.next -= 1;
    }

    /// Numbers the next message to the whole swarm, which is signed later.
    #[cfg(feature = "net")]
    pub(crate) fn draft(&mut self, sent_ms: u64) -> Head {
        self.next += 1;
        Head { session: self.session, number: self.next - 1, sent_ms, ..Head::default() }
    }

    fn envelope(&self, head: &Head, payload: &[u8]) -> Bytes {
        if self.signs {
            Envelope::sign(&self.topic, &self.key, head, payload)
        } else {
            Envelope::claim(self.key.verifying_key().as_bytes(), head, payload)
        }
    }
}

/// Shows the session and the next numbers alone.
impl fmt::Debug for Author {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { session, next, next_direct, .. } = self;
        f.debug_struct("Author")
            .field("session", session)
            .field("next", next)
            .field("next_direct", next_direct)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::v2::Unsigned;

    #[test]
    fn no_two_messages_have_the_same_session_and_number() {
        let topic = TopicId::from_hash(&[1; 32]);
        let author = |now, earlier, signs| Author::new(topic, SigningKey::from_bytes(&[7; 32]), signs, now, earlier);
        assert_eq!(author(5, None, true).session(), 5);
        assert_eq!(author(5, Some(4), true).session(), 5);
        assert_eq!(author(5, Some(5), true).session(), 6, "joined twice within a millisecond");
        assert_eq!(author(5, Some(9), true).session(), 10, "the clock went backwards");
        assert_eq!(author(5, Some(u64::MAX), true).session(), u64::MAX);
        for signs in [true, false] {
            let mut author = author(5, None, signs);
            for (place, number) in [0, 0, 1, 1, 2, 2].into_iter().enumerate() {
                let neighbors_only = place % 2 == 1;
                let envelope = Envelope::decode(&topic, author.say(b"x", 6, neighbors_only), Unsigned::Accept).unwrap();
                assert_eq!(envelope.head, Head { session: 5, number, sent_ms: 6, neighbors_only, detached: false });
                assert_eq!(envelope.signed, signs);
            }
            let (detached, _) = Detached::of(&[7; 100]);
            let envelope = Envelope::decode(&topic, author.say_detached(&detached, 6), Unsigned::Accept).unwrap();
            assert_eq!((envelope.head.number, envelope.head.detached), (3, true));
            assert_eq!(Detached::from_bytes(&envelope.payload), Some(detached));
            assert_eq!(format!("{author:?}"), "Author { session: 5, next: 4, next_direct: 3, .. }");
        }
    }
}
