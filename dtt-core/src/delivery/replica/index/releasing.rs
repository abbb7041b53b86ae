//! Releases each session's messages in order, and gives gaps up.

use super::{Index, Phase, Reason, sessions_of};
use crate::{
    base::{ids::SessionId, probe, ranges::Ranges, timeline::Millis},
    delivery::replica::{
        io::{Output, Urgency},
        session::Slot,
    },
    events::{Gap, Message},
    store::Stored,
};

/// Haves go out at once after so many delivered bytes, since they open the windows of fast publishers.
const ACK_BYTES: u64 = 1 << 20;
/// A session remembers so many reported gaps. A message of an older gap counts as missed even if it still comes.
const MAX_COUNTED_GAPS: usize = 1024;

impl Index {
    /// Whether the session's start is known, and the author's earlier sessions are done. A closing topic releases nothing.
    pub(in crate::delivery::replica) fn may_release(&self, id: &SessionId) -> bool {
        let session = &self.sessions[id];
        let is_start_known = session.is_announced || session.positions.has_emitted() || self.opens_its_author(id);
        let is_open = self.phase > Phase::Joining && !self.is_closing;
        is_open && is_start_known && !self.is_behind_earlier_session(id)
    }

    /// Without a log, the first message of an unknown author has nothing to wait for.
    fn opens_its_author(&self, id: &SessionId) -> bool {
        let mut same_author = self.sessions.range(sessions_of(id.author, 0)).map(|(other, _)| other);
        !self.fills_log()
            && self.sessions[id].positions.first_gossiped() == Some(0)
            && same_author.find(|other| other.signed == id.signed) == Some(id)
    }

    fn is_behind_earlier_session(&self, id: &SessionId) -> bool {
        self.config.in_order() && self.pending.before(id).is_some()
    }

    /// When the author's earlier sessions last made progress. A backlog arrives in order, so the wait for this session begins only then.
    pub(in crate::delivery::replica) fn earlier_progress(&self, id: &SessionId) -> Millis {
        let arriving = self.pending.first(id).unwrap_or(*id);
        let earlier = [Some(arriving), self.proven.before(&arriving)].into_iter().flatten();
        let earlier = earlier.filter(|other| other.session < id.session).filter_map(|other| self.sessions.get(&other));
        earlier.map(|session| session.active_at).max().unwrap_or(Millis::MIN)
    }

    /// Whether live subscribers have got anything of a later session of the same author.
    fn is_overtaken(&self, id: &SessionId) -> bool {
        self.config.in_order() && self.emitted.after(*id).any(|later| later != self.own)
    }

    pub(in crate::delivery::replica) fn enter(&mut self, now: Millis, phase: Phase) {
        self.phase = phase;
        for id in self.active.clone() {
            self.advance(now, id);
        }
        if phase == Phase::Live {
            self.outputs.extend(self.direct.drain(..).map(Output::Message));
        }
    }

    /// Releases the messages that have their turn, in this session and then in the later ones that it has held up. Every change of a
    /// session ends with this call.
    pub(in crate::delivery::replica) fn advance(&mut self, now: Millis, id: SessionId) {
        self.advance_one(now, id);
        while let Some(later) = self.blocked.first(&id)
            && !self.is_behind_earlier_session(&later)
        {
            self.advance_one(now, later);
        }
    }

    fn advance_one(&mut self, now: Millis, id: SessionId) {
        probe::reached("index step");
        self.set_floor(&id);
        self.report_passed(now, &id);
        self.leave_log_behind(&id);
        self.pass_forgotten(&id);
        if self.may_release(&id) {
            self.release(now, id);
        }
        let session = &self.sessions[&id];
        self.pending.set(&id, session.is_pending());
        self.proven.set(&id, session.positions.proven() > 0);
        self.emitted.set(&id, session.positions.has_emitted());
        if session.is_unsettled() {
            self.active.insert(id);
        }
        if self.active.contains(&id) {
            self.dirty.insert(id);
            self.blocked.set(&id, self.is_behind_earlier_session(&id));
        }
    }

    /// The floor rule: live subscribers get the messages that are younger than the window, unless they got them before the index dropped
    /// the session.
    pub(super) fn set_floor(&mut self, id: &SessionId) {
        let has_log = self.fills_log();
        // A program gets what it published in earlier runs only as history.
        let since = if id.author == self.own.author && !self.wants_history() { Millis::MAX } else { self.window.since };
        let Some(session) = self.sessions.get_mut(id).filter(|it| !it.positions.has_emitted()) else { return };
        let earlier_floor = session.positions.floor();
        let by_age = session.timeline.end_at(since);
        session.positions.set_floor(by_age.max(self.dropped.get(id).decided_end), has_log);
        // Without `delivery.in_order`, these messages may have gone to the log alone. Live subscribers are owed them now.
        let included = session.positions.floor().min(earlier_floor)..earlier_floor;
        for (_, (_, slot)) in session.waiting.extract_if(included, |_, (_, slot)| matches!(slot, Slot::Delivered)) {
            self.waiting_bytes -= slot.size();
        }
        if !has_log && self.phase > Phase::Joining {
            let kept = session.waiting.split_off(&session.positions.floor());
            for (_, slot) in std::mem::replace(&mut session.waiting, kept).values() {
                self.waiting_bytes -= slot.size();
            }
        }
    }

    fn release(&mut self, now: Millis, id: SessionId) {
        let mut from = 0;
        while let Some(session) = self.sessions.get_mut(&id) {
            let end = if self.phase == Phase::Live { u64::MAX } else { session.replay_end(&self.window) };
            let next = session.positions.next();
            let Some((&number, (_, slot))) = session.waiting.range_mut(from..).next() else { return };
            let is_early = number > next;
            // A message below the next number fills a gap that was given up. Only the log takes it.
            let is_live = session.positions.is_live(number);
            let must_wait_for_order = is_early && self.config.in_order();
            if number >= end || must_wait_for_order {
                return;
            }

            from = number + 1;
            match slot {
                Slot::Ready(_) if !self.backlog.may_deliver(now, &id) => return,
                Slot::Incomplete => continue,
                Slot::Declined | Slot::Delivered if is_early => continue,
                _ => {}
            }

            let slot = std::mem::replace(slot, Slot::Delivered);
            self.waiting_bytes -= slot.size();
            if is_early {
                self.waiting_bytes += Slot::Delivered.size();
            } else {
                session.waiting.remove(&number);
                session.positions.pass(number);
            }

            self.changed.insert(id);
            // A log acknowledges with its commit.
            if self.store.log.is_none() {
                self.acknowledged.insert(id);
            }

            match slot {
                Slot::Ready(message) => {
                    if number < next {
                        probe::reached("late_message");
                    }
                    self.deliver(now, id, number, *message, is_live);
                }
                Slot::Declined => {
                    probe::reached("payload_declined");
                    if is_live {
                        session.positions.note_declined();
                    }
                    self.give_up(now, id, number, number + 1, Reason::TooLarge);
                }
                Slot::Incomplete | Slot::Delivered => {}
            }
        }
    }

    /// Hands a message to the log, and to live subscribers if it `is_live`.
    fn deliver(&mut self, now: Millis, id: SessionId, number: u64, mut message: Message, is_live: bool) {
        let is_overtaken = self.is_overtaken(&id);
        let only_forwards = self.only_forwards();
        let Some(session) = self.sessions.get_mut(&id) else { return };
        message.replayed = number < session.replay_end(&self.window);
        let log = self.store.log.as_ref().filter(|_| !only_forwards && !self.skips_log);
        if (is_live || log.is_some()) && session.counted_as_missed.remove(number) {
            self.missed = self.missed.saturating_sub(1);
        }
        if let Some(log) = log {
            let age = now - session.timeline.time_of(number).unwrap_or(now);
            log.append_message(Stored::new(&message.envelope, &message.content, message.replayed), age);
            self.appended.insert(id);
        }
        if !is_live {
            return;
        }
        message.late = session.positions.was_reported(number) || is_overtaken;
        session.positions.note_delivered(number);
        if !message.replayed {
            if self.config.publish_only() {
                self.backlog.note_sender(now, message.delivered_from.as_bytes(), id, number);
            }

            let before = self.backlog.total;
            self.backlog.push(now, id, number, Stored::new(&message.envelope, &message.content, false));
            if before / ACK_BYTES != self.backlog.total / ACK_BYTES {
                self.urgency = Urgency::Immediate;
            }
        }
        if !only_forwards {
            self.outputs.push_back(Output::Message(message));
        }
    }

    /// Decides that the numbers from `first` to before `end` do not come in their turn. The log and the live subscribers each get a report
    /// if they are owed any of these numbers. The caller advances the session afterward.
    pub(in crate::delivery::replica) fn give_up(
        &mut self,
        now: Millis,
        id: SessionId,
        first: u64,
        end: u64,
        reason: Reason,
    ) {
        let only_forwards = self.only_forwards();
        let Some(session) = self.sessions.get_mut(&id) else { return };
        let owed = session.owed_from(&self.window);
        let is_proven = end <= session.positions.proven();
        let is_owed_to_log =
            session.is_owed_to_log || session.has_broken_offer || session.positions.proven() > 0 || end > owed;
        if let Some(log) = self.store.log.as_ref().filter(|_| !only_forwards && !self.skips_log) {
            if reason == Reason::TooLarge {
                log.decline(&id, first);
            }
            if is_owed_to_log && reason != Reason::Overtaken {
                log.append_gap(&id, first, end);
                // A later message dates the gap by itself, and a false claim must not make later messages look old.
                if end == session.positions.proven()
                    && let Some(published) = session.timeline.time_of(end - 1)
                {
                    log.date_gap(&id, end, now - published);
                }
            }
        }
        let reported = match reason {
            Reason::Overtaken => {
                session.positions.lower_floor(first);
                Ranges::of(first, end)
            }
            _ => session.positions.report(first.max(owed), end),
        };
        if matches!(reason, Reason::NotHeldNearby | Reason::NotOffered | Reason::BufferFull) {
            probe::reached(if is_proven { "gap_abandoned" } else { "claim_abandoned" });
            session.positions.abandon(end);
            self.changed.insert(id);
        }
        tracing::debug!(
            target: "dtt::topic",
            author = %data_encoding::HEXLOWER.encode(&id.author[..5]), id.session, first, end, ?reason, ?reported,
            "messages are given up"
        );
        if only_forwards {
            return;
        }

        session.counted_as_missed = session.counted_as_missed.with(&reported).newest(MAX_COUNTED_GAPS);
        for gap in reported.iter().filter_map(|(first, end)| Gap::new(&id, first, end)) {
            self.missed = self.missed.saturating_add(gap.count);
            self.outputs.push_back(Output::Gap(gap));
        }
    }
}
