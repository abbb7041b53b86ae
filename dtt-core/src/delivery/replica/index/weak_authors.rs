//! Which authors have weak links.
//!
//! A node on a congested link lets the dials of others wait. To a reader that lacks a message, that silence looks like the author's death,
//! and the reader would report the message as missed. So the author states its congestion beside its Haves, each member passes that
//! statement on, and the readers [wait longer](crate::delivery::replica::scheduler) for that author.

use std::collections::BTreeSet;

use super::{Index, sessions_of};
use crate::{
    base::ids::{PeerId, SessionId},
    wire::v2::replication::Have,
};

impl Index {
    /// The statement holds for the rest of this run. A link that has been congested once can be so again before a new Have gets through.
    pub(in crate::delivery::replica) fn note_own_congestion(&mut self) {
        if std::mem::replace(&mut self.has_been_congested, true) {
            return;
        }

        // The Have of the newest session speaks for the earlier ones too.
        self.changed.extend(self.newest_session_of(self.own.author));
    }

    fn newest_session_of(&self, author: PeerId) -> Option<SessionId> {
        let mut sessions = self.sessions.range(sessions_of(author, 0));
        sessions.rfind(|(_, session)| session.is_announced && session.end() > 0).map(|(id, _)| *id)
    }

    /// A peer has named the author of this session as weak.
    pub(in crate::delivery::replica) fn note_weak_author(&mut self, id: SessionId) {
        let Some(session) = self.sessions.get_mut(&id).filter(|_| id.author != self.own.author) else { return };
        if !std::mem::replace(&mut session.has_weak_author, true) {
            self.changed.insert(id);
        }
    }

    /// Whether the author has been weak in this session or in its newest one, which may still be uploading this session.
    pub(in crate::delivery::replica) fn has_weak_author(&self, id: &SessionId) -> bool {
        let mut ids = [*id].into_iter().chain(self.newest_session_of(id.author));
        ids.any(|id| self.sessions.get(&id).is_some_and(|session| session.has_weak_author))
    }

    /// What a frame with these Haves states.
    pub(in crate::delivery::replica) fn weak_authors(&self, haves: &[Have]) -> BTreeSet<PeerId> {
        let is_weak = |id: &SessionId| {
            let is_own = id.author == self.own.author;
            (is_own && self.has_been_congested) || self.sessions.get(id).is_some_and(|it| it.has_weak_author)
        };
        haves.iter().filter(|have| is_weak(&have.id)).map(|have| have.id.author).collect()
    }
}
