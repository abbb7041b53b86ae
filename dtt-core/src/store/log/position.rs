//! How far the readers of a log have come. `committing.rs` and `resuming.rs` save these positions.

use std::sync::{Mutex, atomic::AtomicU64};

use bytes::{Buf, BufMut};
use serde::{Deserialize, Serialize};

use crate::{base::timeline::Millis, config::PositionOwner, store::files::schema::Name, wire::LogKey};

/// The position of the reader that `log.reader` names.
#[derive(Debug)]
pub(super) struct NamedPosition {
    pub(super) name: Name,
    /// How many calls of `commit` there have been. The count numbers the calls.
    pub(super) calls: AtomicU64,
    /// The latest call that is ready to be saved.
    pub(super) newest: Mutex<Commit>,
    /// What the file has.
    pub(super) saved: Mutex<Commit>,
    /// Held by the one call that writes, so that the others wait without a thread.
    pub(super) turn: tokio::sync::Mutex<()>,
}

/// A call of `commit`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Commit {
    pub(super) call: u64,
    pub(super) cursor: u64,
}

impl NamedPosition {
    pub(super) fn new(reader: &str, key: &LogKey) -> Self {
        // No session, record or value has this number.
        let name = key.name_of(blake3::hash(reader.as_bytes()).as_bytes(), u64::MAX - 1, false);
        Self { name, calls: 0.into(), newest: Mutex::default(), saved: Mutex::default(), turn: Default::default() }
    }
}

/// Where the first subscriber of the next run begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ResumePoint {
    /// The program has handled all that it is owed up to this position.
    pub(crate) cursor: u64,
    /// The program is owed the messages that were published after this Unix time, by this node's clock.
    pub(crate) since: Millis,
}

/// The command has a point of its own, so that looking at a program's log takes no message from that program.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ResumePoints {
    pub(super) program: Option<ResumePoint>,
    pub(super) command: Option<ResumePoint>,
}

/// The first byte of a journal's record with [`ResumePoints`]. No entry and no value begins with this bit.
const RESUME_POINTS: u8 = 64;

impl ResumePoints {
    pub(super) fn of(&mut self, owner: PositionOwner) -> Option<&mut Option<ResumePoint>> {
        match owner {
            PositionOwner::Program => Some(&mut self.program),
            PositionOwner::Command => Some(&mut self.command),
            PositionOwner::Nobody => None,
        }
    }

    /// Takes in points that were noted elsewhere. `last` is the last position that those points can have in common with this log: a
    /// later one was never on disk, and is assigned anew.
    pub(super) fn merge(&mut self, other: Self, last: u64) {
        for (own, other) in [(&mut self.program, other.program), (&mut self.command, other.command)] {
            let Some(other) = other else { continue };
            let cursor = other.cursor.min(last);
            let point = own.get_or_insert(ResumePoint { cursor, ..other });
            point.cursor = point.cursor.max(cursor);
        }
    }

    /// `spec/files.md` has the format.
    pub(super) fn to_bytes(self) -> Vec<u8> {
        let mut bytes = Vec::new();
        bytes.put_u8(RESUME_POINTS);
        bytes.extend(postcard::to_allocvec(&self).unwrap_or_default());
        bytes
    }

    pub(super) fn from_bytes(mut bytes: &[u8]) -> Option<Self> {
        bytes.try_get_u8().ok().filter(|kind| *kind == RESUME_POINTS)?;
        postcard::from_bytes(bytes).ok()
    }
}
