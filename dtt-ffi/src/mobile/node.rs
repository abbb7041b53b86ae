//! Nodes.

mod abandoned;

use std::{
    net::SocketAddr,
    path::PathBuf,
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Waker},
};

use dtt_core::{JoinOptions, Node, Topic, expand_home, wire::v2::TopicKeys};
use dtt_embed::{Foreign, Unpoisoned, signals::Mask};
use zeroize::Zeroizing;

pub use self::abandoned::RawAppReference;
use self::abandoned::{Claim, FindTopicId, abandon};
use super::{
    call::{Held, Outcome, RawCancel, close_in_background, finish_closing, run, run_always},
    error::{ErrorKind, RawError},
    ids::{NodeAddress, NodeId, TopicId},
    millis::Millis,
    node_config::RawJoinOptions,
    options::{NodeConfig, TopicConfig},
    stats::NodeStats,
    ticket::RawTicket,
    topic::RawTopic,
};

/// How a node reaches a peer.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct PeerPath {
    /// Whether the packets go through a relay or another member, and not directly.
    pub relayed: bool,
    /// The smoothed round-trip time, in whole milliseconds.
    pub round_trip: Millis,
}

/// The result of `Node.syncReport`.
#[derive(Debug, Clone, PartialEq, Eq, uniffi::Record)]
pub struct SyncReport {
    /// Why the call ended: "complete", "timed_out", "interrupted", "topic_closed", "keeper_lost", "table_full",
    /// "values_unconfirmed", "log_failed" or "messages_lost". Later versions may have more names.
    pub outcome: String,
    /// Whether, on every topic, another member that is a keeper answered the call's catch-up or has confirmed its messages.
    pub keeper_answered: bool,
}

/// A node has what topics need: an endpoint, the gossip layer and the DHT.
#[derive(uniffi::Object)]
pub struct RawNode {
    id: NodeId,
    node: Held<Node>,
    topics: Mutex<Vec<Joined>>,
    /// A second close waits for the first one by this.
    turn: tokio::sync::Mutex<()>,
    /// Set before `topics` is taken, and read under its lock.
    closed: AtomicBool,
    /// The option `bind_addresses`.
    sockets: Vec<SocketAddr>,
    /// The option `dir`.
    dir: Option<PathBuf>,
    /// The path of the log of topics that name none.
    default_log: Option<String>,
}

/// A topic of a node.
#[derive(Clone)]
struct Joined {
    topic: Weak<RawTopic>,
    /// The path of its log.
    log: Option<PathBuf>,
}

#[uniffi::export]
impl RawNode {
    /// Starts a node. It returns when the sockets are bound.
    #[uniffi::constructor]
    pub async fn spawn(config: NodeConfig, cancel: Option<Arc<RawCancel>>) -> Outcome<Self> {
        crate::exit::link_handler();
        let default_log = log_path(config.topics.as_ref());
        let spawn = async move {
            let built = config.build()?;
            built.validate()?;

            let key = config.secret_key.as_ref().map(|key| key.parse()).transpose()?;
            let claim = Claim {
                node: key.map(|key| key.public().into()),
                joining: None,
                sockets: built.bind_addresses().to_vec(),
                dir: built.dir().as_deref().map(|dir| expand_home("dir", dir, "".as_ref())).transpose()?,
                log: None,
            };
            let node = claim.open(Box::pin(Node::spawn(built))).await?;
            Ok::<_, RawError>((node, claim))
        };

        let (node, Claim { sockets, dir, .. }) = run(cancel, spawn).await?;
        Ok(Self {
            id: node.id().into(),
            node: Held::new("the node", node),
            topics: Mutex::default(),
            turn: Default::default(),
            closed: AtomicBool::new(false),
            sockets,
            dir,
            default_log,
        })
    }

    /// Call this once. When the result is dropped, the node makes way for any other one that needs its key, its port or a log.
    pub fn app_reference(self: Arc<Self>) -> Arc<RawAppReference> {
        Arc::new(RawAppReference(Arc::downgrade(&self)))
    }

    /// The node's id: its public key.
    pub fn id(&self) -> NodeId {
        self.id.clone()
    }

    /// The node's id with the addresses at which it can be reached, as far as it knows them now.
    pub fn address(&self) -> Outcome<NodeAddress> {
        Ok(self.node.get()?.addr().into())
    }

    /// Joins a topic by its name (any bytes) and a secret that its members share (any bytes). It is private unless the option
    /// `protocol` says otherwise.
    pub async fn join(
        &self,
        name: Vec<u8>,
        secret: Vec<u8>,
        options: RawJoinOptions,
        cancel: Option<Arc<RawCancel>>,
    ) -> Outcome<Arc<RawTopic>> {
        let id = dtt_core::TopicId::new(name.clone());
        let place = (name.clone(), Zeroizing::new(secret.clone()));
        let find_id = move || TopicKeys::from_secret(&place.0, &place.1, None).ok().map(|keys| *keys.topic_id());
        self.open(id, Arc::new(find_id), options, cancel, |node, options| async move {
            node.join(name, secret, options).await
        })
        .await
    }

    /// Joins a topic of protocol version 1 by its id.
    pub async fn join_id(
        &self,
        topic: TopicId,
        secret: Vec<u8>,
        options: RawJoinOptions,
        cancel: Option<Arc<RawCancel>>,
    ) -> Outcome<Arc<RawTopic>> {
        let id = topic.parse()?;
        self.open(id, Arc::new(move || Some(id)), options, cancel, move |node, options| async move {
            node.join_id(id, secret, options).await
        })
        .await
    }

    /// Joins a version 2 topic by a ticket.
    pub async fn join_ticket(
        &self,
        ticket: RawTicket,
        options: RawJoinOptions,
        cancel: Option<Arc<RawCancel>>,
    ) -> Outcome<Arc<RawTopic>> {
        let ticket = ticket.parse()?;
        let id = *TopicKeys::new(ticket.root().clone(), None).topic_id();
        self.open(id, Arc::new(move || Some(id)), options, cancel, |node, options| async move {
            node.join_ticket(&ticket, options).await
        })
        .await
    }

    /// How the node reaches a peer now, such as a neighbor.
    pub fn path(&self, peer: NodeId) -> Outcome<Option<PeerPath>> {
        let path = self.node.get()?.path(peer.parse()?);
        Ok(path.map(|path| PeerPath { relayed: path.is_relayed, round_trip: path.round_trip.into() }))
    }

    /// The node's statistics.
    pub async fn stats(&self, cancel: Option<Arc<RawCancel>>) -> Outcome<NodeStats> {
        let node = self.node.get()?;
        run_always(cancel, async move { node.stats().await.into() }).await
    }

    /// Tells the node that the network may have changed.
    pub async fn network_changed(&self, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let node = self.node.get()?;
        run_always(cancel, async move { node.network_changed().await }).await
    }

    /// Pauses the node: no lookups, stores and dials until it resumes. This happens even if the caller stops waiting.
    pub async fn pause(&self, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let node = self.node.get()?;
        in_order(cancel, async move { node.pause().await }).await
    }

    /// Suspends the node: no socket, timer or file lock until it resumes. This happens even if the caller stops waiting.
    pub async fn suspend(&self, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let node = self.node.get()?;
        in_order(cancel, async move { node.suspend().await }).await
    }

    /// Ends a pause or a suspension. This happens even if the caller stops waiting.
    pub async fn resume(&self, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let node = self.node.get()?;
        in_order(cancel, async move { node.resume().await }).await
    }

    /// Sends what is pending and fetches what is missing. Returns false only if calling again can help.
    pub async fn sync(&self, limit: Millis, cancel: Option<Arc<RawCancel>>) -> Outcome<bool> {
        let node = self.node.get()?;
        run(cancel, async move { node.sync(limit.into()).await }).await
    }

    /// Sends what is pending and fetches what is missing. Returns why that ended.
    pub async fn sync_report(&self, limit: Millis, cancel: Option<Arc<RawCancel>>) -> Outcome<SyncReport> {
        let node = self.node.get()?;
        let report = run(cancel, async move { node.sync_report(limit.into()).await }).await?;
        Ok(SyncReport { outcome: report.outcome.name().to_owned(), keeper_answered: report.keeper_answered })
    }

    /// The sync of a hidden app. It leaves the report of a loss to the program's next sync.
    pub async fn sync_unattended(&self, limit: Millis, cancel: Option<Arc<RawCancel>>) -> Outcome {
        let node = self.node.get()?;
        run(cancel, async move { node.sync_unattended(limit.into()).await }).await?;
        Ok(())
    }

    /// Whether the node is suspended.
    pub fn is_suspended(&self) -> bool {
        self.node.get().is_ok_and(|node| node.is_suspended())
    }

    /// Whether the node is paused or suspended.
    pub fn is_paused(&self) -> bool {
        self.node.get().is_ok_and(|node| node.is_paused())
    }

    /// Whether the node has been closed.
    pub fn is_closed(&self) -> bool {
        self.closed.load(Ordering::SeqCst)
    }

    /// Closes the node, and each of its topics as [`RawTopic::close`] does. It may be called twice.
    pub async fn close(self: Arc<Self>, cancel: Option<Arc<RawCancel>>) -> Outcome {
        self.note_closed();
        let closing = self.node.get().ok().map(|node| node.begin_close());
        finish_closing(cancel, closing, || self.end_close_wait(), Box::pin(self.clone().release())).await
    }

    /// [`RawTopic::end_close_wait`] for each topic.
    pub fn end_close_wait(&self) {
        if let Ok(node) = self.node.get() {
            node.end_close_wait();
        }
    }

    /// Closes the node in the background.
    pub fn begin_close(self: Arc<Self>) {
        self.note_closed();
        let closing = self.node.get().ok().map(|node| node.begin_close());
        close_in_background(closing, Box::pin(self.release()));
    }
}

impl RawNode {
    fn note_closed(self: &Arc<Self>) {
        if !self.closed.swap(true, Ordering::SeqCst) {
            abandon(Arc::downgrade(self));
        }
    }

    async fn release(self: Arc<Self>) {
        let _turn = self.turn.lock().await;
        let Ok(node) = self.node.get() else { return };
        let topics = std::mem::take(&mut *self.topics());
        // A caller that waits gets the result from its own `Closing`, and the engine logs it for all others.
        let _ = node.close().await;
        // Until here, a second close finds the node, and waits for its logs.
        drop(self.node.take());
        // Everything of the node is released, so that its sockets are free.
        for topic in topics.iter().filter_map(|joined| joined.topic.upgrade()) {
            topic.release().await;
        }
    }

    /// `id` is for the trial of a rotation. Only the engine knows the id of a version 2 topic that is joined by its name.
    async fn open<J: Future<Output = dtt_core::Result<Topic>> + Send>(
        &self,
        id: dtt_core::TopicId,
        find_id: FindTopicId,
        mut options: RawJoinOptions,
        cancel: Option<Arc<RawCancel>>,
        join: impl FnOnce(Node, JoinOptions) -> J + Send + 'static,
    ) -> Outcome<Arc<RawTopic>> {
        let node = self.node.get()?;
        let rotation = options.rotation.take().map(|rotation| Foreign::new(rotation, Mask::current()));
        let log = log_path(options.config.as_ref()).or_else(|| self.default_log.clone());
        let folder = self.dir.clone().unwrap_or_default();
        // The join itself reports a `~` that cannot be expanded.
        let log = log.and_then(|path| expand_home("log.path", path.as_ref(), &folder).ok());
        let log = log.map(|path| folder.join(path));
        let claim = Claim {
            node: Some(self.id()),
            joining: Some(std::ptr::from_ref(self).addr()),
            sockets: Vec::new(),
            dir: None,
            log: log.clone().map(|path| (path, find_id)),
        };

        let join = async move {
            let options = options.build(&id, rotation)?;
            Ok::<_, RawError>(claim.open(Box::pin(join(node, options))).await?)
        };
        let topic = match run(cancel, join).await {
            // Either layer may notice first that the node is closing.
            Err(RawError::Failed { kind: ErrorKind::Gossip, .. }) if self.is_closed() => return Err(closed()),
            joined => Arc::new(RawTopic::new(joined?)),
        };
        if self.keep(&topic, log) {
            return Ok(topic);
        }
        topic.close(None).await?;
        Err(closed())
    }

    /// Notes a topic, which the node releases when it closes. Returns false if the node is closing, and may have
    /// released its topics already.
    fn keep(&self, topic: &Arc<RawTopic>, log: Option<PathBuf>) -> bool {
        let mut topics = self.topics();
        if self.is_closed() {
            return false;
        }
        topics.retain(|joined| joined.topic.strong_count() > 0);
        topics.push(Joined { topic: Arc::downgrade(topic), log });
        true
    }

    fn topics(&self) -> std::sync::MutexGuard<'_, Vec<Joined>> {
        self.topics.lock().unpoisoned()
    }
}

/// The engine notes a change of mode at the first poll. That happens here, since the library's threads may take calls in any order.
async fn in_order(cancel: Option<Arc<RawCancel>>, change: impl Future<Output = ()> + Send + 'static) -> Outcome {
    let mut change = Box::pin(change);
    let is_pending = change.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending();
    run_always(cancel, async move {
        if is_pending {
            change.await;
        }
    })
    .await
}

fn log_path(config: Option<&TopicConfig>) -> Option<String> {
    config?.log.as_ref()?.path.clone()
}

fn closed() -> RawError {
    dtt_core::Error::Closed("the node").into()
}
