//! Releases each session's messages in order, and reports the gaps that are given up.

use super::{Index, Phase, earlier, later};
use crate::delivery::replica::session::Slot;
use crate::{
    base::{ids::SessionId, probe, timeline::Millis},
    events::{Event, Gap, Message},
    store::Stored,
    wire::v2::replication::MAX_PARTS,
};

/// Haves go out at once after so many delivered bytes, since they open the windows of fast publishers.
const ACK_BYTES: u64 = 1 << 20;

impl Index {
    /// Whether the session's start is known, and the author's earlier sessions are done.
    pub(in crate::delivery::replica) fn may_release(&self, id: &SessionId) -> bool {
        let session = &self.sessions[id];
        let is_same_kind = |other: &SessionId| other.signed == id.signed;
        // Without a log, the first message of an unknown author has nothing to wait for.
        let is_first = || {
            session.first_gossiped == Some(0)
                && !self.has_log()
                && !self.sessions.range(earlier(id)).any(|(other, _)| is_same_kind(other))
        };
        let is_next =
            || !self.active.range(earlier(id)).any(|other| is_same_kind(other) && self.sessions[other].is_pending());
        self.phase > Phase::Joining
            && (session.is_announced || session.has_emitted || is_first())
            && (!self.config.in_order() || is_next())
    }

    pub(in crate::delivery::replica) fn enter(&mut self, now: Millis, phase: Phase) {
        self.phase = phase;
        self.active.clone().into_iter().for_each(|id| self.advance(now, id));
        if phase == Phase::Live {
            self.events.extend(self.direct.drain(..).map(Event::Received));
        }
    }

    /// Releases what has its turn, in this session and then in the author's later ones.
    pub(in crate::delivery::replica) fn advance(&mut self, now: Millis, id: SessionId) {
        let mut next = Some(id);
        while let Some(id) = next {
            self.set_floor(&id);
            if self.may_release(&id) {
                self.release(now, id);
            }
            let session = &self.sessions[&id];
            if session.is_pending() || !session.waiting.is_empty() || !session.is_announced {
                self.active.insert(id);
            }
            next = self
                .active
                .range(later(&id))
                .find(|other| other.signed == id.signed && !self.sessions[other].waiting.is_empty())
                .copied()
                .filter(|_| !session.is_pending());
        }
    }

    fn release(&mut self, now: Millis, id: SessionId) {
        let mut from = 0;
        while let Some(session) = self.sessions.get_mut(&id) {
            let end = if self.phase == Phase::Live { u64::MAX } else { session.replay_end(&self.window) };
            let Some((&number, (_, slot))) =
                session.waiting.range_mut(from..).next().filter(|(number, _)| **number < end)
            else {
                return;
            };
            from = number + 1;
            match slot {
                _ if number > session.next && self.config.in_order() => return,
                Slot::Ready(_) if !self.backlog.may_deliver(now, &id) => return,
                Slot::Incomplete => continue,
                Slot::Declined | Slot::Delivered if number > session.next => continue,
                _ => {}
            }
            let (slot, is_backfill) = (std::mem::replace(slot, Slot::Delivered), number < session.next);
            self.waiting_bytes -= slot.size();
            if number > session.next {
                self.waiting_bytes += Slot::Delivered.size();
            } else {
                session.waiting.remove(&number);
                session.next = session.next.max(number + 1);
            }
            self.changed.insert(id);
            match slot {
                Slot::Ready(message) => self.deliver(now, id, number, *message, is_backfill),
                Slot::Declined => {
                    probe::reached("payload_declined");
                    session.declined.insert(number);
                    session.declined = std::mem::take(&mut session.declined).newest(MAX_PARTS);
                    session.has_emitted |= !is_backfill && number >= session.floor;
                    self.store.log.iter().for_each(|log| log.decline(&id, number));
                    self.report(id, number, number + 1);
                }
                Slot::Incomplete | Slot::Delivered => {}
            }
        }
    }

    fn deliver(&mut self, now: Millis, id: SessionId, number: u64, mut message: Message, is_backfill: bool) {
        let is_overtaken = |index: &Self| {
            index.config.in_order()
                && index
                    .sessions
                    .range(later(&id))
                    .any(|(other, it)| it.has_emitted && other.signed == id.signed && *other != index.own)
        };
        let session = &self.sessions[&id];
        message.replayed = number < session.replay_end(&self.window);
        if let Some(log) = &self.store.log {
            let stored = Stored::new(&message.envelope, &message.content, message.replayed);
            if message.replayed
                && stored.read().is_some_and(|it| it.head.sent_ms < log.since_ms())
                && self.store.takes(&id, number)
            {
                log.skip(&id, number);
            } else {
                log.add_aged(stored, now - session.timeline.time_of(number).unwrap_or(now));
            }
        }
        if is_backfill {
            return probe::reached("late_message");
        }
        if number < session.floor {
            return;
        }
        message.late = number < session.reported || is_overtaken(self);
        if !message.replayed {
            let before = self.backlog.total;
            self.backlog.push(now, id, number, Stored::new(&message.envelope, &message.content, false));
            self.has_urgent_change |= before / ACK_BYTES != self.backlog.total / ACK_BYTES;
        }
        self.events.push_back(Event::Received(message));
        self.sessions.entry(id).and_modify(|session| {
            session.has_emitted = true;
            session.delivered.insert(number);
            session.delivered = std::mem::take(&mut session.delivered).newest(MAX_PARTS);
        });
    }

    /// Stops waiting for the numbers of a session's gap before `end`.
    pub(in crate::delivery::replica) fn abandon(&mut self, now: Millis, id: SessionId, first: u64, end: u64) {
        self.report(id, first, end);
        let Some(session) = self.sessions.get_mut(&id) else { return };
        session.abandoned = session.abandoned.max(end);
        if end <= session.proven {
            probe::reached("gap_abandoned");
            (session.next, session.skipped) = (end, end);
        } else {
            probe::reached("claim_abandoned");
        }
        self.changed.insert(id);
        self.advance(now, id);
    }

    /// Reports a gap to the log, and to live subscribers as far as they are owed it.
    fn report(&mut self, id: SessionId, first: u64, end: u64) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        let owed = session.owed(&self.window);
        if let Some(log) = self.store.log.as_ref().filter(|_| session.proven > 0 || end > owed) {
            log.abandon(&id, first, end);
        }
        if let Some(gap) = Gap::new(&id, first.max(owed).max(session.reported), end) {
            self.missed = self.missed.saturating_add(gap.count);
            session.reported = end;
            session.has_emitted |= end <= session.proven;
            self.events.push_back(Event::Gap(gap));
        }
    }
}
