//! Swarm membership and broadcast, in the protocol of iroh-gossip 0.101.
//!
//! It owns each topic's neighbors and streams, and offers subscriptions with backpressure. `hyparview` and `plumtree` are the state
//! machines, and `driver` runs both.
//!
//! iroh-gossip's own `net` part runs all topics in one task, so one slow peer holds up all of them, and it overwrites events that are not
//! taken in time. Here each topic has its own task and streams.

#[cfg(feature = "net")]
mod access;
#[cfg(feature = "net")]
mod channel;
#[cfg(feature = "net")]
mod driver;
#[cfg(any(feature = "net", feature = "fuzzing"))]
mod flow;
#[cfg(feature = "net")]
pub(crate) mod frame;
#[cfg(feature = "net")]
pub mod hyparview;
#[cfg(feature = "net")]
mod link;
#[cfg(feature = "net")]
mod membership;
mod neighbor_kind;
#[cfg(feature = "net")]
mod neighborhood;
#[cfg(feature = "net")]
mod peer_data;
#[cfg(any(feature = "net", feature = "fuzzing"))]
pub mod plumtree;
#[cfg(feature = "net")]
mod readers;
#[cfg(feature = "net")]
mod readiness;
#[cfg(feature = "net")]
mod service;
#[cfg(feature = "net")]
#[cfg_attr(not(feature = "simulation"), allow(unreachable_pub))]
pub mod short_frames;
#[cfg(any(feature = "net", feature = "fuzzing"))]
mod timers;
#[cfg(feature = "net")]
mod topics;
#[cfg(feature = "net")]
mod validation;

pub(crate) use self::neighbor_kind::NeighborKind;
#[cfg(feature = "net")]
pub(crate) use self::{
    channel::{OnSent, Permit, Sender},
    hyparview::{MAX_LEAVES, Role},
    membership::{Membership, TopicSender},
    neighborhood::Neighborhood,
    peer_data::decode_address,
    service::Gossip,
    validation::{Candidate, Validator, Validity},
};
#[cfg(any(feature = "net", feature = "fuzzing"))]
pub(crate) use self::{flow::Flow, plumtree::MAX_PUSH};
