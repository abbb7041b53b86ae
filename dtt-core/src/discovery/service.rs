//! The discovery of one topic, as its handles and its driver share it.

use std::{
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use futures_util::future::BoxFuture;
use iroh::{EndpointAddr, EndpointId};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::{
    clock_skew::ClockSkew,
    context::Context,
    environment::Machine,
    isolation::{Details, Evidence, explain_isolation},
    joins::Joins,
    samples::Samples,
    search::{Outcome, Search},
};
use crate::{
    base::{
        clock::unix_seconds,
        error::{Error, Result},
        platform::HAS_UDP,
        task,
        time::{Instant, sleep, timeout},
    },
    gossip::Membership,
    stats::{FoundBy, TopicCounters},
    transport::duplicate_key::DuplicateKey,
};

/// What a managed topic adds to the dials of cached peers. Such a topic goes on dialing until it has several neighbors.
pub(crate) trait RedialPolicy: Send + Sync {
    /// How many neighbors the node has room for.
    fn slots(&self) -> usize;

    /// Set while only these peers are worth a dial.
    fn only_peers(&self) -> Option<Vec<EndpointId>>;

    /// Whether a connected peer is a member.
    fn admits(&self, peer: EndpointId) -> BoxFuture<'_, bool>;
}

pub(crate) struct Discovery {
    pub(crate) context: Context,
    pub(crate) samples: Arc<Samples>,
    pub(super) membership: Arc<Membership>,
    pub(super) counters: Arc<TopicCounters>,
    pub(super) search: Search,
    pub(super) joins: Joins,
    /// Notified when the program has named members.
    pub(super) named: Notify,
    /// Notified when a known peer may be due sooner than the dialer has planned.
    pub(super) replan: Notify,
    clock_skew: Arc<ClockSkew>,
    redial_policy: OnceLock<Weak<dyn RedialPolicy>>,
}

impl Discovery {
    pub(crate) fn new(context: Context, membership: Arc<Membership>, counters: Arc<TopicCounters>) -> Self {
        tracing::info!(target: "dtt::topic", "joining {}", Details::now(&context, []));
        Self {
            context,
            samples: Arc::default(),
            joins: Joins::new(membership.clone()),
            membership,
            counters,
            search: Search::default(),
            named: Notify::new(),
            replan: Notify::new(),
            clock_skew: Arc::default(),
            redial_policy: OnceLock::new(),
        }
    }

    /// The program asks for a peer.
    pub(crate) fn clear_backoff(&self, peer: &EndpointId) {
        if self.context.known_peers.table().clear_backoff(peer) {
            self.replan.notify_one();
        }
    }

    /// A call begins to wait for other members. While the result lives, a topic that lacks a neighbor dials more often.
    pub(crate) fn begin_call(&self) -> WaitingCall<'_> {
        if self.context.known_peers.table().begin_call(Instant::now()) {
            self.replan.notify_one();
        }
        WaitingCall(self)
    }

    /// Is called before the topic starts. The policy applies for as long as its owner keeps it.
    pub(crate) fn set_redial_policy(&self, policy: Arc<dyn RedialPolicy>) {
        self.redial_policy.get_or_init(|| Arc::downgrade(&policy));
    }

    pub(super) fn redial_policy(&self) -> Option<Arc<dyn RedialPolicy>> {
        self.redial_policy.get()?.upgrade()
    }

    /// Tells gossip which keepers a leaf prefers as its host.
    pub(super) fn share_preferences(&self) {
        let preferences = self.context.known_peers.table().preferences();
        if let Ok(sender) = self.membership.sender() {
            sender.set_preferences(preferences);
        }
    }

    fn details(&self) -> Details {
        let named = self.context.known_peers.table().ticket_members().into_iter();
        let cached = self.context.known_peers.newest_first().into_iter().map(|peer| peer.id);
        Details::now(&self.context, named.chain(self.search.dialed_peers()).chain(cached))
    }

    fn is_ticket_unreachable(&self) -> bool {
        let Some(connector) = &self.context.connector else { return false };
        let members = self.context.known_peers.table().ticket_members();
        !members.is_empty() && !members.iter().any(|member| connector.is_connected(member))
    }

    /// Joins peers that the program names. Unanswered joins are repeated until `token` is canceled.
    pub(crate) async fn join_peers(
        self: &Arc<Self>,
        peers: Vec<EndpointAddr>,
        token: &CancellationToken,
    ) -> Result<()> {
        let others = peers.iter().filter(|peer| *peer.id.as_bytes() != self.context.me());
        self.context.known_peers.table().add_named(others.cloned().collect());
        self.share_preferences();

        let mut ids = Vec::new();
        for peer in peers {
            ids.push(peer.id);
            self.context.clear_backoff(&peer.id);
            if let Some(addresses) = self.context.addresses.as_ref().filter(|_| !peer.is_empty()) {
                addresses.add(peer);
            }
        }
        self.named.notify_one();
        let sender = self.membership.sender()?;
        for peer in &ids {
            self.joins.note_found(*peer, FoundBy::Given);
            if let Some(rest) = self.supervise(*peer, false) {
                task::spawn(token.clone().run_until_cancelled_owned(rest));
            }
        }
        sender.join(ids).await
    }

    /// Joins a member to which there is a connection. Returns when the join has had its time.
    pub(super) async fn join_connected(self: &Arc<Self>, peer: EndpointId) {
        let (Ok(sender), Some(rest)) = (self.membership.sender(), self.supervise(peer, false)) else { return };
        match sender.join(vec![peer]).await {
            Ok(()) => rest.await,
            Err(error) => tracing::debug!(target: "dtt::topic", peer = %peer.fmt_short(), %error, "a join failed"),
        }
    }

    /// Supervises a join that was just sent, which takes some seconds. `None` if the peer is a neighbor or already
    /// supervised, or if the topic has no connector.
    /// With `any`, supervision ends once the topic has any neighbor.
    pub(super) fn supervise(
        self: &Arc<Self>,
        peer: EndpointId,
        any: bool,
    ) -> Option<impl Future<Output = ()> + Send + use<>> {
        let connector = self.context.connector.clone()?;
        let asked = PendingJoin::new(peer, self)?;

        Some(async move {
            let is_done = || asked.is_answered() || (any && asked.discovery.membership.has_neighbors());
            let acknowledged = connector.peers().acknowledged(&peer);
            let was_connected = connector.is_connected(&peer);
            let mut established = connector.wait(peer).await;
            if !is_done() && !connector.is_connected(&peer) {
                asked.discovery.search.set_outcome(&peer, Outcome::NotReached);
                if connector.peers().connect(peer).await.is_none() {
                    return;
                }
                established = connector.wait(peer).await;
            }
            if is_done() {
                return;
            }

            // A connection stays open for a while after its network has gone. Its silence says nothing about the peer's topic.
            let is_silent = !established.is_empty() && connector.peers().acknowledged(&peer) == acknowledged;
            let outcome = if is_silent { Outcome::NotReached } else { Outcome::NotAnswered };
            asked.discovery.search.set_outcome(&peer, outcome);
            if !is_silent && !asked.discovery.membership.has_neighbors() {
                tracing::info!(target: "dtt::topic", peer = %peer.fmt_short(), "a peer has connected, but does not answer the join");
                asked.discovery.search.join_unanswered();
            }

            // Such a peer is slow or has refused the join. Another handshake would only add to its work.
            let has_answered = !was_connected || connector.peers().acknowledged(&peer) > acknowledged;
            let is_alive = !asked.discovery.context.keys.has_foreign_peers() && has_answered;
            if !is_alive && !connector.prepare(peer, established).await {
                return;
            }
            asked.join().await;

            let established = connector.wait(peer).await;
            let is_done = asked.is_answered() || asked.discovery.membership.has_neighbors();
            if !is_done
                && !established.is_empty()
                && asked.discovery.context.keys.has_foreign_peers()
                && asked.discovery.joins.may_renew(&peer)
                && connector.may_end(peer)
            {
                asked.discovery.joins.renewed(peer);
                tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), "two joins were not answered");
                if connector.renew(peer, established).await {
                    asked.join().await;
                }
            }
        })
    }

    /// Waits for `joined`, and gathers evidence meanwhile. After `limit`, the error says why there is no neighbor.
    pub(crate) async fn explain_timeout(
        self: &Arc<Self>,
        limit: Duration,
        joined: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        let since = Instant::now();
        let context = &self.context;
        let this = self.clone();
        let finds_nobody = move || !this.context.mode.is_paused() && !this.search.summary().shows_members();
        let _look =
            self.clock_skew.scan(limit, self.counters.clone(), finds_nobody, context.me(), &context.dht, &context.keys);

        let mut fault = None;
        let probe = async {
            // By then a relay that works is connected, and is not probed.
            sleep(limit / 2).await;
            if let Some(addresses) = context.addresses.as_ref().filter(|_| !context.mode.is_paused()) {
                fault = Box::pin(addresses.endpoint().relay_fault()).await;
            }
            std::future::pending().await
        };
        let joined = tokio::select! {
            biased;
            joined = timeout(limit, joined) => joined,
            never = probe => never,
        };
        if let Ok(joined) = joined {
            return joined;
        }

        let stats = self.counters.snapshot();
        let clock = if stats.joined == 0 { self.clock_skew.describe_skew() } else { None };
        let bootstrap = context.config.dht_config().bootstrap().as_deref();
        // A DHT server knows itself.
        let has_no_dht = bootstrap.is_some_and(<[String]>::is_empty) && context.dht.nodes(2).await.len() < 2;

        let why = explain_isolation(&Evidence {
            // A page has no address, and `bindings/web/lib/network.ts` appends to the end of the cause.
            details: HAS_UDP.then(|| self.details()),
            is_ticket_unreachable: self.is_ticket_unreachable(),
            stats,
            clock,
            has_no_dht,
            unix_seconds: unix_seconds(),
            has_seen_any_node: context.nearby.as_ref().is_some_and(|nearby| nearby.has_seen_any_node()),
            is_managed: self.redial_policy().is_some(),
            search: self.search.summary(),
            near: context.nearby.as_ref().map(|_| self.search.near()),
            machine: Machine::now(context.addresses.as_ref(), bootstrap, context.dht.outside(), fault).await,
            paused: context.mode.is_paused(),
            is_refused: self.membership.sender().is_ok_and(|sender| sender.is_refused()),
            key_in_use: context.duplicate_key().is_some_and(DuplicateKey::is_in_use),
            dht_answers: context.dht.answers(since.elapsed()),
            has_only_ipv6_dht: context.dht.answers_only_over_ipv6(),
            uses_nat64: context.dht.uses_nat64(),
            trouble: context.dht.trouble(),
            has_accents: context.has_accents,
        });
        Err(Error::NotJoined { after: limit, why })
    }
}

/// See [`Discovery::begin_call`].
pub(crate) struct WaitingCall<'a>(&'a Discovery);

impl Drop for WaitingCall<'_> {
    fn drop(&mut self) {
        self.0.context.known_peers.table().end_call();
    }
}

/// A join that has not been answered yet.
struct PendingJoin {
    peer: EndpointId,
    discovery: Arc<Discovery>,
    number: u64,
}

impl PendingJoin {
    fn new(peer: EndpointId, discovery: &Arc<Discovery>) -> Option<Self> {
        discovery.joins.ask(peer).map(|number| Self { peer, discovery: discovery.clone(), number })
    }

    async fn join(&self) {
        tracing::debug!(target: "dtt::topic", peer = %self.peer.fmt_short(), "joining once more");
        if let Ok(sender) = self.discovery.membership.sender()
            && sender.join(vec![self.peer]).await.is_err()
        {
            tracing::debug!(target: "dtt::topic", "the topic was closed before a join");
        }
    }

    fn is_answered(&self) -> bool {
        !self.discovery.joins.is_pending(&self.peer, self.number)
    }
}

impl Drop for PendingJoin {
    fn drop(&mut self) {
        self.discovery.joins.forget_pending(&self.peer, self.number);
    }
}
