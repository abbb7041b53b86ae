use std::{fmt::Debug, path::PathBuf, sync::Arc, time::Duration};

use iroh::EndpointId;

use super::options::Options;
use crate::{
    access::Sources,
    config::TopicConfig,
    requests::{Handler, Request},
    wire::RotationHandle,
};

/// How a topic is joined.
#[derive(Debug, Clone, Default)]
pub struct JoinOptions {
    pub(crate) timeout: Option<Duration>,
    pub(crate) config: Option<TopicConfig>,
    pub(crate) options: Options,
    pub(crate) rotation: Option<RotationHandle>,
    pub(crate) held_while_open: Option<Arc<dyn Debug + Send + Sync>>,
    pub(crate) nick: Option<String>,
    pub(crate) status: Option<Vec<u8>>,
    pub(crate) handler: Option<Handler>,
    /// Whether the name or the secret is a text with letters beyond ASCII.
    pub(crate) has_accents: bool,
    pub(crate) access: Sources,
    pub(crate) ignores_resume_point: bool,
}

impl JoinOptions {
    /// Joining waits for a first neighbor, for at most this long. Without a timeout, joining returns at once and goes
    /// on in the background.
    ///
    /// When the time is over, joining fails with `TIMEOUT` and the topic is given up (unless another handle keeps it):
    /// it stops looking, and other nodes can no longer find it. So the first member of a topic always times out, since
    /// nobody else is there yet. Where any member may be the first, join without a timeout and wait with
    /// [`crate::Topic::joined_within`], which leaves the topic open.
    ///
    /// With a wrong secret, it looks as if nobody else were there. The error says whether values were found that do not
    /// open, and [`crate::TopicStats`] counts them in `records_refused.sealed`.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// All options of this topic, instead of the node's. If it leaves those of the DHT at their defaults, the topic looks in the
    /// node's DHT.
    pub fn config(mut self, config: TopicConfig) -> Self {
        self.config = Some(config);
        self
    }

    /// Some options of this topic. What they do not set is as [`JoinOptions::config`] has it, or as the node has it.
    /// Joining refuses options of a node alone.
    pub fn options(mut self, options: Options) -> Self {
        self.options = options;
        self
    }

    /// The nick that other members see from the start: see [`crate::Topic::set_nick`].
    pub fn nick(mut self, nick: impl Into<String>) -> Self {
        self.nick = Some(nick.into());
        self
    }

    /// The status that other members see from the start: see [`crate::Topic::set_status`].
    pub fn status(mut self, status: impl Into<Vec<u8>>) -> Self {
        self.status = Some(status.into());
        self
    }

    /// The handler that answers requests from the start, also while joining waits for a neighbor: see [`crate::Topic::on_request`].
    pub fn on_request<F>(mut self, handler: impl Fn(Request) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.handler = Some(Handler::new(handler));
        self
    }

    /// One more folder in which a member of a managed topic keeps the access list, beside its log and its `state_dir`. Any number of
    /// processes and keys may share it.
    pub fn access_dir(mut self, folder: PathBuf) -> Self {
        self.access.folders.push(folder);
        self
    }

    /// The member that may supply the access list to a log that has messages but no list. The topic's owner always may. Name only a
    /// member that knows of every removal. With its own id, a node goes on without a list.
    pub fn access_source(mut self, member: EndpointId) -> Self {
        self.access.member = Some(member);
        self
    }

    /// A secret rotation that the application provides. All members of the topic must use the same one.
    pub fn rotation(mut self, rotation: RotationHandle) -> Self {
        self.rotation = Some(rotation);
        self
    }

    /// Not for programs: whether the first subscriber resumes. The command must not move the position in a program's log.
    #[doc(hidden)]
    pub fn resumes(mut self, resumes: bool) -> Self {
        self.ignores_resume_point = !resumes;
        self
    }

    /// Not for programs: if this join opens its topic, the topic keeps the object until it begins to close.
    #[doc(hidden)]
    pub fn hold_while_open(mut self, object: Arc<dyn Debug + Send + Sync>) -> Self {
        self.held_while_open = Some(object);
        self
    }
}
