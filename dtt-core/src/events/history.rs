//! A subscriber's queue while it holds a history. It is bounded by bytes, and drops nothing within that bound.
//!
//! The node asks only for as much of the history as there is [room](History::room) for. That room is in memory, or in the free space
//! of a log. The queue keeps only the ids of the messages in the log, and `delivery/history.rs` reads them back. The queue of
//! a cursor is filled from the log anyway, so that queue needs no ids.

use std::{
    collections::VecDeque,
    fmt::Debug,
    ops::Range,
    sync::{Arc, OnceLock},
    time::{Duration, SystemTime},
};

use iroh_gossip::proto::DeliveryScope;
use tokio::sync::Notify;

use super::event::Event;
use crate::{
    base::{ids::SessionId, time::Instant},
    config::{Protocol, TopicConfig},
};

/// Bytes that wait in memory for a reader. It covers what members retransmit from memory by default, which may expire during a wait.
pub(super) const READ_AHEAD: usize = 8 << 20;
/// What a queued event costs beside its content.
pub(crate) const EVENT_OVERHEAD: usize = 512;
/// Less room than this is not worth a request.
pub(crate) const MIN_ROOM: usize = 1 << 20;
/// Bytes that are read back from the log at once.
const LOAD_BYTES: usize = 1 << 20;
/// At most one part in this many of a log stays free for the messages that are on their way.
const RESERVED_SHARE: usize = 8;
/// For so long, others wait for a reader that takes nothing.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// A reader that works off a batch within this time gets a larger one.
const QUICK_BATCH: Duration = Duration::from_millis(500);

/// A log as a place for messages that a subscriber has yet to read.
pub(crate) trait HistoryLog: Debug + Send + Sync {
    fn holds(&self, id: &SessionId, number: u64) -> bool;

    /// The `log.size` in force, which may be a saved one.
    fn size(&self) -> usize;

    /// By how many bytes the log can grow before it trims. Zero while its disk fails.
    fn free_bytes(&self) -> usize;

    /// How long the log keeps, at least, each of its messages that was sent at this time or later.
    fn time_to_expiry(&self, sent_at: SystemTime) -> Duration;
}

/// The events of a queue that are in memory.
#[derive(Debug, Clone, Copy)]
pub(super) struct Queued {
    pub(super) bytes: usize,
    pub(super) events: usize,
    /// Whether the queue has a reader.
    pub(super) is_claimed: bool,
}

/// What all queues of a topic with a history share.
#[derive(Debug, Clone)]
pub(crate) struct HistoryLimits {
    /// It leaves room for the new messages that have waited behind the history, and are released at once.
    max_bytes: usize,
    /// Set if the topic has a log. It is notified when a queue needs messages from there.
    pub(super) needs_load: Option<Arc<Notify>>,
    /// Set once that log is open.
    pub(super) log: Arc<OnceLock<Box<dyn HistoryLog>>>,
}

impl HistoryLimits {
    /// `None` if the program has asked for no history.
    pub(crate) fn of(config: &TopicConfig, protocol: Protocol) -> Option<Self> {
        let delivery = config.delivery();
        let wants_history = delivery.history() > 0 || !delivery.history_age().is_zero();
        let max_bytes = delivery.max_payload().saturating_mul(64).saturating_add(2 * READ_AHEAD);
        (wants_history && protocol == Protocol::V2).then(|| Self {
            max_bytes,
            needs_load: config.log().path().is_some().then(Arc::default),
            log: Arc::default(),
        })
    }

    /// The free bytes of the log at which the fetch begins to wait for the reader.
    fn log_reserve(&self) -> usize {
        let log_size = self.log.get().map_or(0, |log| log.size());
        (log_size / RESERVED_SHARE).min(self.max_bytes / 2)
    }
}

/// What waits behind the events in memory.
#[derive(Debug)]
pub(crate) enum Deferred {
    Logged(Run),
    Unlogged(Box<Event>),
}

/// Consecutive messages of one session, with the same flags.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) id: SessionId,
    pub(crate) numbers: Range<u64>,
    pub(crate) replayed: bool,
    pub(crate) late: bool,
    /// What they cost in the queue.
    bytes: u32,
}

impl Run {
    fn of(event: &Event) -> Option<Self> {
        let Event::Received(message) = event else { return None };
        let origin = message.origin.filter(|_| message.scope != DeliveryScope::Neighbors)?;
        Some(Self {
            id: SessionId { author: *origin.author.as_bytes(), session: origin.session, signed: origin.signed },
            numbers: origin.number..origin.number + 1,
            replayed: message.replayed,
            late: message.late,
            bytes: (message.content.len() + EVENT_OVERHEAD).min(READ_AHEAD) as u32,
        })
    }

    fn is_continued_by(&self, next: &Self) -> bool {
        let is_alike = self.id == next.id && self.replayed == next.replayed && self.late == next.late;
        is_alike && self.numbers.end == next.numbers.start && (self.bytes as usize) < LOAD_BYTES
    }
}

impl Deferred {
    fn events(&self) -> u64 {
        match self {
            Self::Logged(run) => run.numbers.end - run.numbers.start,
            Self::Unlogged(_) => 1,
        }
    }

    fn memory(&self) -> usize {
        match self {
            Self::Logged(_) => size_of::<Self>(),
            Self::Unlogged(_) => self.loaded_bytes(),
        }
    }

    fn loaded_bytes(&self) -> usize {
        match self {
            Self::Logged(run) => run.bytes as usize,
            Self::Unlogged(event) => EVENT_OVERHEAD + event.content_bytes(),
        }
    }
}

/// Where the events of a queue come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// The topic pushes each event as it arrives.
    Live,
    /// A task reads the log, and waits while the queue is full.
    Cursor,
}

#[derive(Debug)]
pub(super) struct History {
    limits: HistoryLimits,
    source: Source,
    /// The option `event_capacity`.
    capacity: usize,
    /// Whether `HistoryEnd` has been queued.
    has_ended: bool,
    deferred: VecDeque<Deferred>,
    deferred_bytes: usize,
    deferred_count: u64,
    /// How many of the deferred items are only in the log.
    logged_runs: usize,
    /// When the oldest message of the history was sent.
    oldest_sent_at: Option<SystemTime>,
    /// The events that are being read back.
    loading: u64,
    /// Since when the reader has taken nothing although others wait.
    stalled_since: Option<Instant>,
    /// Whether that has lasted so long that the fetch goes on without the reader.
    is_resting: bool,
    /// When the reader took its last batch, and how many events that had.
    last_batch: Option<(Instant, usize)>,
}

impl History {
    pub(super) fn new(limits: HistoryLimits, capacity: usize, source: Source) -> Self {
        Self {
            limits,
            source,
            capacity,
            has_ended: false,
            deferred: VecDeque::new(),
            deferred_bytes: 0,
            deferred_count: 0,
            logged_runs: 0,
            oldest_sent_at: None,
            loading: 0,
            stalled_since: None,
            is_resting: false,
            last_batch: None,
        }
    }

    /// Returns whether it has taken the event, which then does not go into memory.
    pub(super) fn defer(&mut self, event: &Event, queued: Queued) -> bool {
        self.has_ended |= *event == Event::HistoryEnd;
        if let Event::Received(message) = event
            && let Some(origin) = message.origin
        {
            self.oldest_sent_at = Some(self.oldest_sent_at.map_or(origin.sent_at, |it| it.min(origin.sent_at)));
        }

        let Some(log) = self.limits.log.get().filter(|_| self.source == Source::Live) else { return false };
        let fits_into_memory = queued.bytes < READ_AHEAD || self.fills_to_capacity(queued);
        if fits_into_memory && !self.has_deferred() {
            return false;
        }

        // Messages that were on their way when the room ran out keep their content, as long as memory allows.
        let lacks_memory = self.deferred_bytes > self.spare_memory();
        let leaves_it_to_log = self.is_resting || lacks_memory || self.room_in_log(queued) > 0;
        let run = Run::of(event).filter(|run| leaves_it_to_log && log.holds(&run.id, run.numbers.start));
        self.deferred_count += 1;

        match (run, self.deferred.back_mut()) {
            (Some(run), Some(Deferred::Logged(last))) if last.is_continued_by(&run) => {
                last.numbers.end = run.numbers.end;
                last.bytes += run.bytes;
            }
            (run, _) => {
                self.logged_runs += usize::from(run.is_some());
                let item = run.map_or_else(|| Deferred::Unlogged(event.clone().into()), Deferred::Logged);
                self.deferred_bytes += item.memory();
                self.deferred.push_back(item);
            }
        }
        self.ask_for_load(queued);
        true
    }

    pub(super) fn note_read(&mut self, queued: Queued) {
        self.stalled_since = None;
        self.is_resting = false;
        self.ask_for_load(queued);
    }

    pub(super) fn ask_for_load(&self, queued: Queued) {
        if let Some(needs_load) = self.limits.needs_load.as_ref().filter(|_| self.has_room_to_load(queued)) {
            needs_load.notify_one();
        }
    }

    /// Before the log trims what a resting reader has not read, the queue takes as many events as any other queue holds.
    fn fills_to_capacity(&self, queued: Queued) -> bool {
        self.is_resting && queued.is_claimed && queued.events < self.capacity
    }

    /// By how many bytes the log can grow, and still keep all unread messages for as long as the slowest steady reader takes.
    fn room_in_log(&self, queued: Queued) -> usize {
        let Some(log) = self.limits.log.get() else { return 0 };
        let unread = u32::try_from(queued.events as u64 + self.deferred_events()).unwrap_or(u32::MAX);
        let may_expire = self.oldest_sent_at.is_some_and(|at| log.time_to_expiry(at) <= STALL_TIMEOUT * unread);
        if may_expire { 0 } else { log.free_bytes().saturating_sub(self.limits.log_reserve()) }
    }

    /// Whether a steady reader's messages have to leave the log, which is about to trim them.
    ///
    /// The log can grow although the fetch waits. Neither new messages nor those from an author's memory come at the reader's pace.
    fn is_log_overflowing(&self, queued: Queued) -> bool {
        let is_steady = queued.is_claimed && !self.is_resting;
        let has_memory = queued.bytes + self.deferred_bytes < self.limits.max_bytes / 2;
        let is_nearly_full =
            || self.limits.log.get().is_some_and(|log| log.free_bytes() < self.limits.log_reserve() / 2);
        self.logged_runs > 0 && is_steady && has_memory && is_nearly_full()
    }

    /// Whether the queue of a cursor takes events beyond its capacity, because the log may trim them before the reader gets there.
    pub(super) fn reads_ahead(&self, queued: Queued) -> bool {
        self.is_fetching() && queued.bytes < self.limits.max_bytes / 2 && self.room_in_log(queued) < READ_AHEAD
    }

    /// How many bytes may wait in memory beyond what is read ahead.
    pub(super) fn spare_memory(&self) -> usize {
        self.limits.max_bytes / 2
    }

    pub(super) fn has_log(&self) -> bool {
        self.limits.needs_load.is_some()
    }

    /// How many events the reader may take now. While it works off a batch it takes nothing, and would count as stalled after a long one.
    pub(super) fn begin_batch(&mut self, max: usize, now: Instant) -> usize {
        let limit = match self.last_batch {
            Some((at, events)) if now - at < QUICK_BATCH => events.saturating_mul(2).min(max),
            _ => 1,
        };
        self.last_batch = Some((now, limit));
        limit
    }

    /// Whether a fetch may go at the reader's pace.
    pub(super) fn is_fetching(&self) -> bool {
        !self.has_ended
    }

    fn has_room_to_load(&self, queued: Queued) -> bool {
        let is_ready = !self.deferred.is_empty() && self.loading == 0;
        is_ready && (Self::needs_more(queued) || self.fills_to_capacity(queued) || self.is_log_overflowing(queued))
    }

    pub(super) fn begin_load(&mut self, queued: Queued) -> Option<Vec<Deferred>> {
        self.has_room_to_load(queued).then(|| self.take_deferred(LOAD_BYTES))
    }

    /// The log is about to close, so the queue is filled up to its usual bound.
    pub(super) fn begin_last_load(&mut self, queued: Queued) -> Option<Vec<Deferred>> {
        // Events that are in memory anyway cost nothing more.
        let room = if self.logged_runs == 0 { usize::MAX } else { READ_AHEAD.saturating_sub(queued.bytes) };
        (self.loading == 0).then(|| self.take_deferred(room))
    }

    fn take_deferred(&mut self, room: usize) -> Vec<Deferred> {
        let mut items = Vec::new();
        let mut bytes = 0;
        while bytes < room
            && let Some(item) = self.deferred.pop_front()
        {
            bytes += item.loaded_bytes();
            self.deferred_bytes -= item.memory();
            self.deferred_count -= item.events();
            self.logged_runs -= usize::from(matches!(item, Deferred::Logged(_)));
            self.loading += item.events();
            items.push(item);
        }
        items
    }

    pub(super) fn end_load(&mut self) {
        self.loading = 0;
    }

    /// How many bytes of the history the node may fetch now, as far as this reader is concerned.
    pub(super) fn room(&mut self, queued: Queued, others_wait: bool, now: Instant) -> usize {
        let in_memory = if self.has_deferred() { 0 } else { READ_AHEAD.saturating_sub(queued.bytes) };
        let in_log = self.room_in_log(queued).min(READ_AHEAD.saturating_sub(self.deferred_bytes));
        let room = in_memory.max(in_log);

        // A log has to fill whether or not anybody reads, so the log always counts as waiting.
        let holds_others_up = room < MIN_ROOM && (others_wait || self.has_log());
        if !holds_others_up || now - *self.stalled_since.get_or_insert(now) <= STALL_TIMEOUT {
            return room;
        }

        self.is_resting = true;
        self.ask_for_load(queued);
        let is_loading = self.loading > 0 || self.has_room_to_load(queued);
        if is_loading { 0 } else { READ_AHEAD }
    }

    /// Whether the reader is about to run out of events.
    pub(super) fn needs_more(queued: Queued) -> bool {
        queued.bytes < READ_AHEAD / 2
    }

    pub(super) fn is_over_limit(&self, queued: Queued) -> bool {
        // With a log, `event_capacity` bounds whatever else is in memory.
        let in_memory = if self.has_log() { queued.bytes.min(READ_AHEAD) } else { queued.bytes };
        in_memory + self.deferred_bytes > self.limits.max_bytes
    }

    /// Whether the rest of the history is in memory.
    pub(super) fn is_complete(&self) -> bool {
        self.has_ended && !self.has_deferred()
    }

    pub(super) fn deferred_events(&self) -> u64 {
        self.loading + self.deferred_count
    }

    fn has_deferred(&self) -> bool {
        self.loading > 0 || !self.deferred.is_empty()
    }
}
