//! Per-peer rate limits for responses.

use std::{num::NonZeroUsize, time::Duration};

use lru::LruCache;

use crate::base::{ids::PeerId, token_bucket::TokenBucket};

/// The burst is this, plus eight of the largest payloads, plus the log's size. A sixteenth of the first two refills each second. Each
/// request also has a fixed cost. The first download of a payload is exempt (`delivery/payloads/serving.rs`).
const BASE_BURST: usize = 8_000_000;
pub(crate) const REQUEST_COST: usize = 20_000;

const MAX_PEERS: NonZeroUsize = NonZeroUsize::new(256).unwrap();

#[derive(Debug)]
pub(crate) struct Budget {
    /// In bytes.
    burst: f64,
    per_second: f64,
    /// How far the buckets' clock is ahead.
    credit: Duration,
    buckets: LruCache<PeerId, TokenBucket<Duration>>,
}

impl Budget {
    pub(crate) fn new(max_payload: usize, log_size: usize) -> Self {
        let base = (BASE_BURST + 8 * max_payload) as f64;
        Self {
            burst: base + log_size as f64,
            per_second: base / 16.0,
            credit: Duration::ZERO,
            buckets: LruCache::sparse(MAX_PEERS),
        }
    }

    /// Charges a peer for these bytes. Returns false if it is over its limit.
    pub(crate) fn may_get(&mut self, now: Duration, peer: PeerId, bytes: usize) -> bool {
        let now = now + self.credit;
        self.buckets.get_or_insert_mut(peer, || TokenBucket::new(self.per_second, self.burst, now)).try_take(bytes, now)
    }

    /// Refills every bucket by what a running total of bytes has grown.
    pub(crate) fn credit(&mut self, total: u64) {
        self.credit = self.credit.max(Duration::from_secs_f64(total as f64 / self.per_second));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_gets_the_whole_log_at_once_and_not_again_and_again() {
        let mut budget = Budget::new(0, 64 << 20);
        let mut get =
            |second: u64| (0..64).filter(|_| budget.may_get(Duration::from_secs(second), [2; 32], 1 << 20)).count();
        assert_eq!(get(0), 64);
        let later: usize = (1..=100).map(get).sum();
        assert!((40..=60).contains(&later), "half a megabyte a second: {later} MiB");
        assert!(!budget.may_get(Duration::from_secs(100), [2; 32], 1 << 24));
        assert!(budget.may_get(Duration::from_secs(100), [3; 32], 1 << 24));
    }
}
