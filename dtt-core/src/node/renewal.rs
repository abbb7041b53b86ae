//! Rebinds a node's endpoint: after a suspension, when the system has closed its sockets and iroh does not reopen them, and when iroh
//! has missed a change of network.

use std::{
    net::SocketAddr,
    pin::pin,
    sync::{Arc, Mutex},
};

use futures_util::{StreamExt, future::select};
use iroh::{
    Endpoint,
    endpoint::{Incoming, IncomingAddr},
    protocol::{AcceptError, IncomingFilterOutcome, ProtocolHandler, Router},
};
use iroh_gossip::net::GOSSIP_ALPN;
use tokio_util::sync::CancellationToken;
use tracing::{Dispatch, dispatcher, subscriber::NoSubscriber};

use super::{config::NodeConfig, endpoint::bind, timers};
use crate::{
    base::{
        error::{Error, Result},
        sync::Unpoisoned,
        task,
        time::{sleep, timeout},
        worker,
    },
    gossip::Gossip,
    peers::{Acceptor, Connections, Pinning},
    transport::{AddressBook, DuplicateKey, REPLACEMENT_ALPN, SharedEndpoint, duplicate_key, platform, sockets},
};

/// Socket checks at the short interval after a network change.
const FAST_POLLS: usize = 10;

/// What an endpoint of the node is made of.
pub(super) struct Renewal {
    pub(super) config: NodeConfig,
    pub(super) endpoint: SharedEndpoint,
    pub(super) connections: Connections,
    pub(super) book: Arc<AddressBook>,
    pub(super) gossip: Gossip,
    pub(super) duplicate_key: DuplicateKey,
    /// None if the node pins no connections.
    pub(super) pinning: Option<Pinning>,
    /// None while the node is suspended or closing.
    pub(super) router: Mutex<Option<Router>>,
}

impl Renewal {
    /// Takes connections of all of the node's protocols.
    pub(super) fn serve(&self, endpoint: Endpoint) -> Router {
        let acceptor = Acceptor { peers: self.gossip.peers().clone(), connections: self.connections.clone() };
        let acceptor = GossipProtocol(acceptor, self.gossip.clone());
        let own_link = self.gossip.peers().own_link().clone();
        // A dialer whose packet is ignored repeats it. A dial through a tunnel has had its turn.
        let take_turn = move |incoming: &Incoming| {
            let is_tunneled = matches!(incoming.remote_addr(), IncomingAddr::Custom(_));
            match is_tunneled || own_link.try_urgent_turn(None) {
                true => IncomingFilterOutcome::Accept,
                false => IncomingFilterOutcome::Ignore,
            }
        };
        let mut router = Router::builder(endpoint)
            .incoming_filter(Arc::new(take_turn))
            .accept(GOSSIP_ALPN, acceptor)
            .accept(duplicate_key::ALPN, self.duplicate_key.clone());
        if let Some(pinning) = self.pinning.clone() {
            router = router.accept(REPLACEMENT_ALPN, ReplacementProtocol(pinning));
        }
        router.spawn()
    }

    /// Monitors the sockets until the endpoint is gone, and logs losses. Calls `renewed` after each rebind.
    pub(super) async fn run<F: Future<Output = ()> + Send>(self: Arc<Self>, renewed: impl Fn() -> F + Send + Sync) {
        let mut changes = self.endpoint.addresses();
        let mut fast_polls = 0;
        let mut lost_for = 0;
        loop {
            let pause = if fast_polls > 0 { timers::SOCKET_FAST_POLL_INTERVAL } else { timers::SOCKET_POLL_INTERVAL };
            fast_polls = match timeout(pause, changes.next()).await {
                Ok(Some(_)) => FAST_POLLS,
                Ok(None) => return,
                Err(_) => fast_polls.saturating_sub(1),
            };
            self.endpoint.mode().resumed().await;

            let lost = sockets::lost(&self.endpoint).await;
            if lost.as_ref().is_some_and(|lost| lost.is_for_good) && self.renew().await {
                renewed().await;
            }

            match lost {
                // iroh opens them again in most cases, or this has just done it.
                Some(lost) => {
                    fast_polls = FAST_POLLS;
                    lost_for += 1;
                    if lost_for == FAST_POLLS {
                        tracing::warn!(target: "dtt::node", "nobody reaches the node: {}", lost.why);
                    }
                }
                None => {
                    if std::mem::take(&mut lost_for) >= FAST_POLLS {
                        tracing::info!(target: "dtt::node", "the node has its sockets again");
                    }
                }
            }
        }
    }

    /// Closes the endpoint, which tells the peers. Returns where it was bound. `is_shared` says whether the program has a clone of it.
    /// The wait for the peers ends once `hurry` is ready.
    pub(super) async fn suspend(&self, is_shared: bool, hurry: impl Future<Output = ()>) -> Vec<SocketAddr> {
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
        worker::drop_on_worker(router).await;
        let Some(endpoint) = endpoint else { return Vec::new() };
        let sockets = platform::bound_sockets(&endpoint);
        self.endpoint.abandon_dials();
        if is_shared {
            let closed = task::spawn(async move {
                endpoint.close().await;
                worker::drop_on_worker(endpoint).await;
            });
            select(closed, pin!(hurry)).await;
            return sockets;
        }

        // iroh's own close cannot be cut short. It keeps the sockets for three probe timeouts if any peer or dial is silent, which is over
        // 10 s on a weak link. So the node tells its peers itself, and then drops the endpoint.
        let told = timeout(timers::SUSPEND_TIMEOUT, self.connections.close_all());
        select(pin!(told), pin!(hurry)).await;
        sleep(timers::LAST_PACKETS_TIME).await;
        worker::drop_on_worker(AbortOnDrop(Some(endpoint))).await;
        sockets
    }

    /// Binds another endpoint, unless the node has closed.
    pub(super) async fn resume(&self, sockets: &[SocketAddr], closes: &CancellationToken) -> Result<()> {
        self.gossip.peers().own_link().note_resumption();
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
        worker::drop_on_worker(bound).await;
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
    pub(super) async fn renew(&self) -> bool {
        let log = |error: &_| tracing::debug!(target: "dtt::node", %error, "cannot rebind the endpoint");
        let Ok(bound) = self.bind_again(&self.endpoint.bound_sockets()).await.inspect_err(log) else { return false };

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
        worker::drop_on_worker(router).await;
        let _ = timeout(timers::OLD_ENDPOINT_CLOSE_TIMEOUT, endpoint.close()).await;
        worker::drop_on_worker(AbortOnDrop(Some(endpoint))).await;
        tracing::info!(target: "dtt::node", "the node could not use its sockets any longer, and has others");
        is_renewed
    }
}

/// iroh stops an endpoint at once when its last clone is dropped. It then logs an error for the connections, which are closed already.
struct AbortOnDrop(Option<Endpoint>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        // In a program without a subscriber, setting one would stop `tracing` from writing to the crate `log` for good.
        let has_subscriber = dispatcher::get_default(|it| !it.is::<NoSubscriber>());
        let _silence = has_subscriber.then(|| dispatcher::set_default(&Dispatch::none()));
        drop(self.0.take());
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

#[derive(Debug)]
struct ReplacementProtocol(Pinning);

impl ProtocolHandler for ReplacementProtocol {
    async fn accept(&self, connection: iroh::endpoint::Connection) -> Result<(), AcceptError> {
        self.0.accept(Arc::new(connection)).await;
        Ok(())
    }
}
