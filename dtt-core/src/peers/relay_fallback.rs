//! Moves a peer to its relay when the direct path to it breaks, as when a router's address or mapping changes, or UDP gets blocked.
//!
//! QUIC does not do that in time. It gives up a direct path after 15 s, but only if the connection has another path. The idle path through
//! the relay has mostly timed out by then (n0-computer/noq, issue 803), and a pinned connection has none. So the connection hangs for 30 s.
//! A new handshake would take the broken path too, as long as the peer has any connection. So the silent connections are closed, and
//! the peer is dialed again.
//!
//! Closing loses what is in flight, so silence alone is not enough: the peer may be stopped for a moment, or this node may be offline. The
//! peer has to answer through its relay, and be silent on the direct path before and after that.
//!
//! A router that changes its address also cuts the node's connection to the relay, so no peer can tell the node about the break. The node
//! finds out only by sending, and keep-alives are too rare for that. So it sends heartbeats to one peer beyond its router.

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{StreamExt, stream::FuturesUnordered};
use iroh::{EndpointId, TransportAddr};
use tokio::{select, sync::Notify};

use super::{manager::Peers, timers, verdict::Verdict};
use crate::{
    base::{
        connection::{Connection, Counters, Path, while_open},
        platform::HAS_UDP,
        time::{Instant, sleep},
    },
    transport::{Fault, address_ranking},
};

/// Round trips that an acknowledgment may take before the relay is tried. QUIC retransmits within them.
const ROUND_TRIPS: u32 = 3;
/// Probes on the direct path after the relay has worked, and the round trips that the last one may take.
const LAST_PROBES: u32 = 5;
const LAST_ROUND_TRIPS: u32 = 2;

/// Watches the direct connections for the node's lifetime. It reads their counters whenever the failure detector has `polled`, and at
/// each heartbeat: while no topic sends, an unanswered keep-alive shows a break.
pub(super) async fn run(peers: &Peers, polled: &Notify, on_verdict: &impl Fn(Verdict)) {
    if !HAS_UDP || !peers.endpoint().has_relays() {
        return;
    }

    let mode = peers.endpoint().mode();
    let mut before: HashMap<usize, Counters> = HashMap::new();
    let mut checked_peers = HashSet::new();
    let mut checks = FuturesUnordered::new();
    let mut heartbeat_at = Instant::now() + timers::HEARTBEAT_INTERVAL;
    let is_needed = |peer: &EndpointId| !mode.is_paused() && peers.usage().is_used(peer);

    loop {
        select! {
            biased;
            Some(peer) = checks.next() => {
                checked_peers.remove(&peer);
                continue;
            }
            () = polled.notified() => {}
            () = mode.sleep_until(heartbeat_at) => {}
        }

        let mut now = HashMap::new();
        let established = peers.established();
        for (&peer, connections) in &established {
            for connection in connections {
                let counters = connection.counters();
                now.insert(connection.id(), counters);
                let is_unanswered = before
                    .get(&connection.id())
                    .is_some_and(|before| counters.acks == before.acks && counters.sent > before.sent);
                if is_unanswered && is_direct(connection) && is_needed(&peer) && checked_peers.insert(peer) {
                    checks.push(check(peers, Observed::new(connection.clone()), on_verdict));
                }
            }
        }
        before = now;

        if Instant::now() < heartbeat_at {
            continue;
        }
        heartbeat_at = Instant::now() + timers::HEARTBEAT_INTERVAL;
        let candidates = established.iter().filter(|(peer, _)| !checked_peers.contains(*peer) && is_needed(peer));
        if let Some(connection) = heartbeat_target(candidates.flat_map(|(_, connections)| connections)) {
            checked_peers.insert(connection.remote_id());
            let observed = Observed::new(connection.clone());
            observed.probe();
            checks.push(check(peers, observed, on_verdict));
        }
    }
}

/// The choice is the same each time, so the heartbeats take the place of that connection's keep-alives.
fn heartbeat_target<'a>(connections: impl Iterator<Item = &'a Connection>) -> Option<&'a Connection> {
    let mut connections: Vec<_> = connections.collect();
    connections.sort_by_key(|connection| connection.id());
    connections.into_iter().find(|connection| connection.paths().iter().any(may_cross_nat))
}

/// An IPv6 address belongs to this machine, so the system reports its change.
fn may_cross_nat(path: &Path) -> bool {
    let TransportAddr::Ip(remote) = path.remote else { return false };
    path.selected.is_some() && remote.is_ipv4() && !address_ranking::is_near(remote.ip())
}

/// A connection whose last path has timed out counts too.
fn is_direct(connection: &Connection) -> bool {
    let paths = connection.paths();
    paths.is_empty() || paths.iter().any(|path| path.remote.is_ip())
}

/// A connection, and its acknowledgments when a check began.
struct Observed {
    connection: Connection,
    acks: u64,
}

impl Observed {
    fn new(connection: Connection) -> Self {
        Self { acks: connection.counters().acks, connection }
    }

    fn probe(&self) {
        // An empty datagram elicits an acknowledgment (RFC 9221).
        self.connection.send_datagram(Bytes::new());
    }

    fn is_silent(&self) -> bool {
        self.connection.close_reason().is_none() && self.connection.counters().acks == self.acks
    }
}

/// Replaces the peer's silent connections if the path of this one is broken. Returns the peer.
async fn check(peers: &Peers, unanswered: Observed, on_verdict: &impl Fn(Verdict)) -> EndpointId {
    let peer = unanswered.connection.remote_id();
    let round_trip = unanswered.connection.round_trip().unwrap_or_default();
    let all: Vec<Observed> = peers.all_to(&peer).into_iter().map(Observed::new).collect();
    let probe = || {
        for observed in &all {
            observed.probe();
        }
    };
    let verdict = is_broken(round_trip, || unanswered.is_silent(), probe, relay_works(peers, peer));
    if while_open(&unanswered.connection, verdict).await != Some(true) {
        return peer;
    }

    tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), "a peer answers only through its relay");
    on_verdict(Verdict::PathBroken(peer));
    drop(unanswered);
    for observed in all {
        if observed.is_silent() {
            peers.close_dead(&observed.connection);
        }
    }

    if !peers.endpoint().mode().is_paused() && peers.connect(peer).await.is_some() {
        on_verdict(Verdict::Recovered(peer));
    }
    peer
}

/// Whether a path stays silent although the relay works. Returns false soon after the silence ends.
async fn is_broken(
    round_trip: Duration,
    is_silent: impl Fn() -> bool,
    probe: impl Fn(),
    relay_works: impl Future<Output = ()>,
) -> bool {
    let silence_ends = async {
        while is_silent() {
            sleep(timers::DETECTOR_POLL_INTERVAL).await;
        }
    };

    let evidence = async {
        sleep(timers::DETECTOR_POLL_INTERVAL + round_trip * ROUND_TRIPS).await;
        if !is_silent() {
            return false;
        }
        relay_works.await;
        // An outage of either end may have ended just now.
        for _ in 0..LAST_PROBES {
            probe();
            sleep(timers::PATH_PROBE_INTERVAL).await;
        }
        sleep(round_trip * LAST_ROUND_TRIPS).await;
        is_silent()
    };

    select! {
        biased;
        () = silence_ends => false,
        is_broken = evidence => is_broken,
    }
}

/// Waits until the peer answers through a relay. The break may have cut this node's own connection to the relay too. The peer's ping and
/// the next dial both need that connection, so it is renewed meanwhile.
async fn relay_works(peers: &Peers, peer: EndpointId) {
    tokio::join!(Box::pin(peers.endpoint().probe_home_relay()), ping_until_answered(peers, peer));
}

async fn ping_until_answered(peers: &Peers, peer: EndpointId) {
    loop {
        match peers.addresses().ping_through_relay(peer).await {
            Ok(()) => return,
            // A relay that admits only listed keys refuses that of the ping. It works, so the failure detector decides.
            Err(Fault::Refused) => return peers.gone(peer).await,
            Err(fault) => {
                tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), ?fault, "cannot ping through a relay")
            }
        }
        sleep(timers::PROBE_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use iroh::endpoint::LocalTransportAddr;

    use super::*;
    use crate::base::time::sleep_until;

    const ROUND_TRIP: Duration = Duration::from_millis(50);
    const NEVER: u64 = 30_000;

    /// The direct path acknowledges by itself, and answers probes, from these times on. The relay answers at that time. All are in
    /// milliseconds. Returns the outcome, when it came, and whether the relay was tried.
    async fn outcome(acknowledges: u64, answers_probes: u64, relay_answers: u64) -> (bool, u128, bool) {
        let begin = Instant::now();
        let at = |milliseconds| begin + Duration::from_millis(milliseconds);
        let acknowledged_at = Cell::new(at(acknowledges));
        let is_relay_tried = Cell::new(false);
        let probe = || {
            if Instant::now() >= at(answers_probes) {
                acknowledged_at.set(acknowledged_at.get().min(Instant::now() + ROUND_TRIP));
            }
        };
        let relay_works = async {
            is_relay_tried.set(true);
            sleep_until(at(relay_answers)).await;
        };
        let is_broken = is_broken(ROUND_TRIP, || Instant::now() < acknowledged_at.get(), probe, relay_works).await;
        (is_broken, begin.elapsed().as_millis(), is_relay_tried.get())
    }

    #[test]
    fn only_a_path_that_may_cross_a_nat_gets_heartbeats() {
        let ip = |text: &str| TransportAddr::Ip(text.parse().unwrap());
        for (remote, is_selected, expected) in [
            (ip("203.0.113.1:1"), true, true),
            (ip("203.0.113.1:1"), false, false),
            (ip("127.0.0.1:1"), true, false),
            (ip("[2001:db8::1]:1"), true, false),
            (TransportAddr::Relay("https://relay.example".parse().unwrap()), true, false),
        ] {
            let selected = is_selected.then_some(LocalTransportAddr::Ip(None));
            let path = Path { remote, selected, round_trip: ROUND_TRIP };
            assert_eq!(may_cross_nat(&path), expected, "{path:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_path_is_broken_soon_after_the_relay_has_answered() {
        let (is_broken, milliseconds, _) = outcome(NEVER, NEVER, 700).await;
        assert!(is_broken && milliseconds < 1100, "{milliseconds}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_retransmission_costs_no_connection_to_the_relay() {
        let (is_broken, _, is_relay_tried) = outcome(390, 0, 0).await;
        assert!(!is_broken && !is_relay_tried);
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_was_stopped_or_offline_keeps_its_connection() {
        for outage in [1000, 2500, 12_000] {
            assert!(!outcome(NEVER, outage, outage).await.0, "both paths are back after {outage} ms");
            assert!(!outcome(outage, outage, 2 * NEVER).await.0, "only the direct path is back after {outage} ms");
        }
    }
}
