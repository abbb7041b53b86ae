//! Timeouts that measure silence, and not duration. On a slow link, one frame can take minutes.

use std::{future::poll_fn, pin::pin, task::Poll, time::Duration};

use super::time::{Elapsed, timeout};

/// Fewer bytes within a timeout count as silence. That bounds how long a peer that trickles bytes can hold anything.
pub(crate) const MIN_PROGRESS: u64 = 1000;

/// Runs `work` until the count of `bytes` has grown by less than [`MIN_PROGRESS`] within `limit`.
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
        if result.is_ok() || bytes() < before + MIN_PROGRESS {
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
