//! Retries joins that get no response.
//!
//! After a node restarts with the same key, its former neighbors ignore its joins: they count it as a neighbor until a
//! connection to it ends. `peers/acceptor.rs` handles that, but iroh-gossip's `net` layer does not. So each join is
//! supervised, and repeated over a new connection if it has no effect.
//!
//! With many topics between two nodes, such a peer may count us as a neighbor on a topic that we have closed: if several
//! topics are closed at once, it loses the messages that say so. Then it does not answer joins until a connection ends.
//! Other topics use the connection too, so it ends only if the topic has no neighbor and the peer has left two joins
//! unanswered, and no more than twice. A neighbor that has disconnected gracefully has left the topic, so the connection to it stays.
//! It always stays on version 2 topics, since peers there run the same gossip layer as this node.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

use iroh::{EndpointAddr, EndpointId};

use super::timers;
use crate::{
    base::{
        connection::Connection,
        overload::sleep_in_steps,
        sync::Unpoisoned,
        time::{Instant, sleep},
    },
    peers::{Connections, DialPriority, NO_ANSWER, Peers},
};

/// Round trips that are added to the join timeout.
const JOIN_ROUND_TRIPS: u32 = 6;
/// A new connection prolongs the wait for an answer, at most this many times.
const MAX_EXTENSIONS: usize = 4;

/// Shared by the topics of a node.
#[derive(Debug, Clone)]
pub(crate) struct Connector(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    peers: Peers,
    connections: Connections,
    /// When connections that other topics used were last ended.
    ended: Mutex<HashMap<EndpointId, Instant>>,
}

impl Connector {
    pub(crate) fn new(peers: Peers, connections: Connections) -> Self {
        Self(Arc::new(Inner { peers, connections, ended: Mutex::default() }))
    }

    pub(crate) fn peers(&self) -> &Peers {
        &self.0.peers
    }

    /// Whether a former neighbor has closed or is unresponsive. One that merely evicted us stays connected for a while.
    pub(crate) async fn is_gone(&self, peer: EndpointId) -> bool {
        sleep(timers::LEAVE_GRACE).await;
        !self.0.peers.is_responsive(&peer)
    }

    pub(crate) fn is_connected(&self, peer: &EndpointId) -> bool {
        !self.0.connections.to(peer).is_empty()
    }

    /// Adds the addresses at which a connected peer is reached.
    pub(crate) fn reached(&self, mut peer: EndpointAddr) -> EndpointAddr {
        for (connection, _) in self.0.connections.to(&peer.id) {
            peer.addrs.extend(connection.paths().into_iter().map(|path| path.remote).filter(|it| !it.is_custom()));
        }
        peer
    }

    /// Whether a connection that other topics use may end now, so that the peer forgets us and answers.
    pub(super) fn may_end(&self, peer: EndpointId) -> bool {
        if !self.0.peers.usage().contains(&peer) {
            return false;
        }
        let mut ended = self.0.ended.lock().unpoisoned();
        ended.retain(|_, at| at.elapsed() < timers::RECONNECT_INTERVAL);
        let may_end = !ended.contains_key(&peer);
        ended.entry(peer).or_insert_with(Instant::now);
        may_end
    }

    /// Waits as long as an answer may take. Returns the connections on which it is overdue. A connection that came
    /// meanwhile gets its full time.
    pub(super) async fn wait(&self, peer: EndpointId) -> Vec<(Connection, Instant)> {
        let begin = Instant::now();
        sleep_in_steps(timers::JOIN_TIMEOUT).await;
        for _ in 0..MAX_EXTENSIONS {
            let due = self.0.connections.to(&peer).iter().map(|established| answer_due(established, begin)).max();
            match due.filter(|due| *due > Instant::now()) {
                Some(due) => sleep_in_steps(due - Instant::now()).await,
                None => break,
            }
        }
        sleep(timers::STALL_GRACE).await;
        let established = self.0.connections.to(&peer);
        established.into_iter().filter(|established| answer_due(established, begin) <= Instant::now()).collect()
    }

    /// Ends the connections, unless another topic needs them, and begins another one. Returns whether there is one now.
    pub(super) async fn prepare(&self, peer: EndpointId, established: Vec<(Connection, Instant)>) -> bool {
        // Another topic may have done this just before. Then the peer has forgotten us, and a join is enough.
        let is_renewed = self.0.connections.to(&peer).len() > established.len();
        is_renewed || self.0.peers.usage().is_used(&peer) || self.renew(peer, established).await
    }

    /// Ends the connections and begins another one. Returns whether there is one now.
    pub(super) async fn renew(&self, peer: EndpointId, established: Vec<(Connection, Instant)>) -> bool {
        let round_trip = established.iter().filter_map(|(connection, _)| connection.round_trip()).max();
        for (connection, _) in &established {
            connection.close(0, NO_ANSWER);
        }
        drop(established);

        // The peer forgets us only if it takes notice of the end before the next connection begins.
        sleep(timers::RECONNECT_DELAY + round_trip.unwrap_or_default()).await;
        self.0.peers.dial(peer, DialPriority::Waiting).await
    }
}

/// When the answer to a join that began at `begin` is due on a connection.
fn answer_due((connection, since): &(Connection, Instant), begin: Instant) -> Instant {
    let round_trip = connection.round_trip().unwrap_or_default();
    begin.max(*since) + timers::JOIN_TIMEOUT + round_trip * JOIN_ROUND_TRIPS
}
