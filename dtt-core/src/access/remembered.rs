//! Keeps a member in touch without the DHT. A removed member can disturb the topic's slot, and may be the first neighbor of one that
//! returns. So one neighbor is not enough to stop dialing.

use std::sync::Arc;

use futures_util::{StreamExt, future::join_all, stream::FuturesUnordered};
use iroh::EndpointAddr;
use rand::seq::IteratorRandom;

use super::{exchange::Exchange, state::Change, timers};
use crate::{
    base::{random, time::Instant},
    discovery::Discovery,
    gossip::Membership,
};

/// With fewer neighbors, a member dials so many others in each round.
const MIN_NEIGHBORS: usize = 3;

/// Saves the peer cache, and dials from it.
pub(super) async fn run(exchange: Arc<Exchange>, discovery: Arc<Discovery>, membership: Arc<Membership>, slots: usize) {
    // A join evicts a neighbor of a peer that has no room. Members that each wanted all their slots filled would do that forever.
    let enough = MIN_NEIGHBORS.min(slots - 1);
    let (state, context) = (&exchange.state, &discovery.context);
    let (mut saved, mut rounds, mut due) = (Vec::new(), 0, Instant::now() + timers::REJOIN_BACKOFF.first);
    let join = async |peer: EndpointAddr| {
        let id = peer.id;
        context.addresses.iter().for_each(|addresses| addresses.may_be_at(peer.clone()));
        if exchange.control.peers.connect(id).await.is_some()
            && exchange.compare(id).await
            && membership.neighbors().len() < enough
            && !membership.has_neighbor(&id)
            && let Ok(sender) = membership.sender()
            && let Err(error) = sender.join(vec![id]).await
        {
            tracing::debug!(target: "dtt::topic", %error, "a join failed");
        }
    };
    let mut dials = FuturesUnordered::new();
    loop {
        let lacks_neighbors = membership.neighbors().len() < enough;
        tokio::select! {
            biased;
            () = membership.changed() => {
                (rounds, due) = (0, Instant::now() + timers::REJOIN_BACKOFF.first);
            }
            Some(_) = dials.next() => {}
            () = context.mode.sleep_until(due), if lacks_neighbors && dials.is_empty() => {
                let known = context.known_peers.newest_first().into_iter().chain(context.known_peers.given());
                let known: Vec<_> = match state.suppliers() {
                    Some(suppliers) => suppliers.into_iter().map(EndpointAddr::new).collect(),
                    None => known.collect(),
                };
                let others = known.into_iter().filter(|it| !membership.has_neighbor(&it.id) && !context.mode.is_paused());
                dials.push(join_all(others.sample(&mut random::rng(), MIN_NEIGHBORS).into_iter().map(&join)));
                rounds += 1;
                due = Instant::now() + timers::REJOIN_BACKOFF.delay(rounds);
            }
        }
        let is_removed = |it: &EndpointAddr| state.view.borrow().notice(it.id.as_bytes()).is_some();
        let (removed, peers): (Vec<_>, Vec<_>) = context.known_peers.newest_first().into_iter().partition(is_removed);
        removed.iter().for_each(|peer| context.known_peers.forget(&peer.id));
        let has_news = peers.iter().any(|peer| !saved.contains(peer)) && !context.mode.is_paused();
        if has_news && state.commit(Change::Peers(peers.clone())).await.is_ok() {
            saved = peers;
        }
    }
}
