//! This node's messages that no neighbor has received yet. Without a log, its memory has their only copy.
//!
//! A neighbor that falls silent drops out of flow control within seconds. If it was the last one, the author would run at full speed,
//! and evict the payloads that the neighbor lacks. So the author waits for a while, but only before it evicts one of those.

use crate::{
    base::timeline::Millis,
    delivery::timers::{self, ms},
};

#[derive(Debug, Default)]
pub(super) struct Unreceived {
    /// Their numbers in the present session.
    first: u64,
    end: u64,
    protected_until: Millis,
}

impl Unreceived {
    pub(super) fn note_published(&mut self, now: Millis, number: u64, has_reader: bool) {
        // A new session has begun.
        if number < self.end {
            self.first = number;
        }
        if has_reader && self.first >= number {
            self.protect(now);
        }
        self.end = number + 1;
    }

    /// A reader has delivered or given up all before `settled`.
    pub(super) fn acknowledge(&mut self, now: Millis, settled: u64) {
        let settled = settled.min(self.end);
        if settled > self.first {
            self.first = settled;
            self.protect(now);
        }
    }

    /// A reader has come, and needs time for its first download.
    pub(super) fn note_return(&mut self, now: Millis) {
        if now < self.protected_until {
            self.protect(now);
        }
    }

    /// The last reader has vanished. If it lacked anything, the time has been running since its last progress.
    pub(super) fn note_vanished(&mut self, now: Millis) {
        if self.first == self.end {
            self.protect(now);
        }
    }

    /// The last reader has left in order.
    pub(super) fn release(&mut self) {
        self.protected_until = 0;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.first >= self.end
    }

    /// The first number whose payload must stay.
    pub(super) fn protected_from(&self, now: Millis) -> Option<u64> {
        (now < self.protected_until).then_some(self.first)
    }

    fn protect(&mut self, now: Millis) {
        self.protected_until = now + ms(timers::PIECE_TIMEOUT);
    }
}
