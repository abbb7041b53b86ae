//! Managed topics: one owner signs a list of keys, and every member enforces it.
//!
//! It owns the installed `view` of that list and the `record` that its `places` store. `exchange` spreads lists, `owner` decides on commands, and `commands` brings
//! them to the owner. `collection` keeps a removed writer's history. Streams ask `peers/admission.rs`, and messages pass `delivery/gate.rs`.

mod collection;
mod commands;
mod exchange;
mod list;
mod manifest;
mod names;
mod owner;
mod peer_cache;
mod places;
mod record;
mod service;
mod state;
#[cfg(test)]
mod tests;
mod timers;
mod view;

pub use self::collection::{KeptHistory, Removal};
pub use self::list::{AccessList, OpenInvitation};
#[cfg(target_family = "wasm")]
pub use self::places::page;
pub(crate) use self::{
    service::Access,
    state::{AccessState, Sources},
};
