//! The payloads that a node has in memory. Adding one costs the same however many there are.

use lru::LruCache;

use super::payload::Payload;
use crate::{base::time::Instant, delivery::timers, wire::v2::Detached};

/// Which payloads are needed depends on time and neighbors, so it takes a full scan. Scans are amortized to this many entries per call.
const SCANNED_PER_CALL: usize = 32;

#[derive(Debug)]
pub(super) struct Cache {
    /// In insertion order, each with its size at insertion.
    payloads: LruCache<Detached, (Payload, usize)>,
    bytes: usize,
    /// Those of other authors, and this node's own.
    needed: [Needed; 2],
}

/// The payloads that were needed at the last scan, and those that have been added since.
#[derive(Debug, Default)]
struct Needed {
    count: usize,
    bytes: usize,
    scanned: Option<Instant>,
    calls: usize,
}

impl Cache {
    pub(super) fn new() -> Self {
        Self { payloads: LruCache::unbounded(), bytes: 0, needed: Default::default() }
    }

    pub(super) fn get(&self, wanted: &Detached) -> Option<&Payload> {
        self.payloads.peek(wanted).map(|(payload, _)| payload)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Payload> {
        self.payloads.iter().map(|(_, (payload, _))| payload)
    }

    /// Inserts a payload, or updates its size.
    pub(super) fn put(&mut self, payload: Payload) {
        let (bytes, needed) = (payload.bytes(), &mut self.needed[usize::from(payload.ordinal.author.is_none())]);
        let before = self.payloads.put(payload.payload, (payload, bytes)).map(|(_, bytes)| bytes);
        needed.count += usize::from(before.is_none());
        needed.bytes += bytes.saturating_sub(before.unwrap_or(0));
        self.bytes = self.bytes + bytes - before.unwrap_or(0);
    }

    /// Evicts the oldest payloads that are not needed, down to these limits.
    pub(super) fn trim(&mut self, bytes: usize, count: usize, is_needed: impl Fn(&Payload) -> bool) {
        while self.bytes > bytes || self.payloads.len() > count {
            let oldest = self.payloads.iter().rev().find(|(_, (payload, _))| !is_needed(payload));
            let Some(oldest) = oldest.map(|(oldest, _)| *oldest) else { break };
            self.bytes -= self.payloads.pop(&oldest).map_or(0, |(_, bytes)| bytes);
        }
    }

    /// How many payloads of this node, or of others, are needed, and their bytes.
    pub(super) fn needed(&mut self, is_own: bool, is_needed: impl Fn(&Payload) -> bool) -> (usize, usize) {
        let needed = &mut self.needed[usize::from(is_own)];
        needed.calls += 1;
        let is_stale = needed.scanned.is_none_or(|at| at.elapsed() >= timers::PAYLOAD_POLL_INTERVAL);
        if is_stale || needed.calls * SCANNED_PER_CALL >= self.payloads.len() {
            let payloads = self.payloads.iter().map(|(_, (payload, _))| payload);
            let payloads = payloads.filter(|payload| payload.ordinal.author.is_none() == is_own && is_needed(payload));
            let (count, bytes) = payloads.fold((0, 0), |(count, bytes), payload| (count + 1, bytes + payload.bytes()));
            *needed = Needed { count, bytes, scanned: Some(Instant::now()), calls: 0 };
        }
        (needed.count, needed.bytes)
    }
}
