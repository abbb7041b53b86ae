//! A topic's messages on disk, in the order of their delivery.
//!
//! It owns the file, the journal, the index, retention and trimming, and offers reads by cursor and by number. `proto` has the index, and
//! `writing` is the task that commits.

mod budget;
#[cfg(feature = "net")]
mod cursors;
#[cfg(feature = "net")]
pub(crate) mod disk;
#[cfg(any(feature = "net", feature = "fuzzing"))]
mod entry;
#[cfg(feature = "net")]
mod file;
#[cfg(feature = "net")]
mod format_1;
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
mod partial;
pub mod proto;
#[cfg(feature = "net")]
mod reading;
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
mod serving;
#[cfg(feature = "net")]
mod suspending;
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
mod writing;

pub(crate) use self::budget::{Budget, REQUEST_COST};
#[cfg(any(all(test, feature = "net"), feature = "simulation", feature = "fuzzing"))]
pub(crate) use self::log_index::{Coverage, IndexChanges};
#[cfg(feature = "net")]
pub(crate) use self::{
    entry::Entry,
    proto::{Begun, Day, Has, from_frame, to_frames},
    reading::{Batch, Damaged},
    serving::Serving,
    topic_log::{Log, Status},
};
#[cfg(any(feature = "net", feature = "fuzzing"))]
pub(crate) use self::{entry::Stored, log_index::LogIndex, member::Store, memory::MemoryStore};
