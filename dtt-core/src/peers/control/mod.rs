//! What the gossip layer needs for a private topic: a door that only members open, and somebody who answers them.

pub(crate) mod client;
pub(crate) mod server;

use std::{fmt, sync::Arc};

use bytes::Bytes;
use futures_util::stream::BoxStream;
use iroh::EndpointId;

use super::stream_auth::Door;
use crate::{store::Directory, wire::v2::Question};

/// What a private topic has in addition. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Private {
    pub(crate) door: Door,
    pub(crate) answers: Arc<dyn Answers>,
}

/// What the asker adds to its question, frame by frame. `None` if the connection fails. The end says that it needs no more.
pub(crate) type More = BoxStream<'static, Option<Bytes>>;

/// The frames of an answer. `None` ends one that is not complete: its stream is reset, or was lost.
pub(crate) type Answer = BoxStream<'static, Option<Bytes>>;

/// The kind of [`Query::Keepers`] on the wire. It follows the last kind of [`Question`].
const KEEPERS: u8 = 6;

/// What one member asks another one. [`Question`] is public, so it gets no further case.
#[derive(Debug)]
pub(crate) enum Query {
    Question(Question),
    /// The answer is the other member's directory, in one frame.
    Keepers(Directory),
}

impl From<Question> for Query {
    fn from(question: Question) -> Self {
        Self::Question(question)
    }
}

impl Query {
    pub(crate) fn to_bytes(&self) -> Option<Vec<u8>> {
        match self {
            Self::Question(question) => question.to_bytes(),
            Self::Keepers(directory) => Some([vec![KEEPERS], directory.to_bytes()].concat()),
        }
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        match bytes.split_first()? {
            (&KEEPERS, directory) => Directory::from_bytes(directory).map(Self::Keepers),
            _ => Question::from_bytes(bytes).map(Self::Question),
        }
    }
}

/// Answers the questions of other members of a topic.
pub(crate) trait Answers: fmt::Debug + Send + Sync {
    /// The frames of the answer.
    fn answer(self: Arc<Self>, peer: EndpointId, query: Query, more: More) -> Answer;
}
