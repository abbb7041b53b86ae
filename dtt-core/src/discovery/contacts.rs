//! Having a neighbor does not mean having reached the topic. A node's *contacts* are the members of its ticket and the keepers that it
//! knows. It redials them while no neighbor is a full member, while no member of its ticket has ever answered, or while all those keepers
//! are unreachable. A leaf also redials the keepers while none of them is its host, and a full member each unreachable keeper of
//! its ticket.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use iroh::{EndpointAddr, EndpointId};
use tokio::sync::Semaphore;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    findings::{Contact, KnownKeeper, PeerKind},
    redial::{PARALLEL_DIALS, join_when_due},
    service::Discovery,
    timers,
};
use crate::{
    base::{
        backoff::Backoff,
        probe,
        time::{Instant, sleep},
    },
    gossip::{NeighborKind, decode_address},
    stats::FoundBy,
};

pub(super) struct Contacts {
    discovery: Arc<Discovery>,
    has_ticket_answered: bool,
    /// The members of the ticket that have been neighbors.
    ticket_kinds: BTreeMap<EndpointId, PeerKind>,
    keepers: Vec<Keeper>,
    /// The neighbors that are no leaves.
    full_members: BTreeSet<EndpointId>,
    /// The contacts that are being redialed. Each has its own backoff, so a dead one delays no other.
    redials: BTreeMap<EndpointId, Redial>,
    /// Each attempt returns its contact, unless it was canceled.
    attempts: FuturesUnordered<BoxFuture<'static, Option<EndpointId>>>,
    permits: Arc<Semaphore>,
}

struct Keeper {
    address: EndpointAddr,
    is_reachable: bool,
}

struct Redial {
    since: Instant,
    attempt: Option<DropGuard>,
}

impl Contacts {
    pub(super) fn new(discovery: Arc<Discovery>) -> Self {
        Self {
            discovery,
            has_ticket_answered: false,
            ticket_kinds: BTreeMap::new(),
            keepers: Vec::new(),
            full_members: BTreeSet::new(),
            redials: BTreeMap::new(),
            attempts: FuturesUnordered::new(),
            permits: Semaphore::new(PARALLEL_DIALS).into(),
        }
    }

    /// Waits for the end of an attempt, and plans the next ones. Cancel-safe.
    pub(super) async fn step(&mut self) {
        let Some(ended) = self.attempts.next().await else { return std::future::pending().await };
        if let Some(redial) = ended.and_then(|contact| self.redials.get_mut(&contact)) {
            redial.attempt = None;
            self.plan();
        }
    }

    pub(super) fn set_keepers(&mut self, listed: &[KnownKeeper]) {
        if listed.is_empty() {
            // Their entries have expired during a long outage, and they are still the best contacts.
            for keeper in &mut self.keepers {
                keeper.is_reachable = false;
            }
        } else {
            self.keepers.clear();
        }
        for keeper in listed {
            let Ok(id) = EndpointId::from_bytes(&keeper.id) else { continue };
            let address = decode_address(id, &keeper.address).unwrap_or_else(|| id.into());
            self.keepers.push(Keeper { address, is_reachable: keeper.is_reachable });
        }
        self.plan();
    }

    pub(super) fn list(&self) -> Vec<Contact> {
        let mut contacts = Vec::new();
        for member in self.discovery.ticket_members() {
            let kind = self.ticket_kinds.get(&member.id).copied().unwrap_or(PeerKind::Unknown);
            contacts.push(Contact { id: *member.id.as_bytes(), kind, is_in_ticket: true });
        }
        for keeper in &self.keepers {
            contacts.push(Contact { id: *keeper.address.id.as_bytes(), kind: PeerKind::Keeper, is_in_ticket: false });
        }
        contacts
    }

    pub(super) fn full_member_count(&self) -> usize {
        self.full_members.len()
    }

    pub(super) fn add_neighbor(&mut self, peer: EndpointId, kind: NeighborKind) {
        if self.discovery.ticket_members().iter().any(|member| member.id == peer) {
            self.has_ticket_answered = true;
            self.ticket_kinds.insert(peer, if kind.is_leaf() { PeerKind::Leaf } else { PeerKind::FullMember });
        }
        if !kind.is_leaf() {
            self.full_members.insert(peer);
        }
        self.plan();
    }

    pub(super) fn remove_neighbor(&mut self, peer: &EndpointId) {
        let was_last = self.full_members.remove(peer) && self.full_members.is_empty();
        if was_last || !self.discovery.membership.has_neighbors() {
            self.cancel();
        }
        self.plan();
    }

    /// Ends all attempts, and forgets their backoff.
    pub(super) fn cancel(&mut self) {
        self.redials.clear();
        self.attempts.clear();
    }

    /// Begins the attempts that the rule calls for, and cancels the others.
    pub(super) fn plan(&mut self) {
        let Discovery { context, membership, .. } = &*self.discovery;
        let Ok(sender) = membership.sender() else { return };
        if context.mode.is_paused() || context.connector.is_none() {
            return;
        }
        let has_answered =
            |member: &EndpointAddr| membership.has_neighbor(&member.id) || sender.has_refused(&member.id);
        self.has_ticket_answered |= self.discovery.ticket_members().iter().any(has_answered);
        let wanted = self.wanted();
        let count = wanted.len() as u32;
        self.redials.retain(|contact, _| wanted.contains_key(contact));
        for (id, (address, found_by)) in wanted {
            let redial = self.redials.entry(id).or_insert_with(|| Redial { since: Instant::now(), attempt: None });
            if redial.attempt.is_some() || membership.has_neighbor(&id) {
                continue;
            }
            let delay = delay(redial.since.elapsed(), membership.has_neighbors(), count);
            let attempt = attempt(self.discovery.clone(), self.permits.clone(), delay, address, found_by);
            let token = CancellationToken::new();
            redial.attempt = Some(token.clone().drop_guard());
            self.attempts.push(token.run_until_cancelled_owned(attempt).boxed());
        }
    }

    fn wanted(&self) -> BTreeMap<EndpointId, (EndpointAddr, FoundBy)> {
        let has_keeper_as_neighbor = self.keepers.iter().any(|keeper| self.full_members.contains(&keeper.address.id));
        let reaches_keeper = has_keeper_as_neighbor || self.keepers.iter().any(|keeper| keeper.is_reachable);
        let is_cut_off = self.full_members.is_empty() || !self.keepers.is_empty() && !reaches_keeper;
        let is_leaf = self.discovery.context.config.delivery().publish_only();
        let mut wanted = BTreeMap::new();
        for member in self.discovery.ticket_members() {
            // The devices that start later go to that keeper, and would form a second swarm around it.
            let is_lost_keeper =
                self.keepers.iter().any(|keeper| keeper.address.id == member.id && !keeper.is_reachable);
            if is_cut_off || !self.has_ticket_answered || is_lost_keeper && !is_leaf {
                wanted.insert(member.id, (member.clone(), FoundBy::Given));
            }
        }
        if is_cut_off || is_leaf && !has_keeper_as_neighbor {
            for Keeper { address, .. } in &self.keepers {
                // A ticket may name an address that the keeper does not know of, such as a forwarded port.
                let (known, _) = wanted.entry(address.id).or_insert_with(|| (address.id.into(), FoundBy::Remembered));
                known.addrs.extend(address.addrs.iter().cloned());
            }
        }
        wanted
    }
}

async fn attempt(
    discovery: Arc<Discovery>,
    permits: Arc<Semaphore>,
    delay: Duration,
    contact: EndpointAddr,
    found_by: FoundBy,
) -> EndpointId {
    // The members that have lost a keeper together must not all join it at once.
    sleep(delay.mul_f64(rand::random_range(0.5..1.0))).await;
    let id = contact.id;
    if discovery.redial_policy().is_none_or(|policy| policy.only_peers().is_none()) {
        probe::reached("contact_dialed");
        join_when_due(&discovery, &permits, contact, found_by, || true).await;
    }
    id
}

/// The longest delay before the next attempt on one of so many contacts.
fn delay(failing_for: Duration, has_neighbors: bool, contacts: u32) -> Duration {
    match failing_for.checked_sub(timers::REJOIN_TIMEOUT) {
        Some(beyond) if has_neighbors => {
            Backoff::doubling(timers::CONTACT_BACKOFF.max, timers::GONE_CONTACT_INTERVAL * contacts)
                .after_failing_for(beyond)
        }
        _ => timers::CONTACT_BACKOFF.after_failing_for(failing_for),
    }
}
