//! The C ABI: a thin adaptor over the engine's `Node` and `Topic`, and over `dtt-embed`. Only `handle` turns pointers
//! into Rust and back. All other files use `status`, `fault`, `handle`, `error` and `entry`, and each of these uses
//! only those before it.

// The names are those of C. The header says what a caller of each function has to do. Opaque types may hold secrets, so
// they have no `Debug`.
#![allow(non_camel_case_types, clippy::missing_safety_doc, missing_debug_implementations)]

mod access;
mod call;
mod callback;
mod config;
mod entry;
mod error;
mod event;
mod events;
#[cfg(windows)]
mod events_handle;
mod fault;
mod handle;
mod ids;
mod invitations;
mod join_options;
mod log;
mod member;
mod members;
mod names;
mod node;
/// cbindgen:ignore
mod old;
mod persistence;
mod removal;
mod requests;
mod rotation;
mod schedule;
mod stat_places;
mod stats;
mod status;
mod testnet;
mod ticket;
mod topic;
mod values;
mod version;

pub use access::*;
pub use call::*;
pub use callback::dtt_event_callback_t;
pub use config::*;
pub use error::*;
pub use event::*;
pub use events::*;
#[cfg(windows)]
pub use events_handle::*;
pub use handle::dtt_destructor_t;
pub use ids::*;
pub use invitations::*;
pub use join_options::*;
pub use log::*;
pub use member::*;
pub use members::*;
pub use names::*;
pub use node::*;
pub use old::*;
pub use persistence::*;
pub use removal::*;
pub use requests::*;
pub use rotation::*;
pub use schedule::*;
pub use stat_places::*;
pub use status::*;
pub use testnet::*;
pub use ticket::*;
pub use topic::*;
pub use values::*;
pub use version::*;
