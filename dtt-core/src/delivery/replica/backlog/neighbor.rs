//! How fast a neighbor takes what is retained for it. This is the one rule for who is too slow to be waited for.

use std::num::NonZeroUsize;

use lru::LruCache;

use crate::{
    base::{ids::SessionId, timeline::Millis},
    delivery::timers::{self, ms},
    gossip::Flow,
};

/// A slower neighbor is not waited for, unless it is the fastest.
const MIN_BYTES_PER_MS: u64 = 52;
/// Sessions in which a neighbor's position is remembered.
const MAX_POSITIONS: NonZeroUsize = NonZeroUsize::new(256).unwrap();

/// Which messages are retained for a neighbor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retained {
    /// It sends Haves, and fetches what gossip skips.
    All,
    /// Gossip waits for it, but does not carry every payload.
    Payloads,
}

#[derive(Debug)]
pub(super) struct Neighbor {
    pub(super) retained: Retained,
    /// It may be ahead of this node.
    pub(super) settled: LruCache<SessionId, u64>,
    /// Until when it is waited for, and until when as the fastest one.
    pub(super) deadline: Millis,
    pub(super) active_until: Millis,
    /// When it last downloaded from this node, unless it has caught up since.
    pub(super) downloaded_at: Option<Millis>,
    /// The downloaded bytes that it has not acknowledged yet. They must not count twice.
    downloaded: u64,
    /// False until its Hello has come, and for a watch that was opened while it was no neighbor.
    pub(super) reports_downloads: bool,
    reported_at: Millis,
    /// The queues that it reads.
    pub(super) reads: usize,
    pub(super) flow: Flow,
    /// Whether it has asked to get no gossip.
    pub(super) has_paused_gossip: bool,
}

impl Neighbor {
    pub(super) fn new(retained: Retained) -> Self {
        let settled = LruCache::sparse(MAX_POSITIONS);
        Self {
            retained,
            settled,
            deadline: 0,
            active_until: 0,
            downloaded_at: None,
            downloaded: 0,
            reports_downloads: false,
            reported_at: 0,
            reads: 0,
            flow: Flow::Blocking,
            has_paused_gossip: false,
        }
    }

    pub(super) fn begin_reading(&mut self, now: Millis) {
        if self.reads == 0 {
            self.downloaded_at = None;
            self.downloaded = 0;
            self.deadline = now + self.timeout();
            self.active_until = self.deadline;
        }
        self.reads += 1;
    }

    /// It has been sent so many bytes of a payload. They count toward its rate only if it does not report that itself.
    pub(super) fn note_download(&mut self, now: Millis, bytes: u64) {
        let is_first = self.downloaded_at.replace(now).is_none();
        if self.reports_downloads {
            return self.note_progress(now, 0);
        }

        if is_first {
            self.deadline = now + self.timeout();
        }
        self.downloaded += bytes;
        self.note_progress(now, bytes);
    }

    /// When it last downloaded from this node, or said that it downloads from anybody.
    pub(super) fn last_download(&self) -> Option<Millis> {
        self.downloaded_at.max(self.reports_downloads.then_some(self.reported_at))
    }

    pub(super) fn note_report(&mut self, now: Millis, bytes: u64) {
        self.reported_at = now;
        self.downloaded += bytes;
        self.add_credit(now, bytes);
    }

    pub(super) fn note_acknowledged(&mut self, now: Millis, bytes: u64) {
        // Reports include duplicates, which no Have will acknowledge.
        if self.reports_downloads && now - self.reported_at > 2 * ms(timers::DOWNLOAD_REPORT_INTERVAL) {
            self.downloaded = 0;
        }

        let counted = self.downloaded.min(bytes);
        self.downloaded -= counted;
        self.note_progress(now, bytes - counted);
    }

    fn note_progress(&mut self, now: Millis, bytes: u64) {
        self.active_until = now + self.timeout();
        self.add_credit(now, bytes);
    }

    fn add_credit(&mut self, now: Millis, bytes: u64) {
        // A debt is carried, or each acknowledgment of a very slow neighbor would renew the wait.
        let tolerance = self.tolerance();
        let deadline = self.deadline.max(now - tolerance) + (bytes / MIN_BYTES_PER_MS) as Millis;
        self.deadline = deadline.min(now + tolerance);
        self.active_until = self.active_until.max(self.deadline);
    }

    /// How far it may fall behind the least rate. Without reports, this node sees only its own share of a download.
    fn tolerance(&self) -> Millis {
        if self.reports_downloads { ms(timers::ACK_TIMEOUT) } else { self.timeout() }
    }

    /// Downloads show their progress only in large steps.
    fn timeout(&self) -> Millis {
        ms(if self.downloaded_at.is_some() { timers::PIECE_TIMEOUT } else { timers::ACK_TIMEOUT })
    }
}
