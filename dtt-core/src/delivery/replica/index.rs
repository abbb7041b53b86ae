//! The index of a topic's sessions, over its store. It takes in claims and messages, from whatever source, and releases the messages
//! in order.

mod ordering;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Bound,
    sync::Arc,
};

use bytes::Bytes;

use super::{
    backlog::Backlog,
    session::{Session, Slot, Window},
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        probe,
        ranges::Ranges,
        timeline::Millis,
    },
    config::DeliveryConfig,
    delivery::timers::{self, ms},
    events::{Event, Gap, Message},
    store::{Log, MemoryStore, Store, Stored},
    wire::v2::replication::{Have, MAX_AGE, MAX_PARTS, hash64},
};

/// Sessions that are remembered beside those in the log. Recently active ones stay up to the second limit.
const MAX_SESSIONS: usize = 8192;
const HARD_MAX_SESSIONS: usize = 32_768;
/// Bytes that may wait for their turn, beside 32 of the largest payloads.
const MAX_WAITING: usize = 4 << 20;

/// How much is held back at the start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// Everything, until a peer has said what was published before.
    Joining,
    /// New messages, while the history comes.
    Replaying,
    Live,
}

#[derive(Debug)]
pub(super) struct Index {
    pub(super) own: SessionId,
    pub(super) store: Store,
    pub(super) backlog: Backlog,
    pub(super) sessions: BTreeMap<SessionId, Session>,
    pub(super) window: Window,
    pub(super) phase: Phase,
    /// The sessions that the scheduler has to look at.
    pub(super) active: BTreeSet<SessionId>,
    /// The sessions whose Haves are out of date, and whether those are sent at once.
    pub(super) changed: BTreeSet<SessionId>,
    pub(super) has_urgent_change: bool,
    pub(super) events: VecDeque<Event>,
    /// The newest session that was dropped, with its end and its time.
    pub(super) forgotten: Option<(SessionId, u64, Millis)>,
    /// Sessions up to this time were dropped, mere claims included.
    dropped_until: Option<Millis>,
    pub(super) missed: u64,
    pub(super) contradictions: u64,
    pub(super) config: DeliveryConfig,
    waiting_bytes: usize,
    max_waiting: usize,
    evict_at: usize,
    /// Messages to neighbors that came while joining.
    direct: Vec<Message>,
}

impl Index {
    pub(super) fn new(now: Millis, own: SessionId, config: &DeliveryConfig, log: Option<Arc<Log>>) -> Self {
        let has_history = config.history() > 0 || !config.history_age().is_zero();
        let reach = if has_history { config.history_age() } else { config.recent() };
        Self {
            own,
            backlog: Backlog::new(config, log.as_ref().map_or(0, |log| log.size)),
            store: Store { memory: MemoryStore::new(config.log_size(), ms(config.log_age())), log },
            sessions: BTreeMap::new(),
            window: Window { since: now - ms(reach), joined: now, connected: Millis::MAX, met: Millis::MAX },
            phase: Phase::Joining,
            active: BTreeSet::new(),
            changed: BTreeSet::new(),
            has_urgent_change: false,
            events: VecDeque::new(),
            forgotten: None,
            dropped_until: None,
            missed: 0,
            contradictions: 0,
            waiting_bytes: 0,
            max_waiting: probe::limit(
                "reorder_bytes",
                config.max_payload().saturating_mul(32).saturating_add(MAX_WAITING),
            ),
            evict_at: 0,
            direct: Vec::new(),
            config: config.clone(),
        }
    }

    pub(super) fn has_log(&self) -> bool {
        self.store.log.is_some()
    }

    pub(super) fn wants_history(&self) -> bool {
        self.config.history() > 0 || !self.config.history_age().is_zero()
    }

    /// Whether the waiting messages take more than one part in so many of their limit.
    pub(super) fn is_fuller_than(&self, parts: usize) -> bool {
        self.waiting_bytes > self.max_waiting / parts
    }

    /// Whether a message is worth fetching now: it would be released at once, or half of the buffer is free.
    pub(super) fn has_room_for(&self, id: &SessionId, number: u64) -> bool {
        !self.is_fuller_than(2) || self.sessions.get(id).is_some_and(|it| number <= it.next && self.may_release(id))
    }

    pub(super) fn held_back(&self) -> usize {
        let slots = self.active.iter().flat_map(|id| self.sessions[id].waiting.values());
        self.direct.len() + slots.filter(|(_, slot)| matches!(slot, Slot::Ready(_))).count()
    }

    // What is known

    /// Takes in what the log has of a session. `offset` turns Unix time into this index's.
    pub(super) fn import(&mut self, now: Millis, offset: Millis, id: SessionId) {
        self.changed.insert(id);
        let (stored, settled) = self.store.logged(&id, |it| (it.stored_end(), it.next()));
        if id == self.own || settled == 0 || self.sessions.get(&id).is_some_and(|it| it.proven >= stored) {
            return;
        }
        let annex = self.store.logged(&id, |it| it.annex.clone());
        let session = self.sessions.entry(id).or_insert_with(|| Session {
            next: stored,
            abandoned: settled,
            ..Session::default()
        });
        // Earlier releases kept no times. The session's own start is the best guess.
        let rest = (settled, annex.timeline.last().unwrap_or(id.session.min(MAX_AGE) as Millis));
        let known = session.end();
        for (end, at) in annex.timeline.marks().chain([rest]).filter(|(end, _)| *end > known) {
            session.timeline.note(end, now.min(at + offset));
        }
        (session.is_announced, session.proven, session.last, session.active_at) =
            (true, stored, session.last.max(annex.last), now);
        session.author_has_log = session.author_has_log.or((id.author == self.own.author).then_some(true));
        self.advance(now, id);
    }

    /// Takes in a peer's claim. What it adds is left to gossip until `request_at`.
    pub(super) fn learn(&mut self, now: Millis, have: &Have, is_from_keeper: bool, request_at: Millis) {
        let (id, has_log) = (have.id, self.has_log());
        let marks = || have.marks.iter().map(|(end, age)| (*end, now - *age as Millis));
        let (Some((_, began)), Some((end, last))) = (marks().min(), marks().max()) else { return };
        if let Some((session, end)) = have.previous.filter(|_| has_log && (!is_from_keeper || began > self.window.met))
        {
            self.expect(now, SessionId { session, ..id }, end, have.author_has_log);
        }
        let is_caught_up = self.store.log.as_ref().is_some_and(|log| log.is_caught_up());
        let session = self.sessions.entry(id).or_default();
        let (before, was_pending) = ((session.end(), session.is_announced, session.is_measured), session.is_pending());
        // Measured ages replace those that rest on a wall clock, and never the other way around.
        let is_correction = have.is_measured && session.is_announced && !session.is_measured;
        if is_correction {
            session.timeline.retain(|known| known > end);
        }
        let is_estimate = session.is_measured && !have.is_measured;
        for (end, at) in marks().filter(|(end, _)| !is_estimate || *end > before.0) {
            session
                .timeline
                .note(end, if is_estimate { session.timeline.last().map_or(at, |last| at.max(last + 1)) } else { at });
        }
        session.is_measured |= have.is_measured;
        session.is_announced = true;
        session.author_has_log = session.author_has_log.or(have.author_has_log);
        session.previous = session.previous.or(have.previous);
        if session.address.is_empty() {
            session.address.clone_from(&have.address);
        }
        // A session goes on that the index may have dropped, so nothing says how much of it was delivered.
        let Window { since, met, .. } = self.window;
        if !before.1
            && self.forgotten.is_some()
            && last > since
            && session.timeline.end_at(since) > session.timeline.end_at(met)
        {
            self.events.push_back(Event::Lagged(None));
        }
        if is_caught_up && !session.is_measured && end > before.0 && id.author != self.own.author {
            // No clock hides a message from a member with a log.
            session.pin(session.next);
        }
        // A log does not wait for old sessions that a keeper has trimmed or given up.
        let may_be_held = last > now - ms(timers::RELAY_HORIZON) && !(is_from_keeper && have.settled >= end);
        let is_sought = !has_log || session.proven > 0 || last > self.window.met || may_be_held;
        session.sought = session.sought.max(if is_sought { end } else { have.held.end().unwrap_or(0).min(end) });
        if !was_pending {
            session.active_at = now;
        }
        session.request_at = if was_pending { session.request_at.min(request_at) } else { request_at };
        if before != (session.end(), true, session.is_measured) {
            self.changed.insert(id);
            self.has_urgent_change |= !before.1;
        }
        let owed = session.timeline.end_at(self.window.met.max(self.window.since));
        if is_correction && session.has_emitted && owed < session.floor {
            self.missed += session.floor - owed;
            self.events.extend(Gap::new(&id, owed, std::mem::replace(&mut session.floor, owed)).map(Event::Gap));
        }
        self.active.insert(id);
        self.advance(now, id);
    }

    /// A later session names this one as its predecessor, so a log waits for it.
    fn expect(&mut self, now: Millis, id: SessionId, end: u64, author_has_log: Option<bool>) {
        if id == self.own || self.sessions.get(&id).is_some_and(|it| it.end() >= end) || end == 0 {
            return;
        }
        let session = self.sessions.entry(id).or_default();
        session.timeline.note(end, session.timeline.last().map_or(now - MAX_AGE as Millis, |last| last + 1));
        (session.is_announced, session.sought, session.active_at, session.author_has_log) =
            (true, end, now, author_has_log);
        self.advance(now, id);
    }

    /// No Have comes for this session, so the messages before `first` count as published when it began.
    pub(super) fn guess(&mut self, now: Millis, id: SessionId, first: u64, began: Millis) {
        let session = self.sessions.entry(id).or_default();
        if !std::mem::replace(&mut session.is_announced, true) {
            session.timeline.note(first, began);
            self.changed.insert(id);
            self.has_urgent_change = true;
            self.advance(now, id);
        }
    }

    /// The floor rule: live subscribers get the messages that are younger than the window.
    fn set_floor(&mut self, id: &SessionId) {
        // A program gets what it published in earlier runs only as history.
        let since = if id.author == self.own.author && !self.wants_history() { Millis::MAX } else { self.window.since };
        let Some(session) = self.sessions.get_mut(id).filter(|it| !it.has_emitted) else { return };
        session.floor = session.timeline.end_at(since).min(session.pinned.unwrap_or(u64::MAX)).max(session.skipped);
        session.next = if self.store.log.is_some() { session.next.min(session.floor) } else { session.floor };
        if self.store.log.is_none() && self.phase > Phase::Joining {
            let kept = session.waiting.split_off(&session.floor);
            self.waiting_bytes -=
                std::mem::replace(&mut session.waiting, kept).values().map(|(_, slot)| slot.size()).sum::<usize>();
        }
    }

    /// The `count` newest messages among those that `held` names, for each session that has any of them.
    pub(super) fn newest(
        &self,
        mut count: u64,
        held: impl Fn(&SessionId, &Session) -> Ranges,
    ) -> BTreeMap<SessionId, Ranges> {
        let (mut spans, mut found) = (Vec::new(), BTreeMap::<SessionId, Ranges>::new());
        for (id, session) in self.sessions.iter().filter(|_| count > 0) {
            let (held, mut first) = (held(id, session), 0);
            for (end, at) in session.timeline.marks() {
                spans.extend(
                    Ranges::of(std::mem::replace(&mut first, end), end)
                        .within(&held)
                        .iter()
                        .map(|span| (at, *id, span)),
                );
            }
        }
        spans.sort_unstable();
        while count > 0
            && let Some((_, id, (first, end))) = spans.pop()
        {
            let taken = count.min(end - first);
            found.entry(id).or_default().insert_range(end - taken, end);
            count -= taken;
        }
        found
    }

    /// What is known to exist, above the floor or missing from the log, and not here in a slot that `counts`.
    pub(super) fn lacking(&self, id: &SessionId, counts: impl Fn(&Slot) -> bool) -> Ranges {
        let Some(session) = self.sessions.get(id).filter(|_| *id != self.own) else { return Ranges::default() };
        Ranges::of(session.next, session.end())
            .with(&self.store.holes(id, session.next))
            .without(&session.arrived(counts))
    }

    /// This node's entry for a session, with the marks from a number on.
    pub(super) fn have(&self, now: Millis, id: &SessionId, from: u64) -> Option<Have> {
        let session = self.sessions.get(id).filter(|it| it.is_announced && it.end() > 0)?;
        let is_active = session.timeline.last() > Some(now - ms(timers::RELAY_HORIZON));
        let address = if from == 0 && is_active { session.address.clone() } else { Vec::new() };
        let from = session.timeline.marks().map(|(end, _)| end).take_while(|end| *end <= from).last().unwrap_or(0);
        let previous = self.sessions.range(earlier(id)).rfind(|(other, it)| other.signed == id.signed && it.proven > 0);
        let (confirmed, trimmed) = match self.config.publish_only() {
            true => Default::default(),
            false if self.has_log() => (self.store.durable(id), self.store.logged(id, |it| it.trimmed.clone())),
            false => (session.delivered.clone(), Ranges::default()),
        };
        let (parts, held) = (probe::limit("have_parts", MAX_PARTS), self.store.held(id));
        // What only a journal has can be sent once the disk takes it. It must not look given up.
        let pending = self.store.logged(id, |it| it.unwritten.without(&held).first()).unwrap_or(u64::MAX);
        Some(Have {
            id: *id,
            marks: session
                .timeline
                .marks()
                .filter(|(end, _)| *end >= from)
                .map(|(end, at)| (end, age(now, at)))
                .collect(),
            is_measured: session.is_measured,
            author_has_log: session.author_has_log,
            previous: session.previous.or(previous.map(|(other, it)| (other.session, it.proven))),
            last: session.last,
            settled: session.next.max(session.abandoned).min(pending),
            held: held.coarsened(parts),
            confirmed: confirmed.newest(MAX_PARTS),
            trimmed: trimmed.newest(parts),
            declined: session.declined.clone().newest(parts),
            address,
        })
    }

    /// Whether a peer has another message under one of the same numbers.
    pub(super) fn conflicts_with(&self, have: &Have) -> bool {
        let (Some((number, hash)), last) = (have.last, self.sessions.get(&have.id).and_then(|it| it.last)) else {
            return false;
        };
        self.hash_of(&have.id, number).is_some_and(|own| own != hash)
            || have.id == self.own && last.is_none_or(|last| last.0 < number)
    }

    /// Drops the sessions that have been idle for longest. The window moves past them, so that they are not delivered again.
    pub(super) fn evict(&mut self, now: Millis) -> Vec<SessionId> {
        if self.sessions.len() < self.evict_at {
            return Vec::new();
        }
        let limit = probe::limit("index_sessions", MAX_SESSIONS);
        let is_kept = |id: &SessionId| {
            id.author == self.own.author || self.active.contains(id) || self.store.logged(id, |_| true)
        };
        let mut idle: Vec<_> = self
            .sessions
            .iter()
            .filter(|(id, _)| !is_kept(id))
            .map(|(id, it)| (it.proven > 0, it.timeline.last().max(it.published_at).unwrap_or(it.active_at), *id))
            .collect();
        // Mere claims go first, so that invented sessions displace no real ones.
        idle.sort_unstable();
        let (mut left, mut evicted) = (idle.len(), Vec::new());
        for (is_proven, at, id) in idle {
            if left > if now - at > ms(timers::MIN_SESSION_IDLE) { limit } else { HARD_MAX_SESSIONS }
                && let Some(session) = self.sessions.remove(&id)
            {
                probe::reached("session_evicted");
                left -= 1;
                evicted.push(id);
                let until = at + ms(timers::AGE_TOLERANCE).min((now - at) / 2);
                self.dropped_until = self.dropped_until.max(Some(until));
                if is_proven && self.forgotten.is_none_or(|(.., newest)| newest <= at) {
                    self.forgotten = Some((id, session.end(), at));
                    self.window.since = self.window.since.max(until);
                }
            }
        }
        self.evict_at = self.sessions.len() + limit.div_ceil(8);
        evicted
    }

    /// Whether a session is a mere claim that this index may have dropped before. It is no news: two full indexes would pass it back and
    /// forth.
    pub(super) fn may_have_dropped(&self, id: &SessionId) -> bool {
        self.sessions.get(id).is_some_and(|it| it.proven == 0 && it.timeline.last() <= self.dropped_until)
    }

    // Messages

    /// This node has published a message.
    pub(super) fn publish(&mut self, now: Millis, id: SessionId, number: u64, message: Stored) {
        let (session, envelope) = (self.sessions.entry(id).or_default(), &message.envelope);
        session.timeline.note(number + 1, now);
        session.delivered.insert(number);
        (session.is_announced, session.is_measured, session.has_emitted, session.author_has_log) =
            (true, true, true, Some(self.store.log.is_some()));
        (session.next, session.proven, session.last) = (number + 1, number + 1, Some((number, hash64(envelope))));
        self.store.memory.add(now, id, number, envelope);
        self.changed.insert(id);
        self.has_urgent_change |= number == 0;
        self.backlog.push(now, id, number, message);
        self.own = id;
    }

    /// The last message of this process, or else the last one of this key that the log holds.
    pub(super) fn last_published(&self) -> Option<(SessionId, u64)> {
        let own = self.own;
        let all = SessionId { session: 0, signed: false, ..own }..=SessionId { session: u64::MAX, signed: true, ..own };
        let logged = self.store.log.as_ref().and_then(|log| {
            log.index(|held| held.sessions.range(all).rev().find_map(|(id, it)| Some((*id, it.numbers.end()? - 1))))
        });
        self.sessions.get(&own).and_then(|it| Some((own, it.last?.0))).max(logged)
    }

    /// That of the author's newest session which has one.
    pub(super) fn address_of(&self, author: PeerId) -> Option<Vec<u8>> {
        let sessions = self.sessions.range(earlier(&SessionId { author, session: u64::MAX, signed: true }));
        sessions.map(|(_, it)| &it.address).rfind(|address| !address.is_empty()).cloned()
    }

    /// Takes in a message to its author's neighbors. Returns false if it is not new.
    pub(super) fn receive_direct(&mut self, now: Millis, id: SessionId, number: u64, message: Message) -> bool {
        let session = self.sessions.entry(id).or_insert_with(|| Session { active_at: now, ..Session::default() });
        if number < session.next_direct {
            return false;
        }
        session.next_direct = number + 1;
        if self.phase == Phase::Live || self.direct.len() >= MAX_SESSIONS {
            self.events.extend(self.direct.drain(..).chain([message]).map(Event::Received));
        } else {
            self.direct.push(message);
        }
        true
    }

    /// Gossip has brought a message with a current timestamp. That is better evidence of its age than any claim.
    pub(super) fn note_gossip(&mut self, now: Millis, id: SessionId, number: u64) {
        let is_repeated = self.has_log() && !self.store.takes(&id, number);
        let session = self.sessions.entry(id).or_default();
        if is_repeated || number < session.proven && session.has_emitted {
            return;
        }
        if number >= session.proven
            && session.timeline.time_of(number).is_some_and(|at| now - at > ms(timers::AGE_TOLERANCE))
            && let Some(at) = session.timeline.time_of(number)
        {
            session.timeline.retain(|end| end <= number);
            session.timeline.note(number, at);
            session.sought = number;
        }
        session.pin(number);
        session.first_gossiped = session.first_gossiped.min(Some(number)).or(Some(number));
    }

    /// Takes in a verified message that existed at `published`. Returns false if it is not wanted, or has to come again.
    pub(super) fn receive(
        &mut self,
        now: Millis,
        published: Millis,
        (id, number): (SessionId, u64),
        envelope: &Bytes,
        slot: Slot,
    ) -> bool {
        let session = self.sessions.entry(id).or_default();
        if !session.is_pending() {
            (session.active_at, session.request_at) = (now, now + ms(timers::REORDER_WAIT));
        }
        session.timeline.note(number + 1, published);
        session.proven = session.proven.max(number + 1);
        self.set_floor(&id);
        let session = &self.sessions[&id];
        let is_wanted = match session.waiting.get(&number) {
            Some((_, waiting)) => matches!((waiting, &slot), (Slot::Incomplete, Slot::Ready(_))),
            None => {
                number >= session.next
                    || self.store.takes(&id, number)
                    || self.phase == Phase::Joining && !self.has_log()
            }
        };
        let fits = !self.is_fuller_than(1) || number <= session.next && self.may_release(&id);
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

    fn detect_fork(&mut self, id: SessionId, number: u64, envelope: &[u8]) {
        // Anybody can claim to be the author of an unsigned message.
        if let Some(kept) = self.hash_of(&id, number).filter(|kept| id.signed && *kept != hash64(envelope)) {
            self.contradictions += 1;
            self.sessions.entry(id).and_modify(|it| (it.is_forked, it.last) = (true, Some((number, kept))));
            self.changed.insert(id);
        }
    }

    fn hash_of(&self, id: &SessionId, number: u64) -> Option<u64> {
        let last = self.sessions.get(id)?.last.filter(|last| last.0 == number);
        last.map(|last| last.1).or_else(|| self.store.memory.get(id, number).map(|it| hash64(it)))
    }

    fn accept(&mut self, now: Millis, id: SessionId, number: u64, envelope: &[u8], slot: Slot) {
        self.vacate(&id, number);
        let Some(session) = self.sessions.get_mut(&id) else { return };
        session.published_at = session.published_at.max(session.timeline.time_of(number));
        if !session.is_forked {
            session.last = session.last.max(Some((number, hash64(envelope))));
        }
        if matches!(slot, Slot::Ready(_)) {
            session.active_at = now;
            // Backfill would push newer messages out of memory.
            if session.timeline.time_of(number).is_some_and(|at| now - at < ms(self.config.log_age())) {
                self.store.memory.add(now, id, number, envelope);
            }
        }
        self.waiting_bytes += slot.size();
        session.waiting.insert(number, (now, slot));
        self.changed.insert(id);
    }

    /// Frees the slot of a message whose payload did not come. It is wanted again.
    pub(super) fn vacate(&mut self, id: &SessionId, number: u64) {
        if let Some(session) = self.sessions.get_mut(id)
            && matches!(session.waiting.get(&number), Some((_, Slot::Incomplete)))
        {
            session.waiting.remove(&number);
            self.waiting_bytes -= Slot::Incomplete.size();
        }
    }
}

pub(super) fn age(now: Millis, at: Millis) -> u64 {
    ((now - at).max(0) as u64).min(MAX_AGE)
}

fn earlier(id: &SessionId) -> std::ops::Range<SessionId> {
    SessionId { session: 0, signed: false, ..*id }..*id
}

fn later(id: &SessionId) -> (Bound<SessionId>, Bound<SessionId>) {
    (Bound::Excluded(*id), Bound::Included(SessionId { session: u64::MAX, signed: true, ..*id }))
}
