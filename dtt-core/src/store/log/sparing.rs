//! A default limit never deletes the only copy of a message. When such messages fill the log, publishing fails instead.
//!
//! A limit that the program has given deletes them like any other message, so a node can still use its log as a ring.

use std::collections::BTreeMap;

use super::topic_log::{Log, State};
use crate::{
    base::{
        error::{Error, Result},
        ids::SessionId,
        ranges::Ranges,
    },
    store::{
        memory::entry::{OVERHEAD, Stored},
        proto::Held,
    },
    wire::v2::Envelope,
};

/// The [only copies](crate::store::proto::Session::only_copies) in a log, by session.
pub(super) struct OnlyCopies(BTreeMap<SessionId, Ranges>);

impl OnlyCopies {
    pub(super) fn of(held: &Held) -> Self {
        let sessions = held.sessions.iter().map(|(id, session)| (*id, session.only_copies()));
        Self(sessions.filter(|(_, numbers)| !numbers.is_empty()).collect())
    }

    pub(super) fn contains(&self, message: &Stored) -> bool {
        message.id().is_some_and(|(id, number)| self.0.get(&id).is_some_and(|numbers| numbers.contains(number)))
    }

    pub(super) fn has_session(&self, id: &SessionId) -> bool {
        self.0.contains_key(id)
    }

    /// Whether there are some, and the log has no other message.
    pub(super) fn are_all_of(&self, held: &Held) -> bool {
        let mut with_entries = held.sessions.iter().filter(|(_, session)| session.bytes > 0);
        !self.0.is_empty() && with_entries.all(|(id, session)| self.0.get(id) == Some(&session.numbers))
    }
}

/// What spared messages have kept the last trimming from doing. A pass reads all of those messages, so the next one waits until it may
/// achieve more.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Stall {
    /// The position up to which the pass has dealt with expired entries.
    pub(super) expired: u64,
    /// The bytes that were left if the pass could not free enough, or else 0.
    pub(super) stored: u64,
    /// When the log tries again in any case, since members may have acknowledged some of the messages.
    pub(super) until_ms: u64,
}

impl State {
    /// The default, which holds nothing up, if there is no stall anymore.
    pub(super) fn stall_at(&self, running_ms: u64) -> Stall {
        let has_cause = !self.unconfirmed_sessions.is_empty();
        self.stall.filter(|stall| has_cause && running_ms < stall.until_ms).unwrap_or_default()
    }
}

/// Whether the only copies leave room for a further message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Room {
    Enough,
    /// There is none by an estimate, which trimming may correct.
    Doubtful,
    Lacking,
}

impl Log {
    pub(super) fn spares_by_age(&self) -> bool {
        self.given.keep.is_none()
    }

    pub(super) fn spares_by_size(&self) -> bool {
        self.given.size.is_none()
    }

    /// Fails if the log could take a message of this node, with so many bytes of content, only by deleting an only copy.
    pub(crate) async fn ensure_room(&self, content_bytes: usize) -> Result<()> {
        let needed = (content_bytes + Envelope::OVERHEAD + OVERHEAD) as u64;
        let mut room = self.room_for(needed);
        if room == Room::Doubtful {
            Box::pin(self.next_step()).await;
            room = self.room_for(needed);
        }
        if room == Room::Enough {
            return Ok(());
        }

        Err(Error::System(format!(
            "the log {} is full of this node's messages that no member has confirmed; publish again when a keeper has them, or give \
             log.size, beyond which the log deletes its oldest messages",
            self.path().display()
        )))
    }

    /// The index has the size of each session, and not of each message. So the size of a session's only copies is an estimate until
    /// trimming has removed the session's other messages.
    fn room_for(&self, needed: u64) -> Room {
        let state = self.lock();
        if !self.spares_by_size() || state.metadata.bytes + needed <= self.size {
            return Room::Enough;
        }

        let mut exact = 0;
        let mut estimated = 0;
        for session in state.held.sessions.values() {
            let only_copies = session.only_copies().count();
            let messages = session.numbers.count();
            if only_copies == 0 {
                continue;
            } else if only_copies == messages {
                exact += session.bytes;
            } else {
                estimated += (u128::from(session.bytes) * u128::from(only_copies) / u128::from(messages)) as u64;
            }
        }

        // A log trims only once it is beyond its size. An estimate must not keep it from getting there.
        let is_trimming_due = state.metadata.bytes > self.size;
        if exact > 0 && exact + needed > self.size {
            Room::Lacking
        } else if is_trimming_due && estimated > 0 && exact + estimated + needed > self.size {
            Room::Doubtful
        } else {
            Room::Enough
        }
    }
}
