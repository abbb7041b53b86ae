//! The keepers that a node has saved in its log. Every call blocks.
//!
//! Their loss costs only a dial, so they are no named record. That would change the file's format, and how it is recovered.

use std::io;

use super::topic_log::Log;
use crate::store::files::schema::{Change, METADATA, Record, RowChange};

const LABEL: &[u8] = &[Record::Keepers as u8];

impl Log {
    pub(crate) fn saved_keepers(&self) -> Option<Vec<u8>> {
        let sealed = self.file.with(|tables| tables.record(&self.file.topic, Record::Keepers)).ok()??;
        self.key.open(LABEL, &sealed)
    }

    pub(crate) fn save_keepers(&self, keepers: &[u8]) -> io::Result<()> {
        let row = RowChange::new(METADATA, Record::Keepers.key(&self.file.topic), Some(self.key.seal(LABEL, keepers)));
        let written = self.file.with(|tables| tables.database.write(&Change::Rows(vec![row])));

        written.map_err(|error| {
            self.file.recover();
            io::Error::other(error.to_string())
        })
    }
}
