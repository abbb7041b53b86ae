//! What stands in a log, and its bytes.

use bytes::{Buf, BufMut, Bytes};
use serde::{Deserialize, Serialize};

use super::proto::Begun;
use crate::{
    base::ids::SessionId,
    wire::v2::{Detached, Envelope},
};

const REPLAYED: u8 = 1;
const PAYLOAD: u8 = 2;
/// Format 1 has gaps without their session.
const OLD_GAP: u8 = 4;
const LATE: u8 = 8;
const GAP: u8 = 16;
/// What an entry counts for beside its bytes: nonce, tag, keys and its place in the index.
pub(crate) const OVERHEAD: usize = 128;
/// What its kind and the sealing add to an envelope.
pub(crate) const SEAL: usize = 41;

/// A payload that has come in part, as the file has it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Kept {
    pub(crate) begun: Begun,
    pub(crate) began_ms: u64,
}

/// What a reader gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Entry {
    Message(Stored),
    /// The numbers from `first` to before `end` could not be had.
    Gap {
        voice: SessionId,
        first: u64,
        end: u64,
    },
}

/// A message as it was on the wire.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(crate) envelope: Bytes,
    /// What others fetch, if it did not fit into the message.
    pub(crate) payload: Option<Bytes>,
    /// Whether it was published before this node came, or while it was away.
    pub(crate) replayed: bool,
    /// Whether a later message of its author stands before it.
    pub(crate) late: bool,
}

impl Stored {
    /// A verified envelope, with the content of its message.
    pub(crate) fn new(envelope: &Bytes, content: &Bytes, replayed: bool) -> Self {
        let is_detached = Envelope::of_log(envelope).is_some_and(|envelope| envelope.head.detached);
        Self { envelope: envelope.clone(), payload: is_detached.then(|| content.clone()), replayed, late: false }
    }

    /// What the envelope says. It was verified before it came into the log.
    pub(crate) fn read(&self) -> Option<Envelope> {
        Envelope::of_log(&self.envelope)
    }

    pub(crate) fn id(&self) -> Option<(SessionId, u64)> {
        let Envelope { author, head, signed, .. } = self.read()?;
        Some((SessionId { author, session: head.session, signed }, head.number))
    }

    pub(crate) fn detached(&self) -> Option<Detached> {
        self.read().filter(|envelope| envelope.head.detached).and_then(|it| Detached::from_bytes(&it.payload))
    }

    pub(crate) fn size(&self) -> usize {
        self.envelope.len() + self.payload.as_ref().map_or(0, Bytes::len)
    }
}

impl Entry {
    /// What it counts for in `log.size`.
    pub(crate) fn size(&self) -> usize {
        OVERHEAD + if let Self::Message(stored) = self { stored.size() } else { 0 }
    }

    /// `docs/reference/files.md` has the format.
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
                payload.iter().for_each(|payload| bytes.put_slice(payload));
            }
            Self::Gap { voice, first, end } => {
                bytes.put_u8(GAP);
                bytes.put_slice(&voice.author);
                [*first, end - first, voice.session].into_iter().for_each(|number| bytes.put_u64_le(number));
                bytes.put_u8(voice.signed.into());
            }
        }
        bytes
    }

    pub(crate) fn from_bytes(bytes: Vec<u8>) -> Option<Self> {
        let mut rest = Bytes::from(bytes);
        let kind = rest.try_get_u8().ok()?;
        let (replayed, late) = (kind & REPLAYED != 0, kind & LATE != 0);
        match kind & !(REPLAYED | LATE) {
            0 => Some(Self::Message(Stored { envelope: rest, payload: None, replayed, late })),
            PAYLOAD => {
                let length = rest.try_get_u32_le().ok()? as usize;
                let payload = (length <= rest.len()).then(|| rest.split_off(length))?;
                Some(Self::Message(Stored { envelope: rest, payload: Some(payload), replayed, late }))
            }
            kind @ (OLD_GAP | GAP) => {
                let mut voice = SessionId { author: [0; 32], session: 0, signed: true };
                rest.try_copy_to_slice(&mut voice.author).ok()?;
                let (first, count) = (rest.try_get_u64_le().ok()?, rest.try_get_u64_le().ok()?);
                if kind == GAP {
                    (voice.session, voice.signed) = (rest.try_get_u64_le().ok()?, rest.try_get_u8().ok()? != 0);
                }
                Some(Self::Gap { voice, first, end: first.checked_add(count)? })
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
        let gap = Entry::Gap { voice: SessionId { author: [7; 32], session: 9, signed: false }, first: 1, end: 259 };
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
