//! The surface for Swift and Kotlin, by UniFFI: a thin adaptor over the engine's `Node` and `Topic`.
//!
//! Names that begin with `Raw` are for the hand-written layers in `bindings/`, which give them the shape that each
//! language expects. Applications use all others directly. Two rules hold for every call that waits:
//!
//! - It takes a [`RawCancel`], since Swift's cancellation does not reach a Rust future by itself.
//! - Only a call that does not wait takes something away ([`RawEvents::take`]), so a caller that stops waiting loses
//!   nothing.

// Records and objects may contain secrets, and the generated code prints them in its own way.
#![allow(missing_debug_implementations)]

mod access;
/// cbindgen:ignore
#[cfg(target_os = "android")]
mod android;
mod call;
mod choices;
mod config;
mod error;
mod event;
mod events;
mod files;
mod groups;
mod ids;
/// cbindgen:ignore
#[cfg(target_os = "ios")]
mod ios;
mod key;
mod listener;
mod log;
mod members;
mod millis;
mod node;
mod node_config;
mod options;
mod requests;
mod rotation;
mod schedule;
mod stats;
mod testnet;
mod ticket;
mod topic;
mod values;

pub use access::{
    AccessEntry, AccessList, AccessRole, AccessSources, KeptHistory, OpenInvitation, Removal, managed_ticket,
};
pub use call::{RawCancel, raw_end_all_close_waits};
pub use choices::*;
pub use config::*;
pub use error::{
    ErrorKind, ListenerError, RawError, RequestFailure, RotationError, raw_alive_tasks, raw_fail_on_purpose,
};
pub use event::{Event, Message, MessageId, MessageScope, TopicState};
pub use events::RawEvents;
pub use files::{SavedFile, Upload};
pub use groups::*;
pub use ids::*;
pub use key::*;
pub use listener::{EventListener, RawListening};
pub use log::{LogLevel, LogListener, set_log_listener};
pub use members::{Member, MemberChange, RawMemberChanges};
pub use millis::Millis;
pub use node::{RawAppReference, RawNode};
pub use node_config::*;
pub use options::*;
pub use requests::{RawRequest, RawRequests, RawResponse};
pub use rotation::{SecretRotation, default_rotation};
pub use schedule::RawSchedule;
pub use stats::{DhtHealth, NodeStats, TopicStats};
pub use testnet::{RawTestnet, testnet_node_config};
pub use ticket::{
    RawTicket, create_ticket, ticket_is_invitation, ticket_name, ticket_of_public_topic, ticket_of_secret,
    ticket_of_text, ticket_owner,
};
pub use topic::RawTopic;
pub use values::{RawWatch, Value};
