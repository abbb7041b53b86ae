//! Decides when a pinned path has become so slow that another path may be better.
//!
//! A full link looks the same as a slow path, and a queue of seconds is normal on a weak link. So one slow period causes one search, and
//! each search makes the next one wait twice as long.

use std::time::Duration;

use crate::{
    base::time::{Instant, sleep},
    peers::timers,
};

/// A path is slow at this multiple of its usual round trip. Another path has to halve the round trip, and may be slower than this one was.
const SLOW_FACTOR: u32 = 3;

/// The state for one peer. It outlasts a replacement, so that two paths cannot alternate without a backoff.
#[derive(Debug, Default)]
pub(super) struct Slowdown {
    /// The shortest round trip of the present path since the last search.
    usual: Option<Duration>,
    slow_since: Option<Instant>,
    searches: u32,
    last_search: Option<Instant>,
}

impl Slowdown {
    pub(super) fn begin_path(&mut self) {
        self.usual = None;
        self.slow_since = None;
    }

    /// Waits until it is time for a search.
    pub(super) async fn until_slow(&mut self, round_trip: impl Fn() -> Option<Duration>) {
        while !round_trip().is_some_and(|round_trip| self.calls_for_search(round_trip, Instant::now())) {
            sleep(timers::ROUND_TRIP_POLL_INTERVAL).await;
        }
    }

    fn calls_for_search(&mut self, round_trip: Duration, now: Instant) -> bool {
        let usual = self.usual.map_or(round_trip, |usual| usual.min(round_trip));
        self.usual = Some(usual);
        if round_trip < usual * SLOW_FACTOR || round_trip < usual + timers::MIN_SLOWDOWN {
            self.slow_since = None;
            return false;
        }

        if self.last_search.is_some_and(|at| now >= at + timers::SLOW_PATH_BACKOFF.max) {
            self.searches = 0;
        }
        let slow_since = *self.slow_since.get_or_insert(now);
        if now < slow_since + timers::SLOW_PATH_BACKOFF.delay(self.searches) {
            return false;
        }

        self.begin_path();
        self.searches += 1;
        self.last_search = Some(now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which searches begin within two hours, if the round trip has so many milliseconds at each second.
    fn searches(milliseconds: impl Fn(u64) -> u64) -> Vec<u64> {
        let start = Instant::now();
        let mut slowdown = Slowdown::default();
        let calls_for_search = |second: &u64| {
            let round_trip = Duration::from_millis(milliseconds(*second));
            slowdown.calls_for_search(round_trip, start + Duration::from_secs(*second))
        };
        (0..7200).step_by(5).filter(calls_for_search).collect()
    }

    #[test]
    fn a_path_that_stays_far_slower_causes_one_search() {
        for (usual, slow, expected) in [(60, 180, &[130][..]), (60, 179, &[]), (20, 120, &[130]), (20, 119, &[])] {
            assert_eq!(searches(|second| if second < 100 { usual } else { slow }), expected, "{usual} to {slow} ms");
        }
    }

    #[test]
    fn a_queue_that_comes_and_goes_causes_few_searches() {
        let full_for = |seconds: u64| searches(|second| if second % 200 >= 200 - seconds { 4000 } else { 40 });
        assert_eq!(full_for(30), [0; 0]);

        let long = full_for(180);
        assert_eq!(long.iter().filter(|second| **second < 3600).count(), 3, "{long:?}");
        assert!(long.iter().any(|second| *second > 3600), "the backoff never ends: {long:?}");
    }
}
