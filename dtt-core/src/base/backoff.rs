//! The engine's one formula for the delay before a retry.

#![cfg_attr(not(feature = "net"), allow(dead_code))]

use std::time::Duration;

/// Delays that grow from `first` to `max`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Backoff {
    pub(crate) first: Duration,
    pub(crate) max: Duration,
    /// `None` if each delay adds `first`.
    factor: Option<u32>,
}

impl Backoff {
    pub(crate) const fn doubling(first: Duration, max: Duration) -> Self {
        Self::exponential(first, 2, max)
    }

    pub(crate) const fn exponential(first: Duration, factor: u32, max: Duration) -> Self {
        Self { first, max, factor: Some(factor) }
    }

    pub(crate) const fn linear(first: Duration, max: Duration) -> Self {
        Self { first, max, factor: None }
    }

    /// The delay after the attempt with this number, counted from 0.
    pub(crate) fn delay(&self, attempt: u32) -> Duration {
        let times = self.factor.map_or(attempt.saturating_add(1), |factor| factor.saturating_pow(attempt));
        self.first.saturating_mul(times).min(self.max)
    }

    /// The delay that follows `last`.
    pub(crate) fn after(&self, last: Duration) -> Duration {
        self.factor.map_or(last.saturating_add(self.first), |factor| last.saturating_mul(factor)).min(self.max)
    }

    /// The delay after attempts that have failed for so long. It doubles with time, however many callers try.
    pub(crate) fn after_failing_for(&self, time: Duration) -> Duration {
        time.clamp(self.first, self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_grow_to_the_cap_and_never_overflow() {
        let (first, max) = (Duration::from_secs(1), Duration::from_secs(5));
        for (backoff, seconds) in
            [(Backoff::doubling(first, max), [1, 2, 4, 5, 5]), (Backoff::linear(first, max), [1, 2, 3, 4, 5])]
        {
            assert_eq!([0, 1, 2, 3, u32::MAX].map(|attempt| backoff.delay(attempt).as_secs()), seconds);
            assert!((0..9).all(|attempt| backoff.after(backoff.delay(attempt)) == backoff.delay(attempt + 1)));
        }
    }
}
