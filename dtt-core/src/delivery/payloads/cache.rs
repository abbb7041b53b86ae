//! The payloads that are being downloaded, and the last ones that were cut into pieces. The replica holds what other members still need.

use lru::LruCache;

use super::payload::Payload;
use crate::wire::v2::Detached;

const MAX_ENTRIES: usize = 8192;
/// The limit of its bytes, as a multiple of the largest payload.
pub(super) const CACHE_FACTOR: usize = 16;

#[derive(Debug)]
pub(super) struct Cache {
    /// In insertion order, each with its size at insertion.
    payloads: LruCache<Detached, (Payload, usize)>,
    bytes: usize,
    limit: usize,
}

impl Cache {
    pub(super) fn new(max_payload: usize) -> Self {
        Self { payloads: LruCache::unbounded(), bytes: 0, limit: max_payload * CACHE_FACTOR }
    }

    pub(super) fn get(&self, wanted: &Detached) -> Option<&Payload> {
        self.payloads.peek(wanted).map(|(payload, _)| payload)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Payload> {
        self.payloads.iter().map(|(_, (payload, _))| payload)
    }

    /// Inserts a payload, or updates its size. Evicts the oldest ones that are not being downloaded.
    pub(super) fn put(&mut self, payload: Payload) {
        let bytes = payload.bytes();
        self.bytes += bytes;
        self.bytes -= self.payloads.put(payload.payload, (payload, bytes)).map_or(0, |(_, bytes)| bytes);
        while self.bytes > self.limit || self.payloads.len() > MAX_ENTRIES {
            let oldest = self.payloads.iter().rev().find(|(_, (payload, _))| !payload.is_downloading());
            let Some(oldest) = oldest.map(|(oldest, _)| *oldest) else { break };
            self.bytes -= self.payloads.pop(&oldest).map_or(0, |(_, bytes)| bytes);
        }
    }
}
