//! The node's one rule for when a peer that does not answer is tried again.

use std::time::Duration;

use crate::base::{backoff::Backoff, time::Instant};

/// The longest dial. A handshake repeats its packets ever more rarely, so a new dial reaches a recovered network sooner.
pub(crate) const DIAL: Duration = Duration::from_secs(10);
const MIN_BACKOFF: Duration = Duration::from_secs(1);
/// Nothing may tell the node that the network is back, so it dials as often as it looks in the DHT.
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// Why a peer is dialed, which caps its backoff.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DialPriority {
    /// A message or a question waits for it. The cap is the length of a dial, so a healed partition is noticed within seconds,
    /// and the dials of two nodes behind NATs overlap.
    Waiting,
    /// It is only remembered, and may be gone for good.
    Cached,
}

/// Unanswered attempts. The next one follows the last one by as much as that followed the first. So the intervals double, and do
/// not grow faster if more callers try.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attempts {
    first: Instant,
    last: Instant,
}

impl Attempts {
    /// An attempt begins now, after the `earlier` ones.
    pub(crate) fn after(earlier: Option<Self>) -> Self {
        let last = Instant::now();
        Self { first: earlier.map_or(last, |earlier| earlier.first), last }
    }

    /// When the next attempt may begin.
    pub(crate) fn next(&self, need: DialPriority) -> Instant {
        let cap = if need == DialPriority::Waiting { DIAL } else { MAX_BACKOFF };
        self.last + Backoff::doubling(MIN_BACKOFF, cap).after_failing_for(self.last - self.first)
    }

    /// Whether nobody has wanted another attempt.
    pub(crate) fn is_stale(&self) -> bool {
        self.last.elapsed() > MAX_BACKOFF * 2
    }
}
