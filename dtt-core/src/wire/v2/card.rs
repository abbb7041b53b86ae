//! The presence record: what a member says of itself.

use bytes::Bytes;
use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};
use serde::{Deserialize, Serialize};

use crate::wire::TopicId;

const SIGNED: &[u8] = b"dtt/2 member";
const SIGNATURE: usize = 64;
/// The most bytes that postcard takes for the length of a list in a card.
const LIST_LENGTH: usize = 2;
const WEAK: &[u8] = &[1];

/// The first bytes of a member's id.
pub(crate) type IdPrefix = [u8; 4];

/// What a member says of itself. A later card of a member replaces an earlier one.
///
/// On the wire: an Ed25519 signature over "dtt/2 member", the topic's id and the rest, then the rest in
/// [postcard's encoding](https://postcard.jamesmunns.com). Readers ignore what follows: a later version may say more.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Card {
    /// The member's id.
    pub member: [u8; 32],
    /// The session, as in [`super::Head`], and the number of the card within it.
    pub session: u64,
    /// The number of the card within the session.
    pub number: u64,
    /// Whether the member has left the topic.
    pub left: bool,
    /// Its name for people.
    pub nick: String,
    /// What its program says of it.
    pub status: Vec<u8>,
    /// Its neighbors. Two members are neighbors if each says it of the other.
    pub neighbors: Vec<[u8; 32]>,
    /// Where it can be reached, as join messages of gossip say it.
    pub address: Vec<u8>,
    /// Neighbors that went without a word, each with the session and number of its last card.
    pub lost: Vec<([u8; 32], u64, u64)>,
    /// Whether it has set a request handler.
    pub serves: bool,
    /// Whether its link is so weak that a dial may have to wait for its turn. On the wire, this follows the further neighbors.
    #[serde(skip)]
    pub is_weak: bool,
}

impl Card {
    /// The most bytes of a name.
    pub const MAX_NICK: usize = 64;
    /// The most bytes of a status.
    pub const MAX_STATUS: usize = 1024;
    /// The most neighbors.
    pub const MAX_NEIGHBORS: usize = 32;
    /// The most bytes of a card.
    pub const MAX_BYTES: usize = 4096;

    /// The bytes of the card, signed by the member.
    pub fn sign(&self, topic: &TopicId, key: &SigningKey) -> Bytes {
        self.sign_with(topic, key, &[])
    }

    /// Appends as many of the member's `further` neighbors as fit.
    pub(crate) fn sign_with(&self, topic: &TopicId, key: &SigningKey, further: &[IdPrefix]) -> Bytes {
        // Numbers, text and bytes always encode into memory.
        let mut rest = postcard::to_vec(self).unwrap_or_default();
        let weakness: &[u8] = if self.is_weak { WEAK } else { &[] };
        if !further.is_empty() || self.is_weak {
            let taken = SIGNATURE + rest.len() + LIST_LENGTH + weakness.len();
            let room = Self::MAX_BYTES.saturating_sub(taken) / size_of::<IdPrefix>();
            rest.extend(postcard::to_vec(&further[..further.len().min(room)]).unwrap_or_default());
            rest.extend(weakness);
        }
        let signature = key.sign(&signed(topic, &rest));
        [&signature.to_bytes()[..], &rest].concat().into()
    }

    /// Reads a card. `None` if it is malformed, too large, or not signed by its member for this topic.
    pub fn from_bytes(topic: &TopicId, bytes: &[u8]) -> Option<Self> {
        Self::claimed(bytes).filter(|card| card.is_signed(topic, bytes))
    }

    /// Reads a card without a look at its signature, which takes a hundred times as long: most cards come several times.
    pub(crate) fn claimed(bytes: &[u8]) -> Option<Self> {
        Some(Self::decode(bytes)?.0)
    }

    /// The neighbors that an encoded card names beyond [`Card::MAX_NEIGHBORS`].
    pub(crate) fn further_neighbors(bytes: &[u8]) -> Vec<IdPrefix> {
        Self::decode(bytes).and_then(|(_, appended)| postcard::from_bytes(appended).ok()).unwrap_or_default()
    }

    /// Also returns what [`Card::sign_with`] has appended.
    fn decode(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let (_, rest) = bytes.split_first_chunk::<SIGNATURE>().filter(|_| bytes.len() <= Self::MAX_BYTES)?;
        let (mut card, rest): (Self, _) = postcard::take_from_bytes(rest).ok()?;
        card.is_weak = postcard::take_from_bytes::<Vec<IdPrefix>>(rest).is_ok_and(|(_, end)| end.starts_with(WEAK));
        let fits = card.nick.len() <= Self::MAX_NICK
            && card.status.len() <= Self::MAX_STATUS
            && card.neighbors.len() <= Self::MAX_NEIGHBORS;
        fits.then_some((card, rest))
    }

    /// Whether its member has signed these bytes for this topic.
    pub(crate) fn is_signed(&self, topic: &TopicId, bytes: &[u8]) -> bool {
        let Some((signature, rest)) = bytes.split_first_chunk::<SIGNATURE>() else { return false };
        let signature = Signature::from_bytes(signature);
        VerifyingKey::from_bytes(&self.member)
            .is_ok_and(|member| member.verify_strict(&signed(topic, rest), &signature).is_ok())
    }

    /// Whether this card replaces another one of the same member.
    pub fn replaces(&self, other: &Self) -> bool {
        (self.session, self.number) > (other.session, other.number)
    }
}

fn signed(topic: &TopicId, rest: &[u8]) -> Vec<u8> {
    [SIGNED, &topic.hash(), rest].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn card(key: &SigningKey) -> Card {
        Card {
            member: key.verifying_key().to_bytes(),
            session: 7,
            number: 1,
            nick: "Ada".into(),
            status: b"idle".into(),
            neighbors: vec![[2; 32]],
            lost: vec![([4; 32], 5, 6)],
            ..Card::default()
        }
    }

    #[test]
    fn a_card_says_that_its_member_is_weak_behind_the_further_neighbors() {
        let (key, topic) = (SigningKey::from_bytes(&[1; 32]), TopicId::from_hash(&[9; 32]));
        for (is_weak, count) in [(true, 0), (true, 2), (true, 2000), (false, 2)] {
            let card = Card { is_weak, ..card(&key) };
            let bytes = card.sign_with(&topic, &key, &vec![[1; 4]; count]);
            assert_eq!(Card::from_bytes(&topic, &bytes), Some(card));
            assert_eq!(Card::further_neighbors(&bytes).len().min(2), count.min(2));
        }
    }

    #[test]
    fn a_card_counts_if_its_member_has_signed_it_for_this_topic() {
        let (key, topic) = (SigningKey::from_bytes(&[1; 32]), TopicId::from_hash(&[9; 32]));
        let card = card(&key);
        let bytes = card.sign(&topic, &key);
        assert_eq!(Card::from_bytes(&topic, &bytes), Some(card.clone()));
        assert_eq!(Card::from_bytes(&TopicId::from_hash(&[8; 32]), &bytes), None, "another topic");
        assert_eq!(
            Card::from_bytes(&topic, &card.sign(&topic, &SigningKey::from_bytes(&[3; 32]))),
            None,
            "another key"
        );
        for end in 0..bytes.len() {
            assert_eq!(Card::from_bytes(&topic, &bytes[..end]), None, "{end} bytes");
        }
        let rest = [&bytes[SIGNATURE..], b"a later version"].concat();
        let later = [&key.sign(&signed(&topic, &rest)).to_bytes()[..], &rest].concat();
        assert_eq!(Card::from_bytes(&topic, &later), Some(card.clone()), "what is new is ignored");
        for wrong in [
            Card { nick: "n".repeat(Card::MAX_NICK + 1), ..card.clone() },
            Card { status: vec![0; Card::MAX_STATUS + 1], ..card.clone() },
            Card { neighbors: vec![[0; 32]; Card::MAX_NEIGHBORS + 1], ..card.clone() },
            Card { address: vec![0; Card::MAX_BYTES], ..card.clone() },
        ] {
            assert_eq!(Card::from_bytes(&topic, &wrong.sign(&topic, &key)), None, "over a limit");
        }
    }
}
