//! Which members of a version 2 topic may forward for this node, and through which one others are reached.

use std::{num::NonZeroUsize, sync::Mutex};

use iroh::EndpointId;
use lru::LruCache;

use crate::{base::sync::Unpoisoned, wire::v2::BehindNat};

/// Members that are remembered.
const MAX_MEMBERS: NonZeroUsize = NonZeroUsize::new(1024).unwrap();
/// It is more than a host takes.
const MAX_LEAVES: NonZeroUsize = NonZeroUsize::new(4096).unwrap();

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
pub(crate) struct Routes(Mutex<Members>);

/// Leaves forward for nobody. They have places of their own, or a fleet would displace the members that do.
#[derive(Debug)]
struct Members {
    full: LruCache<EndpointId, Route>,
    leaves: LruCache<EndpointId, Route>,
}

impl Members {
    fn list_of(&mut self, member: &EndpointId) -> &mut LruCache<EndpointId, Route> {
        if self.leaves.contains(member) { &mut self.leaves } else { &mut self.full }
    }
}

impl Default for Routes {
    fn default() -> Self {
        Self(Members { full: LruCache::sparse(MAX_MEMBERS), leaves: LruCache::sparse(MAX_LEAVES) }.into())
    }
}

impl Routes {
    /// A peer has proven that it is a member.
    pub(super) fn add_member(&self, member: EndpointId) {
        self.0.lock().unpoisoned().list_of(&member).get_or_insert(member, || Route::Unknown);
    }

    pub(crate) fn set_leaf(&self, member: EndpointId, is_leaf: bool) {
        let members = &mut *self.0.lock().unpoisoned();
        let route = members.list_of(&member).pop(&member).unwrap_or(Route::Unknown);
        let list = if is_leaf { &mut members.leaves } else { &mut members.full };
        list.put(member, route);
    }

    pub(crate) fn is_leaf(&self, member: &EndpointId) -> bool {
        self.0.lock().unpoisoned().leaves.contains(member)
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
        self.0.lock().unpoisoned().list_of(&member).put(member, route);
    }

    pub(crate) fn forget(&self, peer: &EndpointId) {
        self.0.lock().unpoisoned().list_of(peer).pop(peer);
    }

    pub(crate) fn to(&self, member: &EndpointId) -> Route {
        self.0.lock().unpoisoned().list_of(member).peek(member).copied().unwrap_or(Route::Unknown)
    }

    /// The members that may forward. The most recently seen one comes first.
    pub(crate) fn forwarders(&self) -> Vec<(EndpointId, Route)> {
        self.0.lock().unpoisoned().full.iter().map(|(member, route)| (*member, *route)).collect()
    }
}
