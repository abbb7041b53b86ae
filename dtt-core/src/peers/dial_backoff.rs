//! The node's one rule for when a peer that does not answer is tried again.

use super::timers;
use crate::base::{backoff::Backoff, time::Instant};

/// Why a peer is dialed, which caps its backoff.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DialPriority {
    /// A message or a request waits for it. The cap is the length of a dial, so a healed partition is noticed within seconds, and the dials
    /// of two nodes behind NATs overlap.
    Waiting,
    /// It is only remembered, and may be gone for good.
    Cached,
}

/// Failed attempts. The next delay is the time between the first and the last one. So it doubles, however many callers try.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attempts {
    first: Instant,
    last: Instant,
    /// Shortens the delays below the cap. Both ends of a broken link would otherwise redial in step, and find each other no sooner than one.
    jitter: f64,
}

impl Attempts {
    /// An attempt begins now, after the `earlier` ones.
    pub(crate) fn after(earlier: Option<Self>) -> Self {
        let last = Instant::now();
        Self { first: earlier.map_or(last, |earlier| earlier.first), last, jitter: rand::random_range(0.5..1.0) }
    }

    /// When the next attempt may begin.
    pub(crate) fn next(&self, need: DialPriority) -> Instant {
        let cap = if need == DialPriority::Waiting { timers::DIAL_TIMEOUT } else { timers::MAX_DIAL_BACKOFF };

        let mut failing_for = self.last - self.first;
        if failing_for > timers::DIAL_TIMEOUT {
            failing_for = failing_for.mul_f64(self.jitter).max(timers::DIAL_TIMEOUT);
        }
        self.last + Backoff::doubling(timers::MIN_DIAL_BACKOFF, cap).after_failing_for(failing_for)
    }

    /// Whether the last attempt has only just begun.
    pub(crate) fn is_fresh(&self) -> bool {
        self.last.elapsed() < timers::MIN_DIAL_BACKOFF
    }

    /// Whether nobody has wanted another attempt.
    pub(crate) fn is_stale(&self) -> bool {
        self.last.elapsed() > timers::MAX_DIAL_BACKOFF * 2
    }
}
