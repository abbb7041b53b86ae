//! Which peers a node is using, as neighbors on any topic or for requests.

use std::{
    collections::{HashMap, hash_map::Entry},
    pin::pin,
    sync::{Arc, Mutex, MutexGuard},
};

use iroh::EndpointId;
use tokio::sync::Notify;

use super::timers;
use crate::base::{connection::Connection, sync::Unpoisoned, time::Instant};

/// Shared by the topics of a node. It counts for each peer how many topics have it as a neighbor.
#[derive(Debug, Clone, Default)]
pub(crate) struct PeerUsage(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    topics: Mutex<HashMap<EndpointId, usize>>,
    /// The open requests to and from each peer, and when the last one ended.
    requests: Mutex<HashMap<EndpointId, (usize, Instant)>>,
    /// How many of those requests have side effects, as a program's requests do, for each peer that has any.
    unrepeatable: Mutex<HashMap<EndpointId, usize>>,
    /// The number of open control streams on each connection that has any, by the connection's id.
    streams: Mutex<HashMap<usize, usize>>,
    /// The number of tunnels that run over the connections to each peer that has any.
    tunnels: Mutex<HashMap<EndpointId, usize>>,
    /// Notified when a peer is no neighbor on any topic any more.
    gone: Notify,
}

/// Keeps a peer's connection open while it is held.
#[derive(Debug)]
pub(crate) struct InUse(PeerUsage, EndpointId);

impl Drop for InUse {
    fn drop(&mut self) {
        self.0.remove(&self.1);
    }
}

/// A request to or from a peer.
#[derive(Debug)]
pub(crate) struct OpenRequest(PeerUsage, EndpointId);

impl Drop for OpenRequest {
    fn drop(&mut self) {
        let mut requests = self.0.0.requests.lock().unpoisoned();
        requests.entry(self.1).and_modify(|entry| *entry = (entry.0 - 1, Instant::now()));
    }
}

/// A request with side effects, at either of its ends. It fails for good if its connection ends.
#[derive(Debug)]
pub(crate) struct Unrepeatable(PeerUsage, EndpointId);

impl Drop for Unrepeatable {
    fn drop(&mut self) {
        count_down(self.0.0.unrepeatable.lock().unpoisoned().entry(self.1));
    }
}

/// A control stream, at either of its ends.
#[derive(Debug)]
pub(super) struct OpenStream(PeerUsage, usize);

impl Drop for OpenStream {
    fn drop(&mut self) {
        count_down(self.0.0.streams.lock().unpoisoned().entry(self.1));
    }
}

/// A tunnel over a connection to a peer, at one of the tunnel's ends or at its forwarder.
#[derive(Debug)]
pub(super) struct OpenTunnel(PeerUsage, EndpointId);

impl Drop for OpenTunnel {
    fn drop(&mut self) {
        count_down(self.0.0.tunnels.lock().unpoisoned().entry(self.1));
    }
}

fn count_down<K>(entry: Entry<'_, K, usize>) {
    if let Entry::Occupied(mut count) = entry {
        *count.get_mut() -= 1;
        if *count.get() == 0 {
            count.remove();
        }
    }
}

fn is_recent((open, ended): &(usize, Instant)) -> bool {
    *open > 0 || ended.elapsed() < timers::REQUEST_LINGER
}

impl PeerUsage {
    /// Keeps the connection to a peer open. Both ends of a request do so, since it cannot be repeated.
    pub(crate) fn request(&self, peer: EndpointId) -> OpenRequest {
        let mut requests = self.0.requests.lock().unpoisoned();
        if !requests.contains_key(&peer) {
            requests.retain(|_, entry| is_recent(entry));
        }
        requests.entry(peer).or_insert((0, Instant::now())).0 += 1;
        OpenRequest(self.clone(), peer)
    }

    /// Counts a request that cannot be repeated while the guard lives.
    pub(crate) fn unrepeatable(&self, peer: EndpointId) -> Unrepeatable {
        *self.0.unrepeatable.lock().unpoisoned().entry(peer).or_default() += 1;
        Unrepeatable(self.clone(), peer)
    }

    pub(super) fn has_unrepeatable(&self, peer: &EndpointId) -> bool {
        self.0.unrepeatable.lock().unpoisoned().contains_key(peer)
    }

    /// Counts a control stream on this connection while the guard lives.
    pub(super) fn stream(&self, connection: &Connection) -> OpenStream {
        *self.0.streams.lock().unpoisoned().entry(connection.id()).or_default() += 1;
        OpenStream(self.clone(), connection.id())
    }

    pub(super) fn has_streams(&self, connection: &Connection) -> bool {
        self.0.streams.lock().unpoisoned().contains_key(&connection.id())
    }

    /// Counts a tunnel over a connection to this peer while the guard lives.
    pub(super) fn tunnel(&self, peer: EndpointId) -> OpenTunnel {
        *self.0.tunnels.lock().unpoisoned().entry(peer).or_default() += 1;
        OpenTunnel(self.clone(), peer)
    }

    pub(super) fn has_tunnels(&self, peer: &EndpointId) -> bool {
        self.0.tunnels.lock().unpoisoned().contains_key(peer)
    }

    /// Whether the connection to a peer is needed.
    pub(crate) fn is_used(&self, peer: &EndpointId) -> bool {
        self.contains(peer) || self.0.requests.lock().unpoisoned().get(peer).is_some_and(is_recent)
    }

    pub(crate) fn add(&self, peer: EndpointId) {
        *self.lock().entry(peer).or_default() += 1;
    }

    pub(crate) fn remove(&self, peer: &EndpointId) {
        let mut neighbors = self.lock();
        if let Some(topics) = neighbors.get_mut(peer) {
            *topics -= 1;
            if *topics == 0 {
                neighbors.remove(peer);
                self.0.gone.notify_waiters();
            }
        }
    }

    /// Counts the peer as a neighbor while the guard lives, so that its connection stays open.
    pub(super) fn using(&self, peer: EndpointId) -> InUse {
        self.add(peer);
        InUse(self.clone(), peer)
    }

    /// Whether any topic has the peer as a neighbor.
    pub(crate) fn contains(&self, peer: &EndpointId) -> bool {
        self.lock().contains_key(peer)
    }

    /// Waits until no topic has the peer as a neighbor.
    pub(crate) async fn lost(&self, peer: &EndpointId) {
        loop {
            let mut gone = pin!(self.0.gone.notified());
            // From here on no notice is missed.
            gone.as_mut().enable();
            if !self.contains(peer) {
                return;
            }
            gone.await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<EndpointId, usize>> {
        self.0.topics.lock().unpoisoned()
    }
}
