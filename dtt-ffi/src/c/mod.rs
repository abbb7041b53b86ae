//! The C ABI: a thin adaptor over the engine's `Node` and `Topic`, and over `dtt-embed`. Only `handle` turns pointers
//! into Rust and back. All other files use `status`, `fault`, `handle`, `error` and `entry`, and each of these uses
//! only those before it.

// The names are those of C. The header says what a caller of each function has to do. Opaque types may hold secrets, so
// they have no `Debug`.
#![allow(non_camel_case_types, clippy::missing_safety_doc, missing_debug_implementations)]

// cbindgen writes the functions of dtt.h in the order of these modules, which is the order in which a user meets them.
// rustfmt sorts only between blank lines.

// A first program.
mod node;
mod topic;

mod events;
#[cfg(windows)]
mod events_handle;

mod event;

mod error;
mod status;

// Options and tickets.
mod config;
mod join_options;
mod ticket;

// Confirmations, logs and retained values.
mod persistence;
mod values;

// Files.
mod files;
mod uploads;

// Presence and requests.
mod members;

mod member;
mod requests;

// Managed topics.
mod access;
mod invitations;
mod names;
mod removal;

// Changing a secret.
mod rotation;
mod schedule;

// Utilities.
mod call;
mod ending;
mod ids;
mod log;
mod testnet;
mod version;

// No function of dtt.h.
mod callback;
mod entry;
mod fault;
mod handle;
mod stat_places;
mod stats;

pub use access::*;
pub use call::*;
pub use callback::dtt_event_callback_t;
pub use config::*;
pub use ending::*;
pub use error::*;
pub use event::*;
pub use events::*;
#[cfg(windows)]
pub use events_handle::*;
pub use files::*;
pub use handle::dtt_destructor_t;
pub use ids::*;
pub use invitations::*;
pub use join_options::*;
pub use log::*;
pub use member::*;
pub use members::*;
pub use names::*;
pub use node::*;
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
pub use uploads::*;
pub use values::*;
pub use version::*;
