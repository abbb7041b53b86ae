//! The connections of a node's gossip layer, and its dials.

use std::{
    collections::{HashMap, HashSet},
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures_util::{
    FutureExt,
    future::{BoxFuture, Shared, WeakShared},
};
use iroh::{EndpointAddr, EndpointId};
use tokio::{
    pin, select,
    sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc},
    time::{Instant, timeout},
};

use super::{connections::UNUSED, neighborhood::Neighborhood, requesting::Windows};
use crate::{
    net::{
        Addresses,
        endpoint::SharedEndpoint,
        nat::Nat,
        rendezvous::{SLOW, Step},
        transport::{Closed, Connection},
        tunnels::{self, Tunnels},
    },
    sync::Unpoisoned,
};

/// The longest dial. A handshake repeats its packets ever more rarely, so a new dial reaches a recovered network
/// sooner.
const DIAL: Duration = Duration::from_secs(10);
/// How many dials in a row a peer may leave unanswered.
const DIALS: u32 = 3;
/// A silent peer is only suspected for so long. It may have been stopped for a moment, and a request cannot be repeated.
pub(super) const SUSPECTED: Duration = Duration::from_secs(2);
/// Streams that a connection may have open for topics that we do not have: the peer believes that we are members.
const PARKED: usize = 4096;
/// The most peers about which a warning is logged.
const MAX_TOLD: usize = 256;
/// Connections that one peer may have to us. A peer that runs iroh-gossip's `net` part leaves older ones open for a
/// while.
const CONNECTIONS: usize = 64;
/// Tunnels that others may ask of this node: those that it forwards, and those that end here.
pub(super) const TUNNELS: usize = 1024;

/// Application error codes of a closed connection. Peers do not look at them.
pub(super) const NONSENSE: u32 = 1;
const TOO_MANY: u32 = 2;

/// The wall clock, in Unix seconds.
pub(in crate::net) type UnixSeconds = fn() -> u64;

/// Resolves to whether there is a connection now.
pub(in crate::net) type Dial = BoxFuture<'static, bool>;

/// How a peer is dialed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Way {
    Addresses,
    Tunnel,
}

/// The peers of a node. Cheap to clone.
#[derive(Clone)]
pub(super) struct Peers(Arc<Inner>);

struct Inner {
    addresses: Addresses,
    neighborhood: Neighborhood,
    unix_seconds: UnixSeconds,
    connections: Mutex<HashMap<EndpointId, Vec<Standing>>>,
    /// Passes each connection on to the task that serves its streams.
    arrivals: mpsc::UnboundedSender<Standing>,
    /// Notified of each connection.
    arrived: Notify,
    /// The dials under way. Topics that want the same peer share one.
    dials: Mutex<HashMap<(EndpointId, Way), WeakShared<Dial>>>,
    told_of_few_streams: Mutex<HashSet<EndpointId>>,
    /// Notified when a topic sends something.
    sends: Notify,
    /// Connected peers that answer nothing, and since when that is known.
    silent: Mutex<HashMap<EndpointId, Instant>>,
    windows: Windows,
    tunnel_capacity: Semaphore,
}

/// A connection. Cheap to clone.
#[derive(Clone)]
pub(super) struct Standing {
    pub(super) connection: Connection,
    /// Connections are numbered in the order in which they came.
    pub(super) number: u64,
    parking: Arc<Semaphore>,
    probed: Option<Instant>,
    /// Whether the peer at the other end was found to be gone.
    is_dead: Arc<AtomicBool>,
}

impl Standing {
    /// Waits until the connection has ended. Returns true if its peer may still be there: one side closed the
    /// connection, and not because the other side was gone.
    pub(super) async fn ended(self) -> bool {
        match self.connection.closed().await {
            Closed::Locally => !self.is_dead.load(Ordering::Relaxed),
            Closed::ByPeer(reason) => reason == UNUSED,
            Closed::Lost => false,
        }
    }
}

impl Peers {
    /// The peers, and a receiver of the connections as they come.
    pub(super) fn new(
        addresses: Addresses,
        neighborhood: Neighborhood,
        unix_seconds: UnixSeconds,
    ) -> (Self, mpsc::UnboundedReceiver<Standing>) {
        let (arrivals, receiver) = mpsc::unbounded_channel();
        let inner = Inner {
            addresses,
            neighborhood,
            unix_seconds,
            connections: Mutex::default(),
            arrivals,
            arrived: Notify::new(),
            dials: Mutex::default(),
            told_of_few_streams: Mutex::default(),
            sends: Notify::new(),
            silent: Mutex::default(),
            windows: Windows::default(),
            tunnel_capacity: Semaphore::new(TUNNELS),
        };
        (Self(Arc::new(inner)), receiver)
    }

    pub(super) fn endpoint(&self) -> &SharedEndpoint {
        self.0.addresses.endpoint()
    }

    pub(super) fn neighborhood(&self) -> &Neighborhood {
        &self.0.neighborhood
    }

    pub(super) fn nat(&self) -> Option<&Nat> {
        self.0.addresses.nat()
    }

    /// See [`Nat::is_unreachable`].
    pub(super) fn is_unreachable(&self) -> bool {
        self.nat().is_some_and(Nat::is_unreachable)
    }

    pub(super) fn tunnels(&self) -> &Tunnels {
        self.0.addresses.tunnels()
    }

    pub(super) fn tunnel_capacity(&self) -> &Semaphore {
        &self.0.tunnel_capacity
    }

    pub(super) fn windows(&self) -> &Windows {
        &self.0.windows
    }

    /// The time of the wall clock.
    pub(super) fn unix_seconds(&self) -> u64 {
        (self.0.unix_seconds)()
    }

    /// Takes in a connection, whichever side opened it.
    pub(super) fn take(&self, connection: Connection) {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let standing = Standing {
            connection: connection.clone(),
            number: NEXT.fetch_add(1, Ordering::Relaxed),
            parking: Arc::new(Semaphore::new(PARKED)),
            probed: None,
            is_dead: Arc::default(),
        };
        {
            let mut connections = lock(&self.0.connections);
            let of_peer = connections.entry(connection.remote_id()).or_default();
            if of_peer.len() >= CONNECTIONS {
                return connection.close(TOO_MANY, b"too many connections");
            }
            of_peer.push(standing.clone());
            lock(&self.0.silent).remove(&connection.remote_id());
        }
        // If the node is closed, nothing serves its connections anymore.
        let _ = self.0.arrivals.send(standing);
        self.0.arrived.notify_waiters();
    }

    /// Forgets a connection that has ended. Returns the peer's older connections.
    pub(super) fn remove(&self, ended: &Connection, number: u64) -> Vec<Connection> {
        let mut connections = lock(&self.0.connections);
        let Some(standing) = connections.get_mut(&ended.remote_id()) else { return Vec::new() };
        standing.retain(|standing| standing.number != number);
        let older = standing.iter().filter(|standing| standing.number < number);
        let older = older.map(|standing| standing.connection.clone()).collect();
        if standing.is_empty() {
            connections.remove(&ended.remote_id());
            lock(&self.0.silent).remove(&ended.remote_id());
        }
        older
    }

    /// The newest connection to a peer that still stands.
    pub(super) fn connection_to(&self, peer: &EndpointId) -> Option<Standing> {
        let connections = lock(&self.0.connections);
        connections.get(peer)?.iter().rev().find(|standing| standing.connection.close_reason().is_none()).cloned()
    }

    /// The connections to a peer that still stand.
    pub(super) fn all_to(&self, peer: &EndpointId) -> Vec<Connection> {
        lock(&self.0.connections).get(peer).map(|all| open(all)).unwrap_or_default()
    }

    /// Notes that a topic sends something.
    pub(super) fn note_sending(&self) {
        self.0.sends.notify_one();
    }

    /// Gives the failure detector something to wait for, unless the peer was probed within `interval`. All topics share the probes.
    pub(super) fn probe(&self, peer: &EndpointId, interval: Duration) {
        let mut connections = lock(&self.0.connections);
        for standing in connections.get_mut(peer).into_iter().flatten() {
            if standing.probed.is_none_or(|at| at.elapsed() >= interval) {
                standing.probed = Some(Instant::now());
                // It says nothing, but it has to be acknowledged (RFC 9221).
                standing.connection.send_datagram(Bytes::new());
            }
        }
        self.note_sending();
    }

    /// Waits until a topic sends something.
    pub(super) async fn sending(&self) {
        self.0.sends.notified().await;
    }

    /// Notes whether a peer answers nothing.
    pub(super) fn set_silent(&self, peer: EndpointId, is_silent: bool) {
        let mut silent = lock(&self.0.silent);
        if is_silent {
            silent.insert(peer, Instant::now())
        } else {
            silent.remove(&peer)
        };
    }

    pub(super) fn is_silent(&self, peer: &EndpointId) -> bool {
        self.silent_since(peer).is_some()
    }

    /// Whether the failure detector is sure of a peer.
    pub(super) fn is_gone(&self, peer: &EndpointId) -> bool {
        self.silent_since(peer).is_some_and(|since| since.elapsed() >= SUSPECTED)
    }

    pub(super) fn silent_since(&self, peer: &EndpointId) -> Option<Instant> {
        lock(&self.0.silent).get(peer).copied()
    }

    /// The connections that stand, by peer.
    pub(super) fn standing(&self) -> HashMap<EndpointId, Vec<Connection>> {
        lock(&self.0.connections).iter().map(|(peer, all)| (*peer, open(all))).collect()
    }

    /// How often a peer has confirmed that something has come.
    pub(super) fn acknowledged(&self, peer: &EndpointId) -> u64 {
        let connections = lock(&self.0.connections);
        connections.get(peer).into_iter().flatten().map(|standing| standing.connection.counters().acks).sum()
    }

    /// Closes a connection whose peer is gone. Every topic forgets that neighbor, even if another process has the same
    /// key now.
    pub(super) fn close_dead(&self, dead: &Connection) {
        let connections = lock(&self.0.connections);
        let mut standing = connections.get(&dead.remote_id()).into_iter().flatten();
        if let Some(standing) = standing.find(|standing| standing.connection.id() == dead.id()) {
            standing.is_dead.store(true, Ordering::Relaxed);
        }
        dead.close(0, b"replaced");
    }

    /// A connection to a peer, which is dialed if there is none. A connection that the peer opens counts as well.
    pub(super) async fn connect(&self, peer: EndpointId) -> Option<Standing> {
        let arrived = self.0.arrived.notified();
        pin!(arrived);
        // A connection of any peer wakes this loop, and the same dial goes on then.
        let (mut dial, mut dials) = (None, 0);
        loop {
            arrived.as_mut().enable();
            if let Some(connection) = self.connection_to(&peer) {
                return Some(connection);
            }
            let (under_way, begun) = dial.get_or_insert_with(|| (self.dial(peer), Instant::now()));
            select! {
                () = &mut arrived => arrived.set(self.0.arrived.notified()),
                connected = under_way => {
                    dials += 1;
                    // A dial that failed at once would fail at once again.
                    if connected || begun.elapsed() < DIAL || dials == DIALS {
                        return self.connection_to(&peer);
                    }
                    dial = None;
                }
            }
        }
    }

    /// Dials the peer, or waits for a dial that is under way.
    pub(super) fn dial(&self, peer: EndpointId) -> Shared<Dial> {
        let peers = self.clone();
        self.dial_by(peer, Way::Addresses, || async move { peers.connect_again(peer, Way::Addresses).await }.boxed())
    }

    /// Begins a dial, unless one of its kind is under way.
    pub(super) fn dial_by(&self, peer: EndpointId, way: Way, begin: impl FnOnce() -> Dial) -> Shared<Dial> {
        let mut dials = lock(&self.0.dials);
        dials.retain(|_, dial| dial.upgrade().is_some_and(|dial| dial.peek().is_none()));
        if let Some(dial) = dials.get(&(peer, way)).and_then(WeakShared::upgrade) {
            return dial;
        }
        let dial = begin().shared();
        dial.downgrade().and_then(|weak| dials.insert((peer, way), weak));
        dial
    }

    /// The only place where the gossip layer makes a connection.
    pub(super) async fn connect_again(&self, peer: EndpointId, way: Way) -> bool {
        let tunnel = (way == Way::Tunnel).then(|| tunnels::address(&peer));
        let dial = timeout(DIAL, self.endpoint().connect(EndpointAddr::from_parts(peer, tunnel)));
        pin!(dial);
        let mut early = None;
        if way == Way::Addresses && self.is_unreachable() {
            early = timeout(SLOW, &mut dial).await.ok();
            if early.is_none() {
                self.endpoint().tell_rendezvous(Step::Slow(peer));
            }
        }
        match if let Some(early) = early { early } else { dial.await } {
            Ok(Ok(connection)) => {
                self.take(connection);
                true
            }
            Ok(Err(error)) => {
                tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), %error, "a dial failed");
                false
            }
            Err(_) => false,
        }
    }

    /// Room for a stream of a topic that we do not have. `None` if its connection has too many of them.
    pub(super) fn parking(&self, peer: &EndpointId, connection: u64) -> Option<OwnedSemaphorePermit> {
        let connections = lock(&self.0.connections);
        let standing = connections.get(peer)?.iter().find(|standing| standing.number == connection)?;
        standing.parking.clone().try_acquire_owned().ok()
    }

    /// Closes a connection whose peer does not keep to the protocol.
    pub(super) fn refuse(&self, peer: &EndpointId, connection: u64) {
        self.close(peer, connection, NONSENSE, b"not a message");
    }

    /// Closes a connection whose peer opens more streams than a member needs.
    pub(super) fn refuse_more(&self, peer: &EndpointId, connection: u64) {
        self.close(peer, connection, TOO_MANY, b"too many streams");
    }

    /// Warns once about a peer that allows fewer streams than there are topics.
    pub(super) fn tell_of_few_streams(&self, peer: &EndpointId) {
        let mut told = lock(&self.0.told_of_few_streams);
        if told.len() < MAX_TOLD && told.insert(*peer) {
            tracing::warn!(
                target: "dtt::node",
                peer = %peer.fmt_short(),
                "a peer allows no further stream, but each topic needs one: on further topics the peer hears nothing \
                 from us. The peer's endpoint has to allow as many unidirectional streams as there are topics (QUIC's \
                 default is 100): see dtt_core::transport_config",
            );
        }
    }

    fn close(&self, peer: &EndpointId, connection: u64, code: u32, reason: &[u8]) {
        let connections = lock(&self.0.connections);
        for standing in connections.get(peer).into_iter().flatten().filter(|standing| standing.number == connection) {
            tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), "a peer does not keep to the gossip protocol");
            standing.connection.close(code, reason);
        }
    }
}

fn open(all: &[Standing]) -> Vec<Connection> {
    all.iter().map(|standing| standing.connection.clone()).filter(|it| it.close_reason().is_none()).collect()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unpoisoned()
}
