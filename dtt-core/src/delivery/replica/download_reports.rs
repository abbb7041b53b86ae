//! Measures how fast this node receives while it is behind. A neighbor sees only its own share of that, and a Have only for each whole
//! message. By those alone, it could not tell a slow reader from a stalled one before a `broadcast` times out.

use crate::{
    base::timeline::Millis,
    delivery::timers::{self, ms},
};

#[derive(Debug, Default)]
pub(super) struct DownloadReports {
    /// Set while the node is behind: when the interval ends, and the total of received bytes at its start.
    interval: Option<(Millis, u64)>,
}

impl DownloadReports {
    pub(super) fn deadline(&self) -> Option<Millis> {
        self.interval.map(|(end, _)| end)
    }

    /// Begins the next interval. Returns the bytes of the last one, if the node was behind at both of its ends.
    pub(super) fn measure(&mut self, now: Millis, total: u64, is_behind: bool) -> u64 {
        let last = self.interval.take();
        if !is_behind {
            return 0;
        }

        self.interval = Some((now + ms(timers::DOWNLOAD_REPORT_INTERVAL), total));
        last.map_or(0, |(_, before)| total - before)
    }
}
