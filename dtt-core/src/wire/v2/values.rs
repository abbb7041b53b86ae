//! The records and frames of retained values. `spec/values.md` specifies the protocol.

#![allow(unreachable_pub, missing_docs)]

use bytes::{BufMut, Bytes};
use ed25519_dalek::{SIGNATURE_LENGTH, Signature, Signer, SigningKey, VerifyingKey};
use serde::{Deserialize, Serialize};

use super::{
    filter::{Filter, MAX_FILTERS, is_key},
    replication::{Frame, Serial},
};
use crate::{
    base::{
        ids::PeerId,
        reconcile::{self, Item},
        trailing,
    },
    wire::TopicId,
};

pub const MAX_CONTENT: usize = 64 << 10;
/// The most keys or writes that one frame names.
pub const MAX_NAMED: usize = 1024;

/// Author, version, time, whether there is content, and the length of the key.
const HEADER: usize = 32 + 8 + 8 + 1 + 1;

pub type KeyHash = [u8; 16];

/// Of two records for one key, the one with the higher rank wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Rank {
    pub version: u64,
    /// Of the whole record. Two writers may choose the same version.
    pub hash: [u8; 16],
}

impl Rank {
    pub(crate) const LOWEST: Self = Self { version: 0, hash: [0; 16] };
}

/// Names one record.
pub type Write = (KeyHash, Rank);

pub type Digest = reconcile::Digest<[u8; 8]>;

impl Item for KeyHash {
    type Key = [u8; 8];

    fn sort_key(&self) -> Self::Key {
        std::array::from_fn(|at| self[at])
    }
}

/// A signed value, or the deletion of one. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    bytes: Bytes,
    key_hash: KeyHash,
    rank: Rank,
}

impl Record {
    /// The key and the content have to be within their limits.
    pub fn sign(
        topic: &TopicId,
        author: &SigningKey,
        version: u64,
        sent_ms: u64,
        key: &str,
        content: Option<&[u8]>,
    ) -> Self {
        let mut bytes = Vec::with_capacity(HEADER + key.len() + content.map_or(0, <[u8]>::len) + SIGNATURE_LENGTH);
        bytes.put_slice(author.verifying_key().as_bytes());
        bytes.put_u64_le(version);
        bytes.put_u64_le(sent_ms);
        bytes.put_u8(content.is_some().into());
        bytes.put_u8(key.len() as u8);
        bytes.put_slice(key.as_bytes());
        bytes.put_slice(content.unwrap_or_default());
        let signature = author.sign(&statement(topic, &bytes));
        bytes.put_slice(&signature.to_bytes());
        Self { key_hash: hash_key(key), rank: Rank { version, hash: hash(&bytes) }, bytes: bytes.into() }
    }

    /// Checks the format, but not the signature.
    pub fn decode(bytes: Bytes) -> Option<Self> {
        let (header, rest) = bytes.split_first_chunk::<HEADER>()?;
        let (key, content) = rest.split_last_chunk::<SIGNATURE_LENGTH>()?.0.split_at_checked(header[49].into())?;
        let key = str::from_utf8(key).ok().filter(|key| is_key(key))?;
        let limit = match header[48] {
            0 => 0,
            1 => MAX_CONTENT,
            _ => return None,
        };
        let rank = Rank { version: number_at(header, 32), hash: hash(&bytes) };
        let key_hash = hash_key(key);
        (content.len() <= limit).then_some(Self { bytes, key_hash, rank })
    }

    #[cfg(any(test, feature = "fuzzing"))]
    pub fn verify(&self, topic: &TopicId) -> bool {
        self.verify_by(topic, VerifyingKey::from_bytes(&self.author()).ok())
    }

    /// Checks the signature. `key` is the author's, if that is one.
    pub(crate) fn verify_by(&self, topic: &TopicId, key: Option<VerifyingKey>) -> bool {
        let Some((signed, signature)) = self.bytes.split_last_chunk() else { return false };
        key.is_some_and(|key| key.verify_strict(&statement(topic, signed), &Signature::from_bytes(signature)).is_ok())
    }

    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    pub fn key_hash(&self) -> KeyHash {
        self.key_hash
    }

    pub fn rank(&self) -> Rank {
        self.rank
    }

    pub fn write(&self) -> Write {
        (self.key_hash, self.rank)
    }

    pub fn author(&self) -> PeerId {
        std::array::from_fn(|at| self.bytes[at])
    }

    /// The author's wall clock.
    pub fn sent_ms(&self) -> u64 {
        number_at(&self.bytes, 40)
    }

    pub fn key(&self) -> &str {
        str::from_utf8(&self.bytes[HEADER..self.key_end()]).unwrap_or_default()
    }

    /// `None` if the key was deleted.
    pub fn content(&self) -> Option<Bytes> {
        self.has_content().then(|| self.bytes.slice(self.key_end()..self.bytes.len() - SIGNATURE_LENGTH))
    }

    pub fn has_content(&self) -> bool {
        self.bytes[48] == 1
    }

    /// The bytes of its key and its content.
    pub fn size(&self) -> usize {
        self.bytes.len() - HEADER - SIGNATURE_LENGTH
    }

    fn key_end(&self) -> usize {
        HEADER + usize::from(self.bytes[49])
    }
}

pub fn hash_key(key: &str) -> KeyHash {
    hash(key.as_bytes())
}

fn hash(bytes: &[u8]) -> [u8; 16] {
    let hash = blake3::hash(bytes);
    std::array::from_fn(|at| hash.as_bytes()[at])
}

fn number_at(bytes: &[u8], start: usize) -> u64 {
    u64::from_le_bytes(std::array::from_fn(|at| bytes[start + at]))
}

fn statement(topic: &TopicId, signed: &[u8]) -> Vec<u8> {
    [b"dtt/2 value", &topic.hash()[..], blake3::hash(signed).as_bytes()].concat()
}

/// Request 12. Each frame of the response is an [`Update`], and each further frame of the opener a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchValues {
    /// Whether the opener wants every change.
    pub follows: bool,
    /// Whether the responder, which is no neighbor, should watch the opener too.
    pub wants_watch: bool,
    /// If there are any, the opener follows only the keys that match one, and those that it tracks.
    pub(crate) filters: Vec<Filter>,
    pub(crate) serial: Option<Serial>,
    /// Whether the opener's closing needs an acknowledgment of each write. That of a [`Role::Passive`] member counts for closing alone.
    #[serde(deserialize_with = "trailing::or_default")]
    pub(crate) wants_receipts: bool,
}

/// Request 13: the records of a removed writer that the responder has voided. Each frame of the response is an [`Update::Records`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetVoidedValues {
    pub author: PeerId,
}

/// What a member's acknowledgments mean.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// It acknowledges what it has on disk.
    Keeper,
    /// It acknowledges what it has in memory.
    Member,
    /// It confirms nothing, since it is a leaf or its disk fails. Its acknowledgments only say that it reads, and has got a write.
    Passive,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    pub role: Role,
    /// Whether the responder declines values for lack of room.
    pub is_full: bool,
    /// Of its table, or of the part that the opener's filters select. `None` if that is empty.
    pub digest: Option<u64>,
    /// A responder always states it.
    pub coverage: Option<Coverage>,
    /// Whether [`Update::Acks`] names each write that the responder declines. Otherwise, a full responder may decline any write.
    pub names_declined: bool,
}

/// Whether a member has `values.keys`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Coverage {
    Unfiltered,
    Filtered,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Update {
    /// The first frame. It comes again when the role changes, and in place of many changes.
    Status(Status),
    /// New winners.
    Changes(Vec<Bytes>),
    /// Winners that the opener may request.
    Offers(Vec<Write>),
    /// Winners for a Want, or for an opener whose table is empty.
    Records(Vec<Bytes>),
    /// Ends the response to a Want.
    Answered,
    Digests(Vec<Digest>),
    /// Ends a reconciliation.
    Synced,
    /// The responder has the first writes, or higher ranks of their keys. It has no room for the second ones.
    Acks(Vec<Write>, Vec<Write>),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Begins a reconciliation, with the digest of the opener's table.
    Reconcile(Option<u64>),
    /// For each of the last digests, whether it differs.
    Verdicts(Vec<u8>),
    Want(Vec<KeyHash>),
    /// Asks for an acknowledgment of each write.
    Confirm(Vec<Write>),
    /// The ranks that a leaf has of the keys that it writes. They count until the watch ends.
    Track(Vec<Write>),
    /// A Want for the tracked keys of which the responder has a higher rank.
    Refresh,
}

impl Frame for WatchValues {
    fn is_valid(&self) -> bool {
        self.filters.len() <= MAX_FILTERS
    }
}

impl Frame for GetVoidedValues {}

impl Frame for Update {
    fn is_valid(&self) -> bool {
        match self {
            Self::Offers(writes) => writes.len() <= MAX_NAMED,
            Self::Acks(held, declined) => held.len() + declined.len() <= MAX_NAMED,
            _ => true,
        }
    }
}

impl Frame for Request {
    fn is_valid(&self) -> bool {
        match self {
            Self::Want(keys) => keys.len() <= MAX_NAMED,
            Self::Confirm(writes) | Self::Track(writes) => writes.len() <= MAX_NAMED,
            Self::Reconcile(_) | Self::Verdicts(_) | Self::Refresh => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::v2::filter::MAX_KEY;

    fn sign(key: &str, content: Option<&[u8]>) -> Record {
        Record::sign(&TopicId::new("topic"), &SigningKey::from_bytes(&[1; 32]), 7, 9, key, content)
    }

    #[test]
    fn a_record_is_read_as_it_was_signed() {
        let (longest, largest) = ("k".repeat(MAX_KEY), vec![5; MAX_CONTENT]);
        for (key, content) in [("a/b", Some(&b"x"[..])), ("ü", Some(b"")), ("a", None), (&longest, Some(&largest))] {
            let record = sign(key, content);
            assert_eq!(Record::decode(record.bytes().clone()).as_ref(), Some(&record));
            assert_eq!((record.key(), record.content().as_deref()), (key, content));
            assert_eq!((record.rank().version, record.sent_ms()), (7, 9));
            assert!(record.verify(&TopicId::new("topic")) && !record.verify(&TopicId::new("other")));
        }
    }

    #[test]
    fn a_watch_has_up_to_sixteen_filters() {
        let watch = |count| WatchValues {
            follows: true,
            wants_watch: false,
            filters: vec![Filter::parse("a/#").unwrap(); count],
            serial: None,
            wants_receipts: false,
        };
        assert_eq!(WatchValues::from_bytes(&watch(16).to_bytes()), Some(watch(16)));
        assert_eq!(WatchValues::from_bytes(&watch(17).to_bytes()), None);
    }

    #[test]
    fn a_changed_or_cut_record_is_refused() {
        let bytes = sign("a/b", Some(b"content")).bytes().clone();
        for at in 0..bytes.len() {
            let mut forged = bytes.to_vec();
            forged[at] ^= 1;
            for wrong in [forged.into(), bytes.slice(..at)] {
                assert!(Record::decode(wrong).is_none_or(|it| !it.verify(&TopicId::new("topic"))), "byte {at}");
            }
        }
    }

    #[test]
    fn a_signed_record_beyond_the_limits_is_refused() {
        for record in [sign("", None), sign("a/+", None), sign("a\0", None), sign("a", Some(&[0; MAX_CONTENT + 1]))] {
            assert_eq!(Record::decode(record.bytes().clone()), None);
        }
    }
}
