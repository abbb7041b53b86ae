//! Scripted scenarios with whole nodes in virtual time.
#![cfg(target_os = "linux")]

mod access;
mod answers;
mod backpressure;
mod balancing;
mod bursts;
mod closing;
mod commits;
mod confirmed_closing;
mod cost;
mod damage;
mod durability;
#[path = "../../src/entropy.rs"]
mod entropy;
mod file_sizes;
mod file_systems;
mod files;
mod fleet;
mod full_disk;
mod gaps;
mod history_pacing;
mod joint_calls;
mod keeping;
#[allow(dead_code, unused_imports, reason = "these scenarios need only some of the faults")]
#[path = "../../src/machine/mod.rs"]
mod machine;
mod membership;
mod messages;
mod moved_logs;
mod nat;
mod partitions;
mod payloads;
mod peers;
mod phones;
mod position;
mod presence;
mod repair;
mod replication;
mod requests;
mod resuming;
mod script;
mod short_frames;
mod slow;
mod stalls;
mod store;
mod teams;
mod traffic;
mod trimmed;
mod values;
mod weak_links;
mod weak_members;
mod world;
