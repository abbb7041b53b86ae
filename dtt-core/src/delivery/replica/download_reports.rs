//! Tells a neighbor how fast this node downloads. The neighbor sees only the pieces that it sends itself, and a Have only for each whole
//! payload. By those alone, it could not tell a slow reader from a stalled one before a `broadcast` times out.

use crate::{
    base::timeline::Millis,
    delivery::timers::{self, ms},
};

#[derive(Debug, Default)]
pub(super) struct DownloadReports {
    /// When a download last ran.
    polled_at: Option<Millis>,
    /// When the present interval began, and the node's total of received bytes then.
    since: Millis,
    total: u64,
    unsent: u64,
}

impl DownloadReports {
    /// Returns whether a report is due. A short download causes none.
    pub(super) fn note(&mut self, now: Millis, total: u64) -> bool {
        let interval = ms(timers::DOWNLOAD_REPORT_INTERVAL);
        let was_running = self.polled_at.replace(now).is_some_and(|at| now - at <= interval);
        if was_running && now - self.since < interval {
            return false;
        }

        if was_running {
            self.unsent += total.saturating_sub(self.total);
        }
        self.since = now;
        self.total = total;
        self.is_due()
    }

    pub(super) fn is_due(&self) -> bool {
        self.unsent > 0
    }

    pub(super) fn take(&mut self) -> Option<u32> {
        let bytes = std::mem::take(&mut self.unsent);
        (bytes > 0).then(|| bytes.try_into().unwrap_or(u32::MAX))
    }
}
