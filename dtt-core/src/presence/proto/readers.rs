//! The members that read the records of this node, and what each of them has not read yet.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{base::ids::PeerId, presence::timers};

/// Records that a reader gets at once.
const BATCH: usize = 64;

#[derive(Debug)]
struct Reader {
    peer: PeerId,
    until: Duration,
    unread: BTreeSet<PeerId>,
    /// Records that it probably has from another peer, and when they are sent anyway.
    deferred: BTreeSet<PeerId>,
    deferred_until: Duration,
    /// Whether it is a neighbor. Others have neighbors of their own from whom they read.
    is_neighbor: bool,
    /// The earliest time of its next batch.
    next: Duration,
}

/// Subscriptions by id: a peer may subscribe again before its last one has ended.
#[derive(Debug, Default)]
pub(super) struct Readers {
    readers: BTreeMap<u64, Reader>,
    last: u64,
    /// Neighbors whose subscription has ended, as when its proof expired. They may have no other source of what has changed since.
    interrupted: BTreeSet<PeerId>,
}

impl Readers {
    /// A member begins to read, until this time. It gets the records of `everybody` from `deferred_until` on.
    pub(super) fn add(
        &mut self,
        peer: PeerId,
        until: Duration,
        everybody: impl Iterator<Item = PeerId>,
        deferred_until: Duration,
        is_neighbor: bool,
    ) -> u64 {
        let deferred_until = if self.interrupted.remove(&peer) { Duration::ZERO } else { deferred_until };
        let deferred = everybody.filter(|member| *member != peer).collect();
        let reader = Reader {
            peer,
            until,
            unread: BTreeSet::new(),
            deferred,
            deferred_until,
            is_neighbor,
            next: Duration::ZERO,
        };
        self.last += 1;
        self.readers.insert(self.last, reader);
        self.last
    }

    /// Renews a lease, and queues the record of `own`.
    pub(super) fn renew(&mut self, reader: u64, until: Duration, own: PeerId) {
        if let Some(state) = self.readers.get_mut(&reader) {
            state.until = until;
            state.next = Duration::ZERO;
            state.unread.insert(own);
        }
    }

    /// Marks a peer as a neighbor, with the time at which its deferred records are due. `None` if it is no longer one.
    pub(super) fn is_neighbor(&mut self, peer: &PeerId, deferred_until: Option<Duration>) {
        self.interrupted.remove(peer);
        for state in self.readers.values_mut().filter(|state| state.peer == *peer) {
            state.is_neighbor = deferred_until.is_some();
            state.deferred_until = deferred_until.unwrap_or_default();
        }
    }

    /// A peer has restarted, so its deferred records are due at once.
    pub(super) fn has_begun(&mut self, peer: &PeerId) {
        for state in self.readers.values_mut().filter(|state| state.peer == *peer) {
            state.deferred_until = Duration::ZERO;
        }
    }

    pub(super) fn contains(&self, peer: &PeerId) -> bool {
        self.readers.values().any(|state| state.peer == *peer)
    }

    /// A member gets its own record.
    pub(super) fn send_back(&mut self, peer: &PeerId) {
        for state in self.readers.values_mut().filter(|state| state.peer == *peer) {
            state.unread.insert(*peer);
        }
    }

    /// What is unread goes out at once.
    pub(super) fn end_pauses(&mut self) {
        for state in self.readers.values_mut() {
            state.next = Duration::ZERO;
        }
    }

    pub(super) fn remove(&mut self, reader: u64) {
        if let Some(ended) = self.readers.remove(&reader).filter(|ended| ended.is_neighbor) {
            self.interrupted.insert(ended.peer);
        }
    }

    pub(super) fn clear(&mut self) {
        self.readers.clear();
    }

    /// Queues a new record for all readers but its sender and its subject.
    pub(super) fn has_new(&mut self, member: &PeerId, from: Option<&PeerId>) {
        for reader in self.readers.values_mut().filter(|reader| Some(&reader.peer) != from && reader.peer != *member) {
            if reader.is_neighbor { &mut reader.unread } else { &mut reader.deferred }.insert(*member);
        }
    }

    /// A reader has the record of this member.
    pub(super) fn has_read(&mut self, reader: &PeerId, member: &PeerId) {
        for state in self.readers.values_mut().filter(|state| state.peer == *reader) {
            state.unread.remove(member);
            state.deferred.remove(member);
        }
    }

    /// The members whose records a reader gets now, and when to poll again.
    pub(super) fn next(&mut self, now: Duration, reader: u64, members: usize) -> Option<(Vec<PeerId>, Duration)> {
        let state = self.readers.get_mut(&reader)?;
        if now >= state.until {
            self.readers.remove(&reader);
            return None;
        }
        if state.is_neighbor && now >= state.deferred_until {
            state.unread.append(&mut state.deferred);
        }
        if state.unread.is_empty() {
            let waits = state.is_neighbor && !state.deferred.is_empty();
            return Some((Vec::new(), if waits { state.deferred_until.min(state.until) } else { state.until }));
        }
        if now < state.next {
            return Some((Vec::new(), state.next));
        }
        let batch: Vec<PeerId> = std::iter::from_fn(|| state.unread.pop_first()).take(BATCH).collect();
        // What was known when the reader came goes without a pause.
        if state.unread.is_empty() {
            state.next = now
                + (timers::BATCH_DELAY + timers::BATCH_DELAY_PER_MEMBER * members as u32).min(timers::MAX_BATCH_DELAY);
        }
        Some((batch, now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_neighbor_that_subscribes_again_does_not_wait_for_the_records() {
        let [neighbor, other] = [[1; 32], [2; 32]];
        let read_once = |readers: &mut Readers| {
            let reader = readers.add(neighbor, timers::LEASE, [other].into_iter(), timers::FULL_SYNC_DELAYS[0], true);
            let (batch, _) = readers.next(Duration::ZERO, reader, 2).unwrap();
            readers.remove(reader);
            batch
        };

        let mut readers = Readers::default();
        assert!(read_once(&mut readers).is_empty());
        assert_eq!(read_once(&mut readers), [other]);

        readers.is_neighbor(&neighbor, None);
        assert!(read_once(&mut readers).is_empty(), "it has had other neighbors since");
    }
}
