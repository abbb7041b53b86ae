//! What a node knows of each peer, for all topics: its connections, the failure detector's verdict, and its dials with their backoff.

use std::collections::HashMap;

use futures_util::{
    FutureExt,
    future::{BoxFuture, Shared, WeakShared},
};
use iroh::{EndpointId, TransportAddr};
use tokio::sync::watch;

use super::{
    dial_backoff::{Attempts, DialPriority},
    established::Established,
    timers,
};
use crate::base::time::Instant;

/// With this many entries, those that hold only a backoff are dropped. Records can name any number of peers.
const MAX_PEERS: usize = 4096;
/// Addresses of one peer that are remembered as tried.
const MAX_TRIED: usize = 32;

/// Resolves to whether there is a connection now.
pub(crate) type Dial = BoxFuture<'static, bool>;

/// How a peer is dialed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum DialRoute {
    Addresses,
    Tunnel,
}

#[derive(Default)]
pub(crate) struct Table(pub(crate) HashMap<EndpointId, Entry>);

#[derive(Default)]
pub(crate) struct Entry {
    /// The oldest comes first.
    pub(crate) connections: Vec<Established>,
    /// Since when the failure detector has suspected the peer.
    pub(super) suspected_since: Option<Instant>,
    /// Until when the suspected peer may only be slow. That counts while a request is open.
    pub(super) request_grace_until: Option<Instant>,
    /// When a connection last timed out, or ended while the peer was suspected.
    pub(super) lost_at: Option<Instant>,
    /// When the peer last refused to be the target of a tunnel through this node.
    pub(super) refused_tunnel_at: Option<Instant>,
    /// The dial in progress, by [`DialRoute`]. It ends when nobody waits for it, and it has had `MIN_DIAL_TIME`.
    dials: [Option<WeakShared<Dial>>; 2],
    /// The dials since the last evidence of life, and whether the last one ended with an error, and was not given up.
    backoff: Option<Attempts>,
    has_failed: bool,
    tried: Vec<TransportAddr>,
    /// Notified when a connection comes, the verdict changes, a dial begins or the backoff is cleared.
    pub(crate) changed: watch::Sender<()>,
}

impl Table {
    pub(crate) fn entry(&mut self, peer: EndpointId) -> &mut Entry {
        if !self.0.contains_key(&peer) {
            let has_capacity = self.0.len() < MAX_PEERS;
            self.0.retain(|_, entry| {
                let keeps_backoff = || has_capacity && entry.backoff.is_some_and(|it| !it.is_stale());
                entry.is_in_use() || keeps_backoff()
            });
        }
        self.0.entry(peer).or_default()
    }
}

impl Entry {
    /// The connections that have not ended.
    pub(crate) fn open(&self) -> impl DoubleEndedIterator<Item = &Established> {
        self.connections.iter().filter(|established| established.connection.close_reason().is_none())
    }

    /// When the peer counts as dead, unless it responds first.
    pub(super) fn gone_at(&self, has_request: bool) -> Option<Instant> {
        let usual = self.suspected_since? + timers::DEAD_AFTER;
        Some(usual).max(self.request_grace_until.filter(|_| has_request))
    }

    /// Whether the peer has stopped responding without closing: it was killed, or is cut off.
    pub(super) fn is_lost(&self) -> bool {
        self.suspected_since.is_some() || self.lost_at.is_some_and(|at| at.elapsed() < timers::FAILURE_TTL)
    }

    /// There is evidence that a dial may succeed now.
    pub(crate) fn clear_backoff(&mut self) {
        self.backoff = None;
        self.changed.send_replace(());
    }

    /// Clears the backoff if an address is new. Tried ones are remembered, since sources may keep overwriting each other.
    pub(super) fn note_addresses(&mut self, mut addresses: Vec<TransportAddr>) {
        addresses.truncate(MAX_TRIED);
        if addresses.iter().any(|address| !self.tried.contains(address)) {
            self.tried.retain(|address| !addresses.contains(address));
            self.tried.splice(..0, addresses);
            self.tried.truncate(MAX_TRIED);
            self.clear_backoff();
        }
    }

    /// Until when the peer's addresses are not dialed. `None` if there is a connection, or a dial may be begun or shared now.
    pub(super) fn held_until(&self, need: DialPriority) -> Option<Instant> {
        // A canceled dial is too little evidence to refuse a waiting caller.
        let backoff = self.backoff.filter(|_| self.has_failed || need == DialPriority::Cached)?;
        let is_idle = self.open().next().is_none() && self.in_flight(DialRoute::Addresses).is_none();
        Some(backoff.next(need)).filter(|next| is_idle && *next > Instant::now())
    }

    /// Begins a dial, unless one of its kind is in progress.
    pub(crate) fn dial(&mut self, route: DialRoute, begin: impl FnOnce() -> Dial) -> Shared<Dial> {
        self.in_flight(route).unwrap_or_else(|| {
            let dial = begin().shared();
            self.dials[route as usize] = dial.downgrade();
            // Tunnels are tried only beside such a dial.
            if route == DialRoute::Addresses {
                self.backoff = Some(Attempts::after(self.backoff));
                self.has_failed = false;
                self.changed.send_replace(());
            }
            dial
        })
    }

    /// Keeps the next caller from sharing a dial that has had no answer for a while. That dial goes on for those who wait for it.
    pub(super) fn retire_old_dial(&mut self) {
        if !self.backoff.is_some_and(|attempts| attempts.is_fresh()) {
            self.dials[DialRoute::Addresses as usize] = None;
            self.has_failed = false;
        }
    }

    pub(super) fn dial_failed(&mut self) {
        self.has_failed = true;
    }

    pub(super) fn in_flight(&self, route: DialRoute) -> Option<Shared<Dial>> {
        self.dials[route as usize].as_ref()?.upgrade().filter(|dial| dial.peek().is_none())
    }

    fn is_in_use(&self) -> bool {
        let is_dialed =
            [DialRoute::Addresses, DialRoute::Tunnel].into_iter().any(|route| self.in_flight(route).is_some());
        !self.connections.is_empty() || is_dialed || self.is_lost() || self.changed.receiver_count() > 0
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use std::future::pending;

    use crate::base::time::sleep_until;
    use tokio::time::advance;

    use super::*;

    fn address(port: u16) -> TransportAddr {
        TransportAddr::Ip(([192, 0, 2, 1], port).into())
    }

    fn peer(number: usize) -> EndpointId {
        let seed = std::array::from_fn(|at| number.to_le_bytes().get(at).copied().unwrap_or(9));
        iroh::SecretKey::from_bytes(&seed).public()
    }

    fn give_up(entry: &mut Entry) {
        drop(entry.dial(DialRoute::Addresses, || pending().boxed()));
    }

    fn fail(entry: &mut Entry) {
        give_up(entry);
        entry.dial_failed();
    }

    /// The seconds after each of eight dials that fail at once.
    async fn intervals(entry: &mut Entry, need: DialPriority) -> Vec<u64> {
        let mut intervals = Vec::new();
        for _ in 0..8 {
            fail(entry);
            let next = entry.held_until(need).unwrap();
            intervals.push((next - Instant::now()).as_secs());
            sleep_until(next).await;
            assert_eq!(entry.held_until(need), None);
        }
        intervals
    }

    #[tokio::test(start_paused = true)]
    async fn the_backoff_doubles_up_to_the_cap_of_the_need_and_begins_anew_when_cleared() {
        let mut entry = Entry::default();
        let first = intervals(&mut entry, DialPriority::Cached).await;
        assert!(matches!(first[..], [1, 1, 2, 4, 8, 10..16, 13..32, 19..=62]), "{first:?}");
        assert_eq!(intervals(&mut entry, DialPriority::Cached).await[2..], [62; 6]);
        assert_eq!(intervals(&mut entry, DialPriority::Waiting).await, [10; 8]);
        fail(&mut entry);
        let changed = entry.changed.subscribe();
        entry.clear_backoff();
        assert!(changed.has_changed().unwrap() && entry.held_until(DialPriority::Cached).is_none());
        assert_eq!(intervals(&mut entry, DialPriority::Waiting).await, [1, 1, 2, 4, 8, 10, 10, 10]);
    }

    #[tokio::test(start_paused = true)]
    async fn dials_that_were_given_up_hold_back_only_cached_peers_and_by_their_time_alone() {
        let mut entry = Entry::default();
        for _ in 0..30 {
            give_up(&mut entry);
            assert_eq!(entry.held_until(DialPriority::Waiting), None);
            advance(Duration::from_millis(100)).await;
        }
        give_up(&mut entry);
        assert_eq!(entry.held_until(DialPriority::Cached), Some(Instant::now() + Duration::from_secs(3)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_dial_under_way_is_shared_whatever_the_backoff() {
        let mut entry = Entry::default();
        let dial = entry.dial(DialRoute::Addresses, || pending().boxed());
        assert_eq!(entry.held_until(DialPriority::Cached), None);
        assert!(dial.ptr_eq(&entry.dial(DialRoute::Addresses, || unreachable!())));
        assert!(!dial.ptr_eq(&entry.dial(DialRoute::Tunnel, || pending().boxed())));
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_clears_the_backoff_once() {
        let mut entry = Entry::default();
        for (port, is_news) in [(1, true), (1, false), (2, true), (1, false), (2, false)] {
            fail(&mut entry);
            entry.note_addresses(vec![address(port)]);
            assert_eq!(entry.held_until(DialPriority::Waiting).is_none(), is_news, "{port}");
        }
        (0..1000).for_each(|port| entry.note_addresses(vec![address(port)]));
        assert_eq!(entry.tried.len(), MAX_TRIED);
    }

    #[tokio::test(start_paused = true)]
    async fn the_table_is_bounded_and_keeps_what_is_in_use() {
        let mut table = Table::default();
        let _dial = table.entry(peer(0)).dial(DialRoute::Addresses, || pending().boxed());
        let _waits = table.entry(peer(1)).changed.subscribe();
        fail(table.entry(peer(2)));
        table.entry(peer(3));
        assert_eq!(table.0.len(), 4);
        advance(Duration::from_secs(125)).await;
        table.entry(peer(4));
        assert_eq!(table.0.len(), 3);
        (5..=MAX_PEERS + 1).for_each(|number| fail(table.0.entry(peer(number)).or_default()));
        table.entry(peer(2));
        assert!(table.0.len() == 3 && table.0.contains_key(&peer(0)) && table.0.contains_key(&peer(1)));
    }
}
