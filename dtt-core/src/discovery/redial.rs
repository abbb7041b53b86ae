//! Discovery without the DHT: an isolated topic dials cached peers and those that the application named, and members on
//! the local network are dialed as they appear.

use std::sync::Arc;

use futures_util::{StreamExt, stream::FuturesUnordered};
use iroh::{EndpointAddr, EndpointId};
use rand::seq::IteratorRandom;
use tokio::sync::Semaphore;

use super::{search::Outcome, service::Discovery, timers};
use crate::{
    base::{
        overload::timeout_in_steps,
        time::{sleep, sleep_until},
    },
    peers::{Attempts, DialPriority},
    stats::FoundBy,
    transport::Nearby,
};

/// Peers that are dialed at a time.
pub(super) const PARALLEL_DIALS: usize = 2;
/// A topic with fewer neighbors joins every member on the local network. A full member of a managed one also goes on dialing cached
/// peers.
const MIN_NEIGHBORS: usize = 3;
/// After the first round, so many of the newest peers of a kind are proposed again, and as many of the others. Most programs have another
/// key at each start, so many of these peers are gone for good, and each dial costs some packets.
const RETRIED_PEERS: usize = 2;

/// Proposes peers in rounds, and the peer table says when each is due. Ends when the topic has enough neighbors.
pub(crate) async fn redial(discovery: Arc<Discovery>) {
    let context = &discovery.context;
    if context.addresses.is_none() || context.connector.is_none() {
        return;
    }
    let (permits, mut rounds, mut is_first) = (Semaphore::new(PARALLEL_DIALS), None, true);
    let mut delays = 0;
    while lacks_neighbors(&discovery) {
        let is_isolated = !discovery.membership.has_neighbors();
        if !is_isolated {
            sleep(timers::FEW_NEIGHBORS_BACKOFF.delay(delays)).await;
            delays += 1;
        }
        let peers = candidates(&discovery, std::mem::take(&mut is_first) && is_isolated);
        if peers.is_empty() && context.nearby.is_none() {
            // The caller that names a peer dials it first. That may fail, or the peer may not be up yet.
            context.known_peers.is_given().await;
        }
        let is_empty = peers.is_empty();
        let (discovery, permits) = (&discovery, &permits);
        let propose =
            |(peer, found_by)| join_when_due(discovery, permits, peer, found_by, || lacks_neighbors(discovery));
        let (mut joins, mut has_connected) = (peers.into_iter().map(propose).collect::<FuturesUnordered<_>>(), false);
        while let Some(is_connected) = joins.next().await {
            if !lacks_neighbors(discovery) {
                return;
            }
            has_connected |= is_connected;
        }
        if !is_isolated {
            continue;
        }
        // The peer table has no backoff for a peer that accepts dials but ignores this topic's joins.
        let round = Attempts::after(rounds);
        rounds = (has_connected || is_empty && context.nearby.is_some()).then_some(round);
        sleep_until(round.next(DialPriority::Cached)).await;
    }
}

fn lacks_neighbors(discovery: &Discovery) -> bool {
    let membership = &discovery.membership;
    let policy = discovery.redial_policy().filter(|_| !discovery.context.config.delivery().publish_only());
    let Some(policy) = policy else { return !membership.has_neighbors() };
    // A join evicts a neighbor of a peer that has no room. Members that each wanted all their slots filled would do that forever.
    let enough = policy.slots().saturating_sub(1).clamp(1, MIN_NEIGHBORS);
    membership.neighbors().iter().filter(|peer| !membership.kind_of(peer).is_leaf()).count() < enough
}

/// The peers of one round: `all` that are known, or some of each kind.
fn candidates(discovery: &Discovery, all: bool) -> Vec<(EndpointAddr, FoundBy)> {
    let context = &discovery.context;
    if let Some(peers) = discovery.redial_policy().and_then(|policy| policy.only_peers()) {
        return peers.into_iter().map(|peer| (peer.into(), FoundBy::Remembered)).collect();
    }
    let is_new = |peer: &EndpointAddr| !discovery.membership.has_neighbor(&peer.id);
    let some = |mut peers: Vec<EndpointAddr>| {
        peers.retain(is_new);
        if all { peers } else { some_of(peers) }
    };
    let nearby = context.nearby.iter().flat_map(|nearby| nearby.seen()).filter(is_new).map(|peer| (peer, FoundBy::Lan));
    let given = some(context.known_peers.given()).into_iter().map(|peer| (peer, FoundBy::Given));
    let known = some(context.known_peers.newest_first()).into_iter().map(|peer| (peer, FoundBy::Remembered));
    nearby.chain(given).chain(known).collect()
}

/// Like [`join`], after the peer's backoff. A managed topic first checks that the peer is a member, and then whether it is still wanted.
pub(super) async fn join_when_due(
    discovery: &Arc<Discovery>,
    permits: &Semaphore,
    peer: EndpointAddr,
    found_by: FoundBy,
    is_still_wanted: impl Fn() -> bool,
) -> bool {
    let context = &discovery.context;
    let (Some(addresses), Some(connector)) = (&context.addresses, &context.connector) else { return false };
    let id = peer.id;
    if !peer.is_empty() {
        addresses.may_be_at(peer.clone());
    }
    connector.peers().due(id).await;
    let _permit = permits.acquire().await;
    if !dial(discovery, peer, found_by).await {
        return false;
    }
    let is_wanted = match discovery.redial_policy() {
        Some(policy) => policy.admits(id).await && is_still_wanted(),
        None => true,
    };
    if is_wanted {
        join_dialed(discovery, id, found_by).await;
    }
    true
}

/// The newest peers, and some of the others.
fn some_of(mut newest_first: Vec<EndpointAddr>) -> Vec<EndpointAddr> {
    let others = newest_first.split_off(RETRIED_PEERS.min(newest_first.len()));
    newest_first.extend(others.into_iter().sample(&mut rand::rng(), RETRIED_PEERS));
    newest_first
}

/// Dials members on the local network as they are found, until the node closes.
pub(super) async fn dial_lan_members(discovery: Arc<Discovery>) {
    let context = &discovery.context;
    let Some(nearby) = &context.nearby else { return };
    let mut joins = FuturesUnordered::new();
    loop {
        tokio::select! {
            Some(_) = joins.next() => {}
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
    let connects = timeout_in_steps(timers::CACHED_PEER_DIAL_TIMEOUT, connector.peers().dial(id, DialPriority::Cached))
        .await
        == Ok(true);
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
