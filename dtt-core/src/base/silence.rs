//! Timeouts that measure silence, and not duration. On a slow link, one frame can take minutes.

use std::{future::poll_fn, pin::pin, task::Poll, time::Duration};

use super::time::{Elapsed, timeout};

/// Fewer bytes within a timeout count as silence. That bounds how long a peer that trickles bytes can hold anything.
const MIN_PROGRESS: u64 = 1000;

/// The engine's one test for silence: whether a count of bytes has grown enough since `before`.
pub(crate) fn is_progress(before: u64, count: u64) -> bool {
    count >= before + MIN_PROGRESS
}

/// Follows a count of bytes, for a caller that cannot wait in [`unless_silent`].
#[derive(Debug, Default)]
pub(crate) struct ByteProgress(u64);

impl ByteProgress {
    /// Whether the count has made progress since it last did, or since [`ByteProgress::restart`].
    pub(crate) fn advances(&mut self, count: u64) -> bool {
        let advances = is_progress(self.0, count);
        if advances {
            self.0 = count;
        }
        advances
    }

    pub(crate) fn restart(&mut self, count: u64) {
        self.0 = count;
    }
}

/// Runs `work` until the count of `bytes` has made no progress within `limit`.
pub(crate) async fn unless_silent<T>(
    limit: Duration,
    bytes: impl Fn() -> u64,
    work: impl Future<Output = T>,
) -> Result<T, Elapsed> {
    let mut work = pin!(work);
    // Reading a connection's counters takes its lock, which work that is ready should not pay for.
    if let Poll::Ready(result) = poll_fn(|cx| Poll::Ready(work.as_mut().poll(cx))).await {
        return Ok(result);
    }

    loop {
        let before = bytes();
        let result = timeout(limit, &mut work).await;
        if result.is_ok() || !is_progress(before, bytes()) {
            return result;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::time::{Instant, sleep};

    #[tokio::test(start_paused = true)]
    async fn work_goes_on_while_1000_bytes_come_in_each_period() {
        for (bytes_per_second, expected) in [(1000, (true, 100)), (999, (false, 1))] {
            let began = Instant::now();
            let bytes = || began.elapsed().as_secs() * bytes_per_second;
            let result = unless_silent(Duration::from_secs(1), bytes, sleep(Duration::from_secs(100))).await;
            assert_eq!((result.is_ok(), began.elapsed().as_secs()), expected);
        }
    }
}
