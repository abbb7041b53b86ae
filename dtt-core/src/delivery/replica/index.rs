//! The index of a topic's sessions, over its store. It takes in claims and messages from any source, and releases the messages in order.
//!
//! Each number of a session is wanted, has arrived, or is decided. A decided number was delivered, reported to the subscribers, or skipped
//! because nobody is owed it. Only [`Index::give_up`] reports or skips.

mod arrivals;
mod claims;
mod dropped;
mod eviction;
mod forgotten;
mod full_disk;
mod haves;
mod relaying;
mod releasing;
mod reunion;
mod weak_authors;

use std::{
    collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque},
    ops::RangeInclusive,
    sync::Arc,
};

use self::{dropped::Dropped, forgotten::Horizon, reunion::Reunion};
use super::{
    backlog::Backlog,
    io::{Output, Urgency},
    order::{ByAuthor, ByStart},
    session::{History, Session, Slot, Window},
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        probe,
        ranges::Ranges,
        timeline::Millis,
    },
    config::DeliveryConfig,
    delivery::timers::ms,
    events::Message,
    store::{LogIndex, MemoryStore, Store},
    wire::v2::replication::{AuthorLink, MAX_AGE},
};

/// Sessions that are remembered beside those in the log. Recently active ones stay up to the second limit.
const MAX_SESSIONS: usize = 8192;
const HARD_MAX_SESSIONS: usize = 32_768;
/// Bytes that may wait for their turn, beside 32 of the largest payloads.
const MAX_WAITING: usize = 4 << 20;

/// Which messages a newcomer holds back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// All messages, until a peer has said what was published before.
    Joining,
    /// New messages, while the history comes.
    Replaying,
    Live,
}

/// Which messages a node takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Interest {
    AllMessages,
    /// It is a leaf whose program has not read anything. It needs only the acknowledgments of its own messages.
    Acknowledgments,
    /// Such a leaf takes all messages for as long as a neighbor gets them through it.
    Forwarding,
}

/// Why missing messages are given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    /// They are from before the join, and no neighbor offers them.
    NotHeldNearby,
    /// No neighbor, keeper or author has offered them in time.
    NotOffered,
    /// The later messages that wait for them have filled the buffer.
    BufferFull,
    /// The payload exceeds `delivery.max_payload`.
    TooLarge,
    /// Live subscribers got later messages of the session before it became known that they are owed these.
    Overtaken,
}

/// The newest session that an index or a log has dropped.
#[derive(Debug, Clone, Copy)]
pub(super) struct Forgotten {
    pub(super) id: SessionId,
    pub(super) end: u64,
    pub(super) published_at: Millis,
}

#[derive(Debug)]
pub(super) struct Index {
    pub(super) own: SessionId,
    pub(super) config: DeliveryConfig,
    pub(super) store: Store,
    pub(super) backlog: Backlog,
    pub(super) sessions: BTreeMap<SessionId, Session>,
    /// The messages that the store holds, and that no Have offers: see `delivery/voided.rs`.
    pub(super) voided: BTreeMap<SessionId, Ranges>,
    pub(super) window: Window,
    pub(super) phase: Phase,
    pub(super) interest: Interest,
    /// False until the program subscribes: see `index/relaying.rs`.
    pub(super) has_subscriber: bool,
    /// Set when the topic sends its last Haves. A message that is delivered later could not be acknowledged.
    pub(super) is_closing: bool,
    /// The sessions that are unsettled, or of which a peer may offer something.
    pub(super) active: BTreeSet<SessionId>,
    /// The active sessions that have changed since the scheduler last looked at them.
    pub(super) dirty: ByStart,
    /// The sessions whose Haves are out of date, and how soon the watchers get the new ones.
    pub(super) changed: BTreeSet<SessionId>,
    pub(super) urgency: Urgency,
    /// Those of the changed sessions whose acknowledgments may have changed.
    pub(super) acknowledged: BTreeSet<SessionId>,
    pub(super) outputs: VecDeque<Output>,
    pub(super) forgotten: Option<Forgotten>,
    pub(super) reunion: Reunion,
    /// When last nobody waited for more of the history.
    pub(super) history_unneeded_at: Millis,
    /// Whether the log takes nothing now: see `index/full_disk.rs`.
    pub(super) skips_log: bool,
    /// What this node says of its link: see `index/weak_authors.rs`.
    own_link: AuthorLink,
    pub(super) missed: u64,
    pub(super) contradictions: u64,
    /// The sessions that hold up their authors' later sessions, and the active sessions that are held up.
    pending: ByAuthor,
    blocked: ByAuthor,
    /// The sessions of which an envelope was verified, and those of which live subscribers have got anything.
    proven: ByAuthor,
    emitted: ByAuthor,
    /// The sessions with received messages that the log may not have written yet.
    appended: BTreeSet<SessionId>,
    horizon: Option<Horizon>,
    /// Sessions up to this time were dropped, mere claims included.
    dropped_until: Option<Millis>,
    dropped: Dropped,
    /// When live subscribers last got `Lagged` for messages that lie before the window although they are owed.
    lagged_at: Millis,
    waiting_bytes: usize,
    max_waiting: usize,
    /// The number of sessions at which the next eviction runs.
    evict_at: usize,
    /// Messages to neighbors that came before the phase `Live`.
    direct: Vec<Message>,
}

impl Index {
    pub(super) fn new(now: Millis, own: SessionId, config: &DeliveryConfig, log: Option<Arc<dyn LogIndex>>) -> Self {
        let wants_history = config.history() > 0 || !config.history_age().is_zero();
        let reach = if wants_history { config.history_age() } else { config.recent() };
        let max_waiting = config.max_payload().saturating_mul(32).saturating_add(MAX_WAITING);

        Self {
            own,
            config: config.clone(),
            backlog: Backlog::new(config, log.as_ref().map_or(0, |log| log.size())),
            store: Store::new(MemoryStore::new(config.log_size(), ms(config.log_age())), log),
            sessions: BTreeMap::new(),
            voided: BTreeMap::new(),
            window: Window {
                since: now - ms(reach),
                joined: now,
                connected: Millis::MAX,
                met: Millis::MAX,
                age_error: 0,
                log_start: Millis::MAX,
                log_lagged: Millis::MAX,
                history: if wants_history { History::Collecting } else { History::Unwanted },
            },
            phase: Phase::Joining,
            interest: Interest::AllMessages,
            has_subscriber: true,
            is_closing: false,
            active: BTreeSet::new(),
            dirty: ByStart::default(),
            changed: BTreeSet::new(),
            urgency: Urgency::Batched,
            acknowledged: BTreeSet::new(),
            outputs: VecDeque::new(),
            forgotten: None,
            reunion: Reunion::default(),
            history_unneeded_at: Millis::MIN,
            skips_log: false,
            own_link: AuthorLink::default(),
            missed: 0,
            contradictions: 0,
            pending: ByAuthor::default(),
            blocked: ByAuthor::default(),
            proven: ByAuthor::default(),
            emitted: ByAuthor::default(),
            appended: BTreeSet::new(),
            horizon: None,
            dropped_until: None,
            dropped: Dropped::default(),
            lagged_at: Millis::MIN,
            waiting_bytes: 0,
            max_waiting: probe::limit("reorder_bytes", max_waiting),
            evict_at: 0,
            direct: Vec::new(),
        }
    }

    pub(super) fn has_log(&self) -> bool {
        self.store.log.is_some()
    }

    /// Whether this node is an outbox that has the messages of others only in memory, for a neighbor. They must not displace its own.
    pub(super) fn only_forwards(&self) -> bool {
        self.has_log() && self.interest == Interest::Forwarding
    }

    /// Whether the messages that this node takes go into a log.
    pub(super) fn fills_log(&self) -> bool {
        self.has_log() && !self.only_forwards()
    }

    pub(super) fn takes_messages(&self) -> bool {
        self.interest != Interest::Acknowledgments
    }

    /// Whether other logs are told of a session whatever its age. A leaf that has stopped forwarding leaves out what it has only forwarded.
    pub(super) fn offers_to_logs(&self, id: &SessionId, session: &Session) -> bool {
        let is_offered = self.takes_messages() || id.author == self.own.author || self.store.logged(id, |_| true);
        is_offered && (session.is_pending() || !self.store.held(id).is_empty())
    }

    /// The received messages of all authors but one that wait for the disk.
    pub(super) fn unwritten_beside(&self, author: PeerId) -> Vec<(SessionId, Ranges)> {
        let others = self.appended.iter().filter(|id| id.author != author);
        others.map(|id| (*id, self.store.logged(id, |it| it.unwritten.clone()))).collect()
    }

    /// The log may have committed.
    pub(super) fn forget_written(&mut self) {
        self.appended.retain(|id| self.store.logged(id, |it| !it.unwritten.is_empty()));
    }

    pub(super) fn wants_history(&self) -> bool {
        self.window.history != History::Unwanted
    }

    /// Whether the waiting messages exceed their limit.
    pub(super) fn is_full(&self) -> bool {
        self.waiting_bytes > self.max_waiting
    }

    /// Fetching stops here, so that the other half of the buffer is left to gossip, which cannot be asked to wait.
    pub(super) fn is_half_full(&self) -> bool {
        self.waiting_bytes > self.max_waiting / 2
    }

    /// Whether a message is worth fetching now: half of the buffer is free, or no number before the message is still awaited.
    pub(super) fn has_room_for(&self, id: &SessionId, number: u64) -> bool {
        // Claims that were given up leave the next number alone, until a later message proves them.
        let is_first = |session: &Session| number <= session.positions.settled() && self.may_release(id);
        !self.is_half_full() || self.sessions.get(id).is_some_and(is_first)
    }

    fn has_its_turn(&self, id: &SessionId, number: u64) -> bool {
        self.sessions.get(id).is_some_and(|session| number <= session.positions.next() && self.may_release(id))
    }

    /// How many complete messages wait for their turn.
    pub(super) fn held_back(&self) -> usize {
        let slots = self.active.iter().flat_map(|id| self.sessions[id].waiting.values());
        self.direct.len() + slots.filter(|(_, slot)| matches!(slot, Slot::Ready(_))).count()
    }

    /// Has the scheduler look at a session, if the index has it.
    pub(super) fn activate(&mut self, id: SessionId) {
        if self.sessions.contains_key(&id) {
            self.active.insert(id);
            self.dirty.insert(id);
        }
    }

    /// Has the scheduler look at a session again, if it is active.
    pub(super) fn touch(&mut self, id: SessionId) {
        if self.active.contains(&id) {
            self.dirty.insert(id);
        }
    }

    pub(super) fn deactivate(&mut self, id: &SessionId) {
        self.active.remove(id);
        self.blocked.set(id, false);
    }

    /// The known numbers that live subscribers or the log still need, without those that wait in a slot which `counts`.
    pub(super) fn lacking(&self, id: &SessionId, counts: impl Fn(&Slot) -> bool) -> Ranges {
        let Some(session) = self.sessions.get(id).filter(|_| *id != self.own) else { return Ranges::default() };
        let next = session.positions.next();
        Ranges::of(next, session.end()).with(&self.holes(id, next)).without(&session.arrived(counts))
    }

    /// The numbers to request: those that are lacking, and of which no envelope has arrived. A log that is skipped wants none.
    pub(super) fn wanted(&self, id: &SessionId) -> Ranges {
        let lacking = self.lacking(id, |_| true);
        match self.sessions.get(id).filter(|_| self.skips_log) {
            Some(session) => lacking.without(&Ranges::of(0, session.positions.next())),
            None => lacking,
        }
    }

    /// The `count` newest messages among those that `held` names, by session.
    pub(super) fn newest(
        &self,
        mut count: u64,
        held: impl Fn(&SessionId, &Session) -> Ranges,
    ) -> BTreeMap<SessionId, Ranges> {
        let mut found = BTreeMap::<SessionId, Ranges>::new();
        if count == 0 {
            return found;
        }

        // Each part is sorted by the time of its last message.
        let mut parts = BinaryHeap::new();
        let mut total = 0_u64;
        for (id, session) in &self.sessions {
            let held = held(id, session);
            total = total.saturating_add(held.count());
            for span in session.timeline.spans() {
                for (first, end) in Ranges::of(span.first, span.end).within(&held).iter() {
                    parts.push((span.estimate(end - 1), *id, (first, end), span));
                }
            }
        }

        let takes_all = count >= total;
        while count > 0
            && let Some((at, id, (first, end), span)) = parts.pop()
        {
            let next_at = parts.peek().filter(|_| !takes_all).map_or(Millis::MIN, |(at, ..)| *at);
            let from = span.first_since(next_at.min(at)).clamp(first, end - 1).max(end.saturating_sub(count));
            found.entry(id).or_default().insert_range(from, end);
            count -= end - from;
            if from > first {
                parts.push((span.estimate(from - 1), id, (first, from), span));
            }
        }
        found
    }

    /// The address in the author's newest session that has one.
    pub(super) fn address_of(&self, author: PeerId) -> Option<Vec<u8>> {
        let addresses = self.sessions.range(sessions_of(author, 0)).map(|(_, session)| &session.address);
        addresses.rev().find(|address| !address.is_empty()).cloned()
    }
}

/// The milliseconds from `at` to `now`, as the wire has them.
pub(super) fn age(now: Millis, at: Millis) -> u64 {
    ((now - at).max(0) as u64).min(MAX_AGE)
}

/// The ids of an author's sessions from `first` on.
pub(super) fn sessions_of(author: PeerId, first: u64) -> RangeInclusive<SessionId> {
    SessionId { author, session: first, signed: false }..=SessionId { author, session: u64::MAX, signed: true }
}
