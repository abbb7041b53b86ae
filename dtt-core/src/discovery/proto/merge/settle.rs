//! Extra checks of the records shortly after a join or a merge. Nodes that start together first form small groups.

use std::time::Duration;

use super::super::Core;
use crate::{base::now::Now, discovery::timers};

/// Early lookups after a join by records without neighbors.
const EARLY_READS: u32 = 2;
/// How many checks there are.
const CHECKS: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct Settle {
    /// When the next check is due.
    next: Option<Duration>,
    /// How many more checks there are.
    checks: u32,
    /// Whether a slot was looked up for these checks.
    looked_up: bool,
    /// Whether the checks follow the first neighbor, and not a merge.
    follow_joining: bool,
    /// When a join last began the checks.
    began: Option<Duration>,
    /// How many early checks there still are, and the slot that is read for one now.
    early: u32,
    reads: Option<u64>,
    /// Whether the present check follows that reading.
    has_read: bool,
}

impl Settle {
    /// The node has joined. `is_early`: by records that named no neighbor.
    pub(super) fn joined(&mut self, core: &mut Core, now: Now, is_early: bool) {
        if self.began.is_none_or(|at| now.mono.saturating_sub(at) >= timers::SETTLE_RESTART_INTERVAL) {
            self.began = Some(now.mono);
            self.begin(core, now);
            // The early checks come instead of the one that reads the slot later.
            self.looked_up = is_early;
            self.follow_joining = true;
            self.early = if is_early { EARLY_READS } else { 0 };
            if is_early {
                self.next = Some(now.mono + timers::EARLY_LOOKUP_DELAY + core.jitter(timers::EARLY_LOOKUP_DELAY));
            }
        }
    }

    pub(super) fn stop(&mut self) {
        *self = Self { began: self.began, ..Self::default() };
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.next
    }

    /// Begins the checks, since the nodes that were just joined may not answer.
    pub(super) fn begin(&mut self, core: &mut Core, now: Now) {
        self.next = Some(now.mono + timers::SETTLE_INTERVAL + core.jitter(timers::SETTLE_JITTER));
        self.checks = CHECKS;
        self.follow_joining = false;
    }

    pub(super) fn follow_joining(&self) -> bool {
        self.follow_joining
    }

    /// Whether the slot has just been read because others start at the same moment.
    pub(super) fn has_read(&self) -> bool {
        self.has_read
    }

    /// Begins the checks, but without any lookup for them.
    pub(super) fn begin_without_lookup(&mut self, core: &mut Core, now: Now) {
        self.begin(core, now);
        self.looked_up = true;
    }

    /// Whether a check is due. If one is, the next one is planned.
    pub(super) fn take_due(&mut self, core: &mut Core, now: Now) -> bool {
        if self.next.is_none_or(|at| at > now.mono) {
            return false;
        }

        if self.early > 0 && self.reads.is_none() {
            self.early -= 1;
            let is_first = self.early + 1 == EARLY_READS;
            if is_first || core.is_least() {
                let slot = core.slot(now);
                core.want_slot(slot, Duration::ZERO, now);
                self.reads = Some(slot);
            }
        }

        self.has_read = self.reads.take_if(|slot| !core.slots.is_looking(*slot)).is_some();
        if self.reads.is_some() {
            self.next = Some(now.mono + timers::EARLY_LOOKUP_POLL_INTERVAL);
            return false;
        }

        if self.early > 0 {
            self.next = Some(now.mono + timers::EARLY_LOOKUP_DELAY * 2 + core.jitter(timers::EARLY_LOOKUP_DELAY * 2));
            return true;
        }
        self.checks -= 1;
        self.next = if self.checks > 0 {
            Some(now.mono + timers::SETTLE_INTERVAL + core.jitter(timers::SETTLE_JITTER))
        } else {
            None
        };
        true
    }

    /// Looks up the slot once more for the next check, since the first lookup may have preceded the others' records.
    /// Returns false if that was done already.
    pub(super) fn look_up(&mut self, core: &mut Core, now: Now) -> bool {
        let is_first = !std::mem::replace(&mut self.looked_up, true);
        if is_first {
            core.want_slot(core.slot(now), timers::SETTLE_INTERVAL, now);
        }
        is_first
    }
}
