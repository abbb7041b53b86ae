//! Members are also found without the DHT: a topic without neighbors dials the peers that it remembers or that the program named,
//! and members on the local network are dialed as they come.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use iroh::EndpointAddr;
use rand::seq::IteratorRandom;
use tokio::sync::Semaphore;

use super::{lan::Nearby, search::Outcome, service::Discovery};
use crate::{
    base::time::{sleep_until, timeout},
    peers::{Attempts, DialPriority},
    stats::FoundBy,
};

/// Peers that are dialed at a time.
const AT_ONCE: usize = 2;
/// How long a peer may take to answer a dial. Then the next one is dialed.
const ANSWER: Duration = Duration::from_secs(2);
/// A topic with fewer neighbors than this joins whoever is near.
const FEW: usize = 3;
/// After the first round, so many of the newest peers of a kind are proposed again, and as many of the others. Most programs have another
/// key at each start, so many of these peers are gone for good, and each dial costs some packets.
const AGAIN: usize = 2;

/// Proposes peers in rounds, and the peer table says when each is due. Ends when the topic has a neighbor.
pub(crate) async fn redial(discovery: Arc<Discovery>) {
    let context = &discovery.context;
    let (Some(addresses), Some(connector)) = (&context.addresses, &context.connector) else { return };
    let (permits, mut rounds, mut is_first) = (Semaphore::new(AT_ONCE), None, true);
    while !discovery.membership.has_neighbors() {
        let all = std::mem::take(&mut is_first);
        let some = |peers: Vec<EndpointAddr>| if all { peers } else { some_of(peers) };
        let nearby = context.nearby.iter().flat_map(|nearby| nearby.seen()).map(|peer| (peer, FoundBy::Lan));
        let given = some(context.known_peers.given()).into_iter().map(|peer| (peer, FoundBy::Given));
        let known = some(context.known_peers.newest_first()).into_iter().map(|peer| (peer, FoundBy::Remembered));
        let peers: Vec<_> = nearby.chain(given).chain(known).collect();
        if peers.is_empty() && context.nearby.is_none() {
            // Whoever names a peer dials it, too. That may fail, or the peer may not be there yet.
            context.known_peers.is_given().await;
        }
        let is_empty = peers.is_empty();
        let (discovery, permits) = (&discovery, &permits);
        let propose = |(peer, found_by): (EndpointAddr, FoundBy)| async move {
            if !peer.is_empty() {
                addresses.may_be_at(peer.clone());
            }
            connector.peers().due(peer.id).await;
            let _permit = permits.acquire().await;
            join(discovery, peer, found_by).await
        };
        let (mut joins, mut has_connected) = (peers.into_iter().map(propose).collect::<FuturesUnordered<_>>(), false);
        while let Some(is_connected) = joins.next().await {
            if discovery.membership.has_neighbors() {
                return;
            }
            has_connected |= is_connected;
        }
        // The table holds back no peer that answers a dial, although it may answer no join of this topic.
        let round = Attempts::after(rounds);
        rounds = (has_connected || is_empty && context.nearby.is_some()).then_some(round);
        sleep_until(round.next(DialPriority::Cached)).await;
    }
}

/// The newest peers, and some of the others.
fn some_of(mut newest_first: Vec<EndpointAddr>) -> Vec<EndpointAddr> {
    let others = newest_first.split_off(AGAIN.min(newest_first.len()));
    newest_first.extend(others.into_iter().sample(&mut rand::rng(), AGAIN));
    newest_first
}

/// Dials members on the local network as they are found, until the node closes.
pub(crate) async fn dial_lan_members(discovery: Arc<Discovery>) {
    let context = &discovery.context;
    let Some(nearby) = &context.nearby else { return };
    let mut joins = FuturesUnordered::new();
    loop {
        tokio::select! {
            Some(_) = joins.next() => {}
            found = nearby.next(), if joins.len() < AT_ONCE => match found {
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
    let chance = if neighbors.len() < FEW { 1.0 } else { 2.0 / nearby.seen().len().max(2) as f64 };
    !discovery.context.mode.is_paused() && !neighbors.contains(&member.id) && rand::random_bool(chance)
}

/// Dials a peer, and joins it if it answers. Nobody else hears of a peer that does not. Returns whether it has.
async fn join(discovery: &Arc<Discovery>, peer: EndpointAddr, found_by: FoundBy) -> bool {
    let context = &discovery.context;
    let (Some(addresses), Some(connector)) = (&context.addresses, &context.connector) else { return false };
    let id = peer.id;
    if !peer.is_empty() {
        addresses.may_be_at(peer);
    }
    let connects = timeout(ANSWER, connector.peers().dial(id, DialPriority::Cached)).await == Ok(true);
    if found_by == FoundBy::Lan {
        discovery.search.dialed_near(id, if connects { Outcome::NotAnswered } else { Outcome::NotReached });
    }
    if connects
        && let Ok(sender) = discovery.membership.sender()
        && let Some(rest) = connector.look_after(id, discovery, true)
    {
        discovery.joins.note_found(id, found_by);
        if sender.join(vec![id]).await.is_ok() {
            rest.await;
        }
    }
    connects
}
