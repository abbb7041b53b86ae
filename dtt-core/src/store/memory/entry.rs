//! Log entries and their encoding.

use bytes::{Buf, BufMut, Bytes};
use serde::{Deserialize, Serialize};

use crate::{
    base::ids::SessionId,
    store::proto::Begun,
    wire::v2::{Detached, Envelope},
};

const REPLAYED: u8 = 1;
const PAYLOAD: u8 = 2;
/// Format 1 has gaps without their session.
const OLD_GAP: u8 = 4;
const LATE: u8 = 8;
const GAP: u8 = 16;
/// Accounting overhead per entry: nonce, tag, keys and index.
pub(crate) const OVERHEAD: usize = 128;
/// Bytes that the kind tag and encryption add to an envelope.
pub(crate) const SEAL_OVERHEAD: usize = 41;

/// The stored record of a partial download.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PartialRecord {
    pub(crate) download: Begun,
    pub(crate) began_ms: u64,
}

/// A message or a gap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Entry {
    Message(Stored),
    /// The messages `first..end` could not be obtained.
    Gap {
        session_id: SessionId,
        first: u64,
        end: u64,
    },
}

/// A message as it was on the wire.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(crate) envelope: Bytes,
    /// The detached payload, if there is one.
    pub(crate) payload: Option<Bytes>,
    /// Whether it was published before this node joined, or while it was offline.
    pub(crate) replayed: bool,
    /// Whether a later message of its author precedes it in the log.
    pub(crate) late: bool,
}

impl Stored {
    /// A verified envelope, with the content of its message.
    pub(crate) fn new(envelope: &Bytes, content: &Bytes, replayed: bool) -> Self {
        let is_detached = Envelope::of_log(envelope).is_some_and(|envelope| envelope.head.detached);
        Self { envelope: envelope.clone(), payload: is_detached.then(|| content.clone()), replayed, late: false }
    }

    /// Decodes the envelope, which was verified before it was stored.
    pub(crate) fn read(&self) -> Option<Envelope> {
        Envelope::of_log(&self.envelope)
    }

    pub(crate) fn id(&self) -> Option<(SessionId, u64)> {
        let Envelope { author, head, signed, .. } = self.read()?;
        Some((SessionId { author, session: head.session, signed }, head.number))
    }

    /// What the author has published.
    pub(crate) fn content(&self) -> Option<Bytes> {
        self.payload.clone().or_else(|| Some(self.read()?.payload))
    }

    pub(crate) fn detached(&self) -> Option<Detached> {
        self.read().filter(|envelope| envelope.head.detached).and_then(|it| Detached::from_bytes(&it.payload))
    }

    pub(crate) fn size(&self) -> usize {
        self.envelope.len() + self.payload.as_ref().map_or(0, Bytes::len)
    }

    /// Its size without [the proof](Envelope::proof_length).
    pub(crate) fn counted_size(&self) -> usize {
        self.size() - Envelope::proof_length(&self.envelope)
    }
}

impl Entry {
    /// Its bytes with their overhead.
    pub(crate) fn size(&self) -> usize {
        OVERHEAD + if let Self::Message(stored) = self { stored.size() } else { 0 }
    }

    /// `spec/files.md` has the format.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.size());
        match self {
            Self::Message(Stored { envelope, payload, replayed, late }) => {
                let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
                bytes.put_u8(flag(*replayed, REPLAYED) | flag(payload.is_some(), PAYLOAD) | flag(*late, LATE));
                if payload.is_some() {
                    bytes.put_u32_le(envelope.len() as u32);
                }
                bytes.put_slice(envelope);
                if let Some(payload) = payload {
                    bytes.put_slice(payload);
                }
            }
            Self::Gap { session_id, first, end } => {
                bytes.put_u8(GAP);
                bytes.put_slice(&session_id.author);
                bytes.put_u64_le(*first);
                bytes.put_u64_le(end - first);
                bytes.put_u64_le(session_id.session);
                bytes.put_u8(session_id.signed.into());
            }
        }
        bytes
    }

    pub(crate) fn from_bytes(bytes: Vec<u8>) -> Option<Self> {
        let mut rest = Bytes::from(bytes);
        let kind = rest.try_get_u8().ok()?;
        let replayed = kind & REPLAYED != 0;
        let late = kind & LATE != 0;

        match kind & !(REPLAYED | LATE) {
            0 => Some(Self::Message(Stored { envelope: rest, payload: None, replayed, late })),
            PAYLOAD => {
                let length = rest.try_get_u32_le().ok()? as usize;
                if length > rest.len() {
                    return None;
                }
                let payload = rest.split_off(length);
                Some(Self::Message(Stored { envelope: rest, payload: Some(payload), replayed, late }))
            }
            kind @ (OLD_GAP | GAP) => {
                let mut session_id = SessionId { author: [0; 32], session: 0, signed: true };
                rest.try_copy_to_slice(&mut session_id.author).ok()?;
                let first = rest.try_get_u64_le().ok()?;
                let count = rest.try_get_u64_le().ok()?;
                if kind == GAP {
                    session_id.session = rest.try_get_u64_le().ok()?;
                    session_id.signed = rest.try_get_u8().ok()? != 0;
                }
                Some(Self::Gap { session_id, first, end: first.checked_add(count)? })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_read_as_they_were_written() {
        let message = |payload: Option<&'static [u8]>, replayed, late| {
            Entry::Message(Stored {
                envelope: "envelope".into(),
                payload: payload.map(Bytes::from_static),
                replayed,
                late,
            })
        };
        let gap =
            Entry::Gap { session_id: SessionId { author: [7; 32], session: 9, signed: false }, first: 1, end: 259 };
        let messages =
            [message(None, false, true), message(Some(b""), false, false), message(Some(b"payload"), true, true)];
        for entry in messages.into_iter().chain([gap]) {
            assert_eq!(Entry::from_bytes(entry.to_bytes()), Some(entry));
        }
        for wrong in [&[][..], &[32, 1], &[2, 9, 0, 0, 0, 1], &[2, 0, 0], &[4, 1, 2], &[16; 50]] {
            assert_eq!(Entry::from_bytes(wrong.to_vec()), None);
        }
    }
}
