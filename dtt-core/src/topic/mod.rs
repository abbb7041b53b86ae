//! One joined topic.
//!
//! It offers the public `handle`, and owns the task (`driver`) that polls the features. `v2` puts them together.

mod closer;
mod confirming;
mod draining;
mod driver;
mod features;
mod handle;
mod named_readers;
mod parts;
mod send_order;
mod sync;
mod timers;
mod v2;
mod version;

pub use self::handle::Topic;
pub(crate) use self::{
    closer::Closer,
    confirming::Wake,
    handle::{TopicSync, WeakTopic},
    parts::Parts,
    sync::SyncEnd,
    version::{Inbound, NodeServices, Outbound, Stack, Version},
};
