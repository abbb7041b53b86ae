//! What was found beside the database and waits in it, since only a node that joins the topic has its key.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{
    schema::{Kind, RowChange, TopicNumber},
    side_file::beside,
};
use crate::store::formats::{
    frames::{self, FileId},
    redo_records,
};

/// The reason of a [`Salvage::Loss`] that may concern values.
pub(crate) const RECORDS_DAMAGED: &str = "its table of values and records was damaged";

/// The reason of a [`Salvage::Loss`] that may concern the record of a topic's last commit.
pub(crate) const METADATA_DAMAGED: &str = "its table of metadata was damaged";

/// A finding for one topic.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Salvage {
    /// Messages may be lost, for this reason.
    Loss(String),
    /// Sealed entries from behind the damage in a redo log, each with its former position.
    Entries(Vec<(u64, Vec<u8>)>),
    /// A journal's file, and the id that the database had for it.
    Journal { expected: Option<FileId>, file: Vec<u8> },
    /// Sealed rows of values from behind the damage in a redo log, or in the database.
    Values(Vec<Vec<u8>>),
}

impl Salvage {
    /// Its key follows from its content, so finding it twice stores it once.
    pub(crate) fn row(&self, topic: &TopicNumber) -> RowChange {
        let value = postcard::to_vec(self).unwrap_or_default();
        RowChange::of(Kind::Salvage, &[topic, &redo_records::hash(&[&value])], Some(value))
    }

    /// `None` if the journal is in order and empty.
    pub(crate) fn of_journal(expected: Option<FileId>, file: Vec<u8>) -> Option<Self> {
        let is_lost = expected.is_some() && frames::id_of(&file) != expected;
        (is_lost || file.len() > frames::HEADER).then_some(Self::Journal { expected, file })
    }
}

pub(crate) fn redo_path(database: &Path) -> PathBuf {
    beside(database, "-wal")
}

pub(crate) fn journal_path(database: &Path, topic: &TopicNumber) -> PathBuf {
    beside(database, &format!("-wal{}", u32::from_be_bytes(*topic)))
}
