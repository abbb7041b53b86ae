//! What follows a removal. Each member sorts the removed writer's messages by the manifest, and the owner adds those that keepers hold.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::{FutureExt, StreamExt, future::join_all, stream::FuturesUnordered};
use iroh::EndpointId;

use super::{commands::Commands, manifest::Amendment, state::Change, timers, view::Collection};
use crate::{
    base::{
        error::{Error, Result},
        ids::PeerId,
        mode::NodeMode,
        sync::Unpoisoned,
        time::{Instant, timeout, timeout_at},
        weak_map::WeakMap,
    },
    delivery::Delivery,
    peers::StreamError,
    wire::v2::access::{Denial, Entry, Reply, Report, Request, Role},
};

/// Which messages of a removed writer stay valid.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum KeptHistory {
    /// Those that the owner or a reachable keeper has.
    #[default]
    Reachable,
    /// Only those in the owner's log. This is for a stolen key, whose thief can publish to keepers until they learn of the removal.
    OwnerOnly,
}

/// What has become of a removed key's messages.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Removal {
    /// How many of its messages and values stay valid.
    pub kept: u64,
    /// The keepers that did not answer. Messages that only they hold are void until [`crate::Topic::collect_history`] reaches them.
    pub unanswered: Vec<EndpointId>,
    /// Whether the owner has yet to finish collecting. It goes on by itself, also after a restart.
    pub is_pending: bool,
}

impl From<Report> for Removal {
    fn from(Report { kept, unanswered, is_pending }: Report) -> Self {
        Self { kept: kept.into(), unanswered: unanswered.iter().flat_map(EndpointId::from_bytes).collect(), is_pending }
    }
}

pub(super) struct Collector {
    commands: Arc<Commands>,
    delivery: Arc<Delivery>,
    /// One collection for each key at a time, since each builds on the last manifest.
    turns: Mutex<WeakMap<PeerId, tokio::sync::Mutex<()>>>,
    /// For each key, the keepers that did not answer the last collection of this run.
    unanswered: Mutex<BTreeMap<PeerId, Vec<PeerId>>>,
}

impl Collector {
    pub(super) fn new(commands: Arc<Commands>, delivery: Arc<Delivery>) -> Self {
        Self { commands, delivery, turns: WeakMap::new().into(), unanswered: Mutex::default() }
    }

    /// Follows the removals in the list.
    pub(super) async fn run(self: Arc<Self>, mode: NodeMode) {
        let state = &self.commands.exchange.state;
        let mut views = state.view.subscribe();
        let mut tasks = FuturesUnordered::new();
        let mut manifests = BTreeMap::new();
        let mut begun = BTreeSet::new();
        let mut digest = None;

        loop {
            let view = views.borrow_and_update().clone();
            let mut is_amended = false;
            for (key, entry) in view.merged() {
                let Entry::Removed { manifest, .. } = entry else { continue };
                let manifest = manifest.filter(|id| view.manifest(id).is_some());
                let earlier = manifests.insert(key, manifest);
                if earlier != Some(manifest) {
                    is_amended |= earlier.is_some();
                    tasks.push(self.delivery.find_voided(key).boxed());
                }
                if state.is_owner() && view.is_due(&key) && begun.insert(key) {
                    tasks.push(self.collect_when_possible(key, &mode).boxed());
                }
            }

            if digest.replace(view.digest()) != Some(view.digest()) {
                self.commands.values.list_changed();
            }
            if is_amended {
                self.delivery.manifest_amended();
            }

            loop {
                tokio::select! {
                    biased;
                    _ = views.changed() => break,
                    Some(()) = tasks.next() => {}
                }
            }
        }
    }

    /// Waits up to `limit` for the collection that follows a removal.
    pub(super) async fn report(&self, key: PeerId, limit: Duration) -> Removal {
        if self.commands.exchange.state.is_owner() {
            return self.await_report(key, limit).await.into();
        }
        let began = Instant::now();
        loop {
            let wait = limit.saturating_sub(began.elapsed()).min(timers::COLLECTION_TIMEOUT);
            let report = match self.ask_owner(Request::GetReport { key, wait_ms: wait.as_millis() as u64 }).await {
                Ok(Reply::Report(report)) if report.is_pending && began.elapsed() < limit => continue,
                Ok(Reply::Report(report)) => report,
                _ => Report { is_pending: true, ..self.present_report(key) },
            };
            return report.into();
        }
    }

    /// Has the owner collect once more.
    pub(super) async fn collect_again(&self, key: PeerId, keepers: Vec<PeerId>) -> Result<Removal> {
        if self.commands.exchange.state.is_owner() {
            return Ok(self.collect_now(key, keepers).await?.into());
        }
        if !self.commands.reach(self.commands.exchange.state.owner).await {
            return Err(Denial::OwnerAbsent.into());
        }
        match self.ask_owner(Request::Collect { key, keepers }).await {
            Ok(Reply::Report(report)) => Ok(report.into()),
            Ok(Reply::Denied(denial)) => Err(denial.into()),
            _ => Err(Error::Lost),
        }
    }

    /// Answers an admin. The work is done only if this node is the owner, and the peer an admin.
    pub(super) async fn serve(&self, peer: &PeerId, work: impl Future<Output = Result<Report, Denial>>) -> Reply {
        let state = &self.commands.exchange.state;
        match state.role(peer) {
            _ if !state.is_owner() => Reply::Denied(Denial::OwnerAbsent),
            Some(Role::Admin) => work.await.map_or_else(Reply::Denied, Reply::Report),
            _ => Reply::Denied(Denial::NotAdmin),
        }
    }

    pub(super) async fn await_report(&self, key: PeerId, limit: Duration) -> Report {
        let mut views = self.commands.exchange.state.view.subscribe();
        let has_ended = async { views.wait_for(|view| !view.is_due(&key)).await.is_ok() };
        // After a timeout, the report says that the collection is pending.
        let _ = timeout(limit, has_ended).await;
        self.present_report(key)
    }

    /// Collects from these keepers or, without any, from the known ones.
    pub(super) async fn collect_now(&self, key: PeerId, mut keepers: Vec<PeerId>) -> Result<Report, Denial> {
        let entry = self.commands.exchange.state.view.borrow().entry(&key);
        if !matches!(entry, Some(Entry::Removed { .. })) {
            return Err(Denial::NotRemoved);
        }
        if keepers.is_empty() {
            keepers = timeout(timers::OWNER_TIMEOUT, self.keepers()).await.or(Err(Denial::NoMember))?.1;
        }
        self.collect(key, &keepers, Collection::Done).await?;
        Ok(self.present_report(key))
    }

    /// A collection counts once the owner has reached any member, so the owner's own outage voids nothing.
    async fn collect_when_possible(&self, key: PeerId, mode: &NodeMode) {
        let state = &self.commands.exchange.state;
        for attempt in 0.. {
            let (neighbor, keepers) = self.keepers().await;
            if !state.view.borrow().is_due(&key) {
                return;
            }
            if let Ok(has_answer) = self.collect(key, &keepers, Collection::Due).await
                && (has_answer || self.reach(&neighbor).await.is_some())
                && state.commit(Change::Collected(key)).await.is_ok()
            {
                return;
            }
            mode.sleep_until(Instant::now() + timers::COLLECTION_BACKOFF.delay(attempt)).await;
        }
    }

    /// Amends the manifest, unless the key's collection has passed the state `until`. Returns whether a keeper has answered.
    async fn collect(&self, key: PeerId, keepers: &[PeerId], until: Collection) -> Result<bool, Denial> {
        let exchange = &self.commands.exchange;
        let turn = self.turns.lock().unpoisoned().get_or_default(key);
        let _turn = turn.lock().await;

        let view = exchange.state.view.borrow().clone();
        let base = view.manifest_id(&key).map(|id| view.manifest(&id).ok_or(Denial::NotStored)).transpose()?;
        let amendment = Mutex::new(Amendment::new(base));

        let deadline = Instant::now() + timers::COLLECTION_TIMEOUT;
        let amendment_ref = &amendment;
        let ask = |keeper: PeerId| {
            let fetch = async move {
                let peer = self.reach(&keeper).await?;
                let _in_use = exchange.control.peers.usage().request(peer);
                let take = |envelope: &[u8]| amendment_ref.lock().unpoisoned().add(envelope);
                self.commands.values.fetch_voided(&exchange.control, peer, key, take).await.ok()?;
                self.delivery.fetch_voided(&exchange.control, peer, key, take).await.ok()
            };
            timeout_at(deadline, fetch.boxed()).map(move |answer| (answer != Ok(Some(()))).then_some(keeper))
        };
        // The owner may have stored messages while it signed the removal.
        let asked: BTreeSet<PeerId> = keepers.iter().copied().chain([exchange.state.own]).collect();
        let unanswered: Vec<PeerId> = join_all(asked.iter().copied().map(ask)).await.into_iter().flatten().collect();

        if let Some((base, manifest)) = amendment.into_inner().unpoisoned().finish() {
            let amended = exchange.state.commit(Change::Amend { key, base, manifest, until }).await;
            amended.or(Err(Denial::NotStored))?.outcome?;
        }

        if !unanswered.is_empty() {
            let keepers = unanswered.len();
            tracing::debug!(target: "dtt::topic", keepers, "keepers have not sent a removed key's messages");
        }
        let has_answer = asked.iter().any(|peer| *peer != exchange.state.own && !unanswered.contains(peer));
        self.unanswered.lock().unpoisoned().insert(key, unanswered);
        Ok(has_answer)
    }

    async fn reach(&self, member: &PeerId) -> Option<EndpointId> {
        let state = &self.commands.exchange.state;
        let id = EndpointId::from_bytes(member).ok()?;
        if *member == state.own {
            return Some(id);
        }
        let is_reached = state.role(member).is_some() && self.commands.reach(id).await;
        is_reached.then_some(id)
    }

    /// Waits for a neighbor. Returns it, and the keepers beside the owner.
    async fn keepers(&self) -> (PeerId, Vec<PeerId>) {
        let state = &self.commands.exchange.state;
        let (neighbor, mut keepers) = self.delivery.known_keepers(|peer| state.role(peer).is_some()).await;
        keepers.retain(|keeper| keeper != state.owner.as_bytes());
        (neighbor, keepers)
    }

    /// Afterward, this node has the amended list.
    async fn ask_owner(&self, request: Request) -> Result<Reply, StreamError> {
        let exchange = &self.commands.exchange;
        let _in_use = exchange.control.peers.usage().request(exchange.state.owner);
        let reply = exchange.ask(exchange.state.owner, &request).await?;
        exchange.compare(exchange.state.owner).await;
        Ok(reply)
    }

    fn present_report(&self, key: PeerId) -> Report {
        let state = &self.commands.exchange.state;
        let unanswered = self.unanswered.lock().unpoisoned().get(&key).cloned().unwrap_or_default();
        let view = state.view.borrow();
        let kept = view.manifest_id(&key).map_or(0, |id| id.count);
        Report { kept, unanswered, is_pending: state.is_owner() && view.is_due(&key) }
    }
}
