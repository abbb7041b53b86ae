//! What the replica needs to know of a removed writer's messages.

use bytes::Bytes;

use super::Replica;
use crate::{
    base::ids::{PeerId, SessionId},
    delivery::{
        replica::{index::sessions_of, links::Link},
        timers::{self, ms},
    },
};

impl Replica {
    /// Takes a message that the store holds out of this node's offers, or offers it again.
    pub(crate) fn set_voided(&mut self, id: SessionId, number: u64, is_voided: bool) {
        let has_changed = if is_voided {
            self.index.voided.entry(id).or_default().insert(number)
        } else {
            self.index.voided.get_mut(&id).is_some_and(|voided| voided.remove(number))
        };
        if has_changed {
            self.index.changed.insert(id);
        }
        if has_changed && self.index.store.has_published(&id) {
            self.index.store.update_receipts(&id, |receipts| {
                _ = if is_voided { receipts.refused.insert(number) } else { receipts.refused.remove(number) };
            });
        }
        // Logs behind weaker members have given the message up. An advertisement makes them visit.
        if has_changed && !is_voided && self.has_weaker_neighbor {
            self.advertise_by(self.now + ms(timers::ADVERTISEMENT_DELAY));
        }
    }

    /// A keeper withholds messages before `end`. They are reported like any gap, however old the session is, unless the log has that report.
    pub(crate) fn expect_voided(&mut self, id: SessionId, end: u64) {
        if self.index.store.logged(&id, |it| it.next()) < end
            && let Some(session) = self.index.sessions.get_mut(&id)
        {
            session.positions.await_until(end.min(session.end()));
            self.index.break_offer(self.now, id);
            self.index.advance(self.now, id);
        }
    }

    /// An author's envelopes in memory.
    pub(crate) fn cached_of(&self, author: PeerId) -> Vec<Bytes> {
        let sessions = self.index.sessions.range(sessions_of(author, 0));
        let memory = &self.index.store.memory;
        memory.read(&sessions.map(|(id, _)| (*id, memory.numbers(id))).collect())
    }

    /// The keepers include those that are out of reach.
    pub(crate) fn reconciled_neighbors_and_keepers(&self) -> (Vec<PeerId>, Vec<PeerId>) {
        let keepers = self.links.peers(Link::is_keeper).into_iter().chain(self.directory.others());
        (self.links.peers(|link| link.is_neighbor() && link.is_reconciled()), keepers.collect())
    }
}
