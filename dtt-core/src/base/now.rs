//! Time as an input of state machines, which read no clock.

use std::time::Duration;

/// A moment, on the two clocks that a state machine needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// Time since any fixed point, on a clock that never jumps. Deadlines are on this clock.
    pub mono: Duration,
    /// Time since the Unix epoch, as the node's own clock shows it. Slots are on this clock.
    pub unix: Duration,
}

impl Now {
    /// The unix minute.
    pub fn minute(&self) -> u64 {
        self.unix.as_secs() / 60
    }

    /// A minute earlier on the same clock.
    pub(crate) fn before(&self) -> Self {
        Self { unix: self.unix.saturating_sub(Duration::from_secs(60)), ..*self }
    }

    /// The time until this minute ends.
    pub(crate) fn rest_of_minute(&self) -> Duration {
        Duration::from_secs((self.minute() + 1) * 60) - self.unix
    }
}
