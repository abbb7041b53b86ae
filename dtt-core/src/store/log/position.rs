//! How far the readers of a log have come. `committing.rs` and `resuming.rs` save these positions.

use std::sync::{Mutex, atomic::AtomicU64};

use bytes::{Buf, BufMut};
use serde::{Deserialize, Serialize};

use crate::{base::timeline::Millis, store::files::schema::Name, wire::LogKey};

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

/// The first byte of a journal's record with a [`ResumePoint`]. No entry and no value begins with this bit.
const RESUME_POINT: u8 = 64;

impl ResumePoint {
    /// Brings `own` up to this point, which was noted elsewhere. `last` is the last position that the point can have in common with the
    /// log: a later one was never on disk, and is assigned anew.
    pub(super) fn merge_into(self, own: &mut Option<Self>, last: u64) {
        let cursor = self.cursor.min(last);
        let point = own.get_or_insert(Self { cursor, ..self });
        point.cursor = point.cursor.max(cursor);
    }

    /// `spec/files.md` has the format.
    pub(super) fn to_bytes(self) -> Vec<u8> {
        let mut bytes = Vec::new();
        bytes.put_u8(RESUME_POINT);
        bytes.put_u64_le(self.cursor);
        bytes.put_i64_le(self.since);
        bytes
    }

    pub(super) fn from_bytes(mut bytes: &[u8]) -> Option<Self> {
        bytes.try_get_u8().ok().filter(|kind| *kind == RESUME_POINT)?;
        Some(Self { cursor: bytes.try_get_u64_le().ok()?, since: bytes.try_get_i64_le().ok()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resume_point_has_fixed_bytes_and_a_shortened_one_is_refused() {
        let point = ResumePoint { cursor: 258, since: -2 };
        let bytes = [64, 2, 1, 0, 0, 0, 0, 0, 0, 254, 255, 255, 255, 255, 255, 255, 255];
        assert_eq!(point.to_bytes(), bytes);
        assert_eq!(ResumePoint::from_bytes(&bytes), Some(point));
        for length in 0..bytes.len() {
            assert_eq!(ResumePoint::from_bytes(&bytes[..length]), None);
        }
    }
}
