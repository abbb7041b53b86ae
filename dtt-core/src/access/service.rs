//! What a managed topic offers to its handle and to its peers.

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    stream::{self, BoxStream},
};
use iroh::EndpointId;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use zeroize::Zeroizing;

use super::{
    collection::{Collector, Removal},
    commands::Commands,
    exchange::Exchange,
    list::{AccessList, OpenInvitation},
    owner::redemption,
    peer_cache::PeerCache,
    state::{AccessState, removed},
    timers,
};
use crate::{
    base::{
        error::{Error, Result},
        ids::PeerId,
        probe, random,
        refusal::Refusal,
        task,
        time::timeout,
    },
    delivery::Delivery,
    discovery::Discovery,
    gossip::Gossip,
    peers::{Control, Handlers},
    presence::Presence,
    values::Values,
    wire::v2::{
        access::{Command, Denial, Hash, Reply, Request, Role, handle_of},
        replication::Frame,
    },
};

pub(crate) struct Access {
    pub(crate) state: Arc<AccessState>,
    exchange: Arc<Exchange>,
    commands: Arc<Commands>,
    collector: Arc<Collector>,
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Access")
    }
}

impl Access {
    /// The token is canceled if this node is removed.
    pub(crate) fn new(
        state: Arc<AccessState>,
        control: Control,
        gossip: Gossip,
        presence: Arc<Presence>,
        delivery: Arc<Delivery>,
        values: Arc<Values>,
        token: CancellationToken,
    ) -> Arc<Self> {
        let exchange = Arc::new(Exchange::new(state.clone(), control, token));
        let commands =
            Arc::new(Commands { exchange: exchange.clone(), gossip, presence, values, log: delivery.log.clone() });
        Arc::new(Self { state, exchange, collector: Collector::new(commands.clone(), delivery).into(), commands })
    }

    pub(crate) fn register(self: &Arc<Self>, handlers: &mut Handlers) {
        handlers.register(self, |this, peer, request, _| this.respond(peer, request).boxed().flatten_stream());
    }

    /// Starts its tasks. `waiting` has the peers for which streams wait.
    pub(crate) fn start(&self, mut waiting: mpsc::UnboundedReceiver<PeerId>, discovery: Arc<Discovery>) {
        let exchange = self.exchange.clone();
        let peer_cache = Arc::new(PeerCache { exchange: exchange.clone(), slots: self.commands.gossip.slots() });
        discovery.set_redial_policy(peer_cache.clone());
        for task in [
            self.collector.clone().run(discovery.context.mode.clone()).boxed(),
            exchange.clone().leave_when_removed().boxed(),
            peer_cache.run(discovery).boxed(),
        ] {
            task::spawn(exchange.token.clone().run_until_cancelled_owned(task).map(drop).boxed());
        }
        let compare_all = async move {
            while let Some(peer) = exchange.token.run_until_cancelled(waiting.recv()).await.flatten() {
                task::spawn(exchange.clone().compare_for_streams(peer).boxed());
            }
            exchange.state.admission.close();
        };
        task::spawn(compare_all.boxed());
    }

    /// Fails once this node knows that it was removed.
    pub(crate) fn ensure_not_removed(&self) -> Result<()> {
        if self.exchange.is_removed() { Err(removed()) } else { Ok(()) }
    }

    pub(crate) fn is_listed(&self) -> bool {
        self.state.role(&self.state.own).is_some()
    }

    /// A node that was admitted by its key has no list before it meets a member, so it waits for one within `limit`.
    pub(crate) async fn ensure_writer(&self, limit: Duration) -> Result<()> {
        self.ensure_not_removed()?;
        if !self.is_listed() || self.state.lacks_list() {
            let mut views = self.state.view.subscribe();
            let has_list =
                async { views.wait_for(|view| view.version() > 0 && !self.state.lacks_list()).await.is_ok() };
            if let Ok(Err(closed)) = Box::pin(timeout(limit, self.while_open(has_list))).await {
                return Err(closed);
            }
            self.ensure_not_removed()?;
        }
        self.state.ensure_list()?;
        match self.state.role(&self.state.own) {
            Some(Role::Writer | Role::Admin) => Ok(()),
            _ if probe::ignores("role") => Ok(()),
            Some(Role::Reader) => Err(Error::denied(Refusal::ReadOnly)),
            None => Err(Error::denied(Refusal::NotAdmitted)),
        }
    }

    pub(crate) fn list(&self) -> Result<AccessList> {
        self.ensure_not_removed()?;
        let view = self.state.view.borrow().clone();
        Ok(AccessList::new(self.state.owner, &view))
    }

    pub(crate) async fn owner_list(&self) -> Result<AccessList> {
        let list = self.while_open(self.commands.owner_list().boxed()).await?;
        self.ensure_not_removed()?;
        list
    }

    pub(crate) async fn list_after(&self, version: u64) -> Result<AccessList> {
        let mut view = self.state.view.subscribe();
        self.while_open(async { view.wait_for(|view| view.version() > version).await.is_ok() }).await?;
        self.list()
    }

    /// Returns the token of a new invitation.
    pub(crate) async fn invite(&self, role: Role, lifetime: Duration, name: Option<String>) -> Result<Zeroizing<Hash>> {
        if !timers::INVITATION_LIFETIME.contains(&lifetime) {
            return Err(Error::argument("expires", format!("{lifetime:?}, but 1 s to 365 days are allowed")));
        }
        let token = Zeroizing::new(random::any());
        let lifetime_ms = lifetime.as_millis() as u64;
        self.run(match name {
            Some(name) => Command::InviteNamed { token: *token, role, lifetime_ms, name },
            None => Command::Invite { token: *token, role, lifetime_ms },
        })
        .await?;
        Ok(token)
    }

    pub(crate) async fn invitations(&self) -> Result<Vec<OpenInvitation>> {
        let summaries = self.while_open(self.commands.invitations().boxed()).await??;
        Ok(summaries.into_iter().filter_map(OpenInvitation::new).collect())
    }

    /// Offers an invitation of a listed node to the owner, which raises the node's role if the invitation's is higher.
    pub(crate) async fn raise_role(&self, token: &Hash, limit: Option<Duration>) -> Result<()> {
        let own = self.state.own;
        let has_used_it = self.state.view.borrow().names.guest_of(handle_of(token)) == Some(own);
        if has_used_it || self.state.role(&own) == Some(Role::Admin) {
            return Ok(());
        }
        let redeem = self.run(Command::Redeem { guest: own, proof: redemption(token, &own).into() });
        let limit = limit.unwrap_or(timers::REDEEM_TIMEOUT).min(timers::REDEEM_TIMEOUT);
        timeout(limit, redeem).await.unwrap_or(Err(Denial::OwnerAbsent.into()))
    }

    pub(crate) async fn run(&self, command: Command) -> Result<()> {
        self.while_open(self.commands.run(command).boxed()).await?
    }

    /// Waits up to `limit` for the collection that follows a removal.
    pub(crate) async fn report(&self, key: PeerId, limit: Duration) -> Result<Removal> {
        self.while_open(self.collector.report(key, limit).boxed()).await
    }

    pub(crate) async fn collect(&self, key: PeerId, keepers: Vec<PeerId>) -> Result<Removal> {
        self.state.ensure_list()?;
        self.while_open(self.collector.collect_again(key, keepers).boxed()).await?
    }

    /// Returns a member that has the new list.
    pub(crate) async fn redeem(&self, token: &Hash, limit: Option<Duration>) -> Result<EndpointId> {
        self.while_open(self.commands.redeem(token, limit).boxed()).await?
    }

    async fn while_open<T>(&self, call: impl Future<Output = T>) -> Result<T> {
        let result = self.exchange.token.run_until_cancelled(call).await;
        result.ok_or_else(|| self.ensure_not_removed().err().unwrap_or(Error::Closed("the topic")))
    }

    async fn respond(self: Arc<Self>, peer: EndpointId, request: Request) -> BoxStream<'static, Bytes> {
        let replies = match request {
            Request::Compare(digest) => {
                self.exchange.catch_up(peer, &digest).await;
                vec![Reply::Digest(self.state.digest())]
            }
            Request::GetLists => self.exchange.lists_for(&peer),
            Request::GetRosters => self.exchange.rosters_for(&peer),
            Request::GetInvitations => vec![self.commands.invitations_for(*peer.as_bytes()).await],
            Request::GetManifest(id) => return stream::iter(self.exchange.manifest(&id)).boxed(),
            Request::GetReport { key, wait_ms } => {
                let wait = Duration::from_millis(wait_ms).min(timers::COLLECTION_TIMEOUT);
                vec![self.collector.serve(peer.as_bytes(), self.collector.await_report(key, wait).map(Ok)).await]
            }
            Request::Collect { key, keepers } => {
                vec![self.collector.serve(peer.as_bytes(), self.collector.collect_now(key, keepers)).await]
            }
            Request::Command(command) => vec![self.commands.serve(*peer.as_bytes(), command).await],
        };
        stream::iter(replies).map(|reply| reply.to_bytes().into()).boxed()
    }
}
