//! How the answer to a program's request begins.

use serde::{Deserialize, Serialize};

/// The first frame of the response to a request of a program.
///
/// On the wire: [postcard's encoding](https://postcard.jamesmunns.com).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// The program's answer has so many bytes, which follow in further frames.
    Answer(u64),
    /// The program refuses the request, or has failed, and says why.
    Refused(String),
    /// The program takes no requests.
    NotTaken,
    /// The member answers too many requests already.
    Busy,
    /// The request has more bytes than the member takes.
    TooLarge {
        /// The most bytes.
        limit: u64,
    },
}

impl Reply {
    /// The most bytes of a reason. What is longer is cut.
    pub const MAX_REASON: usize = 1024;

    /// The bytes of the frame.
    pub fn to_bytes(&self) -> Vec<u8> {
        let cut = match self {
            Self::Refused(reason) => Self::Refused(reason[..reason.floor_char_boundary(Self::MAX_REASON)].to_owned()),
            other => other.clone(),
        };
        // Numbers and text always encode into memory.
        postcard::to_vec(&cut).unwrap_or_default()
    }

    /// Reads a frame. `None` if it is malformed, or if a later version has written it.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (reply, rest) = postcard::take_from_bytes(bytes).ok()?;
        rest.is_empty().then_some(reply)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_is_read_as_it_was_written() {
        for (reply, bytes) in [
            (Reply::Answer(300), &[0, 0xAC, 2][..]),
            (Reply::Refused("no".into()), &[1, 2, b'n', b'o']),
            (Reply::NotTaken, &[2]),
            (Reply::Busy, &[3]),
            (Reply::TooLarge { limit: 1 }, &[4, 1]),
        ] {
            assert_eq!(reply.to_bytes(), bytes);
            assert_eq!(Reply::from_bytes(bytes), Some(reply));
        }
        for wrong in [&[][..], &[5], &[2, 0], &[1, 9, b'n']] {
            assert_eq!(Reply::from_bytes(wrong), None);
        }
    }

    #[test]
    fn a_long_reason_is_cut_between_characters() {
        let long = "é".repeat(Reply::MAX_REASON);
        let Some(Reply::Refused(cut)) = Reply::from_bytes(&Reply::Refused(format!("a{long}")).to_bytes()) else {
            panic!("it is a reason");
        };
        assert_eq!(cut.len(), Reply::MAX_REASON - 1);
    }
}
