//! Tests that take minutes each: `make soak`.
#![cfg(target_os = "linux")]

#[path = "../common/mod.rs"]
mod common;

mod many_topics;
mod six_processes;
