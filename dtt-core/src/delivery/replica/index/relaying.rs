//! What a member without a log acknowledges while its program reads nothing.
//!
//! Such a member may be a job that is about to exit, so its copy proves nothing. But it may be the author's only neighbor. So it
//! acknowledges a message once a peer has shown that the message has reached a subscriber or a log, and that news travels to the author.

use super::Index;
use crate::{
    base::{ids::SessionId, ranges::Ranges, timeline::Millis},
    delivery::timers::{self, ms},
    wire::v2::replication::{Audience, Have, MAX_PARTS},
};

impl Index {
    /// Whether neither the program nor a log gets the messages of others.
    fn only_relays(&self) -> bool {
        let stores_messages = self.fills_log() && self.takes_messages();
        !self.has_subscriber && !stores_messages
    }

    /// What a frame with these Haves states.
    pub(in crate::delivery::replica) fn audience(&self, haves: &[Have]) -> Audience {
        if !self.only_relays() {
            return Audience::Reader;
        }
        let read = haves.iter().filter_map(|have| Some((have.id, self.sessions.get(&have.id)?.read_elsewhere.clone())));
        Audience::Nobody(read.filter(|(_, numbers)| !numbers.is_empty()).collect())
    }

    /// A peer's Have has shown that these of its messages have reached a subscriber or a log.
    pub(in crate::delivery::replica) fn note_read_elsewhere(&mut self, have: &Have, numbers: Ranges) {
        let id = have.id;
        if !self.only_relays() || !self.takes_messages() {
            return;
        }
        // A leaf that reads confirms nothing. So the author tells its full neighbors of that reader, and they confirm.
        let numbers = if id == self.own { numbers.without(&have.confirmed) } else { numbers };
        let Some(session) = self.sessions.get_mut(&id) else { return };

        let read = session.read_elsewhere.with(&numbers).newest(MAX_PARTS);
        if read != session.read_elsewhere {
            session.read_elsewhere = read;
            self.changed.insert(id);
            self.acknowledged.insert(id);
        }
    }

    /// Whether a new watch has to fetch the peer's Have of a session, even if the peer has the same messages.
    pub(in crate::delivery::replica) fn awaits_reader(&self, now: Millis, id: &SessionId) -> bool {
        let Some(session) = self.sessions.get(id).filter(|_| self.only_relays()) else { return false };
        let is_recent = session.timeline.last() > Some(now - ms(timers::RELAY_HORIZON));
        let taken = Ranges::of(session.positions.floor(), session.end());
        *id != self.own && is_recent && !taken.without(&session.read_elsewhere).is_empty()
    }

    /// The first subscriber gets the messages since the join, so this node acknowledges those now.
    pub(in crate::delivery::replica) fn note_subscriber(&mut self) {
        if self.only_relays() {
            for (id, session) in &self.sessions {
                if *id != self.own && !session.positions.delivered().is_empty() {
                    self.changed.insert(*id);
                    self.acknowledged.insert(*id);
                }
            }
        }
        self.has_subscriber = true;
    }
}
