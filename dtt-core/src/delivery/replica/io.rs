//! What the replica and its driver hand to each other.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    time::Duration,
};

use bytes::Bytes;

use crate::{
    base::{
        ids::{PeerId, SessionId},
        ranges::Ranges,
        reconcile,
        sync_report::SyncOutcome,
    },
    events::{Gap, Message},
    gossip::{Flow, NeighborKind},
    wire::v2::{Detached, replication::WatchRequest},
};

/// A message whose signature and author were checked.
#[derive(Debug)]
pub(crate) struct Verified {
    pub(crate) id: SessionId,
    pub(crate) number: u64,
    pub(crate) sent_ms: u64,
    pub(crate) message: Message,
    /// Whether the author sent it to its neighbors only.
    pub(crate) is_for_neighbors: bool,
    /// Set while the message's content is still missing.
    pub(crate) payload: Option<Detached>,
}

impl Verified {
    /// The caller has checked `content` against the payload's hash.
    pub(crate) fn complete(self, content: Bytes) -> Self {
        Self { message: Message { content, ..self.message }, payload: None, ..self }
    }
}

/// How a message came.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Arrival {
    Gossip,
    Response(TaskId),
    /// Its envelope came earlier, and now its payload has come.
    Payload,
}

/// Names one watch or one Want, in either direction. The replica ignores the results of a task that it has replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TaskId {
    pub(crate) peer: PeerId,
    pub(crate) number: u64,
}

/// A reading of the link table's logical clock. It orders calls, rounds and failures, also within one millisecond. 0 is before all.
pub(crate) type Stamp = u64;

/// The messages that a call of `sync` answers for, by session. The oldest session comes first.
pub(crate) type UnansweredMessages = Vec<(SessionId, Ranges)>;

/// What a catch-up on values is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// If the only keeper is lost, it goes on until a keeper has answered.
    Read,
    /// The same, and it also goes on until the answers prove that the keys which the table lacks have no value.
    ProveAbsence,
    /// Like `Read`, for the flag `replayed`.
    Replay,
    /// It ends, and reports that loss.
    Sync,
    /// The same, and it does not wait for `delivery.keepers` either.
    Write,
}

/// How much of the topic's values a member has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum TableKind {
    #[default]
    Whole,
    /// A leaf may have only the keys that it writes.
    OfLeaf,
    /// A leaf with `values.keys`.
    Filtered,
}

/// Which fetched values have the flag `replayed`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Replayed {
    /// The first catch-up on the whole table has not ended.
    #[default]
    All,
    /// That catch-up began at this Unix time in milliseconds, and a member that it has not reached may have older values.
    WrittenBefore(u64),
    None,
}

impl Replayed {
    pub(crate) fn includes(self, written_ms: u64) -> bool {
        match self {
            Self::All => true,
            Self::WrittenBefore(unix_ms) => written_ms < unix_ms,
            Self::None => false,
        }
    }
}

/// Why a peer is no neighbor anymore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Departure {
    /// Gossip has replaced it, and it is still connected.
    Evicted,
    /// Its connection was closed. It may be alive.
    Disconnected,
    /// It has said that it leaves the topic.
    Left,
    /// The failure detector has given it up.
    Dead,
}

/// The link table as the values see it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LinkView {
    /// The links that are not in backoff, sorted by peer.
    pub(crate) links: Vec<OpenLink>,
    /// Whether a keeper may turn up that is none of these: the search runs, a peer is being dialed, or a listed keeper was not tried.
    pub(crate) may_find_keeper: bool,
    /// Whether the node reaches nobody, or only leaves.
    pub(crate) is_isolated: bool,
    /// Whether this node is no keeper, and its ticket marks one.
    pub(crate) needs_keeper: bool,
    pub(crate) replayed: Replayed,
    /// The option `delivery.keepers`. It is empty if it names this node.
    pub(crate) named_keepers: Vec<PeerId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OpenLink {
    pub(crate) peer: PeerId,
    /// Changes when the link begins anew.
    pub(crate) generation: Stamp,
    pub(crate) is_neighbor: bool,
    pub(crate) is_keeper: bool,
    /// Whether the peer is a keeper that counts toward a confirmation by several keepers.
    pub(crate) has_separate_log: bool,
    pub(crate) kind: NeighborKind,
    /// Whether the peer is no neighbor, and is in the directory of keepers, in `delivery.keepers`, or marked in the ticket.
    pub(crate) is_listed: bool,
    /// Whether the peer is no neighbor, and something on this node has lately waited for it.
    pub(crate) is_needed: bool,
}

/// The links that the values need beside those to the neighbors.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Demand {
    /// A call waits for the keepers.
    pub(crate) awaits_keepers: bool,
    /// A call waits for those in `delivery.keepers`.
    pub(crate) awaits_named_keepers: bool,
    /// A call waits for two keepers or more.
    pub(crate) adds_up_keepers: bool,
    /// The peers that have asked to be watched.
    pub(crate) writers: BTreeSet<PeerId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SearchEvent {
    Began,
    /// A witness that is no neighbor belongs to the swarm, which the neighbors may not. So the node joins that witness.
    Ended {
        distant_witness: Option<PeerId>,
    },
}

/// Names one call that waits for an answer. The driver chooses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CallId(pub(crate) u64);

/// How the response to a Want has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WantEnd {
    Complete,
    /// It was limited to the room for a history. If it has brought anything, the peer may have the rest too.
    Limited,
    /// It has brought a part of a payload, and a retry continues from there.
    Resumable,
    /// It timed out within a payload, or on a busy connection. A retry gets more time.
    Slow,
    Failed,
}

/// What the driver has to do.
#[derive(Debug)]
pub(crate) enum Action {
    Watch {
        task: TaskId,
        is_neighbor: bool,
    },
    /// Sends a follow-up on a watch that has reconciled.
    Request(TaskId, WatchRequest),
    /// A request to this node's own id reads its log.
    Want {
        task: TaskId,
        sessions: BTreeMap<SessionId, Ranges>,
        timeout: Duration,
    },
    /// Asks a keeper to say when it has stored a message of this node.
    AwaitStored {
        task: TaskId,
        id: SessionId,
        number: u64,
    },
    /// Tests the speed of this node's link with a burst to a peer, and passes the result to `Replica::set_own_link`.
    Burst(TaskId),
    /// Dials a keeper, even if an earlier dial is still waiting for an answer. A connected keeper is dialed only if its connection is
    /// silent. If that dial succeeds, `Replica::note_restart` follows.
    Dial(TaskId),
    /// Ends the task with this number.
    Cancel(u64),
    /// A keeper has advertised this address.
    Address(PeerId, Vec<u8>),
    /// Changes how gossip treats a neighbor.
    Flow(PeerId, Flow),
    /// For discovery.
    Search(SearchEvent),
    /// Ends a call with its result, after the subscribers have got all earlier outputs.
    Answer(CallId, SyncOutcome),
}

/// What live subscribers get.
#[derive(Debug)]
pub(crate) enum Output {
    Message(Message),
    Gap(Gap),
    /// Messages may be missing, and nobody can name them.
    Lagged,
    HistoryEnd,
}

/// Whether a watcher's next frame may wait for further changes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// The watcher will probably say first that it has the messages, and then needs no frame. Or its path is congested.
    Deferred,
    #[default]
    Batched,
    Immediate,
}

/// Wakes the task that sends a watcher its frames.
pub(crate) trait Wakeup: Debug + Send + Sync {
    fn wake(&self, urgency: Urgency);
}

/// The two sides of reconciling an index.
pub(crate) type Summary = reconcile::Summary<SessionId>;
pub(crate) type Reconciler = reconcile::Reconciler<SessionId>;
