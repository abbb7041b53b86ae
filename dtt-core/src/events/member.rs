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
    /// Its name for people. Several members may have the same.
    pub nick: String,
    /// What its program says of it.
    pub status: Bytes,
    /// When it joined, by its own clock, but not before its last join that others remember. `None` if its version of this library does not tell.
    pub since: Option<SystemTime>,
}
