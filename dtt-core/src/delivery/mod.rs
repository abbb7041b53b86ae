//! Publishing, and delivery in order without duplicates or silent gaps. `docs/reference/guarantees.md` has the guarantees, and
//! `spec/replication.md` the protocol.
//!
//! It owns sequence numbers, the index of sessions, and large payloads. `replica` is the state machine, and `driver` runs it. `client` and
//! `server` are the two ends of its control requests, and whatever comes in passes `gate`.

#[cfg(feature = "net")]
mod author_keys;
#[cfg(feature = "net")]
mod batching;
#[cfg(feature = "net")]
mod calls;
#[cfg(feature = "net")]
mod client;
#[cfg(feature = "net")]
pub(crate) mod control;
#[cfg(feature = "net")]
mod cursor;
#[cfg(feature = "net")]
mod driver;
#[cfg(feature = "net")]
mod gate;
#[cfg(any(test, feature = "simulation", feature = "fuzzing"))]
#[doc(hidden)]
pub mod harness;
#[cfg(feature = "net")]
mod history;
#[cfg(feature = "net")]
mod joint_calls;
#[cfg(feature = "net")]
mod payloads;
#[cfg(feature = "net")]
mod publisher;
mod replica;
#[cfg(feature = "net")]
mod response_timer;
#[cfg(feature = "net")]
mod resuming;
#[cfg(feature = "net")]
mod server;
#[cfg(feature = "net")]
mod service;
#[cfg(feature = "net")]
mod session;
pub(crate) mod timers;
#[cfg(feature = "net")]
mod voided;

#[cfg(feature = "net")]
pub(crate) use self::{
    author_keys::AuthorKeys,
    client::confirms,
    control::WATCH_POLICY,
    cursor::{Reader, is_unlogged},
    driver::DeliveryDriver,
    gate::{Authors, Gate, Standing},
    history::load_history,
    joint_calls::Accepted,
    publisher::Publisher,
    replica::{Purpose, SearchEvent},
    response_timer::ResponseTimer,
    resuming::Resumer,
    service::Delivery,
};
pub(crate) use replica::{Demand, LinkView, OpenLink, Stamp, TableKind, UnansweredMessages, confirmation};
