//! The store in memory: the last envelopes of a topic, within `delivery.log_size` and `delivery.log_age`.
//!
//! An envelope is dropped with its payload, so that no Have offers what cannot be sent.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use lru::LruCache;

use crate::{
    base::{ids::SessionId, ranges::Ranges, timeline::Millis},
    wire::v2::{Detached, Envelope},
};

/// What an entry costs beside its bytes.
const OVERHEAD: usize = 128;
/// Last messages of sessions may take one part in so many.
const TAIL_SHARE: usize = 4;

#[derive(Debug)]
pub(crate) struct MemoryStore {
    limit: usize,
    max_age: Millis,
    sessions: BTreeMap<SessionId, Envelopes>,
    /// In the order of arrival.
    recent: VecDeque<(Millis, SessionId, u64)>,
    /// The last message of each session stays for longer, so that a busy author does not push a quiet one out. With its size.
    tails: LruCache<SessionId, (u64, usize)>,
    tail_bytes: usize,
    bytes: usize,
    arrivals: u64,
    /// By the ranks of their envelopes.
    payloads: BTreeMap<u64, (SessionId, u64, Detached, Bytes)>,
    payload_bytes: usize,
}

#[derive(Debug, Default)]
struct Envelopes {
    numbers: Ranges,
    /// Each with its rank in the order of arrival.
    by_number: BTreeMap<u64, (u64, Bytes)>,
}

impl MemoryStore {
    pub(crate) fn new(limit: usize, max_age: Millis) -> Self {
        Self {
            limit,
            max_age,
            sessions: BTreeMap::new(),
            recent: VecDeque::new(),
            tails: LruCache::unbounded(),
            tail_bytes: 0,
            bytes: 0,
            arrivals: 0,
            payloads: BTreeMap::new(),
            payload_bytes: 0,
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn numbers(&self, id: &SessionId) -> Ranges {
        self.sessions.get(id).map(|it| it.numbers.clone()).unwrap_or_default()
    }

    pub(crate) fn get(&self, id: &SessionId, number: u64) -> Option<&Bytes> {
        Some(&self.sessions.get(id)?.by_number.get(&number)?.1)
    }

    /// What the author has published.
    #[cfg(feature = "net")]
    pub(crate) fn content(&self, id: &SessionId, number: u64) -> Option<Bytes> {
        let (rank, envelope) = self.sessions.get(id)?.by_number.get(&number)?;
        match self.payloads.get(rank) {
            Some((.., content)) => Some(content.clone()),
            None => Envelope::of_log(envelope).filter(|it| !it.head.detached).map(|it| it.payload),
        }
    }

    pub(crate) fn add(&mut self, now: Millis, id: SessionId, number: u64, envelope: &[u8]) {
        if counted_size(envelope) > self.limit || self.get(&id, number).is_some() {
            return;
        }
        self.insert(id, number, envelope);
        self.recent.push_back((now, id, number));
        self.trim(now);
    }

    /// Adds the last message of a session that is past the age limit already. It takes only free room, so it displaces nothing newer.
    pub(crate) fn add_old_tail(&mut self, id: SessionId, number: u64, envelope: &[u8]) {
        let size = counted_size(envelope);
        let fits = self.bytes + size <= self.limit && self.tail_bytes + size <= self.limit / TAIL_SHARE;
        if fits && self.numbers(&id).end() <= Some(number) {
            self.insert(id, number, envelope);
            self.keep_tail(id, number);
        }
    }

    /// Adds a message's content, if its envelope is here and detached. Drops the oldest such messages beyond `limit` bytes.
    pub(crate) fn add_payload(&mut self, id: SessionId, number: u64, content: &Bytes, limit: usize) {
        let Some((rank, envelope)) = self.sessions.get(&id).and_then(|it| it.by_number.get(&number)) else { return };
        if !Envelope::claims_detached(envelope) || self.payloads.contains_key(rank) {
            return;
        }
        let Some(payload) = Envelope::of_log(envelope).and_then(|it| Detached::from_bytes(&it.payload)) else { return };
        self.payloads.insert(*rank, (id, number, payload, content.clone()));
        self.payload_bytes += content.len();
        while self.payload_bytes > limit
            && let Some(&(id, number, ..)) = self.payloads.values().next()
        {
            self.remove(&id, number);
        }
    }

    /// The messages that have to go for the payloads to fit into `limit` bytes.
    pub(crate) fn payloads_beyond(&self, limit: usize) -> impl Iterator<Item = (SessionId, u64)> {
        let mut left = self.payload_bytes;
        self.payloads.values().map_while(move |(id, number, _, content)| {
            let is_over = left > limit;
            left -= content.len();
            is_over.then_some((*id, *number))
        })
    }

    pub(crate) fn payload(&self, wanted: &Detached) -> Option<Bytes> {
        self.payloads.values().find_map(|(_, _, payload, content)| (payload == wanted).then(|| content.clone()))
    }

    fn insert(&mut self, id: SessionId, number: u64, envelope: &[u8]) {
        let session = self.sessions.entry(id).or_default();
        session.numbers.insert(number);
        // A copy, since a slice would keep a whole frame with its pushed payload alive.
        session.by_number.insert(number, (self.arrivals, Bytes::copy_from_slice(envelope)));
        self.arrivals += 1;
        self.bytes += counted_size(envelope);
    }

    /// These messages in the order of their arrival, but each author's in sequence.
    pub(crate) fn read(&self, wanted: &BTreeMap<SessionId, Ranges>) -> Vec<Bytes> {
        let mut found = Vec::new();
        let mut last_author = [0; 32];
        let mut last_rank = 0;
        for (id, numbers) in wanted {
            let Some(session) = self.sessions.get(id) else { continue };
            for (_, (rank, envelope)) in numbers.iter().flat_map(|(first, end)| session.by_number.range(first..end)) {
                last_rank = if last_author == id.author { last_rank.max(*rank) } else { *rank };
                last_author = id.author;
                found.push((last_rank, envelope.clone()));
            }
        }

        found.sort_by_key(|(rank, _)| *rank);
        found.into_iter().map(|(_, envelope)| envelope).collect()
    }

    /// When the oldest message expires.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.recent.front().map(|(at, ..)| at + self.max_age)
    }

    pub(crate) fn trim(&mut self, now: Millis) {
        while (self.bytes > self.limit || self.deadline().is_some_and(|at| at <= now))
            && let Some((_, id, number)) = self.recent.pop_front()
        {
            if self.sessions.get(&id).and_then(|it| it.numbers.end()) == Some(number + 1) {
                self.keep_tail(id, number);
            } else {
                self.remove(&id, number);
            }
        }
    }

    /// Replaces the session's earlier tail, and drops the oldest tails beyond their share.
    fn keep_tail(&mut self, id: SessionId, number: u64) {
        let size = self.get(&id, number).map_or(OVERHEAD, |envelope| counted_size(envelope));
        self.tail_bytes += size;
        let mut replaced = self.tails.push(id, (number, size));
        while let Some((id, (number, size))) =
            replaced.take().or_else(|| (self.tail_bytes > self.limit / TAIL_SHARE).then(|| self.tails.pop_lru())?)
        {
            self.tail_bytes -= size;
            self.remove(&id, number);
        }
    }

    fn remove(&mut self, id: &SessionId, number: u64) {
        let Some(session) = self.sessions.get_mut(id) else { return };
        session.numbers.remove(number);
        if let Some((rank, envelope)) = session.by_number.remove(&number) {
            self.bytes -= counted_size(&envelope);
            self.payload_bytes -= self.payloads.remove(&rank).map_or(0, |(.., content)| content.len());
        }
        if session.by_number.is_empty() {
            self.sessions.remove(id);
        }
    }
}

/// What an envelope counts for in the store's limit.
fn counted_size(envelope: &[u8]) -> usize {
    envelope.len() - Envelope::proof_length(envelope) + OVERHEAD
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::SessionId;
    use crate::base::ranges::Ranges;

    #[test]
    fn it_stays_within_its_limits_and_keeps_the_last_message_of_a_quiet_author() {
        let id = |session| SessionId { author: [1; 32], session, signed: true };
        let mut store = MemoryStore::new(10_000, 600);
        store.add(0, id(0), 0, &[0; 100]);
        for number in 0..1000 {
            store.add(0, id(1), number, &[0; 872]);
            assert!(store.bytes() <= 10_000);
        }
        assert_eq!([0, 1].map(|session| store.numbers(&id(session))), [Ranges::of(0, 1), Ranges::of(991, 1000)]);
        store.trim(600);
        assert_eq!((store.numbers(&id(1)), store.bytes(), store.deadline()), (Ranges::of(999, 1000), 1228, None));
        for session in 2..1000 {
            store.add(600, id(session), 0, &[0; 872]);
        }
        store.trim(1200);
        assert_eq!((store.bytes(), store.sessions.len()), (2000, 2));
    }

    #[test]
    fn an_old_last_message_takes_only_free_room() {
        let id = |session| SessionId { author: [1; 32], session, signed: true };
        let mut store = MemoryStore::new(10_000, 600);
        store.add_old_tail(id(0), 3, &[0; 872]);
        store.add_old_tail(id(0), 5, &[0; 872]);
        store.add_old_tail(id(0), 4, &[0; 872]);
        store.add_old_tail(id(1), 0, &[0; 1373]);
        assert_eq!((store.numbers(&id(0)), store.bytes(), store.deadline()), (Ranges::of(5, 6), 1000, None));
        store.add(0, id(2), 0, &[0; 7872]);
        store.add_old_tail(id(1), 0, &[0; 873]);
        assert_eq!(store.bytes(), 9000);
        store.add_old_tail(id(1), 0, &[0; 872]);
        assert_eq!(store.bytes(), 10_000);
    }
}
