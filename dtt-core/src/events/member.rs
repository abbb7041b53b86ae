//! A member, as programs see it.

use std::time::SystemTime;

use bytes::Bytes;
use iroh::EndpointId;

/// A member of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// Its id.
    pub id: EndpointId,
    /// Its display name, which need not be unique.
    pub nick: String,
    /// Application-defined status.
    pub status: Bytes,
    /// When it joined, by its own clock, but not before its last join that others remember. `None` if its version of this library does not
    /// report it.
    pub since: Option<SystemTime>,
}
