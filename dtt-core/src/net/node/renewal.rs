//! Gives a node another endpoint if the system took its sockets, and iroh does not open them again.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::StreamExt;
use iroh::{Endpoint, protocol::Router};
use iroh_gossip::net::GOSSIP_ALPN;
use tokio::time::timeout;

use super::{config::NodeConfig, endpoint::bind, thread};
use crate::{
    net::{
        book::Book,
        endpoint::SharedEndpoint,
        gossip::{Acceptor, Connections, Gossip},
        same_key::{self, SameKey},
        sockets,
    },
    sync::Unpoisoned,
};

/// iroh opens its sockets anew when the machine's networks change. For a while after that, and as long as one is lost, they are looked at
/// so often.
const STEP: Duration = Duration::from_millis(500);
const STEPS: usize = 10;
/// How often they are looked at otherwise.
const LOOK: Duration = Duration::from_secs(30);
/// How long the old endpoint may take to close. Nobody hears it.
const CLOSE: Duration = Duration::from_secs(1);

/// What an endpoint of the node is made of.
pub(super) struct Renewal {
    pub(super) config: NodeConfig,
    pub(super) endpoint: SharedEndpoint,
    pub(super) connections: Connections,
    pub(super) book: Arc<Book>,
    pub(super) gossip: Gossip,
    pub(super) same_key: SameKey,
    /// None when closing has begun.
    pub(super) router: Arc<Mutex<Option<Router>>>,
}

impl Renewal {
    /// Takes connections of all of the node's protocols.
    pub(super) fn serve(&self, endpoint: Endpoint) -> Router {
        let acceptor = Acceptor { gossip: self.gossip.clone(), connections: self.connections.clone() };
        Router::builder(endpoint).accept(GOSSIP_ALPN, acceptor).accept(same_key::ALPN, self.same_key.clone()).spawn()
    }

    /// Looks after the sockets until the endpoint has gone, and tells the log what is lost. `renewed` is called when there is another
    /// endpoint.
    pub(super) async fn run<F: Future<Output = ()> + Send>(self, renewed: impl Fn() -> F + Send + Sync) {
        let (mut changes, mut steps, mut lost_for) = (self.endpoint.addresses(), 0, 0);
        loop {
            let pause = if steps > 0 { STEP } else { LOOK };
            steps = match timeout(pause, changes.next()).await {
                Ok(Some(_)) => STEPS,
                Ok(None) => return,
                Err(_) => steps.saturating_sub(1),
            };
            let lost = sockets::lost(&self.endpoint).await;
            if lost.as_ref().is_some_and(|lost| lost.is_for_good) && self.renew().await {
                renewed().await;
            }
            match lost {
                // iroh opens them again in most cases, or this has just done it.
                Some(lost) => {
                    (steps, lost_for) = (STEPS, lost_for + 1);
                    if lost_for == STEPS {
                        tracing::warn!(target: "dtt::node", "nobody reaches the node: {}", lost.why);
                    }
                }
                None => {
                    if std::mem::take(&mut lost_for) >= STEPS {
                        tracing::info!(target: "dtt::node", "the node has its sockets again");
                    }
                }
            }
        }
    }

    /// Returns whether there is another endpoint now.
    async fn renew(&self) -> bool {
        let (key, lost) = (self.endpoint.secret_key().clone(), self.endpoint.bound_sockets());
        let Some(access) = self.endpoint.relays() else { return false };
        let again =
            |addresses| bind(&self.config, access, addresses, key.clone(), self.connections.clone(), self.book.clone());
        let bound = match again(&lost[..]).await {
            // Somebody else may have the port, like a process that this one has forked.
            Err(_) if self.config.bind_addresses().iter().all(|address| address.port() == 0) => {
                again(self.config.bind_addresses()).await
            }
            bound => bound,
        };
        let Ok(bound) = bound else { return false };
        let (router, endpoint) = {
            let mut router = self.router.lock().unpoisoned();
            match router.take().map(|before| (before, self.endpoint.replace(bound.clone()))) {
                Some((before, Ok(endpoint))) => {
                    *router = Some(self.serve(bound));
                    (Some(before), endpoint)
                }
                Some((before, Err(endpoint))) => {
                    *router = Some(before);
                    (None, endpoint)
                }
                // The node closes.
                None => (None, bound),
            }
        };
        let is_renewed = router.is_some();
        // A router that is left alone would wait until the node's topics have ended.
        thread::drop_there(router).await;
        let _ = timeout(CLOSE, endpoint.close()).await;
        thread::drop_there(endpoint).await;
        tracing::info!(target: "dtt::node", "the node had lost its sockets, and has others");
        is_renewed
    }
}
