//! Discovery without the DHT: makes the dials that the table of known peers plans, and dials members on the local network as they appear.

use std::{collections::BTreeMap, sync::Arc};

use futures_util::{
    FutureExt, StreamExt,
    future::{BoxFuture, OptionFuture},
    stream::FuturesUnordered,
};
use iroh::{EndpointAddr, EndpointId};
use tokio::sync::Semaphore;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    findings::{Origin, PeerKind},
    known_peers::{Attempt, Need, Profile},
    search::Outcome,
    service::Discovery,
    timers,
};
use crate::{
    base::{
        overload::timeout_in_steps,
        probe,
        time::{Instant, sleep_until},
        token_bucket::TokenBucket,
    },
    peers::DialPriority,
    stats::FoundBy,
    transport::Nearby,
};

/// Contacts that are dialed at a time. Doubtful keepers get as many dials, and so do all other peers.
const PARALLEL_DIALS: usize = 2;
/// A topic with fewer neighbors joins every member on the local network. A full member of a managed one also goes on dialing known
/// peers.
const MIN_NEIGHBORS: usize = 3;
/// How often a topic that has lost its last neighbor dials without a delay: per second, and in a row.
const REJOINS_PER_SECOND: f64 = 1.0;
const REJOIN_BURST: f64 = 2.0;

pub(super) struct Dialer {
    discovery: Arc<Discovery>,
    /// Dropping a guard cancels that peer's attempt.
    running: BTreeMap<EndpointId, DropGuard>,
    /// Each attempt returns its peer, unless it was canceled.
    attempts: FuturesUnordered<BoxFuture<'static, Option<EndpointId>>>,
    /// No contact waits behind dozens of former neighbors, or behind keepers that are gone.
    contact_permits: Arc<Semaphore>,
    doubtful_permits: Arc<Semaphore>,
    other_permits: Arc<Semaphore>,
    next_attempt: Option<Instant>,
    rejoins: TokenBucket<Instant>,
    not_before: Instant,
}

impl Dialer {
    pub(super) fn new(discovery: Arc<Discovery>) -> Self {
        let context = &discovery.context;
        if let Ok(own) = EndpointId::from_bytes(&context.me()) {
            context.known_peers.table().begin(&own, profile(&discovery));
        }
        discovery.share_preferences();

        Self {
            discovery,
            running: BTreeMap::new(),
            attempts: FuturesUnordered::new(),
            contact_permits: Semaphore::new(PARALLEL_DIALS).into(),
            doubtful_permits: Semaphore::new(PARALLEL_DIALS).into(),
            other_permits: Semaphore::new(PARALLEL_DIALS).into(),
            next_attempt: None,
            rejoins: TokenBucket::new(REJOINS_PER_SECOND, REJOIN_BURST, Instant::now()),
            not_before: Instant::now(),
        }
    }

    /// Waits until an attempt ends or is due. Cancel-safe.
    pub(super) async fn step(&mut self) {
        tokio::select! {
            biased;
            Some(ended) = self.attempts.next() => {
                let Some(peer) = ended else { return };
                self.running.remove(&peer);
            }
            Some(()) = OptionFuture::from(self.next_attempt.map(sleep_until)) => {}
            () = self.discovery.replan.notified() => {}
        }
        self.plan();
    }

    pub(super) fn cancel(&mut self) {
        self.running.clear();
        self.attempts.clear();
        self.next_attempt = None;
    }

    /// The topic has lost its last neighbor. A join evicts another node, which may be isolated by that and join in turn, so without
    /// backoff a crowd would do this once per round trip.
    pub(super) fn note_isolation(&mut self) {
        if !self.rejoins.try_take(1, Instant::now()) {
            self.not_before = Instant::now() + timers::CONTACT_BACKOFF.first;
        }
    }

    /// Begins the attempts that are due, and cancels those that are no longer planned.
    pub(super) fn plan(&mut self) {
        let now = Instant::now();
        let planned = self.planned_attempts(now);
        self.running.retain(|peer, _| planned.iter().any(|attempt| attempt.address.id == *peer));

        self.next_attempt = None;
        for attempt in planned {
            let is_running = self.running.contains_key(&attempt.address.id);
            let at = attempt.at.max(self.not_before);
            // An attempt also waits for the backoff that all topics of the node share.
            if attempt.is_awaited && (is_running || at <= now) {
                self.discovery.context.clear_backoff(&attempt.address.id);
            }
            if is_running {
                continue;
            }
            if at <= now {
                self.begin(attempt, now);
            } else if self.next_attempt.is_none_or(|next| at < next) {
                self.next_attempt = Some(at);
            }
        }
    }

    fn planned_attempts(&self, now: Instant) -> Vec<Attempt> {
        let context = &self.discovery.context;
        let Ok(sender) = self.discovery.membership.sender() else { return Vec::new() };
        if context.mode.is_paused() || context.connector.is_none() {
            return Vec::new();
        }

        let suppliers = self.discovery.redial_policy().and_then(|policy| policy.only_peers());
        let nearby = context.nearby.as_ref().map(|nearby| nearby.seen());
        let refusals = sender.refusals();

        let mut table = context.known_peers.table();
        table.is_weak = context.connector.as_ref().is_some_and(|it| it.peers().own_link().is_weak());
        table.weak_peers = sender.weak_peers();
        table.set_nearby(nearby.unwrap_or_default());
        for supplier in suppliers.unwrap_or_default() {
            table.add_supplier(supplier);
        }
        for peer in refusals {
            table.note_refusal(&peer);
        }
        table.plan(now, &mut rand::rng())
    }

    fn begin(&mut self, attempt: Attempt, now: Instant) {
        let peer = attempt.address.id;
        self.discovery.context.known_peers.table().note_dial(&peer, now, &mut rand::rng());

        let permits = match attempt.need {
            Need::Contact => &self.contact_permits,
            Need::DoubtfulKeeper => &self.doubtful_permits,
            _ => &self.other_permits,
        };
        let work = make_attempt(self.discovery.clone(), permits.clone(), attempt).map(move |()| peer);
        let token = CancellationToken::new();
        self.running.insert(peer, token.clone().drop_guard());
        self.attempts.push(token.run_until_cancelled_owned(work).boxed());
    }
}

fn profile(discovery: &Discovery) -> Profile {
    let config = &discovery.context.config;
    let kind = match config.delivery().publish_only() {
        true => PeerKind::Leaf,
        false if config.log().path().is_some() => PeerKind::Keeper,
        false => PeerKind::FullMember,
    };

    // A join evicts a neighbor of a peer that has no room. Members that each wanted all their slots filled would do that forever.
    let policy = discovery.redial_policy().filter(|_| kind != PeerKind::Leaf);
    let wanted_neighbors = policy.map_or(0, |policy| policy.slots().saturating_sub(1).clamp(1, MIN_NEIGHBORS));
    Profile { kind, named_keepers: config.delivery().keepers().clone(), wanted_neighbors }
}

/// Like [`join`], after the backoff that all topics of the node share. A managed topic first checks that the peer is a member.
async fn make_attempt(discovery: Arc<Discovery>, permits: Arc<Semaphore>, attempt: Attempt) {
    let context = &discovery.context;
    let (Some(addresses), Some(connector)) = (&context.addresses, &context.connector) else { return };
    let id = attempt.address.id;
    let only_peers = discovery.redial_policy().and_then(|policy| policy.only_peers());
    if only_peers.is_some_and(|peers| !peers.contains(&id)) {
        return;
    }

    if !attempt.address.is_empty() {
        addresses.may_be_at(attempt.address.clone());
    }
    connector.peers().due(id).await;
    // An attempt that waits for its turn must not keep the permit from the peer whose turn it is.
    connector.peers().turn(id).await;
    let _permit = permits.acquire().await;

    probe::reached(if attempt.need.is_contact() { "contact_dialed" } else { "peer_dialed" });
    let found_by = match attempt.origin {
        Origin::Named => FoundBy::Given,
        Origin::Lan => FoundBy::Lan,
        Origin::Dht => FoundBy::Dht,
        Origin::Cached | Origin::Directory => FoundBy::Remembered,
    };
    if !dial(&discovery, attempt.address, found_by).await {
        return;
    }

    if let Some(policy) = discovery.redial_policy()
        && !policy.admits(id).await
    {
        return;
    }
    join_dialed(&discovery, id, found_by).await;
}

/// Dials members on the local network as they are found, until the node closes.
pub(super) async fn dial_lan_members(discovery: Arc<Discovery>) {
    let context = &discovery.context;
    let Some(nearby) = &context.nearby else { return };
    let mut joins = FuturesUnordered::new();
    loop {
        tokio::select! {
            Some(_) = joins.next() => discovery.replan.notify_one(),
            found = nearby.next(), if joins.len() < PARALLEL_DIALS => match found {
                Some(member) if is_wanted(&member, nearby, &discovery) => {
                    context.clear_backoff(&member.id);
                    joins.push(join(&discovery, member, FoundBy::Lan));
                }
                Some(_) => {}
                None => return,
            },
        }
    }
}

/// A topic with few neighbors dials all members that it sees. Otherwise it dials about two of them, so that two swarms become one
/// when their networks do, and nobody is dialed by everybody.
fn is_wanted(member: &EndpointAddr, nearby: &Nearby, discovery: &Discovery) -> bool {
    let neighbors = discovery.membership.neighbors();
    let chance = if neighbors.len() < MIN_NEIGHBORS { 1.0 } else { 2.0 / nearby.seen().len().max(2) as f64 };
    !discovery.context.mode.is_paused() && !neighbors.contains(&member.id) && rand::random_bool(chance)
}

/// Dials a peer, and joins it only if it connects, so that gossip never spreads a dead one. Returns whether it
/// connected.
async fn join(discovery: &Arc<Discovery>, peer: EndpointAddr, found_by: FoundBy) -> bool {
    let id = peer.id;
    let connects = dial(discovery, peer, found_by).await;
    if connects {
        join_dialed(discovery, id, found_by).await;
    }
    connects
}

async fn dial(discovery: &Discovery, peer: EndpointAddr, found_by: FoundBy) -> bool {
    let context = &discovery.context;
    let (Some(addresses), Some(connector)) = (&context.addresses, &context.connector) else { return false };
    let id = peer.id;
    if !peer.is_empty() {
        addresses.may_be_at(peer);
    }

    let peers = connector.peers();
    peers.turn(id).await;
    let limit = peers.own_link().patience(timers::CACHED_PEER_DIAL_TIMEOUT);
    let connects = timeout_in_steps(limit, peers.dial(id, DialPriority::Cached)).await == Ok(true);
    if found_by == FoundBy::Lan {
        discovery.search.dialed_near(id, if connects { Outcome::NotAnswered } else { Outcome::NotReached });
    }
    connects
}

async fn join_dialed(discovery: &Arc<Discovery>, id: EndpointId, found_by: FoundBy) {
    if let Ok(sender) = discovery.membership.sender()
        && let Some(rest) = discovery.supervise(id, true)
    {
        discovery.joins.note_found(id, found_by);
        match sender.join(vec![id]).await {
            Ok(()) => rest.await,
            Err(error) => tracing::debug!(target: "dtt::topic", peer = %id.fmt_short(), %error, "a join failed"),
        }
    }
}
