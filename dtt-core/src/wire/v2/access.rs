//! The formats of managed topics. `spec/access.md` states them.
#![allow(unreachable_pub, missing_docs)]

use std::collections::{BTreeMap, BTreeSet};

use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};
use serde::{Deserialize, Serialize};

use super::replication::{Frame, MAX_KEEPERS};
use crate::{base::ids::PeerId, wire::TopicId};

/// Keys in a list beside the owner's, removed ones included.
pub const MAX_KEYS: usize = 1024;
/// Keys that one command admits.
pub const MAX_GRANT: usize = 256;
/// Messages in a manifest.
pub const MAX_MANIFEST: u32 = 1 << 18;
/// Conflicting lists, and conflicting rosters, that a node keeps and sends.
pub const MAX_FORKS: usize = 4;
/// Bytes of a member's name.
pub const MAX_NAME: usize = 64;

const LIST_DOMAIN: &[u8] = b"dtt/2 access";
const NOTICE_DOMAIN: &[u8] = b"dtt/2 removed";
const ROSTER_DOMAIN: &[u8] = b"dtt/2 roster";
const HANDLE_CONTEXT: &str = "dtt/2 invitation handle";

pub type Hash = [u8; 32];
/// Names an invitation, and does not give its token away.
pub type Handle = [u8; 8];
/// An Ed25519 signature. serde knows no longer arrays.
pub type Proof = [[u8; 32]; 2];

/// What a member of a managed topic may do. Each role includes the earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Role {
    /// Receives, stores and forwards messages, and sends and answers requests.
    Reader,
    /// Also publishes.
    Writer,
    /// Also invites and removes, through the owner's node.
    Admin,
}

/// A key's entry. It only ever grows in this order, so any two lists can be merged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Entry {
    Member(Role),
    Removed { manifest: Option<ManifestId>, notice: Proof },
}

/// Names the hashes of a removed writer's messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ManifestId {
    pub count: u32,
    pub hash: Hash,
}

/// An access list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct List {
    pub version: u64,
    pub entries: BTreeMap<PeerId, Entry>,
    pub signature: Proof,
}

impl List {
    pub fn sign(topic: &TopicId, owner: &SigningKey, version: u64, entries: BTreeMap<PeerId, Entry>) -> Self {
        let list = Self { version, entries, signature: Proof::default() };
        Self { signature: sign(owner, &list.statement(topic)), ..list }
    }

    pub fn verify(&self, topic: &TopicId, owner: &PeerId) -> bool {
        verify(owner, &self.statement(topic), &self.signature)
    }

    /// Whether it says all that the other one says.
    pub fn includes(&self, other: &Self) -> bool {
        self.version >= other.version && other.entries.iter().all(|(key, entry)| self.entries.get(key) >= Some(entry))
    }

    fn statement(&self, topic: &TopicId) -> Vec<u8> {
        let bytes = self.to_bytes();
        [LIST_DOMAIN, &topic.hash(), &bytes[..bytes.len() - size_of::<Proof>()]].concat()
    }
}

/// What the owner signs beside a list. It is no part of the digest, and a list that 0.1.0-5 has stored has none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// Of the list beside which it was signed.
    pub version: u64,
    pub content: RosterContent,
    pub signature: Proof,
}

/// It only ever grows, so any two can be merged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RosterContent {
    /// Each name follows a number that grows when the key is renamed. An empty name is none.
    pub names: BTreeMap<PeerId, (u64, String)>,
    /// The used invitations, each with its guest.
    pub redeemed: BTreeSet<(Handle, PeerId)>,
}

impl Roster {
    pub fn sign(topic: &TopicId, owner: &SigningKey, version: u64, content: RosterContent) -> Self {
        let roster = Self { version, content, signature: Proof::default() };
        Self { signature: sign(owner, &roster.statement(topic)), ..roster }
    }

    pub fn verify(&self, topic: &TopicId, owner: &PeerId) -> bool {
        verify(owner, &self.statement(topic), &self.signature)
    }

    /// Whether it says all that the other one says.
    pub fn includes(&self, other: &Self) -> bool {
        self.version >= other.version
            && self.content.redeemed.is_superset(&other.content.redeemed)
            && other.content.names.iter().all(|(key, name)| self.content.names.get(key) >= Some(name))
    }

    fn statement(&self, topic: &TopicId) -> Vec<u8> {
        let bytes = self.to_bytes();
        [ROSTER_DOMAIN, &topic.hash(), &bytes[..bytes.len() - size_of::<Proof>()]].concat()
    }
}

pub fn handle_of(token: &Hash) -> Handle {
    let hash = blake3::derive_key(HANDLE_CONTEXT, token);
    std::array::from_fn(|at| hash[at])
}

/// Why a text cannot be a member's name.
pub fn name_problem(name: &str) -> Option<String> {
    if name.len() > MAX_NAME {
        return Some(format!("{} bytes, the limit is {MAX_NAME} bytes", name.len()));
    }
    let (at, control) = name.char_indices().find(|(_, character)| character.is_control())?;
    Some(format!("{control:?} at byte {at} is a control character"))
}

/// An invitation that can still be used, as admins see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvitationSummary {
    pub handle: Handle,
    pub role: Role,
    pub issuer: PeerId,
    pub remaining_ms: u64,
    pub name: String,
}

/// Tells a key of its removal, without the list.
pub fn sign_notice(topic: &TopicId, owner: &SigningKey, removed: &PeerId) -> Proof {
    sign(owner, &[NOTICE_DOMAIN, &topic.hash(), removed].concat())
}

pub fn verify_notice(topic: &TopicId, owner: &PeerId, removed: &PeerId, notice: &Proof) -> bool {
    verify(owner, &[NOTICE_DOMAIN, &topic.hash(), removed].concat(), notice)
}

fn sign(key: &SigningKey, statement: &[u8]) -> Proof {
    let signature = key.sign(statement);
    [*signature.r_bytes(), *signature.s_bytes()]
}

fn verify(key: &PeerId, statement: &[u8], [r, s]: &Proof) -> bool {
    VerifyingKey::from_bytes(key)
        .and_then(|key| key.verify_strict(statement, &Signature::from_components(*r, *s)))
        .is_ok()
}

/// Control request 10.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_debug_implementations, reason = "it may have a token")]
pub enum Request {
    /// With the digest of what the caller has installed.
    Compare(Hash),
    GetLists,
    GetManifest(ManifestId),
    Command(Command),
    GetRosters,
    GetInvitations,
    /// Waits so long for the collection that follows a removal.
    GetReport {
        key: PeerId,
        wait_ms: u64,
    },
    /// Collects a removed key's messages again: from these keepers or, without any, from the advertised ones.
    Collect {
        key: PeerId,
        keepers: Vec<PeerId>,
    },
}

/// What the owner is asked to do.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_debug_implementations, reason = "it may have a token")]
pub enum Command {
    Invite {
        token: Hash,
        role: Role,
        lifetime_ms: u64,
    },
    Cancel {
        token: Hash,
    },
    Grant {
        keys: Vec<PeerId>,
        role: Role,
    },
    Remove {
        key: PeerId,
        /// Whether only the messages in the owner's log stay valid.
        skips_collection: bool,
        /// The version of the list in which the caller has looked the key up.
        version: Option<u64>,
    },
    /// The proof is bound to the guest, so a member that forwards it cannot use the invitation.
    Redeem {
        guest: PeerId,
        proof: Hash,
    },
    InviteNamed {
        token: Hash,
        role: Role,
        lifetime_ms: u64,
        name: String,
    },
    GrantNamed {
        keys: Vec<PeerId>,
        role: Role,
        name: String,
    },
    CancelByHandle {
        handle: Handle,
    },
}

/// A frame of the response to anything but [`Request::GetManifest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    Digest(Hash),
    List(List),
    Notice(Proof),
    Done,
    Denied(Denial),
    Roster(Roster),
    Invitations(Vec<InvitationSummary>),
    Report(Report),
}

/// What has become of a removed key's messages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub kept: u32,
    pub unanswered: Vec<PeerId>,
    pub is_pending: bool,
}

/// Why a command had no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Denial {
    OwnerAbsent,
    NotStored,
    NotAdmin,
    ListFull,
    TooManyInvitations,
    UnknownInvitation,
    Used,
    Expired,
    Canceled,
    Removed,
    NotListed,
    IsOwner,
    Demotion,
    NotRemoved,
    NoMember,
    /// Only answers a command that names a version.
    Outdated,
}

impl Frame for List {}

impl Frame for Roster {}

impl Frame for Reply {
    fn is_valid(&self) -> bool {
        match self {
            Self::Roster(roster) => roster.content.names.values().all(|(_, name)| name_problem(name).is_none()),
            Self::Invitations(all) => all.iter().all(|it| name_problem(&it.name).is_none()),
            _ => true,
        }
    }
}

impl Frame for Request {
    fn is_valid(&self) -> bool {
        match self {
            Self::Collect { keepers, .. } => keepers.len() <= MAX_KEEPERS,
            Self::Command(Command::Grant { keys, .. }) => keys.len() <= MAX_GRANT,
            Self::Command(Command::GrantNamed { keys, name, .. }) => {
                keys.len() <= MAX_GRANT && name_problem(name).is_none()
            }
            Self::Command(Command::InviteNamed { name, .. }) => name_problem(name).is_none(),
            _ => true,
        }
    }
}
