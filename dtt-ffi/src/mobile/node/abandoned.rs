//! Nodes that the app no longer refers to, and that only their request handlers keep running.
//!
//! Such a node may be a service, which has to go on answering. Or it is left over from a session that the app has ended by releasing its
//! objects. The app shows the difference when it gives the same key, port, folder or log to another node. The abandoned one then makes way.
//!
//! A node that is closing makes way too, since its wait for an acknowledgment could hold the port or the folder for 30 s.

use std::{
    convert::Infallible,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{Arc, LazyLock, Weak},
};

use tokio::{sync::watch, task::spawn_blocking};

use super::{NodeId, RawNode, RawTopic, TopicId};

static ABANDONED: LazyLock<watch::Sender<Vec<Weak<RawNode>>>> = LazyLock::new(watch::Sender::default);

/// It exists for as long as the app refers to a node, or to one of its topics or subscribers.
#[derive(uniffi::Object)]
pub struct RawAppReference(pub(super) Weak<RawNode>);

impl Drop for RawAppReference {
    fn drop(&mut self) {
        abandon(self.0.clone());
    }
}

/// From now on, the node makes way for others.
pub(super) fn abandon(node: Weak<RawNode>) {
    ABANDONED.send_modify(|nodes| {
        nodes.push(node);
        nodes.retain(|node| node.strong_count() > 0);
    });
}

/// Computes a topic's id. That may stretch a secret, so it is done only if an abandoned node uses the same file.
pub(super) type FindTopicId = Arc<dyn Fn() -> Option<dtt_core::TopicId> + Send + Sync>;

/// What a new node or topic cannot share with another node.
pub(super) struct Claim {
    pub(super) node: Option<NodeId>,
    /// The address of the node that joins. A handler can join through a weak reference, although its node counts as abandoned.
    pub(super) joining: Option<usize>,
    pub(super) sockets: Vec<SocketAddr>,
    pub(super) dir: Option<PathBuf>,
    /// Several topics can share a file, so a log is a path and a topic.
    pub(super) log: Option<(PathBuf, FindTopicId)>,
}

impl Claim {
    /// Closes whatever is abandoned and in the way, and then opens the node or topic.
    pub(super) async fn open<T>(&self, opening: impl Future<Output = T>) -> T {
        let mut abandoned = ABANDONED.subscribe();
        self.close_rivals(&mut abandoned).await;

        tokio::select! {
            opened = opening => opened,
            never = self.close_later_rivals(&mut abandoned) => match never {},
        }
    }

    /// A canceled task or the garbage collector may release the old node only while the engine already waits for its log.
    async fn close_later_rivals(&self, abandoned: &mut watch::Receiver<Vec<Weak<RawNode>>>) -> Infallible {
        loop {
            abandoned.changed().await.expect("the sender is static");
            self.close_rivals(abandoned).await;
        }
    }

    async fn close_rivals(&self, abandoned: &mut watch::Receiver<Vec<Weak<RawNode>>>) {
        let nodes: Vec<_> = abandoned.borrow_and_update().iter().filter_map(Weak::upgrade).collect();

        // `begin_close` finishes in the background if this future is dropped.
        for node in nodes {
            if self.joining == Some(Arc::as_ptr(&node).addr()) {
                continue;
            }

            if self.collides_with(&node) {
                node.end_close_wait();
                node.clone().begin_close();
                node.release().await;
            } else if let Some(topic) = self.topic_with_same_log(&node).await {
                topic.clone().begin_close();
                topic.release().await;
            }
        }
    }

    fn collides_with(&self, node: &RawNode) -> bool {
        let needs_key = self.node.as_ref() == Some(&node.id);
        let needs_port = self.sockets.iter().any(|ours| node.sockets.iter().any(|theirs| collide(ours, theirs)));
        let needs_dir =
            self.dir.as_ref().zip(node.dir.as_ref()).is_some_and(|(ours, theirs)| is_same_file(ours, theirs));
        needs_key || needs_port || needs_dir
    }

    async fn topic_with_same_log(&self, node: &RawNode) -> Option<Arc<RawTopic>> {
        let (path, find_id) = self.log.clone()?;
        let joined = node.topics().clone();

        let search = move || {
            let in_same_file: Vec<_> = joined
                .iter()
                .filter(|joined| joined.log.as_ref().is_some_and(|log| is_same_file(log, &path)))
                .filter_map(|joined| joined.topic.upgrade())
                .filter(|topic| topic.state().is_some())
                .collect();
            if in_same_file.is_empty() {
                return None;
            }

            let id = TopicId::from(&find_id()?);
            in_same_file.into_iter().find(|topic| topic.id() == id)
        };
        spawn_blocking(search).await.ok()?
    }
}

fn collide(one: &SocketAddr, other: &SocketAddr) -> bool {
    let is_same_port = one.port() != 0 && one.port() == other.port() && one.is_ipv4() == other.is_ipv4();
    let is_same_interface = one.ip() == other.ip() || one.ip().is_unspecified() || other.ip().is_unspecified();
    is_same_port && is_same_interface
}

fn is_same_file(one: &Path, other: &Path) -> bool {
    match (std::fs::canonicalize(one), std::fs::canonicalize(other)) {
        (Ok(one), Ok(other)) => one == other,
        _ => one == other,
    }
}
