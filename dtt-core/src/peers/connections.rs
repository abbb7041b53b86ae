//! Tracks the established connections, incoming and outgoing.
//!
//! A node that closes waits for the peers of these connections only. An endpoint also waits three seconds for dials
//! that nobody has answered yet, and their peers are most likely gone.
//!
//! Connections of the gossip layer that nobody uses are closed. A peer that runs iroh-gossip 0.101 never closes a connection whose last
//! topic is gone, or that a newer one has replaced, and keep-alives hold it open on both sides (n0-computer/iroh-gossip, issue 145). A peer
//! may also count us as its neighbor while we do not count it: closing the connection corrects that.

use std::{
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard},
};

use futures_util::future::join_all;
use iroh::{
    EndpointId, RelayUrl, TransportAddr,
    endpoint::{AfterHandshakeOutcome, EndpointHooks, LocalTransportAddr},
};

use super::{timers, usage::PeerUsage};
use crate::{
    base::{
        connection::{Connection, Transport, WeakTransport},
        routes::sends_from,
        sync::Unpoisoned,
        time::{Instant, sleep},
    },
    transport::{
        Connectivity, REPLACEMENT_ALPN,
        address_ranking::{self, Address},
    },
};

/// Round trips after which QUIC stops repeating a close at the latest: three probe time-outs. Each takes the round trip
/// and four times its variation, which begins as half of the round trip.
const CLOSE_ROUND_TRIPS: u32 = 9;

/// An idle connection to a non-neighbor is closed after more than this many sweeps; joins and shuffles take far less. Sweeps are counted
/// instead of time, since a process that was stopped has not yet seen who connected meanwhile.
const MAX_IDLE_SWEEPS: u32 = 5;
/// The same limit if something still goes over the connection: its peer counts us as a neighbor, or this node is late
/// to notice that the peer is one.
const MAX_UNUSED_SWEEPS: u32 = 30;

/// Close reason of a connection that is of no use. The node that closes it is still there.
pub(super) const UNUSED: &[u8] = b"unused";
/// Close reason of a connection whose peer does not answer a join. It makes the peer forget us.
pub(crate) const NO_ANSWER: &[u8] = b"no answer";

/// A hook of the endpoint that remembers its connections.
#[derive(Debug, Clone, Default)]
pub(crate) struct Connections(Arc<Mutex<Vec<Watched>>>);

#[derive(Debug)]
struct Watched {
    handle: Box<dyn WeakTransport>,
    since: Instant,
    /// Whether it has taken the place of one older connection, which is closed when both ends have left it.
    is_replacement: bool,
    /// Stream frames in both directions so far, and when the last new one was noticed.
    frames: u64,
    active_at: Instant,
    /// The local address that it last used.
    local_ip: Option<IpAddr>,
    /// Consecutive sweeps in which the peer was unused, and those in which the connection was also idle.
    unused: u32,
    quiet: u32,
}

impl Connections {
    /// Waits until the connections that are open now have been closed, and then as long as their peers need to notice.
    pub(crate) fn peers_know(&self) -> impl Future<Output = ()> + Send + use<> {
        // A connection that has just been closed is still listed, and its peer needs that time too.
        let has_peers = !self.lock().is_empty();
        let open: Vec<Connection> = self.lock().iter().filter_map(Watched::open).collect();
        let round_trip = open.iter().filter_map(|connection| connection.round_trip()).max().unwrap_or_default();
        async move {
            let closed = join_all(open.iter().map(|connection| connection.downgrade().closed()));
            // Held until here, so that the handles do not miss their end. If nothing else holds a connection, dropping
            // it closes it.
            drop(open);
            closed.await;
            if has_peers {
                sleep(timers::CLOSE_GRACE_PERIOD + round_trip * CLOSE_ROUND_TRIPS).await;
            }
        }
    }

    /// Closes all connections as a closing endpoint does. The future waits until each peer has answered that, or has had time to notice.
    pub(crate) fn close_all(&self) -> impl Future<Output = ()> + Send + use<> {
        let peers_know = self.peers_know();
        let open: Vec<Connection> = self.lock().iter().filter_map(Watched::open).collect();
        for connection in &open {
            connection.close(0, b"");
        }

        let answers = async move {
            while open.iter().any(|connection| connection.counters().closes == 0) {
                sleep(timers::CLOSE_POLL_INTERVAL).await;
            }
        };
        async move {
            tokio::select! {
                biased;
                () = answers => {}
                () = peers_know => {}
            }
        }
    }

    /// The gossip connections to a peer, each with the time when it began.
    pub(crate) fn to(&self, peer: &EndpointId) -> Vec<(Connection, Instant)> {
        let established = self.lock();
        let open = established.iter().filter_map(|established| Some((established.open()?, established.since)));
        open.filter(|(connection, _)| connection.is_gossip() && connection.remote_id() == *peer).collect()
    }

    /// The gossip connections that ran over an address which this machine no longer has.
    pub(super) fn stranded(&self) -> Vec<Connection> {
        let mut established = self.lock();
        let all = established.iter_mut().filter_map(|established| {
            let connection = established.open().filter(|connection| connection.is_gossip())?;
            // It may have migrated without the peer knowing.
            if established.local_ip.is_none() {
                established.update_local_ip(&connection);
            }
            established.local_ip.is_some_and(|local_ip| !address_ranking::is_own(local_ip)).then_some(connection)
        });
        all.collect()
    }

    /// A stranded connection has answered, so it now runs over the address that the system chooses. A pinned one does not report that.
    pub(super) fn note_moved(&self, connection: &Connection) {
        let remote = connection.paths().into_iter().find_map(|path| path.selected.and(path.remote.ip()));
        let local_ip = remote.and_then(sends_from);
        for established in self.lock().iter_mut() {
            if established.open().is_some_and(|open| open.id() == connection.id()) {
                established.local_ip = local_ip;
            }
        }
    }

    /// The open gossip connections.
    pub(super) fn all(&self) -> Vec<Connection> {
        self.lock().iter().filter_map(Watched::open).filter(|connection| connection.is_gossip()).collect()
    }

    /// The gossip connections that have no path beside this relay.
    pub(super) fn only_through(&self, relay: &RelayUrl) -> Vec<Connection> {
        let relay = TransportAddr::Relay(relay.clone());
        let depends = |it: &Connection| it.is_gossip() && it.paths().iter().all(|path| path.remote == relay);
        self.lock().iter().filter_map(Watched::open).filter(depends).collect()
    }

    /// Whether the connections, of any protocol, have direct paths.
    pub(crate) fn connectivity(&self) -> Connectivity {
        let mut connectivity = Connectivity::Unconnected;
        for connection in self.lock().iter().filter_map(Watched::open) {
            if !connection.paths().iter().any(|path| path.remote.is_ip()) {
                return Connectivity::SomeIndirect;
            }
            connectivity = Connectivity::AllDirect;
        }
        connectivity
    }

    /// Closes connections that are of no use to the gossip layer.
    pub(crate) fn close_unused(&self, usage: &PeerUsage) {
        let now = Instant::now();
        let mut all = self.lock();

        // Upgrading a handle takes the connection's locks, so it is done once.
        let mut open = Vec::with_capacity(all.len());
        let mut accepted = Vec::new();
        all.retain_mut(|established| {
            let Some(connection) = established.open() else { return false };
            if connection.is_gossip() {
                established.sample(&connection, usage.is_used(&connection.remote_id()), now);
                if !connection.is_client() && !established.is_replacement {
                    accepted.push((connection.remote_id(), established.since, established.active_at));
                }
            }
            open.push(connection);
            true
        });

        for (established, connection) in all.iter().zip(open).filter(|(_, connection)| connection.is_gossip()) {
            let peer = connection.remote_id();
            // A node dials again only if it has no use for its older connections to us. If it dialed two at the same
            // time, what comes over them shows which one it uses.
            let replaces = |(other, since, active_at): &(EndpointId, Instant, Instant)| {
                *other == peer
                    && *since > established.since
                    && *active_at >= established.active_at + timers::REPLACED_DRAIN_TIME
            };
            // A request or a watch may be silent for long, and stays on the connection where it began.
            let is_drained = !usage.has_streams(&connection);
            let replaced = is_drained && !connection.is_client() && accepted.iter().any(replaces);
            if replaced || established.is_unused() {
                tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), replaced, "unused connection closed");
                connection.close(0, UNUSED);
            }
        }
    }

    /// Remembers a new connection.
    pub(crate) fn watch(&self, connection: &dyn Transport) {
        self.add(Watched::new(connection.downgrade()));
    }

    /// Remembers a connection that takes the place of another one.
    pub(super) fn watch_replacement(&self, connection: &dyn Transport) {
        self.add(Watched { is_replacement: true, ..Watched::new(connection.downgrade()) });
    }

    fn add(&self, watched: Watched) {
        let mut established = self.lock();
        established.retain(|established| established.open().is_some());
        established.push(watched);
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Watched>> {
        self.0.lock().unpoisoned()
    }
}

impl EndpointHooks for Connections {
    async fn after_handshake<'a>(&'a self, connection: &'a iroh::endpoint::Connection) -> AfterHandshakeOutcome {
        // A replacement counts only after both ends have agreed to it.
        if connection.alpn() != REPLACEMENT_ALPN {
            self.watch(connection);
        }
        AfterHandshakeOutcome::accept()
    }
}

impl Watched {
    fn new(handle: Box<dyn WeakTransport>) -> Self {
        let now = Instant::now();
        Self {
            handle,
            since: now,
            is_replacement: false,
            frames: 0,
            active_at: now,
            local_ip: None,
            unused: 0,
            quiet: 0,
        }
    }

    fn open(&self) -> Option<Connection> {
        self.handle.upgrade().filter(|connection| connection.close_reason().is_none())
    }

    /// Records the local address. The path of a removed address may have vanished, or may still look valid.
    fn update_local_ip(&mut self, connection: &Connection) {
        let selected = connection.paths().into_iter().find_map(|path| path.selected);
        self.local_ip = match selected {
            Some(LocalTransportAddr::Ip(Some(ip)))
                if self.local_ip.is_none_or(|local_ip| local_ip != ip && address_ranking::is_own(ip)) =>
            {
                Some(ip)
            }
            Some(LocalTransportAddr::Relay(_)) => None,
            _ => self.local_ip,
        };
    }

    /// Notes what has gone over the connection. Keep-alives do not count.
    fn sample(&mut self, connection: &Connection, is_neighbor: bool, now: Instant) {
        self.update_local_ip(connection);
        // Sent frames count as well: they may be in progress.
        let frames = connection.counters().stream;
        if frames != self.frames {
            self.frames = frames;
            self.active_at = now;
        }
        self.unused = if is_neighbor { 0 } else { self.unused + 1 };
        self.quiet = if is_neighbor || self.active_at == now { 0 } else { self.quiet + 1 };
    }

    fn is_unused(&self) -> bool {
        self.quiet > MAX_IDLE_SWEEPS || self.unused > MAX_UNUSED_SWEEPS
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_node_without_connections_has_no_peer_to_wait_for() {
        assert!(Connections::default().peers_know().now_or_never().is_some());
    }
}
