//! The node's connections, which all topics share.
//!
//! It owns the peer table with its dials and their backoff, and the failure detector. It offers authenticated streams, `control` requests,
//! and `nat_traversal` through other members.

mod acceptor;
mod connections;
mod control;
mod dial_backoff;
mod established;
pub(crate) mod failure_detector;
mod framing;
mod manager;
mod migration;
mod nat_traversal;
mod predecessor;
mod routes;
pub(crate) mod stream_auth;
mod table;
mod usage;

pub(crate) use self::{
    acceptor::Acceptor,
    connections::{Connections, LOOK, NO_ANSWER},
    control::{Answer, Control, ControlRequest, Handlers, MAX_FRAME, More, Policy, Private, Response, serve_control},
    dial_backoff::{Attempts, Need},
    established::Standing,
    framing::{Frames, StreamError, framed, frames},
    manager::{NONSENSE, Peers, UnixSeconds},
    migration::follow_moves,
    nat_traversal::{hole_punching::Rendezvous, reservation, tunneling},
    stream_auth::{Door, Header, Proofs, Proven},
    usage::Neighborhood,
};
