//! A log's messages in the order of publication: a merge of its sessions, which reads only the entries that it returns.

use std::{
    cmp::Reverse,
    collections::{BTreeSet, BinaryHeap},
};

use super::{
    reading::LogReader,
    topic_log::{Log, State},
};
use crate::{
    base::{
        clock::unix_ms,
        ids::{PeerId, SessionId},
        timeline::Millis,
    },
    store::{
        files::{error::StoreError, snapshot::Snapshot},
        memory::entry::Stored,
        proto::Session,
    },
    wire::v2::{TOLERANCE, replication::MAX_AGE},
};

/// A session's lowest remaining message.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Head {
    published: Millis,
    /// Breaks ties. It is looked up when the message is among the oldest.
    position: Option<u64>,
    id: SessionId,
    number: u64,
}

#[derive(Default)]
pub(super) struct OldestFirst {
    heads: BinaryHeap<Reverse<Head>>,
    /// A later time shows that the clock was set back. Such messages go first, or they would evict every new one.
    latest: Millis,
    /// When the message that was returned last was published.
    pub(super) reached: Option<Millis>,
}

impl OldestFirst {
    pub(super) fn new(log: &Log, state: &State, spared: &BTreeSet<PeerId>) -> Self {
        let now = log.time(state).unix_ms.unwrap_or_else(unix_ms).min(MAX_AGE);
        let mut merge = Self { latest: (now + TOLERANCE * 1000) as Millis, ..Self::default() };
        let sessions = state.held.sessions.iter().filter(|(id, _)| !spared.contains(&id.author));
        for (id, session) in sessions {
            merge.push(*id, session, 0);
        }
        merge
    }

    fn push(&mut self, id: SessionId, session: &Session, from: u64) {
        let Some((first, _)) = session.numbers.iter().find(|(_, end)| from < *end) else { return };
        let number = first.max(from);
        // Earlier releases stored no times. A session's number is the time when it began.
        let published = session.annex.timeline.time_of(number).unwrap_or(id.session.min(MAX_AGE) as Millis);
        let published = if published > self.latest { Millis::MIN } else { published };
        self.heads.push(Reverse(Head { published, position: None, id, number }));
    }

    /// The next message with its position. It skips those that are unwritten or damaged.
    pub(super) fn next(
        &mut self,
        reader: &LogReader,
        snapshot: &Snapshot,
    ) -> Result<Option<(u64, Stored)>, StoreError> {
        let log = &reader.log;
        while let Some(Reverse(head @ Head { id, number, .. })) = self.heads.pop() {
            if head.position.is_none()
                && let position @ Some(_) = reader.position_of(snapshot, id, number)?
            {
                self.heads.push(Reverse(Head { position, ..head }));
                continue;
            }

            if let Some(session) = log.lock().held.session(&id) {
                self.push(id, session, number + 1);
            }

            if let Some(position) = head.position
                && let Some(message) = reader.expect_message(snapshot, id, number, position)?
            {
                self.reached = Some(head.published);
                return Ok(Some((position, message)));
            }
        }
        Ok(None)
    }
}
