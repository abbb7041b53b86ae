//! The errors of a log's files.

use std::{
    fmt,
    io::{self, ErrorKind},
    panic::{AssertUnwindSafe, catch_unwind},
};

use redb::{DatabaseError, StorageError};

use crate::base::error::LOG_IS_LOCKED;

/// Why something was not read or written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StoreError {
    /// The file's structure is damaged, so the file has to be rebuilt.
    Damaged,
    /// The file differs from the topic's index, which the writer or a rebuild may explain. The caller tries again between two commits.
    Stale,
    /// The repair has failed for this reason. The log can only be read until the next attempt.
    Unrepaired(String),
    /// A part is lost without which nothing can be rebuilt. The log never works again.
    BeyondRepair,
    /// The file is no longer in its place. The log never works again.
    Replaced {
        was_suspended: bool,
    },
    Other(String),
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Damaged | Self::Stale => "it is damaged",
            Self::Unrepaired(reason) => return write!(f, "it is damaged, and cannot be rebuilt: {reason}"),
            Self::BeyondRepair => "it is damaged beyond repair; restore a backup, or delete the log's files",
            Self::Replaced { was_suspended: true } => {
                "it was deleted or replaced while the node was suspended; close the topic, and join it again"
            }
            Self::Replaced { was_suspended: false } => {
                "it was deleted, moved or replaced while the node ran; close the topic, and join it again"
            }
            Self::Other(text) => text,
        })
    }
}

impl StoreError {
    /// Whether the next process will find none of the log's messages.
    pub(crate) fn is_final(&self) -> bool {
        matches!(self, Self::Replaced { .. } | Self::BeyondRepair)
    }

    /// The error of a repair that has failed with this one.
    pub(crate) fn of_repair(self) -> Self {
        if let Self::Other(reason) = self { Self::Unrepaired(reason) } else { self }
    }

    pub(crate) fn closed() -> Self {
        Self::Other("it is closed".to_owned())
    }

    pub(crate) fn unknown_format() -> Self {
        Self::Other("its format is not known, a newer version may have written it".to_owned())
    }

    pub(crate) fn suspended() -> Self {
        Self::Other("the node is suspended".to_owned())
    }

    pub(crate) fn in_use() -> Self {
        let advice = "close that node's topic first, or give each node a file of its own";
        Self::Other(format!("another node of this process has the topic's log in it; {advice}"))
    }
}

impl From<io::Error> for StoreError {
    fn from(error: io::Error) -> Self {
        Self::Other(error.to_string())
    }
}

macro_rules! from_redb_errors { ($($error:ident)+) => { $(
    impl From<redb::$error> for StoreError {
        fn from(error: redb::$error) -> Self {
            match redb::Error::from(error) {
                redb::Error::Corrupted(_) => Self::Damaged,
                other => Self::Other(other.to_string()),
            }
        }
    }
)+ } }
from_redb_errors!(TransactionError TableError StorageError CommitError CompactionError SetDurabilityError);

impl From<DatabaseError> for StoreError {
    fn from(error: DatabaseError) -> Self {
        Self::Other(match error {
            DatabaseError::DatabaseAlreadyOpen => LOG_IS_LOCKED.to_owned(),
            DatabaseError::Storage(StorageError::Io(error)) if error.kind() == ErrorKind::InvalidData => {
                "it is no log, or it is damaged".to_owned()
            }
            DatabaseError::Storage(StorageError::Corrupted(_)) => return Self::Damaged,
            other => redb::Error::from(other).to_string(),
        })
    }
}

pub(crate) type Result<T> = std::result::Result<T, StoreError>;

/// redb verifies its checksums only when it repairs a file, and may panic over a damaged page.
pub(crate) fn catch_corruption<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or(Err(StoreError::Damaged))
}
