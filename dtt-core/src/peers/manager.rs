//! A node's peer table. Discovery, gossip and requests only name a peer. They share its dial, its backoff and the failure detector's
//! verdict.

mod dialing;

use std::{
    collections::{HashMap, HashSet},
    fmt,
    ops::ControlFlow::{self, Break, Continue},
    sync::{Arc, Mutex, MutexGuard, OnceLock, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{
    FutureExt,
    future::{BoxFuture, OptionFuture},
};
use iroh::EndpointId;
use tokio::{
    select,
    sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc},
};

use super::{
    established::Established,
    nat_traversal::step::{self, Step},
    own_link::OwnLink,
    predecessor,
    table::{Entry, Table},
    timers,
    usage::PeerUsage,
};
use crate::{
    base::{
        connection::{Closed, Connection},
        platform::HAS_UDP,
        sync::Unpoisoned,
        task,
        time::{Instant, sleep, sleep_until},
    },
    transport::{Addresses, Nat, SharedEndpoint, Tunnels},
};

/// The most peers about which a warning is logged.
const MAX_WARNED: usize = 256;
/// Connections that one peer may have to us. A peer that runs iroh-gossip's `net` part leaves older ones open for a
/// while.
const MAX_CONNECTIONS: usize = 64;
/// Tunnels that others may ask of this node: those that it forwards, and those that end here.
pub(super) const MAX_TUNNELS: usize = 1024;

/// Application error codes of a closed connection. Peers do not look at them.
pub(crate) const PROTOCOL_ERROR: u32 = 1;
const TOO_MANY: u32 = 2;

/// The wall clock, in Unix seconds.
pub(crate) type UnixSeconds = fn() -> u64;

/// The peers of a node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Peers(Arc<Inner>);

struct Inner {
    addresses: Addresses,
    usage: PeerUsage,
    unix_seconds: UnixSeconds,
    table: Mutex<Table>,
    own_link: Arc<OwnLink>,
    /// Passes each connection on to the task that serves its streams.
    arrivals: mpsc::UnboundedSender<Established>,
    stream_limit_warnings: Mutex<HashSet<EndpointId>>,
    /// Notified when a topic sends something.
    sends: Notify,
    hole_puncher: OnceLock<mpsc::Sender<Step>>,
    dialed: OnceLock<mpsc::UnboundedSender<Established>>,
    tunnel_capacity: Semaphore,
}

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Peers").field(self.endpoint()).finish()
    }
}

impl Peers {
    /// The peers, and a receiver of the connections as they come.
    pub(crate) fn new(
        addresses: Addresses,
        usage: PeerUsage,
        unix_seconds: UnixSeconds,
    ) -> (Self, mpsc::UnboundedReceiver<Established>) {
        let (arrivals, receiver) = mpsc::unbounded_channel();
        let inner = Inner {
            addresses,
            usage,
            unix_seconds,
            table: Mutex::default(),
            own_link: Arc::default(),
            arrivals,
            stream_limit_warnings: Mutex::default(),
            sends: Notify::new(),
            hole_puncher: OnceLock::new(),
            dialed: OnceLock::new(),
            tunnel_capacity: Semaphore::new(MAX_TUNNELS),
        };
        (Self(Arc::new(inner)), receiver)
    }

    pub(crate) fn endpoint(&self) -> &SharedEndpoint {
        self.0.addresses.endpoint()
    }

    pub(super) fn addresses(&self) -> &Addresses {
        &self.0.addresses
    }

    /// The steps of hole punching, for the one task that takes them.
    pub(crate) fn hole_punch_steps(&self) -> mpsc::Receiver<Step> {
        let (sender, steps) = mpsc::channel(step::MAX_PENDING);
        self.0.hole_puncher.get_or_init(|| sender);
        steps
    }

    /// The connections that this node dials from now on, for the one task that takes them.
    pub(super) fn dialed_connections(&self) -> mpsc::UnboundedReceiver<Established> {
        let (sender, dialed) = mpsc::unbounded_channel();
        self.0.dialed.get_or_init(|| sender);
        dialed
    }

    pub(super) fn queue_hole_punch(&self, step: Step) {
        // If the queue is full, the next dial tries again.
        let _ = self.0.hole_puncher.get().map(|steps| steps.try_send(step));
    }

    /// Handles a datagram: a step of hole punching, or a hint at another process with this node's key.
    pub(crate) fn take_datagram(&self, from: &EndpointId, datagram: &[u8]) {
        match Step::read(from, datagram) {
            Some(step) => self.queue_hole_punch(step),
            None => self.0.addresses.take_datagram(datagram),
        }
    }

    pub(crate) fn usage(&self) -> &PeerUsage {
        &self.0.usage
    }

    pub(crate) fn own_link(&self) -> &Arc<OwnLink> {
        &self.0.own_link
    }

    pub(crate) fn nat(&self) -> Option<&Nat> {
        self.0.addresses.nat()
    }

    /// See [`Nat::is_unreachable`].
    pub(crate) fn is_unreachable(&self) -> bool {
        !HAS_UDP || self.nat().is_some_and(Nat::is_unreachable)
    }

    pub(crate) fn tunnels(&self) -> &Tunnels {
        self.0.addresses.tunnels()
    }

    pub(super) fn tunnel_capacity(&self) -> &Semaphore {
        &self.0.tunnel_capacity
    }

    /// The time of the wall clock.
    pub(crate) fn unix_seconds(&self) -> u64 {
        (self.0.unix_seconds)()
    }

    /// Handles a connection, whichever side opened it. `None` if the connection is not served.
    pub(crate) fn take(&self, connection: Connection) -> Option<Established> {
        let established = {
            let mut table = self.table();
            let entry = table.entry(connection.remote_id());
            if entry.connections.len() >= MAX_CONNECTIONS {
                connection.close(TOO_MANY, b"too many connections");
                return None;
            }

            // The failure detector judges a peer as a whole, so the answers of its next process would hide the end of the last one.
            for older in connections(entry.open()) {
                let peers = self.clone();
                let new = connection.clone();
                task::spawn(async move {
                    if predecessor::is_replaced(&older, &new).await {
                        peers.close_dead(&older);
                    }
                });
            }

            let established = Established::new(connection);
            entry.connections.push(established.clone());
            entry.suspected_since = None;
            entry.clear_backoff();
            established
        };

        self.0.own_link.note_connection();

        // If the node is closed, nothing else would remove the connection.
        if self.0.arrivals.send(established.clone()).is_err() {
            self.remove(&established.connection, established.number);
            return None;
        }
        Some(established)
    }

    /// Forgets a connection that has ended. Returns the peer's older connections.
    pub(crate) fn remove(&self, ended: &Connection, number: u64) -> Vec<Connection> {
        let older = self.with(&ended.remote_id(), |entry| {
            entry.connections.retain(|established| established.number != number);
            let is_lost = ended.close_reason() == Some(Closed::Lost) || entry.suspected_since.is_some();
            entry.lost_at = is_lost.then(Instant::now);
            entry.suspected_since.take_if(|_| entry.connections.is_empty());
            connections(entry.connections.iter().filter(|established| established.number < number))
        });
        older.unwrap_or_default()
    }

    /// The newest open connection to a peer.
    pub(crate) fn connection_to(&self, peer: &EndpointId) -> Option<Established> {
        self.with(peer, |entry| entry.open().next_back().map(Established::leased))?
    }

    /// The open connections to a peer.
    pub(super) fn all_to(&self, peer: &EndpointId) -> Vec<Connection> {
        self.with(peer, |entry| connections(entry.open())).unwrap_or_default()
    }

    /// Notes that a topic sends something.
    pub(crate) fn note_sending(&self) {
        self.0.sends.notify_one();
    }

    /// Sends a probe for the failure detector, unless any topic has done so within `interval`.
    pub(crate) fn probe(&self, peer: &EndpointId, interval: Duration) {
        for established in self.table().0.get_mut(peer).into_iter().flat_map(|entry| &mut entry.connections) {
            if established.probed.is_none_or(|at| at.elapsed() >= interval) {
                established.probed = Some(Instant::now());
                // An empty datagram elicits an acknowledgment (RFC 9221).
                established.connection.send_datagram(Bytes::new());
            }
        }
        self.note_sending();
    }

    /// Waits until a peer has `acknowledged` the end of a stream. QUIC delays the acknowledgment of a single packet by 25 ms, but not that
    /// of two (RFC 9000, 13.2.2), and has no call that asks for one. So a probe follows in a packet of its own.
    pub(crate) async fn elicit_ack(self, peer: EndpointId, mut acknowledged: BoxFuture<'static, ()>) {
        // The connection's task sends the stream's end meanwhile.
        tokio::task::yield_now().await;
        if (&mut acknowledged).now_or_never().is_some() {
            return;
        }

        for connection in self.all_to(&peer) {
            connection.send_datagram(Bytes::new());
        }
        acknowledged.await;
    }

    /// Waits until a topic sends something.
    pub(super) async fn sending(&self) {
        self.0.sends.notified().await;
    }

    /// Records whether the failure detector suspects a peer.
    pub(super) fn set_suspected(&self, peer: EndpointId, is_suspected: bool) {
        self.with(&peer, |entry| {
            let since = entry.suspected_since.unwrap_or_else(Instant::now);
            entry.suspected_since = (is_suspected && !entry.connections.is_empty()).then_some(since);
            entry.changed.send_replace(());
        });
    }

    /// Puts off the time at which a suspected peer counts as dead, whenever a request to or from that peer would be lost with its connection.
    pub(super) fn set_request_grace(&self, peer: &EndpointId, until: Instant) {
        self.with(peer, |entry| entry.request_grace_until = Some(until));
    }

    pub(super) fn note_refused_tunnel(&self, target: &EndpointId) {
        self.with(target, |entry| entry.refused_tunnel_at = Some(Instant::now()));
    }

    pub(super) fn has_just_refused_tunnel(&self, target: &EndpointId) -> bool {
        self.with(target, |entry| entry.refused_tunnel_at)
            .flatten()
            .is_some_and(|at| at.elapsed() < timers::TUNNEL_AFTER)
    }

    pub(crate) fn is_suspected(&self, peer: &EndpointId) -> bool {
        self.with(peer, |entry| entry.suspected_since).flatten().is_some()
    }

    /// Waits until [`Peers::is_suspected`].
    pub(crate) async fn suspected(&self, peer: EndpointId) {
        self.until(peer, |entry| if entry.suspected_since.is_some() { Break(()) } else { Continue(None) }).await;
    }

    /// Whether a peer has been suspected for long enough to count as dead.
    pub(crate) fn is_gone(&self, peer: &EndpointId) -> bool {
        let has_request = self.usage().has_unrepeatable(peer);
        self.with(peer, |entry| entry.gone_at(has_request)).flatten().is_some_and(|at| at <= Instant::now())
    }

    /// Waits until [`Peers::is_gone`], and probes the peer meanwhile. Otherwise a killed one would be noticed only when its
    /// connection times out.
    pub(crate) async fn gone(&self, peer: EndpointId) {
        let probes = async {
            loop {
                sleep(timers::PROBE_INTERVAL).await;
                self.probe(&peer, timers::PROBE_INTERVAL);
            }
        };
        select! {
            biased;
            () = self.declared_gone(peer) => {}
            never = probes => never,
        }
    }

    /// Like [`Peers::gone`], without probes. An idle connection then carries nothing.
    pub(crate) async fn declared_gone(&self, peer: EndpointId) {
        let is_gone = |entry: &mut Entry| match entry.gone_at(self.usage().has_unrepeatable(&peer)) {
            Some(at) if at <= Instant::now() => Break(()),
            at => Continue(at),
        };
        self.until(peer, is_gone).await;
    }

    /// Waits until a peer would count as dead but for an open request. Its connection stays open for that request, and for nothing else.
    /// The wait does not end before `earliest`.
    pub(super) async fn dead_but_for_requests(self, peer: EndpointId, earliest: Instant) {
        let is_in_grace = |entry: &mut Entry| match entry.gone_at(false).map(|at| at.max(earliest)) {
            Some(at) if at <= Instant::now() && self.usage().has_unrepeatable(&peer) => Break(()),
            at => Continue(at.filter(|at| *at > Instant::now())),
        };
        self.until(peer, is_in_grace).await;
    }

    /// The open connections, by peer.
    pub(crate) fn established(&self) -> HashMap<EndpointId, Vec<Connection>> {
        let table = self.table();
        let connected = table.0.iter().filter(|(_, entry)| !entry.connections.is_empty());
        connected.map(|(peer, entry)| (*peer, connections(entry.open()))).collect()
    }

    /// The number of acknowledgments received from a peer.
    pub(crate) fn acknowledged(&self, peer: &EndpointId) -> u64 {
        self.with(peer, |entry| entry.connections.iter().map(|it| it.connection.counters().acks).sum()).unwrap_or(0)
    }

    /// Closes a connection whose peer is gone. Every topic forgets that neighbor, even if another process has the same
    /// key now.
    pub(crate) fn close_dead(&self, dead: &Connection) {
        if let Some(established) = self.find(&dead.remote_id(), |established| established.connection.id() == dead.id())
        {
            established.is_dead.store(true, Ordering::Relaxed);
        }
        dead.close(0, b"replaced");
    }

    /// Closes the connections of a dead peer, so that it can be redialed. Another process may have its key by now.
    pub(crate) fn close_if_gone(&self, peer: &EndpointId) {
        if self.is_gone(peer) {
            for dead in &self.all_to(peer) {
                self.close_dead(dead);
            }
        }
    }

    /// Runs `work`, and ends the connections to a peer as soon as the failure detector declares it dead.
    pub(crate) async fn closing_if_gone<T>(&self, peer: EndpointId, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        tokio::select! {
            biased;
            () = self.gone(peer) => self.close_if_gone(&peer),
            done = &mut work => return done,
        }
        work.await
    }

    /// See [`Entry::is_lost`].
    pub(crate) fn is_lost(&self, peer: &EndpointId) -> bool {
        self.with(peer, |entry| entry.is_lost()) == Some(true)
    }

    /// Whether there is a connection to a peer, and the failure detector does not suspect it.
    pub(crate) fn is_responsive(&self, peer: &EndpointId) -> bool {
        self.connection_to(peer).is_some() && !self.is_suspected(peer)
    }

    /// A permit to hold a stream whose topic is not open. `None` if its connection has too many.
    pub(crate) fn parking(&self, peer: &EndpointId, connection: u64) -> Option<OwnedSemaphorePermit> {
        self.find(peer, |established| established.number == connection)?.parking.try_acquire_owned().ok()
    }

    /// Closes a connection whose peer violates the protocol.
    pub(crate) fn refuse(&self, peer: &EndpointId, connection: u64) {
        self.close(peer, connection, PROTOCOL_ERROR, b"not a message");
    }

    /// Closes a connection whose peer opens more streams than a member needs.
    pub(crate) fn refuse_more(&self, peer: &EndpointId, connection: u64) {
        self.close(peer, connection, TOO_MANY, b"too many streams");
    }

    /// Warns once about a peer that allows fewer streams than there are topics.
    pub(crate) fn warn_of_stream_limit(&self, peer: &EndpointId) {
        let mut warned = self.0.stream_limit_warnings.lock().unpoisoned();
        if warned.len() < MAX_WARNED && warned.insert(*peer) {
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
        if let Some(established) = self.find(peer, |established| established.number == connection) {
            tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), reason = %reason.escape_ascii(), "a peer does not keep to the gossip protocol");
            established.connection.close(code, reason);
        }
    }

    /// Waits until `check` breaks. It is called whenever the peer's entry changes, and at the time that it names.
    async fn until<T>(&self, peer: EndpointId, check: impl Fn(&mut Entry) -> ControlFlow<T, Option<Instant>>) -> T {
        loop {
            let (mut changed, at) = {
                let mut table = self.table();
                let entry = table.entry(peer);
                match check(entry) {
                    Break(value) => return value,
                    Continue(at) => (entry.changed.subscribe(), at),
                }
            };
            select! {
                biased;
                _ = changed.changed() => {}
                Some(()) = OptionFuture::from(at.map(sleep_until)) => {}
            }
        }
    }

    pub(super) fn find(&self, peer: &EndpointId, is_it: impl Fn(&Established) -> bool) -> Option<Established> {
        self.with(peer, |entry| entry.connections.iter().find(|established| is_it(established)).cloned())?
    }

    fn with<T>(&self, peer: &EndpointId, work: impl FnOnce(&mut Entry) -> T) -> Option<T> {
        self.table().0.get_mut(peer).map(work)
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.table.lock().unpoisoned()
    }
}

fn connections<'a>(all: impl Iterator<Item = &'a Established>) -> Vec<Connection> {
    all.map(|established| established.connection.clone()).collect()
}

/// The span of a dial or a connection.
pub(crate) fn peer_span(peer: &EndpointId) -> tracing::Span {
    tracing::debug_span!(target: "dtt::node", "peer", id = %peer.fmt_short())
}
