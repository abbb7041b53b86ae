//! Which authors have weak links.
//!
//! A node on a congested link lets the dials of others wait. To a reader that lacks a message, that silence looks like the author's death,
//! and the reader would report the message as missed. So the author states its congestion beside its Haves, each member passes that
//! statement on, and the readers [wait longer](crate::delivery::replica::scheduler) for that author.
//!
//! A short outage looks like congestion too. So the author also states its recovery, or its death would be reported late for good.
//!
//! Each run counts from 0, so the members may hold a greater count of an earlier run. The author then hears that count, and goes on from there.

use super::{Index, sessions_of};
use crate::{
    base::ids::{PeerId, SessionId},
    wire::v2::replication::{AuthorLink, Have},
};

impl Index {
    pub(in crate::delivery::replica) fn note_own_link(&mut self, is_congested: bool) {
        if self.own_link.is_congested() == is_congested {
            return;
        }
        self.own_link = self.own_link.stating(is_congested);

        // The Have of the newest session speaks for the earlier ones too.
        let newest = self.newest_session_of(self.own.author);
        self.changed.extend(newest);
    }

    fn newest_session_of(&self, author: PeerId) -> Option<SessionId> {
        let mut sessions = self.sessions.range(sessions_of(author, 0));
        sessions.rfind(|(_, session)| session.is_announced && session.end() > 0).map(|(id, _)| *id)
    }

    /// A peer has passed on what the author of this session has said.
    pub(in crate::delivery::replica) fn note_author_link(&mut self, id: SessionId, link: AuthorLink) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        if id.author != self.own.author {
            if link > session.author_link {
                session.author_link = link;
                self.changed.insert(id);
            }
        } else if link > self.own_link && session.author_link == AuthorLink::default() {
            // This happens once for each session. Otherwise, two processes with one key would outbid each other forever.
            session.author_link = link;
            self.own_link = link.stating(self.own_link.is_congested());
            self.changed.insert(id);
        }
    }

    /// Whether the author is weak in this session or in its newest one, which may still be uploading this session.
    pub(in crate::delivery::replica) fn has_weak_author(&self, id: &SessionId) -> bool {
        let mut ids = [*id].into_iter().chain(self.newest_session_of(id.author));
        let is_congested = |id| self.sessions.get(&id).is_some_and(|session| session.author_link.is_congested());
        id.author != self.own.author && ids.any(is_congested)
    }

    /// What a frame with these Haves states.
    pub(in crate::delivery::replica) fn author_links(&self, haves: &[Have]) -> Vec<AuthorLink> {
        let link_of = |have: &Have| {
            if have.id.author == self.own.author {
                return self.own_link;
            }
            self.sessions.get(&have.id).map(|session| session.author_link).unwrap_or_default()
        };
        let links: Vec<AuthorLink> = haves.iter().map(link_of).collect();
        if links.iter().all(|link| *link == AuthorLink::default()) { Vec::new() } else { links }
    }
}
