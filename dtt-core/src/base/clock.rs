use std::time::Duration;

use super::uptime::{self, Awake};
use crate::base::{now::Now, time::Instant};

/// The present unix minute, shifted by an offset in minutes.
pub fn unix_minute(minute_offset: i64) -> u64 {
    (since_epoch().as_secs() / 60).saturating_add_signed(minute_offset)
}

/// The present unix time in seconds.
pub(crate) fn unix_seconds() -> u64 {
    since_epoch().as_secs()
}

/// The present unix time in milliseconds.
pub(crate) fn unix_ms() -> u64 {
    u64::try_from(since_epoch().as_millis()).unwrap_or(u64::MAX)
}

/// The present unix time in microseconds.
pub(crate) fn unix_us() -> u64 {
    u64::try_from(since_epoch().as_micros()).unwrap_or(u64::MAX)
}

/// The monotonic clock and the wall clock of a topic. Deadlines count from the topic's start.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock {
    start: Instant,
}

impl Clock {
    pub(crate) fn start() -> Self {
        Self { start: Instant::now() }
    }

    pub(crate) fn now(&self) -> Now {
        Now { mono: self.start.elapsed(), unix: since_epoch() }
    }

    pub(crate) fn instant(&self, mono: Duration) -> Instant {
        self.start + mono
    }
}

/// The two clocks of delivery. The monotonic one counts system sleep, so sleep looks like a stopped process, and the
/// node fetches what was published meanwhile.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MessageClock {
    start: Duration,
}

impl MessageClock {
    pub(crate) fn start() -> Self {
        Self { start: since_boot() }
    }

    pub(crate) fn now(&self) -> Now {
        Now { mono: since_boot().saturating_sub(self.start), unix: since_epoch() }
    }

    pub(crate) fn instant(&self, mono: Duration) -> Instant {
        Instant::now() + mono.saturating_sub(self.now().mono)
    }
}

/// Detects system sleep, during which timers do not advance.
#[derive(Debug)]
pub(crate) struct SleepDetector {
    clock: MessageClock,
    awake: Awake,
    slept: Duration,
}

impl SleepDetector {
    /// Shorter sleeps are ignored.
    const MIN_SLEEP: Duration = Duration::from_secs(20);

    pub(crate) fn start() -> Self {
        Self { clock: MessageClock::start(), awake: Awake::now(), slept: Duration::ZERO }
    }

    /// Whether the machine has slept for long since the last call.
    pub(crate) fn was_long(&mut self) -> bool {
        let slept = self.clock.now().mono.saturating_sub(self.awake.elapsed());
        let before = std::mem::replace(&mut self.slept, slept);
        slept.saturating_sub(before) > Self::MIN_SLEEP
    }
}

fn since_boot() -> Duration {
    #[cfg(feature = "simulation")]
    if let Some(host) = super::task::simulated() {
        return host.since_boot();
    }
    uptime::since_boot()
}

/// A clock that shows a time before 1970 counts as 1970. No other node finds such a node, but it does not fail.
fn since_epoch() -> Duration {
    #[cfg(feature = "simulation")]
    if let Some(host) = super::task::simulated() {
        return host.since_epoch();
    }
    super::platform::since_epoch()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_sleep_is_noticed_once() {
        let mut sleeps = SleepDetector::start();
        assert!(!sleeps.was_long());
        // The clock that counts sleep is half a minute ahead of the other one from now on.
        sleeps.clock.start =
            sleeps.clock.start.checked_sub(Duration::from_secs(30)).expect("the machine is up for longer");
        assert!(sleeps.was_long());
        assert!(!sleeps.was_long());
    }

    #[test]
    fn both_clocks_go_on_alike_while_the_machine_is_awake() {
        let (topic, messages) = (Clock::start(), MessageClock::start());
        let soon = Duration::from_secs(60);
        let (there, here) = (topic.instant(soon), messages.instant(soon));
        assert!(
            there.saturating_duration_since(here) < Duration::from_secs(10)
                && here.saturating_duration_since(there) < Duration::from_secs(10)
        );
        std::thread::sleep(Duration::from_millis(20));
        assert!(messages.now().mono >= Duration::from_millis(20));
        assert!(messages.now().mono <= topic.now().mono + Duration::from_secs(10));
    }
}
