//! The store module.

mod budget;
#[cfg(feature = "net")]
mod cursors;
#[cfg(feature = "net")]
mod disk;
#[cfg(feature = "net")]
mod entry;
#[cfg(feature = "net")]
mod file;
#[cfg(feature = "net")]
mod journal;
#[cfg(feature = "net")]
mod partial;
pub mod proto;
#[cfg(feature = "net")]
mod reading;
#[cfg(feature = "net")]
mod recovery;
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
#[cfg(feature = "net")]
pub(crate) use entry::Entry;
#[cfg(feature = "net")]
pub(crate) use entry::Stored;
#[cfg(feature = "net")]
pub(crate) use proto::Begun;
#[cfg(feature = "net")]
pub(crate) use proto::Capacity;
#[cfg(feature = "net")]
pub(crate) use proto::Day;
#[cfg(feature = "net")]
pub(crate) use proto::Directory;
#[cfg(feature = "net")]
pub(crate) use proto::Has;
#[cfg(feature = "net")]
pub(crate) use proto::Held;
#[cfg(feature = "net")]
pub(crate) use proto::Keeper;
#[cfg(feature = "net")]
pub(crate) use proto::MAX_ADDRESS;
#[cfg(feature = "net")]
pub(crate) use proto::MAX_KEEPERS;
#[cfg(feature = "net")]
pub(crate) use proto::Ranges;
#[cfg(feature = "net")]
pub(crate) use proto::from_frame;
#[cfg(feature = "net")]
pub(crate) use proto::to_frames;
#[cfg(feature = "net")]
pub(crate) use reading::Batch;
#[cfg(feature = "net")]
pub(crate) use reading::Damaged;
#[cfg(feature = "net")]
pub(crate) use serving::Serving;
#[cfg(feature = "net")]
pub(crate) use topic_log::Log;

pub(crate) use budget::{Budget, QUESTION_BYTES};
