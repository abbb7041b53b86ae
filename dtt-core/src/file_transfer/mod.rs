//! Files as runs of ordinary messages. Replication carries their pieces like any other message.
//!
//! `source` reads a file, and `sending` decides which of its pieces to publish. `listing` says what no keeper has stored yet. Both rest on
//! `own_files`, which reads the log's index. `saving` joins received pieces, in the files of `partial`.

mod listing;
mod own_files;
mod partial;
mod saving;
mod sending;
mod source;

pub(crate) use self::{
    listing::Listing,
    saving::Saver,
    sending::{ensure_fit, plan, retire_earlier_copies, waiting_copies},
    source::Source,
};
pub use self::{listing::Upload, saving::SavedFile};

/// What a topic keeps between its calls on files.
#[derive(Debug, Default)]
pub(crate) struct FileTransfer {
    /// Held by the one call that sends a file.
    pub(crate) turn: tokio::sync::Mutex<()>,
    pub(crate) listing: Listing,
    pub(crate) saver: Saver,
}
