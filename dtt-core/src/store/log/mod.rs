//! A topic's messages and values on disk, in the order of their delivery.
//!
//! `Log` has the index and the entries that wait for the disk. `Writer` commits them, `LogReader` reads them by cursor and by number,
//! `trimming` enforces the limits, `sparing` says what the default limits leave alone, `Recovery` loads what the files have, and `repair`
//! responds to a damaged file.

mod backup;
mod checking;
mod closing;
mod committing;
mod cursors;
mod journal;
mod keepers;
mod limits;
mod migration;
mod opening;
mod partial;
mod position;
mod reading;
mod records;
mod recovery;
mod repair;
mod replicated;
mod resuming;
mod retention;
mod serving;
mod sparing;
#[cfg(test)]
pub(super) mod tests;
mod topic_log;
mod trimming;
mod unconfirmed;
mod value_index;
mod values;
mod writing;

pub use self::checking::LogCheck;
pub(crate) use self::{
    backup::{backup, copy_into},
    checking::check,
    closing::CloseGuard,
    reading::{Batch, Damaged, LogReader},
    serving::Serving,
    topic_log::{Log, Status},
};
