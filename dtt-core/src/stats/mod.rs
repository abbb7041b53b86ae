//! Statistics: counters and their snapshots.

mod statistic;
mod table;

use std::{
    ops::Deref,
    sync::{Mutex, atomic::AtomicBool},
    time::Duration,
};

use self::{
    statistic::Counted,
    table::{FirstNeighborCounts, TopicCounts},
};
use crate::base::{error::RecordError, sync::Unpoisoned, time::Instant};

pub(crate) use self::statistic::Counter;
pub use self::{
    statistic::{Statistic, Statistics, Value},
    table::{DhtHealth, FirstNeighbors, NodeStats, RefusedMessages, RefusedRecords, TopicStats},
};

/// Why a message was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    Malformed,
    Unsigned,
    Signature,
    /// Its delivery scope does not match how it arrived.
    Scope,
    /// It is a duplicate, or too old to tell.
    Repeated,
}

/// How a peer was found that a topic joins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FoundBy {
    Dht,
    Remembered,
    Given,
    Lan,
    Came,
}

/// Counts the first neighbors of topics.
pub(crate) type FoundCounters = FirstNeighborCounts;

impl FoundCounters {
    pub(crate) fn note(&self, by: FoundBy) {
        let counter = match by {
            FoundBy::Dht => &self.dht,
            FoundBy::Remembered => &self.remembered,
            FoundBy::Given => &self.given,
            FoundBy::Lan => &self.lan,
            FoundBy::Came => &self.came,
        };
        counter.add(1);
    }

    pub(crate) fn snapshot(&self) -> FirstNeighbors {
        FirstNeighbors::read(self)
    }
}

/// Counts what a topic does.
#[derive(Debug)]
pub(crate) struct TopicCounters {
    start: Instant,
    counts: TopicCounts,
    pub(crate) lookups_answered: Counter,
}

impl Deref for TopicCounters {
    type Target = TopicCounts;

    fn deref(&self) -> &TopicCounts {
        &self.counts
    }
}

impl TopicCounters {
    pub(crate) fn new() -> Self {
        Self { start: Instant::now(), counts: TopicCounts::default(), lookups_answered: Counter::default() }
    }

    pub(crate) fn accepted(&self) {
        self.records_accepted.add(1);
        self.first_record.get_or_init(|| self.start.elapsed());
    }

    pub(crate) fn refused(&self, error: RecordError) {
        let refused = &self.records_refused;
        let counter = match error {
            RecordError::TooShort { .. } | RecordError::TooLong { .. } | RecordError::Length { .. } => {
                &refused.malformed
            }
            RecordError::Sealed | RecordError::Content => &refused.sealed,
            RecordError::Topic => &refused.topic,
            RecordError::Minute { .. } | RecordError::Age { .. } => &refused.minute,
            RecordError::Key | RecordError::Signature => &refused.signature,
        };
        counter.add(1);
    }

    pub(crate) fn message_refused(&self, refusal: Refusal) {
        let refused = &self.messages_refused;
        let counter = match refusal {
            Refusal::Malformed => &refused.malformed,
            Refusal::Unsigned => &refused.unsigned,
            Refusal::Signature => &refused.signature,
            Refusal::Scope => &refused.scope,
            Refusal::Repeated => &refused.repeated,
        };
        counter.add(1);
    }

    pub(crate) fn stored(&self) {
        self.stores.add(1);
        self.first_store.get_or_init(|| self.start.elapsed());
    }

    pub(crate) fn dialed(&self, counter: &Counter, peers: usize) {
        counter.add(peers as u64);
        self.first_dial.get_or_init(|| self.start.elapsed());
    }

    /// Returns whether this is the topic's first neighbor.
    pub(crate) fn joined(&self) -> bool {
        self.joined.add(1);
        self.first_neighbor.set(self.start.elapsed()).is_ok()
    }

    /// Everything that is counted here. Fields that belong to the queues stay zero.
    pub(crate) fn snapshot(&self) -> TopicStats {
        TopicStats::read(&self.counts)
    }
}

#[derive(Debug, Default)]
pub(crate) struct DhtCounters {
    pub(crate) lookups: Counter,
    pub(crate) answered: Counter,
    pub(crate) stores: Counter,
    pub(crate) stored: Counter,
    /// Lookups of the present client in a row that no node answered.
    pub(crate) unanswered_in_a_row: Counter,
    /// Whether the last lookup was answered. A lookup that was cut off without a value does not change this.
    pub(crate) answers: AtomicBool,
    last_success: Mutex<Option<Instant>>,
}

impl DhtCounters {
    pub(crate) fn success(&self) {
        *self.last_success.lock().unpoisoned() = Some(Instant::now());
    }

    /// How long ago the last success was; `None` if there was none.
    pub(crate) fn silent_for(&self) -> Option<Duration> {
        let last = *self.last_success.lock().unpoisoned();
        last.map(|at| at.elapsed())
    }

    pub(crate) fn health(&self, routing_table: usize) -> DhtHealth {
        DhtHealth {
            routing_table,
            lookups: self.lookups.get(),
            lookups_answered: self.answered.get(),
            stores: self.stores.get(),
            stores_acknowledged: self.stored.get(),
            last_success: self.silent_for(),
        }
    }
}
