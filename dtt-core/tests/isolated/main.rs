//! Tests that measure their whole process. `make test` gives each a process of its own; under `cargo test` they take turns.
#![cfg(target_os = "linux")]

#[path = "../common/mod.rs"]
mod common;

mod clock;
mod hostile;
mod killed;
mod resources;
mod topics;
