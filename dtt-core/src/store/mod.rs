//! A topic's messages: the recent ones in `memory`, and those of its `log`, which keeps them in `files`.

#[cfg(feature = "net")]
mod budget;
#[cfg(feature = "net")]
mod files;
#[cfg(any(feature = "net", feature = "fuzzing"))]
pub(crate) mod formats;
#[cfg(feature = "net")]
mod log;
#[cfg(any(feature = "net", feature = "fuzzing"))]
mod memory;
pub mod proto;
#[cfg(feature = "net")]
mod timers;

#[cfg(feature = "net")]
pub(crate) use self::budget::{Budget, REQUEST_COST};
#[cfg(any(all(test, feature = "net"), feature = "simulation", feature = "fuzzing"))]
pub(crate) use self::memory::log_index::{Coverage, IndexChanges};
#[cfg(any(feature = "net", feature = "fuzzing"))]
pub(crate) use self::memory::{
    entry::Stored,
    log_index::LogIndex,
    member::Store,
    recent::MemoryStore,
    value_row::{RowKey, RowState, ValueRow},
};
#[cfg(feature = "net")]
pub(crate) use self::{
    files::disk,
    log::{Batch, CloseGuard, Damaged, Log, LogReader, Serving, Status, backup, check, copy_into},
    memory::entry::Entry,
    proto::Begun,
};
#[cfg(feature = "net")]
pub use self::{files::limits::saved_log_limits, log::LogCheck};
