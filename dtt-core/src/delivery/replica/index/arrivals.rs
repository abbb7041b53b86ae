//! Takes in verified messages, and this node's own.

use bytes::Bytes;

use super::{Index, MAX_SESSIONS, Phase};
use crate::{
    base::{ids::SessionId, probe, timeline::Millis},
    config::DeliveryConfig,
    delivery::{
        replica::{
            io::{Output, Urgency},
            session::{Session, Slot},
        },
        timers::{self, ms},
    },
    events::Message,
    store::Stored,
    wire::v2::replication::{Have, hash64},
};

/// The retransmission cache holds so many of the largest payloads, unless `delivery.log_size` is more.
const RECENT_PAYLOADS: usize = 32;

fn payload_limit(config: &DeliveryConfig) -> usize {
    config.log_size().max(RECENT_PAYLOADS * config.max_payload())
}

impl Index {
    /// Whether a new payload of this length would evict one of this node's own, from the number `first` on.
    pub(in crate::delivery::replica) fn would_evict_own(&self, first: u64, length: usize) -> bool {
        let room = payload_limit(&self.config).saturating_sub(length);
        self.store.memory.payloads_beyond(room).any(|(id, number)| id == self.own && number >= first)
    }

    /// This node has published a message.
    pub(in crate::delivery::replica) fn publish(&mut self, now: Millis, id: SessionId, number: u64, message: Stored) {
        let session = self.sessions.entry(id).or_default();
        session.timeline.note(number + 1, now);
        session.positions.note_published(number);
        session.is_announced = true;
        session.is_measured = true;
        session.author_has_log = Some(self.store.log.is_some());
        session.last = Some((number, hash64(&message.envelope)));
        if number == 0 {
            self.proven.set(&id, true);
            self.emitted.set(&id, true);
            self.store.begin_receipts(id);
            self.urgency = Urgency::Immediate;
        }
        self.store.count_published(id, message.counted_size());
        self.store.memory.add(now, id, number, &message.envelope);
        if let Some(content) = &message.payload {
            self.store.memory.add_payload(id, number, content, payload_limit(&self.config));
        }
        self.changed.insert(id);
        self.backlog.push(now, id, number, message);
        self.own = id;
    }

    /// Takes in a message to its author's neighbors. Returns false if it is not new.
    pub(in crate::delivery::replica) fn receive_direct(
        &mut self,
        now: Millis,
        id: SessionId,
        number: u64,
        message: Message,
    ) -> bool {
        let session = self.sessions.entry(id).or_insert_with(|| Session { active_at: now, ..Session::default() });
        if number < session.next_direct {
            return false;
        }
        session.next_direct = number + 1;
        self.direct.push(message);
        if self.phase == Phase::Live || self.direct.len() > MAX_SESSIONS {
            self.outputs.extend(self.direct.drain(..).map(Output::Message));
        }
        true
    }

    /// Gossip has brought a message with a current timestamp. `published` is that timestamp, or the arrival if that is earlier. It is
    /// better evidence of the message's age than any claim.
    pub(in crate::delivery::replica) fn note_gossip(&mut self, published: Millis, id: SessionId, number: u64) {
        let is_in_log = self.fills_log() && !self.store.takes(&id, number);
        let session = self.sessions.entry(id).or_default();
        let is_newest = number >= session.positions.proven();
        let is_outdated = !is_newest && session.positions.has_emitted();
        if is_in_log || is_outdated {
            return;
        }
        if is_newest
            && let Some(claimed) = session.timeline.time_of(number)
            && published - claimed > ms(timers::AGE_TOLERANCE)
        {
            // Only the ages are refuted. The later messages may well exist, and no peer would name them a second time.
            let refuted_end = session.timeline.end_at(published);
            session.timeline.retain(|end| end <= number || end > refuted_end);
            session.timeline.note(number, claimed);
            session.timeline.note(refuted_end, published);
        }
        session.positions.note_gossip(number);
    }

    /// Takes in a verified message that existed at `published`. Returns false if it is not wanted, or has to come again.
    pub(in crate::delivery::replica) fn receive(
        &mut self,
        now: Millis,
        published: Millis,
        (id, number): (SessionId, u64),
        envelope: &Bytes,
        slot: Slot,
    ) -> bool {
        let session = self.sessions.entry(id).or_default();
        if !session.is_pending() {
            session.active_at = now;
            session.request_at = now + ms(timers::REORDER_WAIT);
        }
        session.timeline.note(number + 1, published);
        session.positions.prove(number + 1);
        self.set_floor(&id);
        let is_wanted = self.is_wanted(&id, number, &slot);
        let fits = !self.is_full() || self.has_its_turn(&id, number);
        if !is_wanted {
            self.detect_fork(id, number, envelope);
        } else if fits {
            self.accept(now, id, number, envelope, slot);
        } else {
            probe::reached("buffer_full");
            self.vacate(&id, number);
        }
        self.advance(now, id);
        is_wanted && fits
    }

    fn is_wanted(&self, id: &SessionId, number: u64, slot: &Slot) -> bool {
        let session = &self.sessions[id];
        if let Some((_, waiting)) = session.waiting.get(&number) {
            return matches!((waiting, slot), (Slot::Incomplete, Slot::Ready(_)));
        }
        // While the node is joining, the floor may still fall below this number.
        let floor_may_fall = self.phase == Phase::Joining && !self.fills_log();
        let is_wanted_by_log = || self.fills_log() && !self.skips_log && self.store.takes(id, number);
        number >= session.positions.next() || is_wanted_by_log() || floor_may_fall
    }

    fn accept(&mut self, now: Millis, id: SessionId, number: u64, envelope: &[u8], slot: Slot) {
        self.vacate(&id, number);
        let Some(session) = self.sessions.get_mut(&id) else { return };
        let published = session.timeline.time_of(number);
        session.published_at = session.published_at.max(published);
        if !session.is_forked {
            session.last = session.last.max(Some((number, hash64(envelope))));
        }
        if let Slot::Ready(message) = &slot {
            session.active_at = now;
            // Old messages would push newer ones out of memory.
            if published.is_some_and(|at| now - at < ms(self.config.log_age())) {
                self.store.memory.add(now, id, number, envelope);
            } else if self.store.log.is_none() && number + 1 == session.end() {
                self.store.memory.add_old_tail(id, number, envelope);
            }
            self.store.memory.add_payload(id, number, &message.content, payload_limit(&self.config));
        }
        self.waiting_bytes += slot.size();
        session.waiting.insert(number, (now, slot));
        self.changed.insert(id);
    }

    /// Frees the slot of a message whose payload did not come. The message is wanted again.
    pub(in crate::delivery::replica) fn vacate(&mut self, id: &SessionId, number: u64) {
        if let Some(session) = self.sessions.get_mut(id)
            && matches!(session.waiting.get(&number), Some((_, Slot::Incomplete)))
        {
            session.waiting.remove(&number);
            self.waiting_bytes -= Slot::Incomplete.size();
            self.touch(*id);
        }
    }

    fn detect_fork(&mut self, id: SessionId, number: u64, envelope: &[u8]) {
        // Anybody can claim to be the author of an unsigned message.
        if id.signed
            && let Some(kept) = self.hash_of(&id, number)
            && kept != hash64(envelope)
            && let Some(session) = self.sessions.get_mut(&id)
        {
            session.is_forked = true;
            session.last = Some((number, kept));
            self.contradictions += 1;
            self.changed.insert(id);
        }
    }

    /// Whether a peer has another message under one of the same numbers.
    pub(in crate::delivery::replica) fn conflicts_with(&self, have: &Have) -> bool {
        let Some((number, hash)) = have.last else { return false };
        let last = self.sessions.get(&have.id).and_then(|session| session.last);
        let is_unpublished = have.id == self.own && last.is_none_or(|(last, _)| last < number);
        is_unpublished || self.hash_of(&have.id, number).is_some_and(|own| own != hash)
    }

    fn hash_of(&self, id: &SessionId, number: u64) -> Option<u64> {
        match self.sessions.get(id)?.last {
            Some((last, hash)) if last == number => Some(hash),
            _ => self.store.memory.get(id, number).map(|envelope| hash64(envelope)),
        }
    }
}
