//! A member, as programs see it.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use iroh::EndpointId;

use crate::presence::proto;

/// A member of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// Its id.
    pub id: EndpointId,
    /// Its name for people. Several members may have the same.
    pub nick: String,
    /// What its program says of it.
    pub status: Bytes,
    /// When it joined, by its own clock, but not before its last join that others remember. `None` if its version of this library does not tell.
    pub since: Option<SystemTime>,
}

impl Member {
    pub(crate) fn new(member: &proto::Member) -> Option<Self> {
        let id = EndpointId::from_bytes(&member.id).ok()?;
        let card = member.card.as_deref();
        let since = card.and_then(|card| UNIX_EPOCH.checked_add(Duration::from_millis(card.session)));
        let (nick, status) = card.map(|card| (card.nick.clone(), card.status.clone().into())).unwrap_or_default();
        Some(Self { id, nick, status, since })
    }
}
