//! The connections that stand, in both directions.
//!
//! A node that closes waits for the peers of these connections only. An endpoint also waits three seconds for dials
//! that nobody has answered yet, and their peers are most likely gone.
//!
//! Connections of the gossip layer that nobody uses are closed. A peer that runs iroh-gossip 0.101 never closes a
//! connection whose last topic is gone, or that a newer one has replaced, and keep-alives hold it open on both sides
//! (n0-computer/iroh-gossip, issue 145). A peer may also count us as its neighbor while we do not count it: the end of
//! the connection tells it.

use std::{
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use futures_util::future::join_all;
use iroh::{
    EndpointId, RelayUrl, TransportAddr,
    endpoint::{AfterHandshakeOutcome, EndpointHooks, LocalTransportAddr},
};

use super::usage::PeerUsage;
use crate::{
    base::{
        connection::{Connection, Transport, WeakTransport},
        sync::Unpoisoned,
        time::{Instant, sleep},
    },
    transport::address_ranking,
};

/// Time that a peer needs to acknowledge a close, in addition to the round trips.
const MOMENT: Duration = Duration::from_millis(250);
/// Round trips after which QUIC stops repeating a close at the latest: three probe time-outs. Each takes the round trip
/// and four times its variation, which begins as half of the round trip.
const ROUND_TRIPS: u32 = 9;

/// How often the connections are examined.
pub(crate) const LOOK: Duration = Duration::from_secs(2);
/// After this time, whatever was under way on a replaced connection has arrived.
const REPLACED_FOR: Duration = Duration::from_secs(5);
/// If nothing goes over a connection to a node that is no neighbor, it is closed after more looks in a row than this.
/// It carries joins and shuffles, which take moments. Looks are counted instead of time, since a process that was
/// stopped for a while does not yet know who connected meanwhile.
const UNUSED_LOOKS: u32 = 5;
/// The same limit if something still goes over the connection: its peer counts us as a neighbor, or this node is late
/// to notice that the peer is one.
const UNUSED_LOOKS_HEARD: u32 = 30;

/// Close reason of a connection that is of no use. The node that closes it is still there.
pub(crate) const UNUSED: &[u8] = b"unused";
/// Close reason of a connection whose peer does not answer a join. It makes the peer forget us.
pub(crate) const NO_ANSWER: &[u8] = b"no answer";

/// A hook of the endpoint that remembers its connections.
#[derive(Debug, Clone, Default)]
pub(crate) struct Connections(Arc<Mutex<Vec<Watched>>>);

#[derive(Debug)]
struct Watched {
    handle: Box<dyn WeakTransport>,
    since: Instant,
    /// Stream frames in both directions so far, and when the last new one was noticed.
    heard: u64,
    heard_at: Instant,
    /// The address of this machine over which it ran last.
    way: Option<IpAddr>,
    /// Looks in a row at which the peer was no topic's neighbor; and looks in a row at which, in addition, nothing had
    /// gone over the connection.
    unused: u32,
    quiet: u32,
}

impl Connections {
    /// Waits until the connections that stand now have been closed, and then as long as their peers need to notice.
    pub(crate) fn peers_know(&self) -> impl Future<Output = ()> + Send + use<> {
        let open: Vec<Connection> = self.lock().iter().filter_map(Watched::open).collect();
        let round_trip = open.iter().filter_map(|connection| connection.round_trip()).max().unwrap_or_default();
        async move {
            let closed = join_all(open.iter().map(|connection| connection.downgrade().closed()));
            // Held until here, so that the handles do not miss their end. If nothing else holds a connection, dropping
            // it closes it.
            drop(open);
            closed.await;
            sleep(MOMENT + round_trip * ROUND_TRIPS).await;
        }
    }

    /// The gossip connections to a peer, each with the time when it began.
    pub(crate) fn to(&self, peer: &EndpointId) -> Vec<(Connection, Instant)> {
        let established = self.lock();
        let open = established.iter().filter_map(|established| Some((established.open()?, established.since)));
        open.filter(|(connection, _)| connection.is_gossip() && connection.remote_id() == *peer).collect()
    }

    /// The gossip connections that ran over an address which this machine no longer has.
    pub(crate) fn left_behind(&self) -> Vec<Connection> {
        let mut established = self.lock();
        let all = established.iter_mut().filter_map(|established| {
            let connection = established.open().filter(|connection| connection.is_gossip())?;
            // It may have another way by now. Its peer may not know of that.
            if established.way.is_none() {
                established.note_way(&connection);
            }
            established.way.is_some_and(|way| !address_ranking::is_own(way)).then_some(connection)
        });
        all.collect()
    }

    /// The gossip connections that have no path beside this relay.
    pub(crate) fn only_through(&self, relay: &RelayUrl) -> Vec<Connection> {
        let relay = TransportAddr::Relay(relay.clone());
        let depends = |it: &Connection| it.is_gossip() && it.paths().iter().all(|path| path.remote == relay);
        self.lock().iter().filter_map(Watched::open).filter(depends).collect()
    }

    /// Closes connections that are of no use to the gossip layer.
    pub(crate) fn close_unused(&self, usage: &PeerUsage) {
        let now = Instant::now();
        let mut all = self.lock();
        all.retain(|established| established.open().is_some());
        let gossips = |established: &Watched| established.open().filter(|connection| connection.is_gossip());
        let mut accepted = Vec::new();
        for established in all.iter_mut() {
            let Some(connection) = gossips(established) else { continue };
            established.look(&connection, usage.is_used(&connection.remote_id()), now);
            if !connection.is_client() {
                accepted.push((connection.remote_id(), established.since, established.heard_at));
            }
        }
        for established in all.iter() {
            let Some(connection) = gossips(established) else { continue };
            let peer = connection.remote_id();
            // A node dials again only if it has no use for its older connections to us. If it dialed two at the same
            // time, what comes over them shows which one it uses.
            let replaces = |(other, since, heard_at): &(EndpointId, Instant, Instant)| {
                *other == peer && *since > established.since && *heard_at >= established.heard_at + REPLACED_FOR
            };
            let replaced = !connection.is_client() && accepted.iter().any(replaces);
            if replaced || established.is_unused() {
                tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), replaced, "unused connection closed");
                connection.close(0, UNUSED);
            }
        }
    }

    /// Remembers a new connection.
    pub(crate) fn watch(&self, connection: &dyn Transport) {
        let mut established = self.lock();
        established.retain(|established| established.open().is_some());
        established.push(Watched::new(connection.downgrade()));
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Watched>> {
        self.0.lock().unpoisoned()
    }
}

impl EndpointHooks for Connections {
    async fn after_handshake<'a>(&'a self, connection: &'a iroh::endpoint::Connection) -> AfterHandshakeOutcome {
        self.watch(connection);
        AfterHandshakeOutcome::accept()
    }
}

impl Watched {
    fn new(handle: Box<dyn WeakTransport>) -> Self {
        let now = Instant::now();
        Self { handle, since: now, heard: 0, heard_at: now, way: None, unused: 0, quiet: 0 }
    }

    fn open(&self) -> Option<Connection> {
        self.handle.upgrade().filter(|connection| connection.close_reason().is_none())
    }

    /// Notes over which address it runs. Paths of addresses that have gone may be gone, too, or may still count as good.
    fn note_way(&mut self, connection: &Connection) {
        let selected = connection.paths().into_iter().find_map(|path| path.selected);
        self.way = match selected {
            Some(LocalTransportAddr::Ip(Some(ip)))
                if self.way.is_none_or(|way| way != ip && address_ranking::is_own(ip)) =>
            {
                Some(ip)
            }
            Some(LocalTransportAddr::Relay(_)) => None,
            _ => self.way,
        };
    }

    /// Notes what has gone over the connection. Keep-alives do not count.
    fn look(&mut self, connection: &Connection, is_neighbor: bool, now: Instant) {
        self.note_way(connection);
        // Sent frames count as well: they may be under way.
        let heard = connection.counters().stream;
        if heard != self.heard {
            (self.heard, self.heard_at) = (heard, now);
        }
        self.unused = if is_neighbor { 0 } else { self.unused + 1 };
        self.quiet = if is_neighbor || self.heard_at == now { 0 } else { self.quiet + 1 };
    }

    fn is_unused(&self) -> bool {
        self.quiet > UNUSED_LOOKS || self.unused > UNUSED_LOOKS_HEARD
    }
}
