//! What subscribers receive.
//!
//! It owns a topic's bounded event queues, and offers the public types of events and messages.

mod member;
mod message;
mod queue;
mod subscribers;

pub use self::{
    member::Member,
    message::{Gap, Message, MessageId, Origin},
    queue::{Event, Events},
};
pub(crate) use self::{
    queue::{Keep, Queue},
    subscribers::{Status, Subscribers},
};
