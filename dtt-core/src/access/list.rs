//! The access list as programs see it.

use std::{collections::BTreeMap, fmt, str::FromStr, time::Duration};

use data_encoding::HEXLOWER;
use iroh::EndpointId;

use super::view::View;
use crate::{
    base::error::{Error, shown},
    wire::v2::access::{Entry, InvitationSummary, Role},
};

/// Who may take part in a managed topic, as far as this node knows.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct AccessList {
    /// It grows with each change. Version 0 lists the owner alone.
    pub version: u64,
    /// The node that signs the list.
    pub owner: EndpointId,
    /// The owner comes first, as an admin.
    pub members: Vec<(EndpointId, Role)>,
    /// The keys that can never be members again.
    pub removed: Vec<EndpointId>,
    /// Whether the owner has signed lists that contradict each other. Until it merges them, only the rights that all give count.
    pub has_conflict: bool,
    /// The names that admins have given to keys, removed ones included. Several keys may have the same name.
    pub names: BTreeMap<EndpointId, String>,
}

/// An invitation that can still be used: see [`crate::Topic::invitations`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenInvitation {
    /// 16 hexadecimal digits for [`crate::Topic::cancel_invitation_by_handle`]. They are no secret, and admit nobody.
    pub handle: String,
    /// The role that its guest gets.
    pub role: Role,
    /// The name that its guest gets.
    pub name: Option<String>,
    /// The admin that has made it.
    pub issuer: EndpointId,
    /// The time until it expires.
    pub expires_in: Duration,
}

impl OpenInvitation {
    pub(super) fn new(summary: InvitationSummary) -> Option<Self> {
        Some(Self {
            handle: HEXLOWER.encode(&summary.handle),
            role: summary.role,
            name: Some(summary.name).filter(|name| !name.is_empty()),
            issuer: EndpointId::from_bytes(&summary.issuer).ok()?,
            expires_in: Duration::from_millis(summary.remaining_ms),
        })
    }
}

impl AccessList {
    pub(super) fn new(owner: EndpointId, view: &View) -> Self {
        let mut members = vec![(owner, Role::Admin)];
        let mut removed = Vec::new();
        for id in view.merged().keys().flat_map(EndpointId::from_bytes) {
            match view.entry(id.as_bytes()) {
                Some(Entry::Member(role)) => members.push((id, role)),
                Some(Entry::Removed { .. }) => removed.push(id),
                None => {}
            }
        }

        let named = view.names.merged().names.into_iter().filter(|(_, (_, name))| !name.is_empty());
        let names = named.filter_map(|(key, (_, name))| Some((EndpointId::from_bytes(&key).ok()?, name))).collect();
        Self { version: view.version(), owner, members, removed, has_conflict: view.lists.len() > 1, names }
    }

    /// `None` if the key is no member.
    pub fn role(&self, key: EndpointId) -> Option<Role> {
        self.members.iter().find(|(id, _)| *id == key).map(|(_, role)| *role)
    }
}

/// `reader`, `writer` or `admin`.
impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Reader => "reader",
            Self::Writer => "writer",
            Self::Admin => "admin",
        })
    }
}

impl FromStr for Role {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let role =
            [Self::Reader, Self::Writer, Self::Admin].into_iter().find(|it| it.to_string().eq_ignore_ascii_case(text));
        role.ok_or_else(|| {
            Error::argument("role", format!("{}, but the roles are reader, writer and admin", shown(text)))
        })
    }
}
