//! Two clocks for each platform: one counts system sleep, and one does not.

#[cfg(unix)]
mod system {
    use std::time::Duration;

    use rustix::time::{ClockId, clock_gettime};

    /// It stands still while the machine sleeps.
    pub(crate) type Awake = tokio::time::Instant;

    /// The time since the machine was started, with the time that it slept.
    pub(crate) fn since_boot() -> Duration {
        // Apple's monotonic clock counts sleep. Linux has a clock of its own for that.
        #[cfg(any(target_os = "linux", target_os = "android"))]
        const CLOCK: ClockId = ClockId::Boottime;
        #[cfg(not(any(target_os = "linux", target_os = "android")))]
        const CLOCK: ClockId = ClockId::Monotonic;
        Duration::try_from(clock_gettime(CLOCK)).unwrap_or_default()
    }
}

#[cfg(any(windows, target_family = "wasm"))]
mod system {
    use std::{mem::replace, sync::LazyLock, time::Duration};

    use crate::base::platform::time::Instant;

    /// Callers must poll at least this often to detect sleep.
    const POLL_INTERVAL: Duration = Duration::from_secs(10);

    /// Here `Instant` counts sleep and a frozen tab, so any time beyond the poll interval is taken for sleep.
    #[derive(Debug)]
    pub(crate) struct Awake {
        looked: Instant,
        total: Duration,
    }

    impl Awake {
        pub(crate) fn now() -> Self {
            Self { looked: Instant::now(), total: Duration::ZERO }
        }

        pub(crate) fn elapsed(&mut self) -> Duration {
            self.total += replace(&mut self.looked, Instant::now()).elapsed().min(POLL_INTERVAL);
            self.total
        }
    }

    /// The time since a moment before the first call, with the time that the machine slept. Only differences count.
    pub(crate) fn since_boot() -> Duration {
        static FIRST: LazyLock<Instant> = LazyLock::new(Instant::now);
        Duration::from_secs(3600) + FIRST.elapsed()
    }
}

pub(crate) use system::{Awake, since_boot};
