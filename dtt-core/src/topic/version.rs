//! What differs between the versions of the protocol. A join chooses one [`Version`], and nothing asks for it afterward.

use std::{fmt::Debug, future::pending, sync::Arc};

use bytes::Bytes;
use futures_util::{FutureExt, future::BoxFuture, stream::BoxStream};
use iroh::EndpointId;
use iroh_gossip::{api, proto::Scope};

use super::{confirming::Wake, features::Features, parts::Parts};
use crate::{
    access::Sources,
    base::error::Result,
    delivery::{Accepted, SearchEvent},
    discovery::{
        KeySchedule,
        findings::{Findings, KnownKeeper},
    },
    events::Event,
    gossip::{Gossip, NeighborKind, OnSent, TopicSender},
    requests::Windows,
    stats::TopicStats,
};

/// A topic's keys, and how a node opens it.
pub(crate) trait Version: KeySchedule {
    /// Subscribes to the gossip topic, and starts what the version runs on it.
    fn open<'a>(&'a self, parts: &'a Parts, node: NodeServices) -> BoxFuture<'a, Result<Stack>>;
}

/// What a node gives to each of its topics.
pub(crate) struct NodeServices {
    pub(crate) gossip: Gossip,
    pub(crate) windows: Arc<Windows>,
    /// The last session of this node in the topic, if that is known.
    pub(crate) earlier_session: Option<u64>,
    /// Whether the program has given the node its key.
    pub(crate) has_lasting_key: bool,
    pub(crate) access_sources: Sources,
    pub(crate) activity: Arc<dyn Wake>,
    pub(crate) is_close_timeout_given: bool,
}

/// A gossip subscription, with a version's two halves on top.
pub(crate) struct Stack {
    pub(crate) sender: Arc<dyn TopicSender>,
    pub(crate) events: BoxStream<'static, api::Event>,
    pub(crate) outbound: Arc<dyn Outbound>,
    pub(crate) inbound: Box<dyn Inbound>,
}

/// The half that a topic's handles call. The defaults are those of plain gossip.
pub(crate) trait Outbound: Debug + Send + Sync {
    /// The most bytes of content.
    fn max_size(&self, scope: Scope) -> usize;

    /// The message may be signed, and `on_sent` called, only after this has returned.
    fn publish(&self, content: Bytes, scope: Scope, on_sent: OnSent) -> BoxFuture<'_, Result<Accepted>>;

    /// What only version 2 topics offer.
    fn features(&self) -> Option<&Features> {
        None
    }

    fn fill_stats(&self, _stats: &mut TopicStats) {}

    /// The topic's task has ended.
    fn close(&self) {}
}

/// The half that a topic's driver owns. The defaults are those of plain gossip.
pub(crate) trait Inbound: Send {
    /// Handles a message. Returns the bytes by which records name it, unless it is refused.
    fn receive(&mut self, message: api::Message, batch: &mut Vec<Event>) -> Option<Bytes>;

    /// False applies backpressure to the neighbors.
    fn is_ready(&self) -> bool {
        true
    }

    /// Waits until there may be events. Returns the new messages that did not come by gossip. Cancel-safe.
    fn step(&mut self) -> BoxFuture<'_, Vec<Bytes>> {
        pending().boxed()
    }

    fn take_events(&mut self, _limit: usize) -> Vec<Event> {
        Vec::new()
    }

    /// A neighbor has come or gone. Its messages may follow in the same batch.
    fn neighbor_changing(&self, _peer: &EndpointId, _is_neighbor: bool) {}

    /// The same change has been applied to the topic's membership.
    fn neighbor_changed(&self, _peer: &EndpointId, _is_neighbor: bool, _kind: NeighborKind) {}

    /// Whether a former neighbor lacks the present secret.
    fn is_former_member(&self, _peer: &EndpointId) -> bool {
        false
    }

    /// Whether a former neighbor has said that it leaves the topic.
    fn has_left(&self, _peer: &EndpointId) -> bool {
        false
    }

    fn set_paused(&mut self, _is_paused: bool) {}

    fn set_findings(&self, _findings: &Findings) {}

    /// `None` if nothing has changed since the last call.
    fn take_known_keepers(&mut self) -> Option<&[KnownKeeper]> {
        None
    }

    fn take_search_events(&mut self) -> Vec<SearchEvent> {
        Vec::new()
    }
}
