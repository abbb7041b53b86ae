//! Describes the index to peers.

use super::{Index, age};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        probe,
        ranges::Ranges,
        timeline::Millis,
    },
    delivery::{
        replica::session::Slot,
        timers::{self, ms},
    },
    wire::v2::replication::{Have, MAX_PARTS},
};

impl Index {
    /// Whether a peer's Have of the known messages of a session could be of use: as an offer, for its ages, or as an acknowledgment.
    pub(in crate::delivery::replica) fn needs_reply(&self, peer: &PeerId, id: &SessionId) -> bool {
        if !self.config.publish_only() || id.author == self.own.author || self.store.has_published(id) {
            return true;
        }
        let Some(session) = self.sessions.get(id) else { return true };

        // Until the first delivery, the floor may still fall.
        let is_complete = session.positions.has_emitted() && self.lacking(id, Slot::is_complete).is_empty();
        !is_complete || !session.is_measured || !self.backlog.has_settled(peer, id, session.end())
    }

    /// This node's entry for a session, with the marks from a number on. Its acknowledgments are whole, and may exceed the wire's limit.
    pub(in crate::delivery::replica) fn have(&self, now: Millis, id: &SessionId, from: u64) -> Option<Have> {
        probe::reached("index step");
        let session = self.sessions.get(id).filter(|session| session.is_announced && session.end() > 0)?;
        let is_active = session.timeline.last() > Some(now - ms(timers::RELAY_HORIZON));
        let first_mark = session.timeline.marks().map(|(end, _)| end).take_while(|end| *end <= from).last();
        let marks = session.timeline.marks().filter(|(end, _)| Some(*end) >= first_mark);
        let previous = self.proven.before(id).map(|other| (other.session, self.sessions[&other].positions.proven()));
        let held = self.store.held(id);
        // A message that only the journal has can be sent once the disk takes it. It must not look given up.
        let unwritten = self.store.logged(id, |it| it.unwritten.without(&held).first());
        // Neither must a message that the log will fetch when its disk has room.
        let unsettled = unwritten.into_iter().chain(session.unlogged_from);
        let (confirmed, trimmed) = if self.config.publish_only() || self.store.read_log(|held| held.is_unrepaired) {
            (Ranges::default(), Ranges::default())
        } else if self.has_log() {
            (self.store.durable(id), self.store.logged(id, |it| it.stored_and_trimmed()))
        } else {
            (session.positions.delivered().clone(), Ranges::default())
        };
        Some(Have {
            id: *id,
            marks: marks.map(|(end, at)| (end, age(now, at))).collect(),
            is_measured: session.is_measured,
            author_has_log: session.author_has_log,
            previous: session.previous.or(previous),
            last: session.last,
            settled: unsettled.fold(session.positions.settled(), u64::min),
            held: held.coarsened(probe::limit("have_parts", MAX_PARTS)),
            confirmed,
            trimmed,
            declined: self.declined(id),
            address: if from == 0 && is_active { session.address.clone() } else { Vec::new() },
        })
    }
}
