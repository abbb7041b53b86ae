//! Who is in a topic.
//!
//! It owns the signed presence records, and offers the member list and its changes. `proto` is the state machine, and `driver` runs it.

#[cfg(feature = "net")]
mod changes;
#[cfg(feature = "net")]
pub(crate) mod control;
#[cfg(feature = "net")]
mod driver;
#[cfg(feature = "net")]
mod list;
pub mod proto;
#[cfg(feature = "net")]
mod subscriber;
mod timers;

#[cfg(feature = "net")]
pub(crate) use {list::Presence, proto::servers::Server};
