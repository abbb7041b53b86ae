//! Takes in what peers and the log say of a session.

use super::{Forgotten, Index, Reason, eviction::may_be_unasked};
use crate::{
    base::{ids::SessionId, timeline::Millis},
    delivery::{
        replica::{
            io::{Output, Urgency},
            positions::Positions,
            session::Session,
        },
        timers::{self, ms},
    },
    wire::v2::replication::{Have, MAX_AGE},
};

impl Index {
    /// Reads the log's index and its times. `offset` turns Unix time into this index's.
    pub(in crate::delivery::replica) fn load(&mut self, now: Millis, offset: Millis) {
        let Some(log) = self.store.log.clone() else { return };
        self.read_horizon(now, offset);
        let ids = self.store.read_log(|held| held.sessions.keys().copied().collect::<Vec<_>>());
        for id in ids {
            self.import(now, offset, id);
        }
        self.changed.clear();
        self.acknowledged.clear();
        // A log of an earlier release has no recorded start. It was in use at least since its newest message.
        let newest = self.store.read_log(|held| held.sessions.values().filter_map(|it| it.annex.timeline.last()).max());
        let joined = self.window.joined - offset;
        let coverage = log.coverage();
        let started = coverage.started.or(newest).unwrap_or(joined).min(joined);
        let lagged = coverage.lagged.unwrap_or(started).clamp(started, joined);
        if coverage.started != Some(started) {
            log.note_start(started);
        }
        self.window.log_start = started + offset;
        self.window.log_lagged = lagged + offset;
        if let Some((id, end, published)) = coverage.forgotten {
            self.forgotten = Some(Forgotten { id, end, published_at: now.min(published + offset) });
        }
    }

    /// Takes in what the log has of a session. `offset` turns Unix time into this index's.
    pub(in crate::delivery::replica) fn import(&mut self, now: Millis, offset: Millis, id: SessionId) {
        self.changed.insert(id);
        self.acknowledged.insert(id);
        self.touch(id);
        let stored = self.store.logged(&id, |it| it.stored_end());
        let settled = self.store.logged(&id, |it| it.next());
        let logged_end = self.store.logged(&id, |it| it.unreported(0, settled).first()).unwrap_or(settled);
        let mut is_known = false;
        if let Some(session) = self.sessions.get_mut(&id) {
            session.logged_end = session.logged_end.max(logged_end);
            is_known = session.positions.proven() >= stored;
        }
        if id == self.own || settled == 0 || is_known {
            return;
        }
        let annex = self.store.logged(&id, |it| it.annex.clone());
        // Without `delivery.in_order`, the last process may have stored later messages while it still waited for a gap.
        let next = self.store.logged(&id, |it| it.unreported(0, stored).first()).unwrap_or(stored);
        let new = || Session { positions: Positions::of_log(next, stored, settled), logged_end, ..Session::default() };
        let session = self.sessions.entry(id).or_insert_with(new);
        // Earlier releases kept no times. The session's own start is the best guess.
        let last_time = annex.timeline.last().unwrap_or(id.session.min(MAX_AGE) as Millis);
        let known_end = session.end();
        for (end, at) in annex.timeline.marks().chain([(settled, last_time)]) {
            if end > known_end {
                session.timeline.note(end, now.min(at + offset));
            }
        }
        session.is_announced = true;
        session.positions.prove(stored);
        session.last = session.last.max(annex.last);
        session.active_at = now;
        if id.author == self.own.author || self.store.has_published(&id) {
            session.author_has_log.get_or_insert(true);
        }
        self.advance(now, id);
    }

    /// Takes in a peer's claim. The messages that it adds are left to gossip until `request_at`.
    pub(in crate::delivery::replica) fn learn(
        &mut self,
        now: Millis,
        have: &Have,
        is_from_keeper: bool,
        request_at: Millis,
    ) {
        let id = have.id;
        let (Some((_, began)), Some((end, last))) = (marks(now, have).min(), marks(now, have).max()) else { return };
        // A keeper sends each old session that it holds, so its Have of one says nothing new of the predecessor.
        if let Some((session, end)) = have.previous
            && self.fills_log()
            && (!is_from_keeper || began > self.window.met)
        {
            self.expect(now, SessionId { session, ..id }, end, have.author_has_log);
        }
        let window = self.window;
        let has_log = self.fills_log();
        let is_caught_up = self.store.log.as_ref().is_some_and(|log| log.is_caught_up());
        let remnant = self.dropped.get(&id);
        let session = self.sessions.entry(id).or_default();
        let known_end = session.end();
        let was_announced = session.is_announced;
        let was_measured = session.is_measured;
        let was_pending = session.is_pending();
        let is_correction = merge(session, now, have);
        if end >= known_end {
            session.is_undated = false;
        }
        // Such a keeper may have just heard from the author. Only one that is ahead counts, or two keepers would wait for each other.
        let is_ahead = end > known_end || have.settled > session.positions.settled();
        // A log that has just joined gets no report for an old session of which it has nothing. Its `sync` would wait for that in vain.
        let may_be_reported = is_caught_up || have.settled > 0 || last > window.log_start;
        if is_from_keeper && is_ahead && have.settled < end && may_be_reported {
            session.contact_at = Some(now);
        }

        let is_news = end > known_end.max(remnant.known_end);
        if is_news && last > window.met && may_be_unasked(now, last) {
            session.surfaced_at = Some(now);
        }
        if is_news && is_caught_up && !session.is_measured && id.author != self.own.author {
            // No wrong clock hides a message from a member with a log.
            let next = session.positions.next().max(remnant.decided_end);
            if !self.dropped.is_incomplete {
                session.positions.pin(next);
            } else if !session.positions.has_emitted() && session.timeline.end_at(window.since) > next {
                // The subscribers may have had this session before the index dropped it, so no report may name its old messages.
                self.lagged_at = now;
                self.outputs.push_back(Output::Lagged);
            }
        }
        if last > window.log_start && !session.is_owed_to_log {
            session.is_owed_to_log = true;
            if self.store.logged(&id, |it| it.next()) < end {
                session.positions.reopen_claims();
            }
        }
        // A new log does not wait for the old sessions that have left the swarm.
        let is_on_its_way = if is_from_keeper { have.settled < end } else { last > now - ms(timers::RELAY_HORIZON) };
        let is_awaited = !has_log || session.is_owed_to_log || session.positions.proven() > 0 || is_on_its_way;
        session.positions.await_until(if is_awaited { end } else { have.held.end().unwrap_or(0).min(end) });
        if was_pending {
            session.request_at = session.request_at.min(request_at);
        } else {
            session.active_at = now;
            session.request_at = request_at;
        }
        if !was_announced || session.end() != known_end || session.is_measured != was_measured {
            self.changed.insert(id);
        }
        if !was_announced {
            self.urgency = Urgency::Immediate;
        }
        let owed = session.timeline.end_at(window.joined.max(window.since)).max(remnant.decided_end);
        let floor = session.positions.floor();
        if is_correction && session.positions.has_emitted() && owed < floor {
            self.give_up(now, id, owed, floor, Reason::Overtaken);
        }
        self.activate(id);
        self.advance(now, id);
    }

    /// A later session names this one as its predecessor, so a log waits for it.
    fn expect(&mut self, now: Millis, id: SessionId, end: u64, author_has_log: Option<bool>) {
        if id == self.own || end == 0 || self.sessions.get(&id).is_some_and(|session| session.end() >= end) {
            return;
        }
        let session = self.sessions.entry(id).or_default();
        session.timeline.note(end, session.timeline.last().map_or(now - MAX_AGE as Millis, |last| last + 1));
        session.is_announced = true;
        session.is_undated = true;
        session.positions.await_until(end);
        session.active_at = now;
        session.author_has_log = author_has_log;
        self.advance(now, id);
    }

    /// No Have comes for this session, so the messages before `first` count as published when the session `began`.
    pub(in crate::delivery::replica) fn guess(&mut self, now: Millis, id: SessionId, first: u64, began: Millis) {
        let session = self.sessions.entry(id).or_default();
        if session.is_announced {
            return;
        }
        session.is_announced = true;
        session.timeline.note(first, began);
        self.changed.insert(id);
        self.urgency = Urgency::Immediate;
        self.advance(now, id);
    }

    /// A peer has offered missing messages of a session, and has then failed. The subscribers are told unless the messages still come.
    pub(in crate::delivery::replica) fn break_offer(&mut self, now: Millis, id: SessionId) {
        let Some(session) = self.sessions.get_mut(&id).filter(|session| !session.has_broken_offer) else { return };
        session.has_broken_offer = true;
        session.positions.reopen_claims();
        self.advance(now, id);
    }

    /// The link to a session's author has ended during an upload.
    pub(in crate::delivery::replica) fn note_contact(&mut self, now: Millis, id: &SessionId) {
        if let Some(session) = self.sessions.get_mut(id) {
            session.contact_at = Some(now);
        }
    }

    /// Makes the messages from `first` on a part of the history that live subscribers get.
    pub(in crate::delivery::replica) fn add_to_history(&mut self, now: Millis, id: SessionId, first: u64) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        session.positions.pin(first);
        let floor = session.positions.floor();
        if session.positions.has_emitted() && first < floor {
            self.give_up(now, id, first, floor, Reason::Overtaken);
        }
        self.advance(now, id);
    }
}

/// The marks of a Have, as numbers with their times.
fn marks(now: Millis, have: &Have) -> impl Iterator<Item = (u64, Millis)> {
    have.marks.iter().map(move |(end, age)| (*end, now - *age as Millis))
}

/// Adds a Have's facts to a session. Returns whether measured ages have replaced ages that rested on a wall clock.
fn merge(session: &mut Session, now: Millis, have: &Have) -> bool {
    let known_end = session.end();
    let is_correction = have.is_measured && session.is_announced && !session.is_measured;
    if is_correction {
        let claimed_end = marks(now, have).map(|(end, _)| end).max().unwrap_or(0);
        session.timeline.retain(|end| end > claimed_end);
    }

    let is_estimate = session.is_measured && !have.is_measured;
    for (end, at) in marks(now, have) {
        if !is_estimate {
            session.timeline.note(end, at);
        } else if end > known_end {
            // An estimate must not make a measured message older.
            session.timeline.note(end, session.timeline.last().map_or(at, |last| at.max(last + 1)));
        }
    }

    session.is_measured |= have.is_measured;
    session.is_announced = true;
    session.author_has_log = session.author_has_log.or(have.author_has_log);
    session.previous = session.previous.or(have.previous);
    if session.address.is_empty() {
        session.address.clone_from(&have.address);
    }
    is_correction
}
