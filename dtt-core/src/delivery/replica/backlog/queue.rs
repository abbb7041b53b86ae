//! One session's retained messages, and how far each neighbor has come in them.

use std::collections::{BTreeMap, VecDeque};

use crate::{
    base::{ids::PeerId, timeline::Millis},
    store::Stored,
    wire::v2::Detached,
};

#[derive(Debug, Default)]
pub(super) struct Queue {
    pub(super) entries: VecDeque<Entry>,
    pub(super) bytes: u64,
    pub(super) end: Position,
    /// The neighbors that lack any of it, each with the time of its last progress.
    pub(super) readers: BTreeMap<PeerId, (Position, Millis)>,
    /// Whether gossip may have left out a message or a payload. A neighbor then has to fetch the rest, however little it is.
    pub(super) may_be_skipped: bool,
    /// What the backlog's ranking has of this queue.
    pub(super) rank: Rank,
    pub(super) ranked_lag: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    /// The queue's bytes that nobody is waited for, or that a log has too.
    pub(super) spare: u64,
    pub(super) bytes: u64,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Position {
    pub(super) number: u64,
    /// The bytes before it, and those of them that gossip carries.
    pub(super) offset: u64,
    pub(super) gossiped: u64,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) position: Position,
    pub(super) size: u64,
    pub(super) at: Millis,
    pub(super) message: Stored,
}

impl Entry {
    pub(super) fn has_payload(&self, payload: &Detached) -> bool {
        self.message.payload.is_some() && self.message.detached() == Some(*payload)
    }
}

impl Queue {
    pub(super) fn index_of(&self, number: u64) -> usize {
        self.entries.partition_point(|entry| entry.position.number < number)
    }

    pub(super) fn lag(&self, peer: &PeerId) -> u64 {
        self.readers.get(peer).map_or(0, |(position, _)| self.end.offset - position.offset)
    }

    pub(super) fn gossip_lag(&self, peer: &PeerId) -> u64 {
        self.readers.get(peer).map_or(0, |(position, _)| self.end.gossiped - position.gossiped)
    }

    pub(super) fn next_of(&self, peer: &PeerId) -> Option<&Entry> {
        self.entries.get(self.index_of(self.readers.get(peer)?.0.number))
    }

    /// The position of a later number. It is interpolated where the entries are gone.
    pub(super) fn position_of(&self, from: Position, number: u64) -> Position {
        let to = self.entries.get(self.index_of(number)).map_or(self.end, |entry| entry.position);
        let share = (number - from.number) as f64 / (to.number - from.number) as f64;
        let between = |from: u64, to: u64| from + (to.saturating_sub(from) as f64 * share.min(1.0)) as u64;
        Position { number, offset: between(from.offset, to.offset), gossiped: between(from.gossiped, to.gossiped) }
    }

    pub(super) fn pop(&mut self) -> u64 {
        let size = self.entries.pop_front().map_or(0, |entry| entry.size);
        self.bytes -= size;
        size
    }
}
