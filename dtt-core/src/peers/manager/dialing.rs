//! Dials. All callers share one dial for each peer, which waits for the peer's backoff and for its turn on this node's link.

use std::{
    future::ready,
    ops::ControlFlow::{Break, Continue},
};

use futures_util::{FutureExt, future::Shared};
use iroh::{EndpointAddr, EndpointId};
use tokio::{pin, select};
use tracing::Instrument;

use super::{Peers, peer_span};
use crate::{
    base::{
        overload::{timeout_in_steps, with_lag},
        platform::HAS_UDP,
        task,
        time::timeout,
    },
    peers::{
        dial_backoff::DialPriority,
        established::Established,
        nat_traversal::step::Step,
        predecessor,
        table::{Dial, DialRoute, Entry},
        timers,
    },
    transport::{show_addresses, tunnels},
};

/// How many dials in a row one caller waits for.
const MAX_DIALS: u32 = 3;

impl Peers {
    /// A connection to a peer, which is dialed if there is none. A connection that the peer opens counts as well.
    pub(crate) async fn connect(&self, peer: EndpointId) -> Option<Established> {
        // After a dial that failed at once, the backoff refuses the further ones.
        let dials = async {
            for _ in 0..MAX_DIALS {
                if self.dial(peer, DialPriority::Waiting).await {
                    break;
                }
            }
        };
        select! {
            biased;
            established = self.connected(peer) => Some(established),
            () = dials => self.connection_to(&peer),
        }
    }

    async fn connected(&self, peer: EndpointId) -> Established {
        let newest = |entry: &mut Entry| entry.open().next_back().map(Established::leased);
        self.until(peer, |entry| newest(entry).map_or(Continue(None), Break)).await
    }

    /// Waits until a peer is connected, or [may be dialed](OwnLink::turn).
    pub(crate) async fn turn(&self, peer: EndpointId) {
        if !self.0.own_link.is_tight() {
            return;
        }

        // If the node is paused during the wait, the dial belongs to the work that the pause has ended.
        let mut paused = self.endpoint().mode().watch_paused();
        let turn = async {
            loop {
                paused.mark_unchanged();
                select! {
                    biased;
                    Ok(()) = paused.changed() => {}
                    () = self.turn_on_link(peer) => return,
                }
                let _ = paused.wait_for(|is_paused| !is_paused).await.map(drop);
            }
        };
        select! {
            biased;
            _ = self.connected(peer) => {}
            () = turn => {}
        }
    }

    async fn turn_on_link(&self, peer: EndpointId) {
        // A connection shows when the dials cause a queue. Only a node without one has to go by their number of packets.
        let addresses = || if self.established().is_empty() { self.0.addresses.dialed_at(peer).len() } else { 1 };
        self.0.own_link.turn(peer, || addresses() as u32).await;
    }

    /// Dials a peer to which there is no connection, or shares the dial that is in progress. During its backoff, this fails at once.
    pub(crate) fn dial(&self, peer: EndpointId, need: DialPriority) -> Dial {
        let peers = self.clone();
        let mut table = self.table();
        let entry = table.entry(peer);
        if entry.open().next().is_some() {
            return ready(true).boxed();
        }
        entry.note_addresses(self.0.addresses.dialed_at(peer));
        if entry.held_until(need).is_some() {
            return ready(false).boxed();
        }
        entry.dial(DialRoute::Addresses, || peers.dial_in_turn(peer).boxed()).boxed()
    }

    async fn dial_in_turn(self, peer: EndpointId) -> bool {
        loop {
            self.turn(peer).await;
            if self.connection_to(&peer).is_some() {
                return true;
            }

            self.prolong_dial(peer);
            select! {
                biased;
                is_connected = self.connect_again(peer, DialRoute::Addresses) => return is_connected,
                () = self.0.own_link.crowded() => {}
            }
        }
    }

    /// Lets the dial that begins now outlive callers that give up early, unless a newer dial takes its place.
    fn prolong_dial(&self, peer: EndpointId) {
        let Some(dial) = self.with(&peer, |entry| entry.in_flight(DialRoute::Addresses)).flatten() else { return };
        let mut paused = self.endpoint().mode().watch_paused();
        let peers = self.clone();
        task::spawn(async move {
            let is_replaced = |entry: &mut Entry| match entry.in_flight(DialRoute::Addresses) {
                Some(newest) if newest.ptr_eq(&dial) => Continue(None),
                _ => Break(()),
            };
            select! {
                biased;
                () = peers.0.arrivals.closed() => {}
                () = paused.wait_for(|is_paused| *is_paused).map(drop) => {}
                _ = peers.connected(peer) => {}
                () = peers.until(peer, is_replaced) => {}
                _ = timeout(timers::MIN_DIAL_TIME, dial.clone()) => {}
            }
        });
    }

    /// Like [`Peers::dial`], for a caller that waits only briefly. An older dial repeats its packets too rarely for that caller, and the
    /// failure detector takes too long to end the connection to a killed process. Returns whether such a connection has been superseded.
    pub(crate) async fn dial_anew(&self, peer: EndpointId) -> bool {
        self.retire_old_dial(&peer);
        let Some(present) = self.connection_to(&peer) else {
            self.dial(peer, DialPriority::Waiting).await;
            return false;
        };

        let dial = async {
            let has_newer = self.connection_to(&peer).is_some_and(|newest| newest.number > present.number);
            let peers = self.clone();
            let dial = async move {
                peers.turn_on_link(peer).await;
                peers.connect_again(peer, DialRoute::Addresses).await
            };
            has_newer || self.dial_by(peer, DialRoute::Addresses, || dial.boxed()).await
        };
        predecessor::has_successor(&present.connection, self.is_suspected(&peer), dial).await
    }

    pub(crate) fn retire_old_dial(&self, peer: &EndpointId) {
        self.with(peer, Entry::retire_old_dial);
    }

    /// Waits until [`Peers::dial`] would take a cached peer.
    pub(crate) async fn due(&self, peer: EndpointId) {
        let is_due = |entry: &mut Entry| {
            entry.note_addresses(self.0.addresses.dialed_at(peer));
            entry.held_until(DialPriority::Cached).map_or(Break(()), |at| Continue(Some(at)))
        };
        self.until(peer, is_due).await;
    }

    /// Begins a dial, unless one of its kind is in progress.
    pub(in crate::peers) fn dial_by(
        &self,
        peer: EndpointId,
        route: DialRoute,
        begin: impl FnOnce() -> Dial,
    ) -> Shared<Dial> {
        self.table().entry(peer).dial(route, begin)
    }

    /// There is evidence that a peer lives, or the program asks for it.
    pub(crate) fn clear_backoff(&self, peer: &EndpointId) {
        self.with(peer, Entry::clear_backoff);
    }

    /// The failures so far may have been this node's own.
    pub(crate) fn clear_all_backoffs(&self) {
        for entry in self.table().0.values_mut() {
            entry.clear_backoff();
        }
    }

    /// The only place where the gossip layer makes a connection.
    pub(in crate::peers) async fn connect_again(&self, peer: EndpointId, route: DialRoute) -> bool {
        self.handshake(peer, route).instrument(peer_span(&peer)).await
    }

    async fn handshake(&self, peer: EndpointId, route: DialRoute) -> bool {
        tracing::trace!(target: "dtt::node", peer = %peer.fmt_short(), ?route, "a dial begins");
        let tunnel = (route == DialRoute::Tunnel).then(|| tunnels::address(&peer));
        let dial =
            timeout_in_steps(timers::DIAL_TIMEOUT, self.endpoint().connect(EndpointAddr::from_parts(peer, tunnel)));
        let dial = with_lag(dial);
        pin!(dial);

        let mut early = None;
        if route == DialRoute::Addresses && HAS_UDP && self.is_unreachable() {
            early = timeout(timers::HOLE_PUNCH_AFTER, &mut dial).await.ok();
            if early.is_none() {
                self.queue_hole_punch(Step::Introduce(peer));
            }
        }
        let (outcome, lag) = if let Some(early) = early { early } else { dial.await };

        let addresses = || show_addresses(self.0.addresses.dialed_at(peer));
        match outcome {
            Ok(Ok(connection)) => {
                if route == DialRoute::Addresses && self.established().is_empty() {
                    let round_trip = connection.round_trip().unwrap_or_default();
                    self.0.own_link.note_first_handshake(peer, round_trip.saturating_sub(lag));
                }
                if let Some((established, dialed)) = self.take(connection).zip(self.0.dialed.get()) {
                    // The receiver ends with the node.
                    let _ = dialed.send(established);
                }
                true
            }
            Ok(Err(error)) => {
                tracing::info!(target: "dtt::node", %error, addresses = addresses(), peer = %peer.fmt_short(), "a dial failed");
                if route == DialRoute::Addresses {
                    self.with(&peer, Entry::dial_failed);
                }
                false
            }
            Err(_) => {
                tracing::info!(target: "dtt::node", ?route, addresses = addresses(), peer = %peer.fmt_short(), "a dial timed out");
                false
            }
        }
    }
}
