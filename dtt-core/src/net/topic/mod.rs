//! A topic at work. `handle` is what programs call, `driver` the task behind it, and `hub` what the two share. `events` and `messages`
//! are what subscribers get. `discovery`, `delivery`, `payloads`, `presence` and `requests` each do one job of it.

mod budget;
mod context;
mod delivery;
mod discovery;
mod driver;
mod events;
mod handle;
mod hub;
mod keys;
mod messages;
mod payloads;
mod presence;
mod requests;

pub(crate) use context::Context;
pub(in crate::net) use discovery::connector::Connector;
pub use events::{Event, Events};
pub use handle::Topic;
pub(in crate::net) use handle::WeakTopic;
pub(crate) use handle::spawn_topic;
pub(crate) use keys::Keys;
pub use messages::{Gap, Message, MessageId, Origin};
pub use presence::member::Member;
pub(in crate::net) use requests::Handler;
pub use requests::{HandlerLimit, HandlerPermit, Request, Requests};
