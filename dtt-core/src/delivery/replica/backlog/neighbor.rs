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
    /// Releases before 9 do not.
    pub(super) reports_downloads: bool,
    /// The queues that it reads.
    pub(super) reads: usize,
    pub(super) flow: Flow,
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
            reads: 0,
            flow: Flow::Blocking,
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

    pub(super) fn note_download(&mut self, now: Millis, bytes: u64) {
        if self.downloaded_at.replace(now).is_none() && !self.reports_downloads {
            self.deadline = now + self.timeout();
        }
        self.downloaded += bytes;
        self.note_progress(now, bytes);
    }

    pub(super) fn note_acknowledged(&mut self, now: Millis, bytes: u64) {
        let counted = self.downloaded.min(bytes);
        self.downloaded -= counted;
        self.note_progress(now, bytes - counted);
    }

    fn note_progress(&mut self, now: Millis, bytes: u64) {
        self.active_until = now + self.timeout();

        // A debt is carried, or each acknowledgment of a very slow neighbor would renew the wait.
        let tolerance = self.tolerance();
        let deadline = self.deadline.max(now - tolerance) + (bytes / MIN_BYTES_PER_MS) as Millis;
        self.deadline = deadline.min(now + tolerance);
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
