//! The engine's one rate limiter.

use std::{ops::Sub, time::Duration};

/// A token bucket that starts full. `T` is a point in time: an `Instant`, or a state machine's `Duration`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TokenBucket<T> {
    per_second: f64,
    burst: f64,
    tokens: f64,
    refilled: T,
}

impl<T: Copy + Ord + Sub<Output = Duration>> TokenBucket<T> {
    pub(crate) fn new(per_second: f64, burst: f64, now: T) -> Self {
        Self { per_second, burst, tokens: burst, refilled: now }
    }

    /// Takes `count` tokens, or none if there are fewer.
    pub(crate) fn try_take(&mut self, count: usize, now: T) -> bool {
        let elapsed = now.max(self.refilled) - self.refilled;
        self.tokens = (self.tokens + elapsed.as_secs_f64() * self.per_second).min(self.burst);
        self.refilled = now;
        let is_allowed = self.tokens >= count as f64;
        if is_allowed {
            self.tokens -= count as f64;
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_refills_at_its_rate_up_to_its_burst_and_a_refusal_costs_nothing() {
        let mut bucket = TokenBucket::new(2.0, 5.0, Duration::ZERO);
        let mut take = |count, second| bucket.try_take(count, Duration::from_secs(second));
        assert_eq!([take(6, 0), take(5, 0), take(1, 0)], [false, true, false]);
        assert_eq!([take(3, 1), take(2, 1)], [false, true]);
        assert_eq!([take(6, 100), take(5, 100)], [false, true]);
    }
}
