//! A log's database and its side files, which the topics of a process share. Every call blocks.
//!
//! `File` is a topic's share of a `Database`, which owns the redo log, and recovers from it.

pub(super) mod copying;
pub(super) mod database;
pub(super) mod database_file;
pub(crate) mod disk;
pub(super) mod error;
pub(super) mod file;
mod integrity;
pub(super) mod limits;
mod migration;
mod open_file;
mod rebuilding;
mod redo;
pub(super) mod salvage;
pub(super) mod schema;
mod sectors;
pub(super) mod side_file;
pub(super) mod snapshot;
pub(super) mod tables;
