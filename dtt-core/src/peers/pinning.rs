//! Stops iroh's repeated hole punching on connections that are direct already.
//!
//! iroh punches holes each minute between all addresses of two nodes, and pads every answer. With two IPv6 addresses on each host, that is
//! nine tenths of an idle member's traffic. Only the dialer starts a round. So the dialer [replaces](super::replacement) a settled
//! connection with a [pinned](crate::transport::SharedEndpoint::connect_pinned) one, which iroh leaves alone.
//!
//! A pinned connection finds no better path. So when either end gets a new IP address, or when the path has become far slower, the dialer
//! makes an ordinary connection beside it. If that one finds a better path, it takes over. A pinned connection whose path breaks is closed
//! and dialed again like any other.

mod slowdown;

use std::{collections::BTreeSet, net::IpAddr, time::Duration};

use bytes::Bytes;
use futures_util::{StreamExt, stream::FuturesUnordered};
use iroh::{EndpointAddr, TransportAddr};
use rand::RngExt;
use tokio::sync::{mpsc, watch};

use self::slowdown::Slowdown;
use super::{
    connections::Connections,
    established::Established,
    framing::{Frames, StreamError},
    manager::Peers,
    replacement::{Replacement, Signals, await_signal, signal},
    timers,
};
use crate::{
    base::{
        connection::{Connection, Path, SendStream, while_open},
        random,
        time::{Elapsed, Instant, sleep, timeout},
    },
    transport::{HOLE_PUNCHING_REPEATS_ABOVE, PinnedDial, address_ranking},
};

/// A node with up to so many pinned connections searches on all of them at once.
const SEARCHES_AT_ONCE: usize = 8;
/// A search takes this many round trips beyond the time for hole punching, to exchange addresses and to validate a path.
const SEARCH_ROUND_TRIPS: u32 = 4;
/// Probes on both connections before their round trips are compared. Each sample moves QUIC's average by an eighth (RFC 9002, 5.3).
const COMPARISON_PROBES: u32 = 40;

/// A node's part in pinning, at both ends of a connection. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Pinning {
    peers: Peers,
    connections: Connections,
    /// When this node last got an IP address that it did not have before. Each pinned connection has a receiver.
    new_address_at: watch::Sender<Instant>,
}

/// Why a connection has not been replaced.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("the peer accepts no replacement")]
    Refused,
    #[error("the dial failed: {0}")]
    Dial(String),
    #[error("the dial timed out")]
    Timeout(#[from] Elapsed),
    #[error("the path has changed during the dial")]
    PathChanged,
    #[error("there is no better path")]
    NoBetterPath,
    #[error(transparent)]
    Stream(#[from] StreamError),
}

impl Pinning {
    pub(crate) fn new(peers: Peers, connections: Connections) -> Self {
        Self { peers, connections, new_address_at: watch::Sender::new(Instant::now()) }
    }

    /// Follows each connection that the node dials after this call. The future runs for the node's lifetime.
    pub(crate) fn run(self) -> impl Future<Output = ()> {
        let dialed = self.peers.dialed_connections();
        async move {
            tokio::join!(self.note_new_addresses(), self.follow_all(dialed));
        }
    }

    async fn follow_all(&self, mut dialed: mpsc::UnboundedReceiver<Established>) {
        let mut followed = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some(_) = followed.next() => {}
                Some(established) = dialed.recv() => followed.push(self.follow(established)),
                else => return,
            }
        }
    }

    /// Serves a connection that a peer has dialed as a replacement.
    pub(crate) async fn accept(&self, new: Connection) {
        let peer = new.remote_id();
        let (replacement, Signals { send, frames }) = match Replacement::accept(&self.peers, &self.connections, new)
            .await
        {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), %error, "a replacement was not accepted");
                return;
            }
        };

        // A closed connection keeps its memory while any handle lives, so the handle must end with this step.
        let new = replacement.new.clone();
        let close_old = async move { replacement.close_old(frames).await };
        tokio::join!(close_old, while_open(&new.connection, self.report_new_addresses(send)));
    }

    /// Each report makes the dialer search for a better path, so the dialers get their reports at different times.
    async fn report_new_addresses(&self, mut send: SendStream) {
        let mut new_addresses = self.new_addresses();
        while new_addresses.changed().await.is_ok() {
            sleep(self.search_delay()).await;
            new_addresses.mark_unchanged();
            // The dialer of an ordinary connection has stopped reading, since iroh tells it the addresses.
            if signal(&mut send).await.is_err() {
                return;
            }
            sleep(timers::HOLE_PUNCHING_TIME).await;
        }
    }

    /// Spreads the searches of a node with many pinned connections. Each search takes a second connection, and the process does not
    /// return the memory of a peak.
    fn search_delay(&self) -> Duration {
        let other_connections = self.new_address_at.receiver_count().saturating_sub(1);
        let rounds = u32::try_from(other_connections / SEARCHES_AT_ONCE).unwrap_or(u32::MAX);
        let spread = (timers::HOLE_PUNCHING_TIME * rounds).min(timers::PINNING_JITTER);
        random::rng().random_range(Duration::ZERO..=spread)
    }

    /// Replaces a dialed connection with a pinned and an ordinary one in turn. Ends with the connection, or when the peer refuses.
    async fn follow(&self, mut ordinary: Established) -> Option<()> {
        let jitter = random::rng().random_range(Duration::ZERO..timers::PINNING_JITTER);
        while_open(&ordinary.connection, sleep(jitter)).await?;

        let mut slowdown = Slowdown::default();
        loop {
            let (pinned, Signals { send, frames }) =
                while_open(&ordinary.connection, self.pin_when_settled(&ordinary)).await??;
            drop(ordinary);

            // A request or a tunnel may keep the old connection for long, which must not delay the change to a better path.
            let new = pinned.new.clone();
            let release_old = async move { pinned.release_old(send).await };
            let unpin = while_open(&new.connection, self.unpin_for_better_path(&new, frames, &mut slowdown));
            let ((), unpinned) = tokio::join!(release_old, unpin);
            let (unpinned, Signals { send, .. }) = unpinned?;

            unpinned.release_old(send).await;
            ordinary = unpinned.new;
        }
    }

    /// `None` if the peer refuses.
    async fn pin_when_settled(&self, ordinary: &Established) -> Option<(Replacement, Signals)> {
        let mut failures = 0;
        loop {
            sleep(timers::PINNING_BACKOFF.delay(failures)).await;
            let Some(path) = self.path_to_pin(&ordinary.connection).await else { continue };

            match logged(ordinary, "pin", self.pin(ordinary, path).await) {
                Ok(pinned) => return Some(pinned),
                Err(Failure::Refused) => return None,
                Err(_) => failures = failures.saturating_add(1),
            }
        }
    }

    /// The connection's path, if hole punching is repeated on it, and if now is a good time to end that.
    async fn path_to_pin(&self, connection: &Connection) -> Option<Path> {
        let path = direct_path(connection)?;
        let is_on_this_machine = matches!(path.remote, TransportAddr::Ip(remote) if remote.ip().is_loopback());
        let is_costly = path.round_trip > HOLE_PUNCHING_REPEATS_ABOVE && !is_on_this_machine;
        if !is_costly || !self.is_worth_replacing(connection) {
            return None;
        }

        // A new connection begins with a small congestion window, which would slow a transfer down.
        let frames = connection.counters().stream;
        sleep(timers::PINNING_QUIET_TIME).await;
        let is_quiet = connection.counters().stream == frames && !self.peers.own_link().state().is_full;
        (is_quiet && !self.peers.endpoint().mode().is_paused()).then_some(path)
    }

    /// A tunnel would keep the old connection open, and the node would pay for both.
    fn is_worth_replacing(&self, connection: &Connection) -> bool {
        let peer = connection.remote_id();
        self.peers.usage().is_used(&peer) && !self.peers.usage().has_tunnels(&peer)
    }

    async fn pin(&self, ordinary: &Established, path: Path) -> Result<(Replacement, Signals), Failure> {
        let peer = ordinary.connection.remote_id();
        let dial = self.peers.endpoint().connect_pinned(peer, path.clone());
        let pinned = match timeout(timers::DIAL_TIMEOUT, dial).await?.map_err(Failure::Dial)? {
            PinnedDial::Connected(pinned) => pinned,
            PinnedDial::Refused => return Err(Failure::Refused),
        };

        // The handshake has taken whichever path was selected at the time, and that may have been a relay.
        if direct_path(&ordinary.connection).is_none_or(|now| now.remote != path.remote) {
            return Err(Failure::PathChanged);
        }

        // iroh forgets a peer's addresses a minute after the last connection that it manages. A dial after a break needs them.
        self.peers.addresses().note_reached(peer).await;
        Ok(Replacement::offer(&self.peers, &self.connections, ordinary, pinned).await?)
    }

    async fn unpin_for_better_path(
        &self,
        pinned: &Established,
        mut reports: Frames,
        slowdown: &mut Slowdown,
    ) -> (Replacement, Signals) {
        let mut new_addresses = self.new_addresses();
        slowdown.begin_path();
        loop {
            tokio::select! {
                Ok(()) = new_addresses.changed() => {}
                // The stream ends only if the peer is closing.
                Ok(()) = await_signal(&mut reports) => {}
                () = slowdown.until_slow(|| pinned.connection.round_trip()) => {}
            }
            if let Some(unpinned) = self.unpin_until_decided(pinned).await {
                return unpinned;
            }
        }
    }

    /// `None` if there is no better path.
    async fn unpin_until_decided(&self, pinned: &Established) -> Option<(Replacement, Signals)> {
        let mut failures = 0;
        loop {
            // The sender lives as long as the endpoint.
            let _ = self.peers.endpoint().mode().watch_paused().wait_for(|is_paused| !is_paused).await;
            match logged(pinned, "unpin", self.unpin(pinned).await) {
                Ok(unpinned) => return Some(unpinned),
                Err(Failure::NoBetterPath) => return None,
                Err(_) => sleep(timers::PINNING_BACKOFF.delay(failures)).await,
            }
            failures = failures.saturating_add(1);
        }
    }

    /// A path that is only as good must not take over. The peer's iroh would keep the old one selected, and might then send through the relay.
    async fn unpin(&self, pinned: &Established) -> Result<(Replacement, Signals), Failure> {
        let ordinary = self.search(&pinned.connection).await?;
        Ok(Replacement::offer(&self.peers, &self.connections, pinned, ordinary).await?)
    }

    /// An ordinary connection that has a much better path than the pinned one.
    async fn search(&self, pinned: &Connection) -> Result<Connection, Failure> {
        sleep(self.search_delay()).await;
        let present = direct_path(pinned).ok_or(Failure::PathChanged)?;
        let peer = EndpointAddr::from_parts(pinned.remote_id(), [present.remote.clone()]);
        let dial = self.peers.endpoint().connect_unpinned(peer);
        let ordinary = timeout(timers::DIAL_TIMEOUT, dial).await?.map_err(Failure::Dial)?;

        let has_better_path = async {
            while !direct_path(&ordinary).is_some_and(|path| is_much_better(&path, &present)) {
                sleep(timers::PATH_PROBE_INTERVAL).await;
            }
        };
        let limit = timers::HOLE_PUNCHING_TIME + present.round_trip * SEARCH_ROUND_TRIPS;
        timeout(limit, has_better_path).await.or(Err(Failure::NoBetterPath))?;

        let is_local = direct_path(&ordinary).is_some_and(|path| has_become_local(&path, &present));
        if is_local || stays_much_better(&ordinary, pinned).await { Ok(ordinary) } else { Err(Failure::NoBetterPath) }
    }

    /// Ports are left out, because some NATs show another port to each observer.
    async fn note_new_addresses(&self) {
        let mut addresses = self.peers.endpoint().addresses();
        let mut known = BTreeSet::new();
        while let Some(address) = addresses.next().await {
            let current: BTreeSet<IpAddr> = address.ip_addrs().map(|it| it.ip()).collect();
            if !current.is_subset(&known) {
                self.new_address_at.send_replace(Instant::now());
            }
            known = current;
        }
    }

    /// Notified when this node gets a new IP address. An address that is so recent that hole punching may have missed it counts too.
    fn new_addresses(&self) -> watch::Receiver<Instant> {
        let mut new_addresses = self.new_address_at.subscribe();
        if new_addresses.borrow().elapsed() < timers::HOLE_PUNCHING_TIME {
            new_addresses.mark_changed();
        }
        new_addresses
    }
}

/// Compares two connections during the same seconds. On a full link, all paths wait in one queue, and a path that was measured just
/// when the queue was short only looks better.
async fn stays_much_better(candidate: &Connection, present: &Connection) -> bool {
    for _ in 0..COMPARISON_PROBES {
        // An empty datagram elicits an acknowledgment (RFC 9221).
        candidate.send_datagram(Bytes::new());
        present.send_datagram(Bytes::new());
        sleep(timers::PATH_PROBE_INTERVAL).await;
    }
    // The probes may still be in the queue.
    sleep(present.round_trip().unwrap_or_default()).await;

    let paths = direct_path(candidate).zip(direct_path(present));
    paths.is_some_and(|(candidate, present)| is_much_better(&candidate, &present))
}

fn is_much_better(path: &Path, present: &Path) -> bool {
    has_become_local(path, present) || path.round_trip * 2 <= present.round_trip
}

/// A new path has a single sample of its round trip, which a busy machine inflates. So a path within the local network counts in any case.
fn has_become_local(path: &Path, present: &Path) -> bool {
    let is_near =
        |path: &Path| matches!(path.remote, TransportAddr::Ip(remote) if address_ranking::is_near(remote.ip()));
    path.remote != present.remote && is_near(path) && !is_near(present)
}

/// The selected path of a connection, if that path is direct.
fn direct_path(connection: &Connection) -> Option<Path> {
    connection.paths().into_iter().find(|path| path.selected.is_some() && path.remote.is_ip())
}

fn logged<T>(old: &Established, step: &str, outcome: Result<T, Failure>) -> Result<T, Failure> {
    let peer = old.connection.remote_id();
    match &outcome {
        Ok(_) => tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), step, "a connection is replaced"),
        Err(error) => {
            tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), step, %error, "a connection is not replaced")
        }
    }
    outcome
}

#[cfg(test)]
mod tests;
