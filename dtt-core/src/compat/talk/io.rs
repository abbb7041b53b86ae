//! What goes into the state machine of messages, and what comes out.

use bytes::Bytes;

use super::Voice;
use crate::{base::ids::PeerId, wire::v2::Wanted};

/// A message that came in and was verified.
#[derive(Debug, Clone)]
pub struct Heard {
    /// Who wrote it.
    pub voice: Voice,
    /// Its number within the author's session.
    pub number: u64,
    /// When it was sent by its author's clock, in unix milliseconds.
    pub sent_ms: u64,
    /// The whole message as it came, for others who lack it.
    pub bytes: Bytes,
    /// Whether another member had it in its log, and sent it because this node asked.
    pub logged: bool,
}

/// What there is of a message for the program.
#[derive(Debug)]
pub(super) enum Body<M> {
    Whole(M),
    /// Its payload is still to come.
    Expected,
    /// Its payload has come, with its size in bytes.
    Fetched(M, usize),
    /// Its payload cannot be had.
    Lost,
}

impl<M> From<Option<M>> for Body<M> {
    fn from(message: Option<M>) -> Self {
        message.map_or(Self::Expected, Self::Whole)
    }
}

/// What comes out.
#[derive(Debug, PartialEq, Eq)]
pub enum Output<M> {
    /// A message for the program.
    Message(M),
    /// Messages that could not be had: the first number, and how many.
    Missed {
        /// The author's id.
        author: PeerId,
        /// The number of the first one.
        first: u64,
        /// How many.
        count: u64,
    },
    /// All of the history that this node asked for has been told, or given up. Comes once.
    HistoryEnd,
    /// A question to another member. Its answers go to [`super::Talk::hear`] or [`super::Talk::replay`], and its end to
    /// [`super::Talk::answered`].
    Ask {
        /// The member.
        peer: PeerId,
        /// The question.
        wanted: Wanted,
    },
}

/// How much happened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Messages that were given up.
    pub missed: u64,
    /// Messages that wait now: for one that is missing before them, for a payload, or for the history.
    pub held_back: u64,
    /// Bytes of the log.
    pub log_bytes: u64,
}
