//! Gives a node another endpoint: after a suspension, and if the system took its sockets and iroh does not open them again.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::StreamExt;
use iroh::{
    Endpoint,
    protocol::{AcceptError, ProtocolHandler, Router},
};
use iroh_gossip::net::GOSSIP_ALPN;
use tokio_util::sync::CancellationToken;

use super::{config::NodeConfig, endpoint::bind};
use crate::{
    base::{
        error::{Error, Result},
        sync::Unpoisoned,
        time::timeout,
        worker,
    },
    gossip::Gossip,
    peers::{Acceptor, Connections},
    transport::{AddressBook, DuplicateKey, SharedEndpoint, duplicate_key, sockets},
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
pub(crate) struct Renewal {
    pub(crate) config: NodeConfig,
    pub(crate) endpoint: SharedEndpoint,
    pub(crate) connections: Connections,
    pub(crate) book: Arc<AddressBook>,
    pub(crate) gossip: Gossip,
    pub(crate) duplicate_key: DuplicateKey,
    /// None while the node is suspended, and when closing has begun.
    pub(crate) router: Mutex<Option<Router>>,
}

impl Renewal {
    /// Takes connections of all of the node's protocols.
    pub(crate) fn serve(&self, endpoint: Endpoint) -> Router {
        let acceptor = Acceptor { peers: self.gossip.peers().clone(), connections: self.connections.clone() };
        let acceptor = GossipProtocol(acceptor, self.gossip.clone());
        Router::builder(endpoint)
            .accept(GOSSIP_ALPN, acceptor)
            .accept(duplicate_key::ALPN, self.duplicate_key.clone())
            .spawn()
    }

    /// Looks after the sockets until the endpoint has gone, and tells the log what is lost. `renewed` is called when there is another
    /// endpoint.
    pub(crate) async fn run<F: Future<Output = ()> + Send>(self: Arc<Self>, renewed: impl Fn() -> F + Send + Sync) {
        let (mut changes, mut steps, mut lost_for) = (self.endpoint.addresses(), 0, 0);
        loop {
            let pause = if steps > 0 { STEP } else { LOOK };
            steps = match timeout(pause, changes.next()).await {
                Ok(Some(_)) => STEPS,
                Ok(None) => return,
                Err(_) => steps.saturating_sub(1),
            };
            self.endpoint.mode().resumed().await;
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

    /// Closes the endpoint, which tells the peers. Returns where it was bound.
    pub(crate) async fn suspend(&self) -> Vec<SocketAddr> {
        #[cfg(feature = "simulation")]
        if let Some(host) = crate::base::task::simulated() {
            host.close();
        }
        let (router, endpoint) = {
            let mut router = self.router.lock().unpoisoned();
            // Without a router, the endpoint belongs to whoever closes the node.
            let Some(router) = router.take() else { return Vec::new() };
            (router, self.endpoint.take_out())
        };
        worker::drop_there(router).await;
        let Some(endpoint) = endpoint else { return Vec::new() };
        let sockets = endpoint.bound_sockets();
        endpoint.close().await;
        worker::drop_there(endpoint).await;
        sockets
    }

    /// Binds another endpoint, unless the node has closed.
    pub(crate) async fn resume(&self, sockets: &[SocketAddr], closes: &CancellationToken) -> Result<()> {
        #[cfg(feature = "simulation")]
        if let Some(host) = crate::base::task::simulated() {
            host.listen(self.endpoint.id());
            return Ok(());
        }
        let bound = self.bind_again(sockets).await?;
        {
            let mut router = self.router.lock().unpoisoned();
            if !closes.is_cancelled() {
                self.endpoint.put_back(&bound);
                *router = Some(self.serve(bound));
                return Ok(());
            }
        }
        bound.close().await;
        worker::drop_there(bound).await;
        Ok(())
    }

    /// Prefers the ports that peers and records know.
    async fn bind_again(&self, sockets: &[SocketAddr]) -> Result<Endpoint> {
        let key = self.endpoint.secret_key();
        let access = self.endpoint.relays().ok_or(Error::Closed("the node"))?;
        let again =
            |addresses| bind(&self.config, access, addresses, key.clone(), self.connections.clone(), self.book.clone());
        match again(sockets).await {
            // Somebody else may have the port, like a process that this one has forked.
            Err(_) if sockets != self.config.bind_addresses() => again(self.config.bind_addresses()).await,
            bound => bound,
        }
    }

    /// Returns whether there is another endpoint now.
    async fn renew(&self) -> bool {
        let Ok(bound) = self.bind_again(&self.endpoint.bound_sockets()).await else { return false };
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
                // The node closes, or is suspended.
                None => (None, bound),
            }
        };
        let is_renewed = router.is_some();
        // A router that is left alone would wait until the node's topics have ended.
        worker::drop_there(router).await;
        let _ = timeout(CLOSE, endpoint.close()).await;
        worker::drop_there(endpoint).await;
        tracing::info!(target: "dtt::node", "the node had lost its sockets, and has others");
        is_renewed
    }
}

/// Keeps the router from closing the endpoint before the topics have left.
#[derive(Debug)]
struct GossipProtocol(Acceptor, Gossip);

impl ProtocolHandler for GossipProtocol {
    async fn accept(&self, connection: iroh::endpoint::Connection) -> Result<(), AcceptError> {
        self.0.take(Arc::new(connection)).await;
        Ok(())
    }

    async fn shutdown(&self) {
        self.1.ended().await;
    }
}
