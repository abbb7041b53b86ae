//! A retained value as a log has it.

use bytes::Bytes;

use crate::wire::v2::values::{KeyHash, Record};

/// The first byte of a row. No entry of messages begins with this bit, so a journal can have both.
const VALUE: u8 = 32;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowState {
    Settled = 0,
    /// The key was written through this log, and no keeper has acknowledged that.
    Unconfirmed = 1,
    /// A removed writer's record that its manifest does not name.
    Voided = 2,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ValueRow {
    pub(crate) record: Record,
    pub(crate) state: RowState,
}

/// A key has at most two rows: its winner, and a voided record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RowKey {
    pub(crate) key: KeyHash,
    pub(crate) is_voided: bool,
}

impl ValueRow {
    pub(crate) fn key(&self) -> RowKey {
        RowKey { key: self.record.key_hash(), is_voided: self.state == RowState::Voided }
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        [&[VALUE | self.state as u8][..], self.record.bytes()].concat()
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (kind, record) = bytes.split_first()?;
        let states = [RowState::Settled, RowState::Unconfirmed, RowState::Voided];
        let state = states.into_iter().find(|state| VALUE | *state as u8 == *kind)?;
        Some(Self { record: Record::decode(Bytes::copy_from_slice(record))?, state })
    }
}
