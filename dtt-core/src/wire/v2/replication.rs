//! The messages of replication. `spec/replication.md` specifies the protocol.

#![allow(unreachable_pub, missing_docs)]

use std::collections::BTreeMap;

use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        reconcile::{self, Item},
        timeline::MAX_MARKS,
        trailing,
    },
    wire::TopicId,
};

/// The most ranges in one field of a [`Have`].
pub const MAX_PARTS: usize = 64;
pub const MAX_KEEPERS: usize = 8;
pub const MAX_ADDRESS: usize = 1024;
/// The most keys in [`Watch::only_authors`].
pub const MAX_AUTHORS: usize = 256;

/// The most sessions in [`Update::Routes`], and the most hops of each.
pub const MAX_ROUTES: usize = 16;
pub const MAX_HOPS: u8 = 6;

pub const MAX_AUTHOR_ADDRESS: usize = 512;
/// The greatest age, in milliseconds: about 140 years.
pub const MAX_AGE: u64 = 1 << 42;

/// In postcard's encoding. Bytes behind it are ignored, so that later versions can append fields.
///
/// A field goes by its position, so none can be removed. An appended one needs `base::trailing`, since members without it send nothing.
pub trait Frame: Serialize + DeserializeOwned {
    /// Whether it keeps the limits of the format.
    fn is_valid(&self) -> bool {
        true
    }

    fn to_bytes(&self) -> Vec<u8> {
        postcard::to_vec(self).unwrap_or_default()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok().filter(Self::is_valid)
    }
}

/// Request 7: reconciles two indexes, and then subscribes to the changes. Each frame of the response is an [`Update`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    /// A member with a log is also told of older sessions, as far as the responder holds messages of them.
    pub has_log: bool,
    /// Sessions count if their last message is at most this old, in milliseconds,
    pub horizon_ms: u64,
    /// or if they have one of this many newest messages.
    pub history: u32,
    /// The opener's own sessions from this one on are always sent, since their entries are its acknowledgments.
    pub own_from: u64,
    /// Only a neighbor is sent the directory. Others have it from their own.
    pub is_neighbor: bool,
    /// Of the opener's whole index. `None` if that is empty.
    pub digest: Option<u64>,
    /// The session and the end of the opener's own messages in its log. It asks a keeper for [`Update::CaughtUp`].
    pub own_end: Option<(u64, u64)>,
    /// Set by a leaf that takes no messages. It wants only the sessions from `own_from` on, of its own key and of these earlier ones.
    pub only_authors: Option<Vec<PeerId>>,
    pub ack_mode: AckMode,
    /// Sent as false, and ignored. It keeps the later fields in their places.
    pub first_reserved: bool,
    /// Asks for [`Update::Downloaded`].
    pub wants_downloads: bool,
    /// Set by an outbox whose log has messages of other node ids. [`Update::CaughtUp`] then covers all that it offers of those, too.
    pub has_earlier_ids: bool,
    /// Sent as false, and ignored.
    pub second_reserved: bool,
    pub serial: Option<Serial>,
    /// Asks for [`Update::Routes`] and [`Update::Storing`].
    pub wants_routes: bool,
}

/// Tells which of an opener's watches is the later one. Two connections can deliver their requests in any order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Serial {
    /// Drawn at random each time that the opener joins the topic.
    pub run: [u8; 4],
    /// Rises with each watch of that run.
    pub number: u64,
}

/// When a responder acknowledges the opener's own messages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum AckMode {
    /// With its next batch of Haves.
    #[default]
    Batched,
    /// At once if it is a keeper.
    PromptIfKeeper,
    Prompt,
}

impl AckMode {
    pub fn is_prompt_for(self, is_keeper: bool) -> bool {
        let applies_to_keeper = self == Self::PromptIfKeeper && is_keeper;
        self == Self::Prompt || applies_to_keeper
    }
}

/// What the opener of a watch sends after the reconciliation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WatchRequest {
    /// Begins another round.
    Round,
    SetAckMode(AckMode),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Update {
    Hello(Hello),
    /// The opener follows up with one byte for each: 1 if its own digest differs.
    Digests(Vec<Digest>),
    /// The last field has the state of each Have's author, or is empty if all of those are the default.
    Haves(
        Vec<Have>,
        Reply,
        #[serde(deserialize_with = "trailing::or_default")] Audience,
        #[serde(deserialize_with = "trailing::or_default")] Vec<AuthorLink>,
    ),
    /// New entries of the directory, and the keepers and versions of the entries that have become suspected, and departed.
    Keepers(Vec<Advertisement>, Vec<(PeerId, u64)>, Vec<(PeerId, u64)>),
    /// A round is complete, and what follows are changes. A responder always states its search.
    Synced(Option<SearchStatus>),
    /// The responder has stored or declined all that the opener offers of its own messages, up to [`Watch::own_end`].
    CaughtUp,
    /// The bytes of messages and payloads that the responder has received from anybody since the last such frame.
    Downloaded(u32),
    /// False while the responder's disk is full and its log skips messages. A watch begins with true.
    Storing(bool),
    /// The late sessions that are on their way to the responder, and whether the responder asks the opener to send it no gossip. Each
    /// frame replaces the one before. A watch begins without routes, and with gossip.
    Routes(Vec<(SessionId, Route)>, bool),
}

/// What an author has said of its link: how often that link has become congested, or has recovered. The greater count is the newer one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AuthorLink(pub u64);

impl AuthorLink {
    pub(crate) fn is_congested(self) -> bool {
        !self.0.is_multiple_of(2)
    }

    /// The least count from this one on that states this. Only a liar's count can be too great for that.
    pub(crate) fn stating(self, is_congested: bool) -> Self {
        let has_changed = self.is_congested() != is_congested;
        Self(self.0.wrapping_add(u64::from(has_changed)))
    }
}

/// How a session's next message is on its way to a member. The lesser route is the better one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Route {
    pub fetcher: Fetcher,
    /// How many links lie between the fetcher and the member.
    pub hops: u8,
}

/// A member that gets a message from a holder. Keepers come first, since the author may be waiting for a confirmation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fetcher {
    pub lacks_log: bool,
    pub id: PeerId,
}

/// Whether the sender of some Haves needs the receiver's Haves of the same messages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    #[default]
    Needed,
    /// The sender is a leaf that lacks nothing in these sessions, and retains none of their messages for the receiver.
    Unneeded,
}

/// Who gets the messages that the sender of some Haves takes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Audience {
    /// Its program or its log. A node of 0.1.12 states no audience, and counts as having one.
    #[default]
    Reader,
    /// Its program has not subscribed, so its Haves acknowledge only these messages, which have reached another member's audience.
    Nobody(BTreeMap<SessionId, Ranges>),
}

impl Audience {
    /// The messages of a Have that have reached a subscriber or a log.
    pub(crate) fn read(&self, have: &Have, is_of_keeper: bool) -> Ranges {
        match self {
            // A keeper that holds a message and does not confirm it has failed to store the message.
            Self::Reader if is_of_keeper => have.confirmed.clone(),
            // A leaf confirms nothing, so only the other fields show what it has got.
            Self::Reader => have.held.within(&Ranges::of(0, have.settled)).with(&have.confirmed),
            Self::Nobody(read) => read.get(&have.id).cloned().unwrap_or_default(),
        }
    }

    fn is_valid(&self) -> bool {
        let Self::Nobody(read) = self else { return true };
        read.values().all(|numbers| numbers.parts() <= MAX_PARTS && is_ordered(numbers))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The limits of the responder's log, if it keeps messages for others.
    pub keeper: Option<Capacity>,
    /// The newest session that its index has dropped, with that session's end and age.
    pub forgotten: Option<(SessionId, u64, u64)>,
    /// Whether [`Update::CaughtUp`] will come.
    pub sends_caught_up: bool,
    /// Always true. Without it, a node of 0.1.12 would send no [`WatchRequest::SetAckMode`], and confirm later.
    pub takes_ack_mode: bool,
    /// Whether [`Update::Downloaded`] will come.
    pub reports_downloads: bool,
    /// Whether the responder takes unsigned messages.
    pub accepts_unsigned: bool,
}

/// How far a member is with its search for other members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SearchStatus {
    Running,
    Ended {
        /// The milliseconds since the end.
        age_ms: u64,
        /// Whether the DHT has answered the member, or the witness that has ended the member's search.
        has_reached_dht: bool,
    },
}

/// The limits of a keeper's log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capacity {
    /// `log.size` in bytes.
    pub log_size: u64,
    /// `log.keep` in seconds.
    pub keep_secs: u64,
    /// `delivery.max_payload` in bytes.
    pub max_payload: u64,
}

impl Capacity {
    #[cfg(test)]
    pub(crate) const UNLIMITED: Self = Self { log_size: u64::MAX, keep_secs: u64::MAX, max_payload: u64::MAX };

    /// Whether each limit is at least that of `other`.
    pub(crate) fn covers(self, other: Self) -> bool {
        self.log_size >= other.log_size && self.keep_secs >= other.keep_secs && self.max_payload >= other.max_payload
    }
}

/// The order of reconciliation: a session's number, and the first bytes of its author.
pub type SortKey = (u64, [u8; 4]);

pub type Digest = reconcile::Digest<SortKey>;

impl Item for SessionId {
    type Key = SortKey;

    fn sort_key(&self) -> SortKey {
        (self.session, std::array::from_fn(|at| self.author[at]))
    }
}

/// One entry of a member's index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Have {
    pub id: SessionId,
    /// Pairs of a number and an age in milliseconds: the messages before that number are at least so old.
    pub marks: Vec<(u64, u64)>,
    /// Whether the ages were counted on monotonic clocks all the way from the author.
    pub is_measured: bool,
    pub author_has_log: Option<bool>,
    /// The number and the end of the author's session before this one.
    pub previous: Option<(u64, u64)>,
    /// The highest number that the member has accepted, and a hash of that envelope.
    pub last: Option<(u64, u64)>,
    /// It has delivered or abandoned all before this number.
    pub settled: u64,
    /// What it can send. This may be a superset.
    pub held: Ranges,
    /// What a keeper has on its disk, or another member has delivered. The [`Audience`] of its frame may narrow that.
    pub confirmed: Ranges,
    /// What a keeper has stored, and has trimmed since.
    pub trimmed: Ranges,
    /// What a keeper has never stored, and will not take.
    pub declined: Ranges,
    /// The author's addresses, as in gossip's join messages. Empty if they are unknown, or were sent before.
    pub address: Vec<u8>,
}

/// Request 8: asks for messages. The response has those from a log, each followed by its payload; then an empty frame; then
/// envelopes from memory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Want {
    pub sessions: Vec<(SessionId, Ranges)>,
    /// Larger payloads are left out.
    pub max_payload: u64,
    /// Roots of payloads, with the pieces that the opener has.
    pub partial: Vec<([u8; 32], Ranges)>,
    /// The responder stops reading its log once it has sent so many bytes. A message counts 512 more than its envelope and its payload.
    pub max_bytes: Option<u64>,
    /// Whether the envelopes may come in [short form](super::short_form).
    #[serde(deserialize_with = "trailing::or_default")]
    pub reads_short_form: bool,
}

/// Request 9: asks for the [`Have`] that confirms one message, once a log has written it and read it back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetHave {
    pub author: PeerId,
    pub session: u64,
    pub number: u64,
}

impl GetHave {
    /// Names no message, so the response is empty. It serves as a round trip without side effects.
    pub(crate) const NOTHING: Self = Self { author: [0; 32], session: 0, number: 0 };
}

/// Request 14: asks a keeper for the [`Have`] that confirms one message, which gossip may still be bringing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AwaitStored {
    pub id: SessionId,
    pub number: u64,
}

/// Request 11: the owner of a managed topic asks for a removed key's voided messages. Each frame of the response is [`Envelopes`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetVoided {
    pub author: PeerId,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelopes(pub Vec<Vec<u8>>);

/// A keeper's signed entry in the directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Advertisement {
    /// Unix time in milliseconds, or more than every version that the keeper knew.
    pub version: u64,
    pub keeper: PeerId,
    /// As in gossip's join messages.
    pub address: Vec<u8>,
    pub signature: ([u8; 32], [u8; 32]),
}

impl Advertisement {
    pub fn sign(topic: &TopicId, key: &SigningKey, version: u64, address: Vec<u8>) -> Self {
        let signature = key.sign(&signed_bytes(topic, version, &address));
        Self {
            version,
            keeper: key.verifying_key().to_bytes(),
            address,
            signature: (*signature.r_bytes(), *signature.s_bytes()),
        }
    }

    pub fn verify(&self, topic: &TopicId) -> bool {
        let signature = Signature::from_components(self.signature.0, self.signature.1);
        let bytes = signed_bytes(topic, self.version, &self.address);
        VerifyingKey::from_bytes(&self.keeper).is_ok_and(|key| key.verify_strict(&bytes, &signature).is_ok())
    }
}

fn signed_bytes(topic: &TopicId, version: u64, address: &[u8]) -> Vec<u8> {
    [b"dtt/2 keeper", &topic.hash()[..], &version.to_le_bytes(), address].concat()
}

/// The first 8 bytes of BLAKE3, little-endian.
pub fn hash64(bytes: &[u8]) -> u64 {
    blake3::hash(bytes).as_bytes().first_chunk().map_or(0, |first| u64::from_le_bytes(*first))
}

fn is_ordered(ranges: &Ranges) -> bool {
    ranges.clone().checked().is_some()
}

impl Frame for WatchRequest {}

impl Frame for GetHave {}

impl Frame for AwaitStored {}

impl Frame for GetVoided {}

impl Frame for Envelopes {}

impl Frame for Watch {
    fn is_valid(&self) -> bool {
        self.horizon_ms <= MAX_AGE && self.only_authors.as_ref().is_none_or(|authors| authors.len() <= MAX_AUTHORS)
    }
}

impl Frame for Want {
    fn is_valid(&self) -> bool {
        self.sessions.iter().all(|(_, numbers)| is_ordered(numbers))
            && self.partial.iter().all(|(_, pieces)| is_ordered(pieces))
    }
}

impl Frame for Have {
    fn is_valid(&self) -> bool {
        (1..=MAX_MARKS).contains(&self.marks.len())
            && self.marks.iter().all(|(end, age)| *end > 0 && *age <= MAX_AGE)
            && self.address.len() <= MAX_AUTHOR_ADDRESS
            && self.previous.is_none_or(|(session, _)| session < self.id.session)
            && [&self.held, &self.confirmed, &self.trimmed, &self.declined]
                .iter()
                .all(|it| it.parts() <= MAX_PARTS && is_ordered(it))
    }
}

impl Frame for Update {
    fn is_valid(&self) -> bool {
        match self {
            Self::Hello(hello) => hello.forgotten.is_none_or(|(.., age)| age <= MAX_AGE),
            Self::Digests(digests) => digests.iter().all(|it| it.first <= it.last),
            Self::Haves(haves, _, audience, _) => haves.iter().all(Have::is_valid) && audience.is_valid(),
            Self::Keepers(keepers, suspected, departed) => {
                keepers.len().max(suspected.len()).max(departed.len()) <= MAX_KEEPERS
                    && keepers.iter().all(|it| it.address.len() <= MAX_ADDRESS)
            }
            Self::Routes(routes, _) => routes.len() <= MAX_ROUTES && routes.iter().all(|(_, it)| it.hops <= MAX_HOPS),
            Self::Synced(Some(SearchStatus::Ended { age_ms, .. })) => *age_ms <= MAX_AGE,
            Self::Synced(_) | Self::CaughtUp | Self::Downloaded(_) | Self::Storing(_) => true,
        }
    }
}
