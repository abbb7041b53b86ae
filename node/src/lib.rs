//! The native half of the Node.js package `dtt`. Programs use `node/lib`, which uses this.
//!
//! There is one rule: **no thread of the engine ever calls JavaScript, and JavaScript never waits.** Whatever may have to wait has a
//! method that answers at once. If there is nothing yet, it leaves a number with the `Wakes` of its thread. When something
//! has come, the engine's thread rings, the event loop hears of the numbers, and the program takes what is there.

#![expect(
    missing_debug_implementations,
    unreachable_pub,
    reason = "JavaScript has the classes, and their macros want them public"
)]
// A build for Rust's tests registers nothing with JavaScript.
#![cfg_attr(test, allow(dead_code))]

mod access;
mod address;
mod call;
mod content;
mod event;
mod fault;
mod files;
mod ids;
mod join_target;
mod log;
mod maybe;
mod member;
mod node;
mod options;
mod peek;
mod queue;
mod requests;
mod rotation;
mod schedule;
mod stats;
mod testnet;
mod ticket;
mod topic;
mod values;
mod wakes;

/// The version of the package.
#[napi_derive::napi]
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
