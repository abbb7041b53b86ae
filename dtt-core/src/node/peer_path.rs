//! How a node reaches a peer.

use std::time::Duration;

use crate::base::connection::Connection;

/// The network path over which a node sends to a peer now: see [`crate::Node::path`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerPath {
    /// Whether the packets go through a relay or another member, and not directly.
    pub is_relayed: bool,
    /// The smoothed round-trip time.
    pub round_trip: Duration,
}

impl PeerPath {
    pub(crate) fn of(connection: &Connection) -> Option<Self> {
        // For a moment after the handshake, none is selected.
        let path = connection.paths().into_iter().max_by_key(|path| path.selected.is_some())?;
        Some(Self { is_relayed: !path.remote.is_ip(), round_trip: path.round_trip })
    }
}
