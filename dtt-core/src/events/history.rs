//! A subscriber's queue while it holds a history. It is bounded by bytes, and drops nothing within that bound.
//!
//! Without a log, the fetch waits while the queue is long. With one, the queue keeps only the ids of further messages, and
//! `delivery/history.rs` reads them back.

use std::{collections::VecDeque, ops::Range, sync::Arc, time::Duration};

use iroh_gossip::proto::DeliveryScope;
use tokio::sync::Notify;

use super::event::Event;
use crate::{
    base::{ids::SessionId, time::Instant},
    config::{Protocol, TopicConfig},
};

/// Bytes that wait in memory for a reader. It covers what members retransmit from memory by default, which may expire during a wait.
const READ_AHEAD: usize = 8 << 20;
/// What a queued event costs beside its content.
pub(super) const EVENT_OVERHEAD: usize = 512;
/// Bytes that are read back from the log at once.
const LOAD_BYTES: usize = 1 << 20;
/// For so long, others wait for a reader that takes nothing.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// A reader that works off a batch within this time gets a larger one.
const QUICK_BATCH: Duration = Duration::from_millis(500);

/// What all queues of a topic with a history share.
#[derive(Debug, Clone)]
pub(crate) struct HistoryLimits {
    /// It leaves room for the new messages that have waited behind the history, and are released at once.
    max_bytes: usize,
    /// Set if the topic has a log. It is notified when a queue needs messages from there.
    pub(super) needs_load: Option<Arc<Notify>>,
}

impl HistoryLimits {
    /// `None` if the program has asked for no history.
    pub(crate) fn of(config: &TopicConfig, protocol: Protocol) -> Option<Self> {
        let delivery = config.delivery();
        let wants_history = delivery.history() > 0 || !delivery.history_age().is_zero();
        (wants_history && protocol == Protocol::V2).then(|| Self {
            max_bytes: delivery.max_payload().saturating_mul(64).saturating_add(2 * READ_AHEAD),
            needs_load: config.log().path().is_some().then(Arc::default),
        })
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
            bytes: (message.content.len() + EVENT_OVERHEAD).min(LOAD_BYTES) as u32,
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

/// In each call, `queued` is the bytes of the queue's events in memory.
#[derive(Debug)]
pub(super) struct History {
    limits: HistoryLimits,
    /// Whether `HistoryEnd` has been queued.
    has_ended: bool,
    deferred: VecDeque<Deferred>,
    deferred_bytes: usize,
    /// The events that are being read back.
    loading: u64,
    /// Since when the reader has taken nothing although others wait.
    stalled_since: Option<Instant>,
    /// When the reader took its last batch, and how many events that had.
    last_batch: Option<(Instant, usize)>,
}

impl History {
    pub(super) fn new(limits: HistoryLimits) -> Self {
        Self {
            limits,
            has_ended: false,
            deferred: VecDeque::new(),
            deferred_bytes: 0,
            loading: 0,
            stalled_since: None,
            last_batch: None,
        }
    }

    /// Returns whether it has taken the event, which then does not go into memory.
    pub(super) fn defer(&mut self, event: &Event, queued: usize) -> bool {
        self.has_ended |= *event == Event::HistoryEnd;
        if self.limits.needs_load.is_none() || queued < READ_AHEAD && !self.has_deferred() {
            return false;
        }

        match (Run::of(event), self.deferred.back_mut()) {
            (Some(run), Some(Deferred::Logged(last))) if last.is_continued_by(&run) => {
                last.numbers.end = run.numbers.end;
                last.bytes += run.bytes;
            }
            (run, _) => {
                let item = run.map_or_else(|| Deferred::Unlogged(event.clone().into()), Deferred::Logged);
                self.deferred_bytes += item.memory();
                self.deferred.push_back(item);
            }
        }
        true
    }

    pub(super) fn note_read(&mut self, queued: usize) {
        self.stalled_since = None;
        if let Some(needs_load) = self.limits.needs_load.as_ref().filter(|_| self.has_room_to_load(queued)) {
            needs_load.notify_one();
        }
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

    /// Whether a fetch goes at the reader's pace.
    pub(super) fn is_fetching(&self) -> bool {
        !self.has_ended && self.limits.needs_load.is_none()
    }

    fn has_room_to_load(&self, queued: usize) -> bool {
        !self.deferred.is_empty() && self.loading == 0 && Self::needs_more(queued)
    }

    pub(super) fn begin_load(&mut self, queued: usize) -> Option<Vec<Deferred>> {
        if !self.has_room_to_load(queued) {
            return None;
        }

        let mut items = Vec::new();
        let mut bytes = 0;
        while bytes < LOAD_BYTES
            && let Some(item) = self.deferred.pop_front()
        {
            bytes += item.loaded_bytes();
            self.deferred_bytes -= item.memory();
            self.loading += item.events();
            items.push(item);
        }
        Some(items)
    }

    pub(super) fn end_load(&mut self) {
        self.loading = 0;
    }

    /// Whether the fetch has to wait for this reader.
    pub(super) fn holds_up_fetch(&mut self, queued: usize, others_wait: bool, now: Instant) -> bool {
        if queued < READ_AHEAD {
            return false;
        }
        !others_wait || now - *self.stalled_since.get_or_insert(now) < STALL_TIMEOUT
    }

    /// Whether the reader is about to run out of events.
    pub(super) fn needs_more(queued: usize) -> bool {
        queued < READ_AHEAD / 2
    }

    pub(super) fn is_over_limit(&self, queued: usize) -> bool {
        queued + self.deferred_bytes > self.limits.max_bytes
    }

    /// Whether the rest of the history is in memory.
    pub(super) fn is_complete(&self) -> bool {
        self.has_ended && !self.has_deferred()
    }

    pub(super) fn deferred_events(&self) -> u64 {
        self.loading + self.deferred.iter().map(Deferred::events).sum::<u64>()
    }

    fn has_deferred(&self) -> bool {
        self.loading > 0 || !self.deferred.is_empty()
    }
}
