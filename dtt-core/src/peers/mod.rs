//! The node's connections, which all topics share.
//!
//! It owns the peer table with its dials and their backoff, the failure detector, and what is known of the node's `own_link`. It offers
//! authenticated streams, `control` requests, and `nat_traversal` through other members.

mod acceptor;
mod admission;
mod connections;
mod control;
mod dial_backoff;
mod established;
pub(crate) mod failure_detector;
mod framing;
mod link_monitor;
mod manager;
mod migration;
mod nat_traversal;
mod outage_dials;
mod own_link;
mod pinning;
mod predecessor;
mod relay_fallback;
mod replacement;
mod routes;
pub(crate) mod stream_auth;
mod table;
pub(crate) mod timers;
mod usage;
mod verdict;

pub(crate) use self::{
    acceptor::Acceptor,
    admission::{ACCESS_REQUEST, Admission, Direction, StreamPermit},
    connections::{Connections, NO_ANSWER},
    control::{
        Control, ControlRequest, FollowUp, FrameRequest, Handlers, MAX_FRAME, Policy, Response, ResponseBody, V2Topic,
        serve_control,
    },
    dial_backoff::DialPriority,
    established::Established,
    framing::{Frames, READ_BUFFER_BYTES, StreamError, framed, frames, poll_frame},
    manager::{PROTOCOL_ERROR, Peers, UnixSeconds, peer_span},
    migration::{close_stranded, close_unmoved},
    nat_traversal::{hole_punching::HolePuncher, reservation, tunneling},
    pinning::Pinning,
    stream_auth::{Header, Proofs, Proven, StreamAuth},
    usage::PeerUsage,
};
