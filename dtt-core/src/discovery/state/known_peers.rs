//! A topic's peer cache: recent neighbors, and peers that the application named.

use std::{
    collections::{HashMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard},
};

use iroh::{EndpointAddr, EndpointId};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::base::{clock::unix_seconds, sync::Unpoisoned};

/// Peers that are remembered for each topic, and as many that the program named.
const MAX: usize = 32;
/// Seconds after which a cached peer expires.
const MAX_AGE: u64 = 90 * 24 * 3600;

/// The last neighbors of a topic, and peers that may become some. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct KnownPeers(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    peers: Mutex<Peers>,
    /// Notified of changes that are to be written.
    changed: Option<Arc<Notify>>,
    is_given: Notify,
    is_met: Notify,
}

#[derive(Debug, Default)]
struct Peers {
    by_id: HashMap<EndpointId, CachedPeer>,
    /// Peers that the program named, and that were no neighbors since. They are not written: the program names them again.
    given: VecDeque<EndpointAddr>,
    is_changed: bool,
}

#[derive(Debug)]
struct CachedPeer {
    address: EndpointAddr,
    /// Unix seconds at which it was last a neighbor.
    met: u64,
    is_neighbor: bool,
}

/// A peer as it is written.
#[derive(Debug, Serialize, Deserialize)]
struct StoredPeer {
    address: EndpointAddr,
    met: u64,
}

impl KnownPeers {
    /// An empty list that tells of its changes.
    pub(crate) fn new(changed: Arc<Notify>) -> Self {
        Self(Arc::new(Inner { changed: Some(changed), ..Inner::default() }))
    }

    /// The list that an earlier node wrote. `None` if this is none.
    pub(crate) fn read(written: &[u8], changed: Arc<Notify>) -> Option<Self> {
        let written: Vec<StoredPeer> = postcard::from_bytes(written).ok()?;
        let known = |StoredPeer { address, met }| (address.id, CachedPeer { address, met, is_neighbor: false });
        let peers = Peers { by_id: written.into_iter().take(MAX).map(known).collect(), ..Peers::default() };
        Some(Self(Arc::new(Inner { peers: peers.into(), changed: Some(changed), ..Inner::default() })))
    }

    /// Notes a neighbor that has come or gone.
    pub(crate) fn met(&self, address: EndpointAddr, is_neighbor: bool) {
        if address.is_empty() {
            return;
        }
        let mut peers = self.lock();
        peers.given.retain(|given| given.id != address.id);
        peers.by_id.insert(address.id, CachedPeer { address, met: unix_seconds(), is_neighbor });
        if peers.by_id.len() > MAX {
            let oldest =
                peers.by_id.values().min_by_key(|known| (known.is_neighbor, known.met)).map(|it| it.address.id);
            oldest.and_then(|id| peers.by_id.remove(&id));
        }
        peers.is_changed = true;
        drop(peers);
        self.0.is_met.notify_one();
        self.0.changed.iter().for_each(|changed| changed.notify_one());
    }

    /// Waits until a neighbor has been noted since the last call. It has one caller.
    pub(crate) async fn is_met(&self) {
        self.0.is_met.notified().await;
    }

    /// Forgets a peer that is no member anymore.
    pub(crate) fn forget(&self, peer: &EndpointId) {
        let mut peers = self.lock();
        peers.given.retain(|given| given.id != *peer);
        peers.is_changed |= peers.by_id.remove(peer).is_some();
        drop(peers);
        self.0.changed.iter().for_each(|changed| changed.notify_one());
    }

    /// Notes a peer that the program named.
    pub(crate) fn give(&self, address: EndpointAddr) {
        let mut peers = self.lock();
        peers.given.retain(|given| given.id != address.id);
        peers.given.truncate(MAX - 1);
        peers.given.push_front(address);
        self.0.is_given.notify_one();
    }

    /// Waits until the program has named a peer since the last call.
    pub(crate) async fn is_given(&self) {
        self.0.is_given.notified().await;
    }

    /// The peers that the program named and that were no neighbors since, the last one first.
    pub(crate) fn given(&self) -> Vec<EndpointAddr> {
        self.lock().given.iter().cloned().collect()
    }

    /// The peers, most recently seen first.
    pub(crate) fn newest_first(&self) -> Vec<EndpointAddr> {
        self.lock().newest_first().into_iter().map(|written| written.address).collect()
    }

    /// What is to be written, if anything has changed since the last call.
    pub(super) fn take_changes(&self) -> Option<Vec<u8>> {
        let mut peers = self.lock();
        if !std::mem::take(&mut peers.is_changed) {
            return None;
        }
        postcard::to_stdvec(&peers.newest_first()).ok()
    }

    /// The changes could not be written. The next write tries again.
    pub(super) fn is_not_written(&self) {
        self.lock().is_changed = true;
    }

    /// Whether a topic still uses the list.
    pub(crate) fn is_used(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    pub(super) fn is_changed(&self) -> bool {
        self.lock().is_changed
    }

    fn lock(&self) -> MutexGuard<'_, Peers> {
        self.0.peers.lock().unpoisoned()
    }
}

impl Peers {
    fn newest_first(&self) -> Vec<StoredPeer> {
        let now = unix_seconds();
        let met = |known: &CachedPeer| if known.is_neighbor { now } else { known.met };
        let mut peers: Vec<_> =
            self.by_id.values().map(|known| StoredPeer { address: known.address.clone(), met: met(known) }).collect();
        peers.retain(|peer| now.saturating_sub(peer.met) < MAX_AGE);
        peers.sort_by_key(|peer| std::cmp::Reverse(peer.met));
        peers
    }
}
