//! The access list as programs see it.

use std::{fmt, str::FromStr};

use iroh::EndpointId;

use super::view::View;
use crate::{
    base::error::{Error, shown},
    wire::v2::access::{Entry, Role},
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
}

impl AccessList {
    pub(super) fn new(owner: EndpointId, view: &View) -> Self {
        let (mut members, mut removed) = (vec![(owner, Role::Admin)], Vec::new());
        for id in view.merged().keys().flat_map(EndpointId::from_bytes) {
            match view.entry(id.as_bytes()) {
                Some(Entry::Member(role)) => members.push((id, role)),
                Some(Entry::Removed { .. }) => removed.push(id),
                None => {}
            }
        }
        Self { version: view.version(), owner, members, removed, has_conflict: view.lists.len() > 1 }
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
