//! What outlasts a restart: the keepers and the former neighbors.

use std::cmp::Reverse;

use iroh::EndpointAddr;

use super::table::{LastContact, Table};
use crate::discovery::findings::{Origin, PeerKind};

/// Seconds after which a saved peer expires.
const MAX_AGE: u64 = 90 * 24 * 3600;

/// The bits of a peer's flags.
const KEEPER: u8 = 1;
const LEAF: u8 = 2;
const CLOSED: u8 = 4;
const ONLY_LISTED: u8 = 8;
const PROBABLY_GONE: u8 = 16;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SavedPeer {
    pub(crate) address: EndpointAddr,
    /// In Unix seconds.
    pub(super) seen: u64,
    pub(super) flags: u8,
}

impl SavedPeer {
    pub(super) fn of_unknown_kind(address: EndpointAddr, seen: u64) -> Self {
        Self { address, seen, flags: 0 }
    }

    /// What a log has of a peer. A search waits for former neighbors, which is not worth it for every log that has ever visited.
    pub(super) fn for_log(self) -> Option<Self> {
        self.has(KEEPER).then_some(Self { flags: self.flags | ONLY_LISTED, ..self })
    }

    fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// The flags follow the list, where releases before 9 ignore them.
    pub(crate) fn encode(peers: &[Self]) -> Vec<u8> {
        let list: Vec<_> = peers.iter().map(|peer| (&peer.address, peer.seen)).collect();
        let mut bytes = postcard::to_vec(&list).unwrap_or_default();
        bytes.extend(peers.iter().map(|peer| peer.flags));
        bytes
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Vec<Self>> {
        let (list, flags): (Vec<(EndpointAddr, u64)>, _) = postcard::take_from_bytes(bytes).ok()?;
        let flags = flags.iter().copied().chain(std::iter::repeat(0));
        Some(list.into_iter().zip(flags).map(|((address, seen), flags)| Self { address, seen, flags }).collect())
    }
}

impl Table {
    /// The most recently seen peer comes first.
    pub(crate) fn saved(&self, unix_seconds: u64) -> Vec<SavedPeer> {
        let mut peers = Vec::new();
        for entry in self.entries.values() {
            let seen = if entry.last_contact == LastContact::Neighbor { Some(unix_seconds) } else { entry.seen };
            let Some(seen) = seen.filter(|seen| unix_seconds.saturating_sub(*seen) < MAX_AGE) else { continue };

            let mut flags = match entry.kind {
                PeerKind::Keeper => KEEPER,
                PeerKind::Leaf => LEAF,
                PeerKind::Unknown | PeerKind::FullMember => 0,
            };
            if entry.has_left() {
                flags |= CLOSED;
            }
            if entry.origin == Origin::Directory {
                flags |= ONLY_LISTED;
            }
            if entry.is_probably_gone {
                flags |= PROBABLY_GONE;
            }
            peers.push(SavedPeer { address: entry.own_address(), seen, flags });
        }

        peers.retain(|peer| !peer.address.is_empty());
        peers.sort_by_key(|peer| Reverse(peer.seen));
        peers
    }

    /// Merges what one place has saved.
    pub(super) fn restore(&mut self, peers: Vec<SavedPeer>, unix_seconds: u64) {
        for peer in peers.into_iter().filter(|peer| unix_seconds.saturating_sub(peer.seen) < MAX_AGE) {
            let origin = if peer.has(ONLY_LISTED) { Origin::Directory } else { Origin::Cached };
            let entry = self.entry(peer.address.id, origin);
            if peer.has(KEEPER) {
                entry.kind = PeerKind::Keeper;
            } else if peer.has(LEAF) {
                entry.kind = PeerKind::Leaf;
            }

            if entry.seen < Some(peer.seen) {
                if peer.has(CLOSED) {
                    entry.last_contact = LastContact::ClosedEarlier;
                }
                entry.is_probably_gone = peer.has(PROBABLY_GONE);
                entry.seen = Some(peer.seen);
                entry.reached_at = peer.address;
            }
        }
        self.trim();
    }
}
