//! A topic's messages on disk, in the order of their delivery.
//!
//! `Log` has the index and the entries that wait for the disk. `Writer` commits them, `LogReader` reads them by cursor and by number,
//! `trimming` enforces the limits, and `Recovery` loads what the files have. `File` is a topic's share of a `Database`, which owns the side
//! files and their formats.

#[cfg(feature = "net")]
mod backup;
mod budget;
#[cfg(feature = "net")]
mod checking;
#[cfg(feature = "net")]
mod closing;
#[cfg(feature = "net")]
mod cursors;
#[cfg(feature = "net")]
mod database;
#[cfg(feature = "net")]
mod database_file;
#[cfg(feature = "net")]
pub(crate) mod disk;
#[cfg(any(feature = "net", feature = "fuzzing"))]
mod entry;
#[cfg(feature = "net")]
mod error;
#[cfg(feature = "net")]
mod file;
#[cfg(any(feature = "net", feature = "fuzzing"))]
mod forgetting;
#[cfg(feature = "net")]
mod format_1;
#[cfg(any(feature = "net", feature = "fuzzing"))]
pub mod frames;
#[cfg(feature = "net")]
mod journal;
#[cfg(any(feature = "net", feature = "fuzzing"))]
mod log_index;
#[cfg(any(feature = "net", feature = "fuzzing"))]
mod member;
#[cfg(any(feature = "net", feature = "fuzzing"))]
mod memory;
#[cfg(feature = "net")]
mod oldest_first;
#[cfg(feature = "net")]
mod opening;
#[cfg(feature = "net")]
mod partial;
pub mod proto;
#[cfg(feature = "net")]
mod reading;
#[cfg(feature = "net")]
mod records;
#[cfg(feature = "net")]
mod recovery;
#[cfg(feature = "net")]
mod redo;
#[cfg(any(feature = "net", feature = "fuzzing"))]
pub mod redo_records;
#[cfg(feature = "net")]
mod replicated;
#[cfg(feature = "net")]
mod retention;
#[cfg(feature = "net")]
mod salvage;
#[cfg(feature = "net")]
mod schema;
#[cfg(feature = "net")]
mod serving;
#[cfg(feature = "net")]
mod side_file;
#[cfg(feature = "net")]
mod tables;
#[cfg(all(test, feature = "net"))]
mod tests;
#[cfg(feature = "net")]
mod timers;
#[cfg(feature = "net")]
mod topic_log;
#[cfg(feature = "net")]
mod trimming;
#[cfg(feature = "net")]
mod value_index;
#[cfg(any(feature = "net", feature = "fuzzing"))]
mod value_row;
#[cfg(feature = "net")]
mod values;
#[cfg(feature = "net")]
mod writing;

pub(crate) use self::budget::{Budget, REQUEST_COST};
#[cfg(feature = "net")]
pub use self::checking::LogCheck;
#[cfg(any(all(test, feature = "net"), feature = "simulation", feature = "fuzzing"))]
pub(crate) use self::log_index::{Coverage, IndexChanges};
#[cfg(feature = "net")]
pub(crate) use self::{
    backup::{backup, copy_into},
    checking::check,
    closing::CloseGuard,
    entry::Entry,
    partial::Downloads,
    proto::{Begun, Day, Has, from_frame, to_frames},
    reading::{Batch, Damaged, LogReader},
    serving::Serving,
    topic_log::{Log, Status},
};
#[cfg(any(feature = "net", feature = "fuzzing"))]
pub(crate) use self::{
    entry::Stored,
    log_index::LogIndex,
    member::Store,
    memory::MemoryStore,
    value_row::{RowKey, RowState, ValueRow},
};
