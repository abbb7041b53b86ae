//! What the topics are told about the state of a peer, and of this node's own link.

use iroh::EndpointId;

/// What the failure detector reports to the topics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The peer acknowledges nothing, although others do. This verdict is repeated if the packets of that peer still arrive.
    Suspected(EndpointId),
    /// It answers only through its relay, so its connections are about to be replaced. `Recovered` follows.
    PathBroken(EndpointId),
    /// It answers again.
    Recovered(EndpointId),
    /// Nobody answers: all neighbors may be gone, or this node is cut off.
    AllUnresponsive,
    /// This node's own link is weak, and has a queue. This verdict is repeated each second while the queue stands.
    LinkCongested,
    /// The weak link has been quiet for a while, so a topic should test it.
    LinkQuiet,
    /// The link is no longer weak.
    LinkRecovered,
}
