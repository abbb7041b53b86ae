//! Flow control: the messages that a neighbor has yet to acknowledge, with their payloads, like the send buffer of TCP.
//!
//! A slow neighbor fetches from here or from the log, and so holds nobody up. Only when it is further behind than they reach does this node
//! stop publishing and delivering, which its own neighbors see in turn. A node waits only for those that are behind it in the same
//! session, so waits form no cycle.

mod neighbor;
mod queue;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

pub(super) use self::neighbor::Retained;
use self::{
    neighbor::Neighbor,
    queue::{Entry, Position, Queue, Rank},
};
use crate::{
    base::{
        ids::{PeerId, SessionId},
        probe,
        ranges::Ranges,
        timeline::Millis,
    },
    config::{DeliveryConfig, SlowMembers},
    delivery::timers::{self, ms},
    gossip::{Flow, MAX_PUSH},
    store::Stored,
    wire::v2::Detached,
};

/// The window is this many of the largest payloads, and at least so many bytes.
const WINDOW_PAYLOADS: u64 = 16;
const MIN_WINDOW: u64 = 8 << 20;
/// How far a publisher's gossip may be ahead of its fastest neighbor. It exceeds what 100 Mbit/s carry in a Have's round trip.
const MAX_LEAD: u64 = 6 << 20;
/// A neighbor that lacks less is not behind.
const SLACK: usize = 256 << 10;
/// What a message costs beside its bytes.
const OVERHEAD: u64 = 128;

#[derive(Debug)]
pub(super) struct Backlog {
    /// Bytes that memory retains, and that memory or the log does.
    window: u64,
    retention: u64,
    waits: bool,
    neighbors: BTreeMap<PeerId, Neighbor>,
    queues: BTreeMap<SessionId, Queue>,
    /// The queues that have carried more than the slack. No neighbor is behind in another one.
    busy: BTreeSet<SessionId>,
    /// Each reader of each queue, by the time of its last progress. So a silent neighbor costs no scan of all sessions.
    by_progress: BTreeSet<(Millis, SessionId, PeerId)>,
    ranking: Ranking,
    bytes: u64,
    /// Bytes of all messages so far.
    pub(super) total: u64,
}

/// What a full backlog has to know of all its queues. It follows each change of a queue, so that no message costs a scan of them.
#[derive(Debug, Default)]
struct Ranking {
    /// The neighbors whose lag the ranks count. Time changes who is waited for, so this may be outdated.
    awaited: Vec<PeerId>,
    /// The last one is trimmed first.
    queues: BTreeSet<(Rank, SessionId)>,
    /// The sum of the queues' awaited lags.
    lag: u64,
}

impl Backlog {
    pub(super) fn new(config: &DeliveryConfig, log_size: u64) -> Self {
        let window = (WINDOW_PAYLOADS * config.max_payload() as u64).max(MIN_WINDOW).max(config.log_size() as u64);
        Self {
            window,
            // A quarter of a log is reserved for quiet authors.
            retention: window.max(log_size / 2),
            waits: config.slow_members() == SlowMembers::Wait,
            neighbors: BTreeMap::new(),
            queues: BTreeMap::new(),
            busy: BTreeSet::new(),
            by_progress: BTreeSet::new(),
            ranking: Ranking::default(),
            bytes: 0,
            total: 0,
        }
    }

    pub(super) fn add_neighbor(&mut self, peer: PeerId, retained: Retained) {
        let neighbor = self.neighbors.entry(peer).or_insert_with(|| Neighbor::new(retained));
        if retained == Retained::All {
            neighbor.retained = retained;
        }
    }

    pub(super) fn set_reporting(&mut self, peer: &PeerId, reports_downloads: bool) {
        if let Some(neighbor) = self.neighbors.get_mut(peer) {
            neighbor.reports_downloads = reports_downloads;
        }
    }

    /// A neighbor asks to get no gossip, or takes that back.
    pub(super) fn set_gossip_paused(&mut self, peer: &PeerId, is_paused: bool) {
        let Some(neighbor) = self.neighbors.get_mut(peer) else { return };
        let was_paused = std::mem::replace(&mut neighbor.has_paused_gossip, is_paused);
        if is_paused != was_paused {
            for queue in self.queues.values_mut().filter(|queue| queue.readers.contains_key(peer)) {
                queue.may_be_skipped = true;
            }
        }
    }

    pub(super) fn has_neighbor(&self, peer: &PeerId) -> bool {
        self.neighbors.contains_key(peer)
    }

    pub(super) fn has_neighbors(&self) -> bool {
        !self.neighbors.is_empty()
    }

    pub(super) fn remove_neighbor(&mut self, peer: &PeerId) {
        let readers: Vec<_> = self.by_progress.extract_if(.., |(_, _, reader)| reader == peer).collect();
        for (_, id, _) in readers {
            self.remove_reader(&id, peer);
        }
        self.neighbors.remove(peer);
    }

    /// Retains a message that this node has published or delivered.
    pub(super) fn push(&mut self, now: Millis, id: SessionId, number: u64, message: Stored) {
        let size = message.counted_size() as u64 + OVERHEAD;
        let has_payload = message.payload.is_some();
        let unpushed = message.payload.as_ref().map(Bytes::len).filter(|length| *length > MAX_PUSH).unwrap_or(0);
        self.total += size;
        for (peer, neighbor) in self.neighbors.iter_mut().filter(|(peer, _)| **peer != id.author) {
            let is_retained = has_payload || neighbor.retained == Retained::All;
            if is_retained && neighbor.settled.peek(&id).is_none_or(|settled| *settled <= number) {
                let queue = self.queues.entry(id).or_default();
                queue.readers.entry(*peer).or_insert_with(|| {
                    neighbor.begin_reading(now);
                    self.by_progress.insert((now, id, *peer));
                    (Position { number, ..queue.end }, now)
                });
            }
        }
        let Some(queue) = self.queues.get_mut(&id) else { return };
        // Without `delivery.in_order`, it may not be the last one.
        let at = if number >= queue.end.number { queue.entries.len() } else { queue.index_of(number) };
        // An outbox that begins to read fetches again what it has forwarded.
        if queue.entries.get(at).is_some_and(|entry| entry.position.number == number) {
            return;
        }

        let position = Position { number, ..queue.entries.get(at).map_or(queue.end, |next| next.position) };
        queue.entries.insert(at, Entry { position, size, at: now, message });
        queue.end.number = queue.end.number.max(number + 1);
        queue.end.offset += size;
        queue.end.gossiped += size - unpushed as u64;
        queue.bytes += size;
        if queue.end.gossiped > slack() {
            self.busy.insert(id);
        }
        self.bytes += size;
        queue.may_be_skipped |= has_payload || self.bytes > SLACK as u64;
        self.rank(id);
        self.update_awaited(now);
        self.trim();
    }

    /// Drops first what nobody is waited for. Light sessions may take the rest beyond the window.
    fn trim(&mut self) {
        while self.bytes > self.window
            && let Some((rank, id)) = self.ranking.queues.last().copied()
            && (rank.spare > 0 || self.bytes > 2 * self.window)
        {
            self.bytes -= self.queues.get_mut(&id).map_or(0, Queue::pop);
            self.rank(id);
        }
    }

    /// Enters a queue's present state into the ranking.
    fn rank(&mut self, id: SessionId) {
        let Some(queue) = self.queues.get_mut(&id) else { return };
        let lag = greatest_lag(queue, self.ranking.awaited.iter().copied());
        self.ranking.lag = self.ranking.lag - queue.ranked_lag + lag;
        queue.ranked_lag = lag;
        let needed = if self.waits && self.retention == self.window { lag } else { 0 };
        self.ranking.queues.remove(&(queue.rank, id));
        queue.rank = Rank { spare: queue.bytes.saturating_sub(needed), bytes: queue.bytes };
        self.ranking.queues.insert((queue.rank, id));
    }

    /// Ranks all queues anew if other neighbors are waited for than before. A backlog with much room leaves that for later.
    fn update_awaited(&mut self, now: Millis) {
        if !self.waits || self.bytes < self.window / 2 || self.is_ranking_current(now) {
            return;
        }
        self.ranking.awaited = self.awaited(now).collect();
        for id in self.queues.keys().copied().collect::<Vec<_>>() {
            self.rank(id);
        }
    }

    fn is_ranking_current(&self, now: Millis) -> bool {
        self.awaited(now).eq(self.ranking.awaited.iter().copied())
    }

    /// A neighbor has delivered or given up all before `settled`.
    pub(super) fn acknowledge(&mut self, now: Millis, peer: &PeerId, id: SessionId, settled: u64) {
        let Some(neighbor) = self.neighbors.get_mut(peer) else { return };
        neighbor.settled.put(id, settled);
        let Some(queue) = self.queues.get_mut(&id) else { return };
        let Some((from, progress_at)) = queue.readers.get(peer).copied().filter(|(from, _)| from.number < settled)
        else {
            return;
        };
        let position = queue.position_of(from, settled);
        neighbor.note_acknowledged(now, position.offset - from.offset);
        self.by_progress.remove(&(progress_at, id, *peer));
        if settled >= queue.end.number {
            queue.readers.remove(peer);
            neighbor.reads -= 1;
        } else {
            queue.readers.insert(*peer, (position, now));
            self.by_progress.insert((now, id, *peer));
        }
        self.release(&id);
    }

    /// A neighbor has sent this message, and so need not acknowledge it, unless it lacks an earlier one.
    pub(super) fn note_sender(&mut self, now: Millis, peer: &PeerId, id: SessionId, number: u64) {
        if self.settled(peer, &id) == Some(number) {
            self.acknowledge(now, peer, id, number + 1);
        }
    }

    /// Whether a neighbor is known to need none of the messages before `end`.
    pub(super) fn has_settled(&self, peer: &PeerId, id: &SessionId, end: u64) -> bool {
        self.settled(peer, id) >= Some(end)
    }

    fn settled(&self, peer: &PeerId, id: &SessionId) -> Option<u64> {
        self.neighbors.get(peer)?.settled.peek(id).copied()
    }

    /// A neighbor says that it has received so many bytes.
    pub(super) fn note_report(&mut self, now: Millis, peer: &PeerId, bytes: u64) {
        if let Some(neighbor) = self.neighbors.get_mut(peer) {
            neighbor.note_report(now, bytes);
        }
    }

    /// A neighbor has been sent so many bytes of a payload.
    pub(super) fn note_download(&mut self, now: Millis, peer: &PeerId, bytes: u64) {
        if let Some(neighbor) = self.neighbors.get_mut(peer) {
            neighbor.note_download(now, bytes);
        }
    }

    fn remove_reader(&mut self, id: &SessionId, peer: &PeerId) {
        if self.queues.get_mut(id).and_then(|queue| queue.readers.remove(peer)).is_some() {
            self.neighbors.entry(*peer).and_modify(|neighbor| neighbor.reads -= 1);
            self.release(id);
        }
    }

    fn busy_queues(&self) -> impl Iterator<Item = &Queue> {
        self.busy.iter().filter_map(|id| self.queues.get(id))
    }

    /// Drops what all readers have.
    fn release(&mut self, id: &SessionId) {
        let Some(queue) = self.queues.get_mut(id) else { return };
        let first = queue.readers.values().map(|(position, _)| position.number).min();
        self.bytes -= (0..queue.index_of(first.unwrap_or(u64::MAX))).map(|_| queue.pop()).sum::<u64>();
        if first.is_some() {
            return self.rank(*id);
        }
        self.ranking.queues.remove(&(queue.rank, *id));
        self.ranking.lag -= queue.ranked_lag;
        self.queues.remove(id);
        self.busy.remove(id);
    }

    /// The neighbors that are waited for.
    fn awaited(&self, now: Millis) -> impl Iterator<Item = PeerId> {
        self.neighbors.iter().filter(move |(_, it)| now < it.deadline).map(|(peer, _)| *peer)
    }

    fn awaited_lag(&self, now: Millis, queue: &Queue) -> u64 {
        greatest_lag(queue, self.awaited(now))
    }

    /// The sum of all queues' awaited lags.
    fn total_awaited_lag(&self, now: Millis) -> u64 {
        if self.is_ranking_current(now) {
            return self.ranking.lag;
        }
        self.queues.values().map(|queue| self.awaited_lag(now, queue)).sum()
    }

    /// The neighbors that lack nothing, or take anything.
    fn active(&self, now: Millis) -> impl Iterator<Item = (&PeerId, &Neighbor)> {
        self.neighbors.iter().filter(move |(_, it)| it.reads == 0 || now < it.active_until)
    }

    /// The lag of the fastest neighbor.
    fn least_lag(&self, now: Millis, queue: &Queue) -> u64 {
        self.active(now).map(|(peer, _)| queue.lag(peer)).min().unwrap_or(0)
    }

    /// The same in gossip, among the neighbors that gossip may skip.
    fn least_gossip_lag(&self, now: Millis, queue: &Queue) -> u64 {
        let skippable = self.active(now).filter(|(_, it)| it.retained == Retained::All);
        skippable.map(|(peer, _)| queue.gossip_lag(peer)).min().unwrap_or(0)
    }

    /// A session with a small share always goes on, so that a busy author does not block the others.
    fn is_within(&self, now: Millis, id: &SessionId, limit: u64) -> bool {
        let Some(queue) = self.queues.get(id).filter(|_| self.waits && self.bytes >= self.window / 2) else {
            return true;
        };
        self.awaited_lag(now, queue) < limit / 4 / self.queues.len() as u64 || self.total_awaited_lag(now) < limit
    }

    pub(super) fn may_deliver(&self, now: Millis, id: &SessionId) -> bool {
        self.is_within(now, id, self.retention)
    }

    /// An author stops before the others do, so that its messages do not queue at fast members.
    pub(super) fn may_publish(&self, now: Millis, id: &SessionId) -> bool {
        let Some(queue) = self.queues.get(id) else { return true };
        let limit = self.retention / 4 * 3;
        self.least_gossip_lag(now, queue) < MAX_LEAD
            && self.least_lag(now, queue) < limit
            && self.is_within(now, id, limit)
    }

    /// Whether a neighbor that is waited for may have to fetch messages of a session.
    pub(super) fn is_fetched(&self, now: Millis, id: &SessionId) -> bool {
        self.queues.get(id).is_some_and(|queue| {
            let of_fastest = self.least_lag(now, queue).max(self.least_gossip_lag(now, queue));
            let lag = if self.waits { self.awaited_lag(now, queue).max(of_fastest) } else { of_fastest };
            lag > 0 && (queue.may_be_skipped || self.neighbors.values().any(|it| it.flow.is_fetching()))
        })
    }

    pub(super) fn payload(&self, payload: &Detached) -> Option<Bytes> {
        let mut entries = self.queues.values().flat_map(|queue| &queue.entries);
        entries.find(|entry| entry.has_payload(payload))?.message.payload.clone()
    }

    /// The first message with this payload that a neighbor lacks, and the number of the next one with any payload.
    pub(super) fn after_payload(&self, peer: &PeerId, payload: &Detached) -> Option<(SessionId, u64)> {
        // A neighbor that sends Haves also ends transfers that it has merely canceled.
        self.neighbors.get(peer).filter(|neighbor| neighbor.retained == Retained::Payloads)?;
        self.queues.iter().find_map(|(id, queue)| {
            let mut lacking = queue.entries.range(queue.index_of(queue.readers.get(peer)?.0.number)..);
            lacking.find(|entry| entry.has_payload(payload))?;
            let next = lacking.find(|entry| entry.message.payload.is_some());
            Some((*id, next.map_or(queue.end, |entry| entry.position).number))
        })
    }

    /// A superset of what is retained for a neighbor.
    pub(super) fn held_for(&self, peer: &PeerId, id: &SessionId) -> Ranges {
        let held = |queue: &Queue| {
            let first = queue.readers.get(peer)?.0.number.max(queue.entries.front()?.position.number);
            Some(Ranges::of(first, queue.end.number))
        };
        self.queues.get(id).and_then(held).unwrap_or_default()
    }

    /// Takes the messages that are retained for a neighbor out of `wanted`. They are in the order of arrival, but each author's in sequence.
    pub(super) fn read(&self, peer: &PeerId, wanted: &mut BTreeMap<SessionId, Ranges>) -> Vec<Stored> {
        let mut found = Vec::new();
        let mut last_author = [0; 32];
        let mut last_at = 0;
        for (id, numbers) in wanted {
            let Some(queue) = self.queues.get(id) else { continue };
            for (first, end) in numbers.within(&self.held_for(peer, id)).iter() {
                for entry in queue.entries.range(queue.index_of(first)..queue.index_of(end)) {
                    numbers.remove(entry.position.number);
                    last_at = if last_author == id.author { entry.at.max(last_at) } else { entry.at };
                    last_author = id.author;
                    found.push((last_at, entry.message.clone()));
                }
            }
        }

        found.sort_by_key(|(at, _)| *at);
        found.into_iter().map(|(_, message)| message).collect()
    }

    /// How soon [`Backlog::run`] is due.
    pub(super) fn interval(&self) -> Option<Millis> {
        let may_change = |it: &Neighbor| it.retained == Retained::All && it.flow != Flow::Buffered;
        let has_excess = self.bytes > slack() && !self.busy.is_empty();
        let is_busy = has_excess || self.neighbors.values().any(may_change);
        (is_busy || self.bytes > 0).then(|| ms(if is_busy { timers::TICK } else { timers::BACKLOG_TIMEOUT }))
    }

    /// Returns the neighbors that gossip has to treat differently.
    pub(super) fn run(&mut self, now: Millis) -> Vec<(PeerId, Flow)> {
        self.expire_readers(now);
        let changes = self.update_flows(now);
        self.update_awaited(now);
        changes
    }

    fn expire_readers(&mut self, now: Millis) {
        while let Some((progress_at, id, peer)) = self.by_progress.first().copied()
            && now >= progress_at + ms(timers::BACKLOG_TIMEOUT)
        {
            self.by_progress.pop_first();
            let downloaded_at = self.neighbors.get(&peer).and_then(Neighbor::last_download);
            let downloaded_at = downloaded_at.filter(|at| *at > progress_at);
            match downloaded_at.zip(self.queues.get_mut(&id).and_then(|queue| queue.readers.get_mut(&peer))) {
                Some((at, (_, progress_at))) => {
                    *progress_at = at;
                    self.by_progress.insert((at, id, peer));
                }
                None => self.remove_reader(&id, &peer),
            }
        }
    }

    fn update_flows(&mut self, now: Millis) -> Vec<(PeerId, Flow)> {
        let is_behind = |peer: &PeerId, queue: &Queue| {
            queue.gossip_lag(peer) > self.least_gossip_lag(now, queue) + slack()
                && (queue.gossip_lag(peer) > self.window / 2
                    || queue.next_of(peer).is_none_or(|entry| now > entry.at + ms(timers::BEHIND_AFTER)))
        };
        let change = |(peer, neighbor): (&PeerId, &Neighbor)| {
            // One that has stopped may be paused, and then only gossip reaches it.
            let is_fetching = now < neighbor.active_until && self.busy_queues().any(|queue| is_behind(peer, queue));
            let flow = match (neighbor.has_paused_gossip, is_fetching) {
                (true, _) => Flow::Paused,
                (false, true) => Flow::Fetching,
                (false, false) => Flow::Buffered,
            };
            (flow != neighbor.flow).then_some((*peer, flow))
        };
        let changes: Vec<_> =
            self.neighbors.iter().filter(|(_, it)| it.retained == Retained::All).filter_map(change).collect();

        for (peer, flow) in &changes {
            if *flow == Flow::Fetching {
                probe::reached("fell_behind");
            }
            self.neighbors.entry(*peer).and_modify(|neighbor| neighbor.flow = *flow);
        }
        changes
    }
}

fn greatest_lag(queue: &Queue, neighbors: impl Iterator<Item = PeerId>) -> u64 {
    #[cfg(test)]
    tests::VISITS.set(tests::VISITS.get() + 1);
    neighbors.map(|peer| queue.lag(&peer)).max().unwrap_or(0)
}

fn slack() -> u64 {
    probe::limit("backlog_slack", SLACK) as u64
}

#[cfg(test)]
mod tests;
