//! Flow control: the messages that a neighbor has yet to acknowledge, like the send buffer of TCP.
//!
//! A slow neighbor fetches from here or from the log, and so holds nobody up. Only when it is further behind than they reach does this node
//! stop publishing and delivering, which its own neighbors see in turn. A node waits only for those that are behind it in the same
//! session, so waits form no cycle.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    num::NonZeroUsize,
};

use bytes::Bytes;
use lru::LruCache;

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
/// How far a publisher may be ahead of its fastest neighbor. It exceeds what 100 Mbit/s carry in a Have's round trip.
const MAX_LEAD: u64 = 6 << 20;
/// A neighbor that lacks less is not behind.
const SLACK: usize = 256 << 10;
/// A slower neighbor is not waited for, unless it is the fastest.
const MIN_BYTES_PER_MS: u64 = 52;
/// What a message costs beside its bytes.
const OVERHEAD: u64 = 128;
/// Sessions in which a neighbor's position is remembered.
const MAX_POSITIONS: NonZeroUsize = NonZeroUsize::new(256).unwrap();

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
    awaited: Vec<(PeerId, Flow)>,
    /// The last one is trimmed first.
    queues: BTreeSet<(Rank, SessionId)>,
    /// The sum of the queues' awaited lags.
    lag: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// The queue's bytes that nobody is waited for, or that a log has too.
    spare: u64,
    bytes: u64,
}

#[derive(Debug)]
struct Neighbor {
    /// It may be ahead of this node.
    settled: LruCache<SessionId, u64>,
    /// Until when it is waited for, and until when as the fastest one.
    deadline: Millis,
    active_until: Millis,
    /// The queues that it reads.
    reads: usize,
    flow: Flow,
}

/// One session's messages. Offsets count its bytes.
#[derive(Debug, Default)]
struct Queue {
    entries: VecDeque<Entry>,
    bytes: u64,
    end: Position,
    /// Bytes of its payloads that are too large to be pushed. Their cache has its own flow control.
    large: u64,
    /// The neighbors that lack any of it, each with the time of its last progress.
    readers: BTreeMap<PeerId, (Position, Millis)>,
    /// Whether gossip may have skipped any of it for a slow neighbor. That neighbor then has to fetch the rest, however little it is.
    may_be_skipped: bool,
    /// What the [`Ranking`] has of this queue.
    rank: Rank,
    ranked_lag: u64,
}

#[derive(Debug, Clone, Copy, Default)]
struct Position {
    number: u64,
    offset: u64,
}

#[derive(Debug)]
struct Entry {
    position: Position,
    size: u64,
    /// [`Queue::large`] before it.
    large: u64,
    at: Millis,
    message: Stored,
}

impl Queue {
    fn index_of(&self, number: u64) -> usize {
        self.entries.partition_point(|entry| entry.position.number < number)
    }

    fn lag(&self, peer: &PeerId) -> u64 {
        self.readers.get(peer).map_or(0, |(position, _)| self.end.offset - position.offset)
    }

    fn next_of(&self, peer: &PeerId) -> Option<&Entry> {
        self.entries.get(self.index_of(self.readers.get(peer)?.0.number))
    }

    fn lag_with_large(&self, peer: &PeerId) -> u64 {
        self.lag(peer) + self.next_of(peer).map_or(0, |entry| self.large - entry.large)
    }

    /// The lag of the slowest of these neighbors. One that gets no gossip has not asked the cache for large payloads yet.
    fn greatest_lag(&self, neighbors: impl Iterator<Item = (PeerId, Flow)>) -> u64 {
        #[cfg(test)]
        tests::VISITS.set(tests::VISITS.get() + 1);
        let lag = |(peer, flow)| if flow == Flow::Fetching { self.lag_with_large(&peer) } else { self.lag(&peer) };
        neighbors.map(lag).max().unwrap_or(0)
    }

    /// The offset of a later number. It is interpolated where the entries are gone.
    fn offset_of(&self, from: Position, number: u64) -> u64 {
        let to = self.entries.get(self.index_of(number)).map_or(self.end, |entry| entry.position);
        let share = (number - from.number) as f64 / (to.number - from.number) as f64;
        from.offset + (to.offset.saturating_sub(from.offset) as f64 * share.min(1.0)) as u64
    }

    fn pop(&mut self) -> u64 {
        let size = self.entries.pop_front().map_or(0, |entry| entry.size);
        self.bytes -= size;
        size
    }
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

    /// A neighbor that sends Haves.
    pub(super) fn add_neighbor(&mut self, peer: PeerId) {
        let settled = LruCache::sparse(MAX_POSITIONS);
        self.neighbors.entry(peer).or_insert(Neighbor {
            settled,
            deadline: 0,
            active_until: 0,
            reads: 0,
            flow: Flow::Blocking,
        });
    }

    pub(super) fn remove_neighbor(&mut self, peer: &PeerId) {
        let readers: Vec<_> = self.by_progress.extract_if(.., |(_, _, reader)| reader == peer).collect();
        for (_, id, _) in readers {
            self.remove_reader(&id, peer);
        }
        self.neighbors.remove(peer);
    }

    /// Retains a message that this node has published or delivered. Larger payloads are fetched from their own cache.
    pub(super) fn push(&mut self, now: Millis, id: SessionId, number: u64, mut message: Stored) {
        let large = message.payload.take_if(|payload| payload.len() > MAX_PUSH).map_or(0, |it| it.len() as u64);
        let size = message.size() as u64 + OVERHEAD;
        self.total += size + large;
        for (peer, neighbor) in self.neighbors.iter_mut().filter(|(peer, _)| **peer != id.author) {
            if neighbor.settled.peek(&id).is_none_or(|settled| *settled <= number) {
                let queue = self.queues.entry(id).or_default();
                queue.readers.entry(*peer).or_insert_with(|| {
                    if neighbor.reads == 0 {
                        [neighbor.deadline, neighbor.active_until] = [now + ms(timers::ACK_TIMEOUT); 2];
                    }
                    neighbor.reads += 1;
                    self.by_progress.insert((now, id, *peer));
                    (Position { number, offset: queue.end.offset }, now)
                });
            }
        }
        let Some(queue) = self.queues.get_mut(&id) else { return };
        // Without `delivery.in_order`, it may not be the last one.
        let at = if number >= queue.end.number { queue.entries.len() } else { queue.index_of(number) };
        let offset = queue.entries.get(at).map_or(queue.end, |next| next.position).offset;
        queue
            .entries
            .insert(at, Entry { position: Position { number, offset }, size, large: queue.large, at: now, message });
        queue.large += large;
        queue.end = Position { number: queue.end.number.max(number + 1), offset: queue.end.offset + size };
        queue.bytes += size;
        if queue.end.offset + queue.large > slack() {
            self.busy.insert(id);
        }
        self.bytes += size;
        queue.may_be_skipped |= self.bytes > SLACK as u64;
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
        let lag = queue.greatest_lag(self.ranking.awaited.iter().copied());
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
        let offset = queue.offset_of(from, settled);
        neighbor.active_until = now + ms(timers::ACK_TIMEOUT);
        let large = queue.entries.get(queue.index_of(settled)).map_or(queue.large, |entry| entry.large);
        let large = large.saturating_sub(queue.next_of(peer).map_or(large, |entry| entry.large));
        let earned = ((offset - from.offset + large) / MIN_BYTES_PER_MS) as Millis;
        // A debt is carried, or each acknowledgment of a very slow neighbor would renew the wait.
        neighbor.deadline = neighbor.active_until.min(neighbor.deadline.max(now - ms(timers::ACK_TIMEOUT)) + earned);
        self.by_progress.remove(&(progress_at, id, *peer));
        if settled >= queue.end.number {
            queue.readers.remove(peer);
            neighbor.reads -= 1;
        } else {
            queue.readers.insert(*peer, (Position { number: settled, offset }, now));
            self.by_progress.insert((now, id, *peer));
        }
        self.release(&id);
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
    fn awaited(&self, now: Millis) -> impl Iterator<Item = (PeerId, Flow)> {
        self.neighbors.iter().filter(move |(_, it)| now < it.deadline).map(|(peer, it)| (*peer, it.flow))
    }

    fn awaited_lag(&self, now: Millis, queue: &Queue) -> u64 {
        queue.greatest_lag(self.awaited(now))
    }

    /// The sum of all queues' awaited lags.
    fn total_awaited_lag(&self, now: Millis) -> u64 {
        if self.is_ranking_current(now) {
            return self.ranking.lag;
        }
        self.queues.values().map(|queue| self.awaited_lag(now, queue)).sum()
    }

    /// The lag of the fastest neighbor that takes anything.
    fn least_lag(&self, now: Millis, queue: &Queue) -> u64 {
        let active = self.neighbors.iter().filter(|(_, it)| it.reads == 0 || now < it.active_until);
        active.map(|(peer, _)| queue.lag(peer)).min().unwrap_or(0)
    }

    /// A session with a small share always goes on, so that a busy author does not block the others.
    fn is_within(&self, now: Millis, id: &SessionId, limit: u64) -> bool {
        let Some(queue) = self.queues.get(id).filter(|it| self.waits && self.bytes + it.large >= self.window / 2)
        else {
            return true;
        };
        self.awaited_lag(now, queue) < limit / 4 / self.queues.len() as u64 || self.total_awaited_lag(now) < limit
    }

    pub(super) fn may_deliver(&self, now: Millis, id: &SessionId) -> bool {
        self.is_within(now, id, self.retention)
    }

    /// An author stops before the others do, so that its messages do not queue at fast members.
    pub(super) fn may_publish(&self, now: Millis, id: &SessionId) -> bool {
        let lead = self.queues.get(id).map_or(0, |queue| self.least_lag(now, queue));
        lead < MAX_LEAD && self.is_within(now, id, self.retention / 4 * 3)
    }

    /// Whether a neighbor that is waited for may have to fetch messages of a session.
    pub(super) fn is_fetched(&self, now: Millis, id: &SessionId) -> bool {
        self.queues.get(id).is_some_and(|queue| {
            let lag = if self.waits { self.awaited_lag(now, queue) } else { self.least_lag(now, queue) };
            lag > 0 && (queue.may_be_skipped || self.neighbors.values().any(|it| it.flow == Flow::Fetching))
        })
    }

    /// Whether the cache of payloads need not wait for a neighbor: it is far behind, and skips them or finds them in the log.
    pub(super) fn is_left_behind(&self, peer: &PeerId) -> bool {
        let is_behind = |queue: &Queue| {
            let (lag, margin) = (queue.lag_with_large(peer), self.window / 4);
            lag > margin
                && (!self.waits || lag < self.retention - self.window)
                && self.neighbors.keys().any(|other| queue.lag_with_large(other) + margin < lag)
        };
        (!self.waits || self.retention > self.window) && self.busy_queues().any(is_behind)
    }

    /// A retained payload, with its author.
    pub(super) fn payload(&self, payload: &Detached) -> Option<(PeerId, Bytes)> {
        let all = self.queues.iter().flat_map(|(id, it)| it.entries.iter().map(|entry| (id.author, &entry.message)));
        let mut whole = all.filter_map(|(author, message)| Some((author, message, message.payload.as_ref()?)));
        whole.find(|(_, message, _)| message.detached() == Some(*payload)).map(|(author, _, it)| (author, it.clone()))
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
        let (mut found, mut last) = (Vec::new(), ([0; 32], 0));
        for (id, numbers) in wanted {
            let Some(queue) = self.queues.get(id) else { continue };
            for (first, end) in numbers.within(&self.held_for(peer, id)).iter() {
                for entry in queue.entries.range(queue.index_of(first)..queue.index_of(end)) {
                    numbers.remove(entry.position.number);
                    last = (id.author, if last.0 == id.author { entry.at.max(last.1) } else { entry.at });
                    found.push((last.1, entry.message.clone()));
                }
            }
        }
        found.sort_by_key(|(at, _)| *at);
        found.into_iter().map(|(_, message)| message).collect()
    }

    /// How soon [`Backlog::run`] is due.
    pub(super) fn interval(&self) -> Option<Millis> {
        let is_busy = self.bytes > slack() || self.neighbors.values().any(|it| it.flow != Flow::Buffered);
        (is_busy || self.bytes > 0).then(|| ms(if is_busy { timers::TICK } else { timers::BACKLOG_TIMEOUT }))
    }

    /// Returns the neighbors that gossip has to treat differently.
    pub(super) fn run(&mut self, now: Millis) -> Vec<(PeerId, Flow)> {
        while let Some((progress_at, id, peer)) = self.by_progress.first().copied()
            && now >= progress_at + ms(timers::BACKLOG_TIMEOUT)
        {
            self.by_progress.pop_first();
            self.remove_reader(&id, &peer);
        }
        let is_behind = |peer: &PeerId, queue: &Queue| {
            queue.lag(peer) > self.least_lag(now, queue) + slack()
                && (queue.lag(peer) > self.window / 2
                    || queue.next_of(peer).is_none_or(|entry| now > entry.at + ms(timers::BEHIND_AFTER)))
        };
        let change = |(peer, neighbor): (&PeerId, &Neighbor)| {
            // One that has stopped may be paused, and then only gossip reaches it.
            let is_fetching = now < neighbor.active_until && self.busy_queues().any(|queue| is_behind(peer, queue));
            Some((*peer, if is_fetching { Flow::Fetching } else { Flow::Buffered })).filter(|it| it.1 != neighbor.flow)
        };
        let changes: Vec<_> = self.neighbors.iter().filter_map(change).collect();
        for (peer, flow) in &changes {
            if *flow == Flow::Fetching {
                probe::reached("fell_behind");
            }
            self.neighbors.entry(*peer).and_modify(|neighbor| neighbor.flow = *flow);
        }
        self.update_awaited(now);
        changes
    }
}

fn slack() -> u64 {
    probe::limit("backlog_slack", SLACK) as u64
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    thread_local! {
        /// How often the lag of a queue was computed.
        pub(super) static VISITS: Cell<u64> = const { Cell::new(0) };
    }

    const ID: SessionId = SessionId { author: [0; 32], session: 1, signed: true };
    const FAST: PeerId = [1; 32];
    const SLOW: PeerId = [2; 32];

    /// So many messages that cost 1 KiB each, and two neighbors that lack them.
    fn with(count: u64) -> Backlog {
        let mut backlog = Backlog::new(&DeliveryConfig::default(), 0);
        [FAST, SLOW].into_iter().for_each(|peer| backlog.add_neighbor(peer));
        let empty = Stored::new(&Bytes::new(), &Bytes::new(), false).size() + OVERHEAD as usize;
        let message = Stored::new(&vec![0; 1024 - empty].into(), &Bytes::new(), false);
        (0..count).for_each(|number| backlog.push(0, ID, number, message.clone()));
        backlog
    }

    #[test]
    fn an_author_leads_its_fastest_neighbor_by_less_than_6_mib() {
        assert_eq!([6143, 6144].map(|count| with(count).may_publish(0, &ID)), [true, false]);
    }

    #[test]
    fn nobody_waits_for_a_neighbor_below_52_kb_a_second() {
        for (kib_a_second, is_awaited) in [(51, true), (46, false)] {
            let mut backlog = with(16_000);
            backlog.acknowledge(0, &FAST, ID, 16_000);
            (1..=60).for_each(|second| backlog.acknowledge(second * 1000, &SLOW, ID, second as u64 * kib_a_second));
            assert_eq!(!backlog.may_publish(60_000, &ID), is_awaited);
        }
    }

    #[test]
    fn the_last_message_of_a_burst_is_waited_for_and_a_few_messages_are_left_to_gossip() {
        for (count, is_fetched) in [(256, false), (257, true)] {
            let mut backlog = with(count);
            backlog.acknowledge(0, &FAST, ID, count);
            backlog.acknowledge(0, &SLOW, ID, count - 1);
            assert_eq!(backlog.is_fetched(0, &ID), is_fetched);
            backlog.acknowledge(0, &SLOW, ID, count);
            assert!(!backlog.is_fetched(0, &ID));
        }
    }

    #[test]
    fn short_sessions_beside_a_silent_neighbor_are_not_looked_at_until_they_expire() {
        let mut backlog = with(257);
        let message = Stored::new(&vec![0; 100].into(), &Bytes::new(), false);
        for session in 2..1002 {
            backlog.push(session as Millis, SessionId { session, ..ID }, 0, message.clone());
        }
        assert_eq!(backlog.busy_queues().count(), 1);
        backlog.run(120_501);
        assert_eq!((backlog.queues.len(), backlog.by_progress.len(), backlog.busy.len()), (500, 1000, 0));
        backlog.remove_neighbor(&FAST);
        assert_eq!((backlog.queues.len(), backlog.by_progress.len()), (500, 500));
    }

    #[test]
    fn a_message_in_a_full_backlog_visits_a_few_queues_however_many_a_silent_neighbor_lacks() {
        const SESSIONS: u64 = 1500;
        let message = Stored::new(&vec![0; 16 << 10].into(), &Bytes::new(), false);
        // The silent neighbor is waited for during its first 4 s.
        for ms_per_session in [0, 10] {
            let mut backlog = with(0);
            VISITS.set(0);
            for session in 0..SESSIONS {
                let now = session as Millis * ms_per_session;
                let id = SessionId { session, ..ID };
                for number in 0..2 {
                    backlog.push(now, id, number, message.clone());
                    backlog.may_deliver(now, &id);
                }
                backlog.acknowledge(now, &FAST, id, 2);
            }
            assert!(backlog.bytes < backlog.total && backlog.queues.len() as u64 == SESSIONS);
            assert!(VISITS.get() < 10 * SESSIONS, "{} visits", VISITS.get());
        }
    }

    #[test]
    fn the_ranking_equals_a_scan_of_all_queues() {
        let mut rng = StdRng::seed_from_u64(1);
        let content = Bytes::from(vec![0; 1 << 20]);
        let mut backlog = with(0);
        let mut ends = [0_u64; 8];
        let mut now = 0;
        let mut compared = 0;
        for _ in 0..3000 {
            now += rng.random_range(0..400);
            let session = rng.random_range(0..ends.len());
            let id = SessionId { session: session as u64, ..ID };
            let peer = if rng.random_ratio(1, 8) { SLOW } else { FAST };
            match rng.random_range(0..100) {
                0 => {
                    backlog.remove_neighbor(&peer);
                    backlog.add_neighbor(peer);
                }
                1..10 => _ = backlog.run(now),
                10..40 => backlog.acknowledge(now, &peer, id, ends[session].saturating_sub(rng.random_range(0..3))),
                _ => {
                    let envelope = content.slice(..rng.random_range(0..content.len()));
                    let payload = rng.random_ratio(1, 4).then(|| content.clone());
                    backlog.push(now, id, ends[session], Stored { envelope, payload, replayed: false, late: false });
                    ends[session] += 1;
                }
            }
            let mut ranks = BTreeSet::new();
            let mut total = 0;
            for (id, queue) in &backlog.queues {
                let lag = backlog.awaited_lag(now, queue);
                ranks.insert((Rank { spare: queue.bytes.saturating_sub(lag), bytes: queue.bytes }, *id));
                total += lag;
            }
            assert_eq!(backlog.total_awaited_lag(now), total);
            if backlog.is_ranking_current(now) {
                assert_eq!(backlog.ranking.queues, ranks);
                compared += 1;
            }
        }
        assert!(compared > 1000, "{compared}");
    }

    #[test]
    fn nothing_is_retained_after_two_minutes_without_progress() {
        let mut backlog = with(10);
        for (now, held) in [(119_999, 10), (120_000, 0)] {
            backlog.run(now);
            assert_eq!((backlog.held_for(&SLOW, &ID).count(), backlog.bytes), (held, held << 10));
        }
    }
}
