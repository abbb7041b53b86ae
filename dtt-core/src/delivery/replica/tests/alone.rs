//! Each rule of the replica by itself, with exact values at its limits. `spec/replication.md` has the rules.

mod acks;
mod backlog;
mod calls;
mod catch_up;
mod delays;
mod downloads;
mod fixtures;
mod fleet;
mod index;
mod joining;
mod ledger;
mod lifetimes;
mod links;
mod node;
mod parts;
mod routes;
mod searching;
mod serving;
mod stages;
mod voided;
mod wants;
