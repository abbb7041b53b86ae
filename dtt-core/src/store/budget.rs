//! How much each member may get of this node.

use std::{num::NonZeroUsize, time::Duration};

use bytes::Bytes;
use lru::LruCache;

use crate::base::{ids::PeerId, token_bucket::TokenBucket};

/// What one member may get of this node: so much at once, beside eight of the largest payloads and the whole log, and a
/// sixteenth of that a second, without the log. Each question costs something by itself. A payload that was announced to a
/// member is not part of this (`net/topic/serving.rs`).
const ANSWER_BYTES: usize = 8_000_000;
pub(crate) const QUESTION_BYTES: usize = 20_000;

const MAX_PEERS: NonZeroUsize = NonZeroUsize::new(256).unwrap();

#[derive(Debug)]
pub(crate) struct Budget {
    /// What each member may get at once, and how much more each second.
    most: f64,
    per_second: f64,
    /// What each member may still get.
    buckets: LruCache<PeerId, TokenBucket<Duration>>,
}

impl Budget {
    pub(crate) fn new(max_payload: usize, log_size: usize) -> Self {
        let at_once = (ANSWER_BYTES + 8 * max_payload) as f64;
        Self { most: at_once + log_size as f64, per_second: at_once / 16.0, buckets: LruCache::sparse(MAX_PEERS) }
    }

    /// Whether a member may get so many bytes now. They are taken off its budget.
    pub(crate) fn may_get(&mut self, now: Duration, peer: PeerId, bytes: usize) -> bool {
        self.buckets.get_or_insert_mut(peer, || TokenBucket::new(self.per_second, self.most, now)).try_take(bytes, now)
    }

    /// Shortens an answer to what the member may get.
    pub(crate) fn limit(&mut self, now: Duration, peer: PeerId, answer: &mut Vec<Bytes>) {
        answer.retain(|message| self.may_get(now, peer, message.len()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_gets_the_whole_log_at_once_and_not_again_and_again() {
        let (log, message) = (64 << 20, Bytes::from(vec![7; 1 << 20]));
        let mut budget = Budget::new(0, log);
        let mut get = |second: u64| {
            let mut answer = vec![message.clone(); log / message.len()];
            budget.limit(Duration::from_secs(second), [2; 32], &mut answer);
            answer.len()
        };
        assert_eq!(get(0), 64);
        let later: usize = (1..=100).map(get).sum();
        assert!((40..=60).contains(&later), "half a megabyte a second: {later} MiB");
        assert!(!budget.may_get(Duration::from_secs(100), [2; 32], 1 << 24));
        assert!(budget.may_get(Duration::from_secs(100), [3; 32], 1 << 24));
    }
}
