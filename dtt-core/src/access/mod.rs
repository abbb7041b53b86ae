//! Managed topics: one owner signs a list of keys, and every member enforces it.
//!
//! It owns the installed `view` of that list and its `files`. `exchange` spreads lists, `owner` decides on commands, and `commands` brings
//! them to the owner. Streams ask `peers/admission.rs`, and messages pass `delivery/gate.rs`.

mod commands;
mod exchange;
mod files;
mod list;
mod manifest;
mod names;
mod owner;
mod remembered;
mod service;
mod state;
#[cfg(test)]
mod tests;
mod timers;
mod view;

pub use self::list::{AccessList, OpenInvitation};
pub(crate) use self::{service::Access, state::AccessState};
