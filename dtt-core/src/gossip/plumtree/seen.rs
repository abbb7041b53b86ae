//! The messages that have passed: their ids, to recognize duplicates, and the last ones whole, to answer grafts.

use std::{
    collections::{HashMap, VecDeque},
    time::Duration,
};

use super::message::{Gossip, Id};
use crate::gossip::timers;

/// These bounds are several times what can be on its way to a slow neighbor.
pub(super) const MAX_IDS: usize = 100_000;
pub(super) const MAX_BYTES: usize = 8 << 20;
/// Ids are kept of no more than this many bytes of messages.
pub(super) const MAX_ID_BYTES: usize = 3 * MAX_BYTES;

/// Half an id is as hard to forge as a signature.
pub(super) type Key = u128;

pub(super) fn key(id: &Id) -> Key {
    Key::from_le_bytes(std::array::from_fn(|at| id[at]))
}

#[derive(Debug, Default)]
pub(super) struct Seen {
    /// How long an id is kept.
    period: Duration,
    /// Each id's insertion number, and the next one.
    positions: HashMap<Key, u64>,
    next: u64,
    /// With the time and size of their messages, the oldest first. `messages` belongs to the last of them.
    ids: VecDeque<(Key, Duration, usize)>,
    id_bytes: usize,
    messages: VecDeque<Gossip>,
    bytes: usize,
}

impl Seen {
    pub(super) fn new(period: Duration) -> Self {
        Self { period, ..Self::default() }
    }

    pub(super) fn contains(&self, id: &Id) -> bool {
        self.positions.contains_key(&key(id))
    }

    pub(super) fn get(&self, id: &Id) -> Option<&Gossip> {
        let back = usize::try_from(self.next - self.positions.get(&key(id))?).ok()?;
        self.messages.get(self.messages.len().checked_sub(back)?)
    }

    pub(super) fn add(&mut self, now: Duration, gossip: Gossip) {
        self.positions.insert(key(&gossip.id), self.next);
        self.next += 1;
        self.ids.push_back((key(&gossip.id), now, size(&gossip)));
        self.id_bytes += size(&gossip);
        self.bytes += size(&gossip);
        self.messages.push_back(gossip);
        self.expire(now);
    }

    /// Forgets what is too old or too much.
    pub(super) fn expire(&mut self, now: Duration) {
        while let Some((_, at, _)) = self.ids.get(self.ids.len() - self.messages.len())
            && (self.bytes > MAX_BYTES || self.messages.len() > MAX_IDS || *at + timers::GRAFT_PERIOD <= now)
        {
            self.bytes -= self.messages.pop_front().as_ref().map_or(0, size);
        }
        while let Some((key, at, size)) = self.ids.front().copied()
            && (self.ids.len() > MAX_IDS || self.id_bytes > MAX_ID_BYTES || at + self.period <= now)
        {
            // A message that was published again has a later insertion number.
            if self.positions.get(&key) == Some(&(self.next - self.ids.len() as u64)) {
                self.positions.remove(&key);
            }
            self.ids.pop_front();
            self.id_bytes -= size;
        }
        if self.ids.is_empty() && self.next > 0 {
            *self = Self::new(self.period);
        }
    }
}

fn size(gossip: &Gossip) -> usize {
    size_of::<Gossip>() + gossip.content.len()
}
