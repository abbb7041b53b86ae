//! How a node closes, how the process closes its nodes when it exits, and how another node gets a closing one's port.

use std::{
    io::ErrorKind,
    net::{SocketAddr, UdpSocket},
    pin::pin,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use futures_util::{FutureExt, future::join_all};
use iroh::protocol::Router;
use tokio::sync::watch;

use super::{config::NodeConfig, timers};
use crate::{
    base::{
        closing::{Closing, Stages},
        error::Error,
        sync::Unpoisoned,
        task::Spawner,
        time::{Instant, sleep},
    },
    topic::Closer,
    wire::TopicId,
};

/// The nodes of this process that are open or closing.
static NODES: Mutex<Vec<Weak<NodeCloser>>> = Mutex::new(Vec::new());

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Open,
    /// The topics wait for their peers.
    Draining,
    /// The topics are stopped, and the endpoint closes.
    ShuttingDown,
    PeersTold,
    /// The ports are free.
    Released,
}

/// Closes one node. It does not keep the node alive, and still works after the node's last handle is gone.
pub(super) struct NodeCloser {
    close_timeout: Duration,
    /// Whether the node has a folder or a fixed port, which its successor would need.
    has_fixed_place: bool,
    runtime: Spawner,
    stage: watch::Sender<Stage>,
    /// The topics that are being opened, are open or are closing, and one that has closed with a loss.
    topics: Mutex<Vec<Closer>>,
    /// Stops the topics at once, and begins to close the endpoint.
    shut_down: Box<dyn Fn() + Send + Sync>,
    /// Lets another process use the node's folder. That process may open the logs at once, so they have to be closed first.
    release_folder: Box<dyn Fn() + Send + Sync>,
}

impl NodeCloser {
    pub(super) fn new(
        config: &NodeConfig,
        shut_down: impl Fn() + Send + Sync + 'static,
        release_folder: impl Fn() + Send + Sync + 'static,
    ) -> Arc<Self> {
        let closer = Arc::new(Self {
            close_timeout: config.close_timeout(),
            has_fixed_place: config.dir().is_some() || config.bind_addresses().iter().any(|it| it.port() != 0),
            runtime: Spawner::current(),
            stage: watch::Sender::new(Stage::Open),
            topics: Mutex::default(),
            shut_down: Box::new(shut_down),
            release_folder: Box::new(release_folder),
        });
        let mut nodes = NODES.lock().unpoisoned();
        nodes.retain(|node| node.strong_count() > 0);
        nodes.push(Arc::downgrade(&closer));
        closer
    }

    /// Returns false if the node has begun to close, and takes no further topic.
    pub(super) fn add(&self, topic: Closer) -> bool {
        let mut topics = self.topics.lock().unpoisoned();
        if self.has_begun() {
            return false;
        }

        // The node's `close` has to report a loss that no call has reported. One such topic is enough for that.
        let first_loss = topics.iter().position(|topic| topic.is_closed() && topic.has_unreported_loss());
        let with_loss = first_loss.map(|index| topics.remove(index));
        topics.retain(|topic| !topic.is_closed());
        topics.extend(with_loss);

        topics.push(topic);
        true
    }

    pub(super) fn has_begun(&self) -> bool {
        *self.stage.borrow() > Stage::Open
    }

    fn topics(&self) -> Vec<Closer> {
        self.topics.lock().unpoisoned().clone()
    }

    /// No topic waits for an acknowledgment when it closes.
    pub(super) fn end_waits(&self) {
        for topic in self.topics() {
            topic.end_wait();
        }
    }

    /// Waits for the topics with this id that have begun to close. They make way for a new join, and wait for no acknowledgment.
    pub(super) async fn topic_closed(&self, id: &TopicId) {
        let closing: Vec<Closer> = self
            .topics
            .lock()
            .unpoisoned()
            .iter()
            .filter(|topic| topic.id == *id && topic.has_begun())
            .cloned()
            .collect();
        for topic in &closing {
            topic.end_wait();
        }
        join_all(closing.into_iter().map(Closer::closed)).await;
    }

    /// Begins to close the node, if nobody has.
    pub(super) fn begin(self: &Arc<Self>) -> Closing {
        let is_first = self.advance(Stage::Draining);
        let topics = self.topics();
        let mut delays = Vec::new();
        let mut deliveries = Vec::new();
        let mut logs = Vec::new();
        let mut queues = Vec::new();
        let mut has_open_log = false;
        for stages in topics.iter().map(Closer::begin) {
            has_open_log |= stages.has_open_log;
            delays.push(stages.delay);
            deliveries.push(stages.delivery);
            logs.push(stages.log);
            queues.push(stages.queues);
        }

        if is_first {
            let closer = self.clone();
            self.runtime.spawn(async move {
                join_all(topics.into_iter().map(Closer::drained)).await;
                (closer.shut_down)();
            });
        }

        let closer = self.clone();
        let peers = async move {
            let mut stage = closer.stage.subscribe();
            let _shuts_down = ShutDownOnDrop(closer);
            let _ = stage.wait_for(|stage| *stage >= Stage::PeersTold).await;
        };
        let closer = self.clone();
        let log = async move {
            let results = join_all(logs).await;
            // The shutdown may outlast `close`, and another process may start as soon as `close` has returned.
            (closer.release_folder)();
            results.into_iter().collect()
        };
        let stages = Stages {
            peers: peers.boxed(),
            delay: Arc::new(move || delays.iter().filter_map(|delay| delay()).max()),
            delivery: join_all(deliveries).map(|results| results.into_iter().collect()).boxed(),
            log: log.boxed(),
            has_open_log,
            queues: join_all(queues).map(drop).boxed(),
        };
        Closing::new(stages, self.close_timeout, self.runtime.clone())
    }

    /// `None` if the endpoint has begun to close before.
    pub(super) fn begin_shutdown(self: &Arc<Self>) -> Option<Shutdown> {
        self.advance(Stage::ShuttingDown).then(|| Shutdown(self.clone()))
    }

    /// Returns false if the node has reached that stage before.
    fn advance(&self, next: Stage) -> bool {
        self.stage.send_if_modified(|stage| {
            let is_new = *stage < next;
            *stage = next.max(*stage);
            is_new
        })
    }

    /// Whether the node's ports may become free without a further call. A closing topic may be the last thing that keeps the node.
    fn may_release_ports(&self) -> bool {
        let stage = *self.stage.borrow();
        match stage {
            Stage::Open => self.topics().iter().any(|topic| topic.has_begun() && !topic.is_closed()),
            Stage::Draining | Stage::ShuttingDown | Stage::PeersTold => true,
            Stage::Released => false,
        }
    }
}

struct ShutDownOnDrop(Arc<NodeCloser>);

impl Drop for ShutDownOnDrop {
    fn drop(&mut self) {
        (self.0.shut_down)();
    }
}

/// An endpoint that closes. Dropping this tells that its ports are free.
pub(super) struct Shutdown(Arc<NodeCloser>);

impl Shutdown {
    /// Shuts down all protocols and the endpoint. A suspended node has no router.
    pub(super) async fn run(&self, router: Option<Router>, peers_know: impl Future<Output = ()>) {
        let tell = || self.0.advance(Stage::PeersTold);
        match router {
            Some(router) => end(router, peers_know.map(|()| _ = tell())).await,
            None => peers_know.await,
        }
        tell();
    }

    /// For a node that was dropped, or whose `close` nobody waits for.
    pub(super) async fn release_folder(&self) {
        join_all(self.0.topics().into_iter().map(Closer::closed)).await;
        (self.0.release_folder)();
    }

    /// Keeps the node listed until its topics are closed, so that a process that exits waits for their logs.
    pub(super) async fn finish(self) {
        self.0.advance(Stage::Released);
        join_all(self.0.topics().into_iter().map(Closer::closed)).await;
    }
}

impl Drop for Shutdown {
    fn drop(&mut self) {
        self.0.advance(Stage::Released);
    }
}

/// Shuts down all protocols and the endpoint. `meanwhile` is dropped if that ends first.
async fn end(router: Router, meanwhile: impl Future<Output = ()>) {
    let mut close = pin!(router.shutdown());
    let ended = tokio::select! {
        ended = &mut close => ended,
        () = meanwhile => close.await,
    };
    if let Err(error) = ended {
        tracing::warn!(target: "dtt::node", %error, "the router ended with an error");
    }
}

fn nodes() -> Vec<Arc<NodeCloser>> {
    NODES.lock().unpoisoned().iter().filter_map(Weak::upgrade).collect()
}

/// Not for programs: the process exits because of an exception or a signal, so no topic waits for an acknowledgment when it closes.
pub fn end_all_close_waits() {
    for node in nodes() {
        node.end_waits();
    }
}

/// Not for programs: closes every node of a process that exits, as [`crate::Node::close`] does. It also waits for the nodes that are
/// closing already. Returns the errors of closing that nobody has got yet. Blocks.
pub fn close_all_nodes() -> Vec<Error> {
    let closing: Vec<Closing> = nodes().iter().map(NodeCloser::begin).collect();
    closing.into_iter().filter_map(|node| node.block(timers::EXIT_LOG_TIMEOUT).result().err()).collect()
}

/// Waits for a port that a closing node of this process still holds, so that a program can restart its node.
pub(super) async fn until_free(address: SocketAddr) {
    let begin = Instant::now();
    while is_taken(address) && make_way(begin) {
        sleep(timers::PORT_POLL_INTERVAL).await;
    }
}

/// A node that began to start at that time finds its port or its folder taken. Returns whether the node should still wait, because a closing
/// node of this process may be the holder. Such a holder waits for no acknowledgment any longer, as when its topic is joined again.
pub(super) fn make_way(begin: Instant) -> bool {
    let mut closing = nodes();
    closing.retain(|node| node.may_release_ports());
    for node in closing.iter().filter(|node| node.has_fixed_place) {
        for topic in node.topics().iter().filter(|topic| topic.has_begun()) {
            topic.end_wait();
        }
    }
    begin.elapsed() < timers::PORT_RELEASE_TIMEOUT && !closing.is_empty()
}

pub(crate) fn is_taken(address: SocketAddr) -> bool {
    UdpSocket::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}
