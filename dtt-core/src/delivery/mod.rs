//! Publishing, and delivery in order without duplicates or silent gaps. `docs/concepts/delivery.md` has the guarantees, and
//! `docs/reference/replication.md` the protocol.
//!
//! It owns sequence numbers, the index of sessions, and large payloads. `replica` is the state machine, and `driver` runs it. `client` and
//! `server` are the two ends of its control requests, and whatever comes in passes `gate`.

mod batching;
mod client;
mod control;
mod cursor;
mod driver;
mod gate;
mod payloads;
mod publisher;
mod replica;
mod server;
mod service;
mod session;
pub(crate) mod timers;

pub(crate) use self::{
    client::Fallback,
    control::{GetMessages, HasMessage},
    cursor::{Reader, is_unlogged},
    driver::DeliveryDriver,
    publisher::Publisher,
    service::Delivery,
};
#[cfg(feature = "net")]
pub(crate) use self::{
    client::{Client, Fetched, confirms},
    gate::{Authors, Gate},
    payloads::inline,
};
