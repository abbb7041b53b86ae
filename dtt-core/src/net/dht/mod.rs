//! The DHT client that all topics of a process share, and its lookups and stores.

mod client;
mod entries;
mod lookups;
mod socket;
#[cfg(test)]
mod tests;
mod trouble;

pub use client::Dht;
pub(in crate::net) use client::WeakDht;
pub(in crate::net) use entries::{Entries, ROUTERS};
pub(in crate::net) use lookups::Found;
pub(in crate::net) use trouble::Trouble;

pub(in crate::net) use crate::kad::{Effort, Outside, Place, Urgency};
