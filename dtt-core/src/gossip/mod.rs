//! The gossip module.

#[cfg(feature = "net")]
mod channel;
#[cfg(feature = "net")]
mod driver;
#[cfg(feature = "net")]
pub(crate) mod frame;
#[cfg(feature = "net")]
pub mod hyparview;
#[cfg(feature = "net")]
mod layer;
#[cfg(feature = "net")]
mod link;
#[cfg(feature = "net")]
mod peer_data;
#[cfg(any(feature = "net", feature = "fuzzing"))]
pub mod plumtree;
#[cfg(feature = "net")]
mod readers;
#[cfg(feature = "net")]
mod service;
#[cfg(any(feature = "net", feature = "fuzzing"))]
mod timers;
#[cfg(feature = "net")]
mod topics;
#[cfg(feature = "net")]
pub(crate) use channel::Verdict;
#[cfg(feature = "net")]
pub(crate) use frame::Frames;
#[cfg(feature = "net")]
pub(crate) use layer::Layer;
#[cfg(feature = "net")]
pub(crate) use layer::TopicSender;
#[cfg(feature = "net")]
pub(crate) use plumtree::MAX_PUSH;
#[cfg(feature = "net")]
pub(crate) use service::Gossip;
#[cfg(feature = "net")]
pub(crate) use topics::Topics;
