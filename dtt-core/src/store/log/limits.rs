//! The limits in force, how a program and `dtt keep` save theirs, and how the latter learns what they have deleted.

use std::{sync::atomic::Ordering, time::Duration};

use super::{retention::TrimmedAtStart, topic_log::Log};
use crate::{
    base::error::Result,
    config::TopicConfig,
    store::files::{error::StoreError, limits},
};

impl Log {
    /// `config` with the limits in force, which the saved ones may have raised.
    pub(crate) fn config_in_force(&self, config: &TopicConfig) -> TopicConfig {
        let log = config.log().with_limits(Duration::from_millis(self.keep_ms), self.size as usize);
        config.to_builder().log(log).build()
    }

    /// Raises the saved limits to the program's, so that whoever opens the file without limits deletes nothing that the program keeps. A
    /// step of the writer does this, and so repeats it until the disk takes the write. Blocks.
    pub(super) fn save_given_limits(&self) -> std::result::Result<(), StoreError> {
        if self.has_unsaved_limits.load(Ordering::Relaxed) {
            self.file.with(|tables| limits::update(tables, |saved| self.given.raise(saved)))?;
            self.has_unsaved_limits.store(false, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Replaces the saved limits, for `dtt keep`. Blocks.
    pub(crate) fn save_limits(&self, text: &[u8]) -> Result<()> {
        let replace = |saved: Option<&[u8]>| (saved != Some(text)).then(|| text.to_vec());
        let saved =
            self.file.ensure_open().and_then(|()| self.file.with_rebuild(|tables| limits::update(tables, replace)));

        saved.map_err(|problem| {
            self.file.recover();
            self.error(&problem)
        })
    }

    /// The counts since the last call: by `log.keep`, and by `log.size`.
    pub(crate) fn take_trimmed_at_start(&self) -> (u64, u64) {
        let TrimmedAtStart { by_age, by_size } = std::mem::take(&mut self.lock().progress.retention.trimmed_at_start);
        (by_age, by_size)
    }
}
