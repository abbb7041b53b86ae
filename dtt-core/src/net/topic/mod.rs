//! A topic at work: its handle, the task that drives it, its events, and its use of the DHT.
//!
//! From the lowest layer up: keys (of either version) and messages; a payload, how long it is offered,
//! what those of one author have in common, serving, fetching, and all payloads; the outbox of a private topic, and the verifier;
//! events and search; the hub that the parts share; store, connector, reunion, inbox, and what slots show; the driver; the handle.
//!
//! A private topic's messages go this way. Out: the handle waits for room, and the outbox numbers and signs. In: the driver takes from
//! gossip, the inbox verifies, and [`Talk`](crate::talk::Talk) puts into order; the inbox turns what Talk gives out into events, and the
//! driver publishes them.

mod answers;
mod anti_entropy;
mod budget;
mod coming;
mod connector;
mod context;
mod cursor;
mod driver;
mod events;
mod fetching;
mod handle;
mod hub;
mod inbox;
mod keepers;
mod keys;
mod machine;
mod member;
mod messages;
mod offers;
mod other_slots;
mod outbox;
mod own_address;
mod payload;
mod payloads;
mod presence;
mod requests;
mod reunion;
mod search;
mod serving;
mod slots;
mod source;
mod store;
mod sync;
mod verifier;
mod why_alone;

pub(in crate::net) use connector::Connector;
pub(crate) use context::Context;
pub use events::{Event, Events};
pub use handle::Topic;
pub(in crate::net) use handle::WeakTopic;
pub(crate) use handle::spawn_topic;
pub(crate) use keys::Keys;
pub use member::Member;
pub use messages::{Gap, Message, MessageId, Origin};
pub use requests::{Request, Requests};
