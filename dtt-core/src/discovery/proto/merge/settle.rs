//! The looks at the records shortly after joining or merging. If many nodes start at once, they first join in small
//! groups.

use std::time::Duration;

use super::super::Core;
use crate::base::now::Now;

/// The time from joining, or from a merge, to the first look, and between two looks, plus the jitter. A look decides
/// whether more peers are joined.
const BASE: Duration = Duration::from_millis(1500);
const JITTER: Duration = Duration::from_millis(2500);
/// If a node joined by records without neighbors, others start at the same moment, and join in pairs and threes. Then it reads the
/// slot again after this time and up to as much more: the last one of them to write shows all others the way, and each group writes when
/// it has formed. After twice that, one node of each neighborhood reads once more.
const EARLY: Duration = Duration::from_millis(250);
const EARLY_READS: u32 = 2;
/// How often it looks whether the slot has been read.
const READ: Duration = Duration::from_millis(100);
/// How many looks there are.
const LOOKS: u32 = 4;
/// After a join, the looks begin again only if this long has passed since they last began. Otherwise neighbors that
/// come and go could cause them as often as they like.
const AGAIN: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Settle {
    /// When the next look is due.
    next: Option<Duration>,
    /// How many more looks there are.
    looks: u32,
    /// Whether a slot was looked up for these looks.
    looked_up: bool,
    /// Whether the looks follow the first neighbor, and not a merge.
    follow_joining: bool,
    /// When a join last began the looks.
    began: Option<Duration>,
    /// How many early looks there still are, and the slot that is read for one now.
    early: u32,
    reads: Option<u64>,
    /// Whether the present look follows that reading.
    has_read: bool,
}

impl Settle {
    /// The node has joined. `is_early`: by records that named no neighbor.
    pub(super) fn joined(&mut self, core: &mut Core, now: Now, is_early: bool) {
        if self.began.is_none_or(|at| now.mono.saturating_sub(at) >= AGAIN) {
            self.began = Some(now.mono);
            self.begin(core, now);
            // The early looks come instead of the one that reads the slot later.
            (self.looked_up, self.follow_joining) = (is_early, true);
            self.early = if is_early { EARLY_READS } else { 0 };
            if is_early {
                self.next = Some(now.mono + EARLY + core.jitter(EARLY));
            }
        }
    }

    pub(super) fn stop(&mut self) {
        *self = Self { began: self.began, ..Self::default() };
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.next
    }

    /// Begins the looks, since the nodes that were just joined may not answer.
    pub(super) fn begin(&mut self, core: &mut Core, now: Now) {
        self.next = Some(now.mono + BASE + core.jitter(JITTER));
        self.looks = LOOKS;
        self.follow_joining = false;
    }

    pub(super) fn follow_joining(&self) -> bool {
        self.follow_joining
    }

    /// Whether the slot has just been read because others start at the same moment.
    pub(super) fn has_read(&self) -> bool {
        self.has_read
    }

    /// Begins the looks, but without any lookup for them.
    pub(super) fn begin_without_lookup(&mut self, core: &mut Core, now: Now) {
        self.begin(core, now);
        self.looked_up = true;
    }

    /// Whether a look is due. If one is, the next one is planned.
    pub(super) fn is_due(&mut self, core: &mut Core, now: Now) -> bool {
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
            self.next = Some(now.mono + READ);
            return false;
        }
        if self.early > 0 {
            self.next = Some(now.mono + EARLY * 2 + core.jitter(EARLY * 2));
            return true;
        }
        self.looks -= 1;
        self.next = (self.looks > 0).then(|| now.mono + BASE + core.jitter(JITTER));
        true
    }

    /// Looks the slot up once more, for the next look: a node that looked before the others had published knows nobody
    /// else, or only those of its own group. Returns false if it did so before.
    pub(super) fn look_up(&mut self, core: &mut Core, now: Now) -> bool {
        let is_first = !std::mem::replace(&mut self.looked_up, true);
        if is_first {
            core.want_slot(core.slot(now), BASE, now);
        }
        is_first
    }
}
