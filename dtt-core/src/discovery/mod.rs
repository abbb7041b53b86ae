//! The discovery module.

#[cfg(feature = "net")]
mod announce;
#[cfg(feature = "net")]
mod clock_skew;
#[cfg(feature = "net")]
mod connector;
#[cfg(feature = "net")]
mod context;
#[cfg(feature = "net")]
mod driver;
#[cfg(feature = "net")]
mod environment;
#[cfg(feature = "net")]
mod isolation;
#[cfg(feature = "net")]
mod keys;
#[cfg(feature = "net")]
mod lan;
#[cfg(feature = "net")]
mod own_address;
pub mod proto;
#[cfg(feature = "net")]
mod redial;
#[cfg(feature = "net")]
mod search;
#[cfg(feature = "net")]
mod slots;
#[cfg(feature = "net")]
mod state;
#[cfg(feature = "net")]
pub(crate) use clock_skew::OtherSlots;
#[cfg(feature = "net")]
pub(crate) use connector::Connector;
#[cfg(feature = "net")]
pub(crate) use context::Context;
#[cfg(feature = "net")]
pub(crate) use environment::Machine;
#[cfg(feature = "net")]
pub(crate) use isolation::Known;
#[cfg(feature = "net")]
pub(crate) use isolation::why_alone;
#[cfg(feature = "net")]
pub(crate) use keys::Keys;
#[cfg(feature = "net")]
pub(crate) use lan::Lan;
#[cfg(feature = "net")]
pub(crate) use lan::Nearby;
#[cfg(feature = "net")]
pub(crate) use own_address::own_address;
#[cfg(feature = "net")]
pub(crate) use proto::Input;
#[cfg(feature = "net")]
pub(crate) use proto::MessageHash;
#[cfg(feature = "net")]
pub(crate) use proto::TopicState;
#[cfg(feature = "net")]
pub(crate) use proto::Tracker;
#[cfg(feature = "net")]
pub(crate) use redial::meet_again;
#[cfg(feature = "net")]
pub(crate) use redial::meet_nearby;
#[cfg(feature = "net")]
pub(crate) use search::Search;
#[cfg(feature = "net")]
pub(crate) use slots::Slots;
#[cfg(feature = "net")]
pub(crate) use state::KnownPeers;
#[cfg(feature = "net")]
pub(crate) use state::State;
