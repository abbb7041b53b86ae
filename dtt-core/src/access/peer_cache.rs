//! Keeps a member in touch without the DHT. A removed member can disturb the topic's slot, and may be the first neighbor of one that
//! returns. So discovery redials until there are several neighbors, and the peer cache is stored with the access list.

use std::sync::Arc;

use futures_util::{FutureExt, future::BoxFuture};
use iroh::{EndpointAddr, EndpointId};

use super::{exchange::Exchange, state::Change};
use crate::discovery::{Discovery, RedialPolicy};

pub(super) struct PeerCache {
    pub(super) exchange: Arc<Exchange>,
    /// How many neighbors the node has room for.
    pub(super) slots: usize,
}

impl PeerCache {
    /// Drops removed members from the cache, and saves the others.
    pub(super) async fn run(self: Arc<Self>, discovery: Arc<Discovery>) {
        let state = &self.exchange.state;
        let known_peers = &discovery.context.known_peers;
        let mut view = state.view.subscribe();
        let mut changes = known_peers.changes();
        changes.mark_changed();
        let mut saved = Vec::new();
        loop {
            tokio::select! {
                biased;
                _ = changes.changed() => {}
                _ = view.changed() => {}
            }
            let is_removed = |it: &EndpointAddr| state.view.borrow().notice(it.id.as_bytes()).is_some();
            let (removed, peers): (Vec<_>, Vec<_>) = known_peers.newest_first().into_iter().partition(is_removed);
            for peer in removed {
                known_peers.forget(&peer.id);
            }
            let has_news = peers.iter().any(|peer| !saved.contains(peer)) && !discovery.context.mode.is_paused();
            if has_news && state.commit(Change::Peers(peers.clone())).await.is_ok() {
                saved = peers;
            }
        }
    }
}

impl RedialPolicy for PeerCache {
    fn slots(&self) -> usize {
        self.slots
    }

    fn only_peers(&self) -> Option<Vec<EndpointId>> {
        self.exchange.state.suppliers()
    }

    fn admits(&self, peer: EndpointId) -> BoxFuture<'_, bool> {
        self.exchange.compare(peer).boxed()
    }
}
