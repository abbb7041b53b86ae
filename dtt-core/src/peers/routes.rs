//! Which members of a version 2 topic may forward for this node, and through which one others are reached.

use std::{num::NonZeroUsize, sync::Mutex};

use iroh::EndpointId;
use lru::LruCache;

use crate::{base::sync::Unpoisoned, wire::v2::BehindNat};

/// Members that are remembered.
const MAX_MEMBERS: NonZeroUsize = NonZeroUsize::new(1024).unwrap();

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    /// It is or was a neighbor, and no presence record of it has come.
    Unknown,
    /// Its presence record reports no NAT.
    Direct,
    /// Its presence record says that it cannot be dialed, and perhaps who forwards for it.
    BehindNat(Option<EndpointId>),
}

#[derive(Debug)]
pub(crate) struct Routes(Mutex<LruCache<EndpointId, Route>>);

impl Default for Routes {
    fn default() -> Self {
        Self(LruCache::sparse(MAX_MEMBERS).into())
    }
}

impl Routes {
    /// A peer has proven that it is a member.
    pub(super) fn add_member(&self, member: EndpointId) {
        self.0.lock().unpoisoned().get_or_insert(member, || Route::Unknown);
    }

    /// Handles the addresses of a member's presence record.
    pub(crate) fn learn(&self, member: EndpointId, addresses: &[u8]) {
        let route = match BehindNat::from_end(addresses) {
            Some(BehindNat { forwarder }) => {
                Route::BehindNat(forwarder.and_then(|id| EndpointId::from_bytes(&id).ok()))
            }
            None if addresses.is_empty() => Route::Unknown,
            None => Route::Direct,
        };
        self.0.lock().unpoisoned().put(member, route);
    }

    pub(crate) fn forget(&self, peer: &EndpointId) {
        self.0.lock().unpoisoned().pop(peer);
    }

    pub(crate) fn to(&self, member: &EndpointId) -> Route {
        self.0.lock().unpoisoned().peek(member).copied().unwrap_or(Route::Unknown)
    }

    /// The most recently seen member comes first.
    pub(crate) fn all(&self) -> Vec<(EndpointId, Route)> {
        self.0.lock().unpoisoned().iter().map(|(member, route)| (*member, *route)).collect()
    }
}
