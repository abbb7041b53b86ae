//! What subscribers receive.
//!
//! It owns a topic's bounded event queues, and offers the public types of events and messages.

#[cfg(feature = "net")]
mod coalescing;
#[cfg(feature = "net")]
mod event;
#[cfg(feature = "net")]
mod feed;
#[cfg(feature = "net")]
mod history;
#[cfg(feature = "net")]
mod member;
mod message;
#[cfg(feature = "net")]
mod queue;
#[cfg(feature = "net")]
mod stream;
#[cfg(feature = "net")]
mod subscribers;

pub(crate) use self::message::Gap;
pub use self::message::{Message, MessageId, Origin};
#[cfg(feature = "net")]
pub(crate) use self::{
    coalescing::coalesce,
    feed::Feed,
    history::{Deferred, EVENT_OVERHEAD, HistoryLimits, HistoryLog, MIN_ROOM},
    queue::{Queue, UNCLAIMED_BYTES},
    stream::Keep,
    subscribers::{Status, Subscribers},
};
#[cfg(feature = "net")]
pub use self::{
    event::Event,
    member::Member,
    stream::{Events, Marker},
};
