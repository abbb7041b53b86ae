//! The monotonic clock and timers. Outside a browser they are Tokio's, so tests and the simulation run them in virtual time.

use std::{
    ops::{Add, AddAssign, Sub},
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use super::platform::time::{self as system, Interval, Sleep, Timeout};

/// A point on the monotonic clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Instant(system::Instant);

impl Instant {
    pub(crate) fn now() -> Self {
        Self(system::Instant::now())
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }

    #[cfg(test)]
    pub(crate) fn saturating_duration_since(&self, earlier: Self) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }

    /// For iroh-gossip's state machine.
    pub(crate) fn into_inner(self) -> system::Instant {
        self.0
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, time: Duration) -> Self {
        Self(self.0 + time)
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, time: Duration) {
        self.0 += time;
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, time: Duration) -> Self {
        Self(self.0 - time)
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0 - earlier.0
    }
}

/// A timer that can be stored and set again.
#[derive(Debug)]
pub(crate) struct Timer(Pin<Box<Sleep>>);

impl Timer {
    pub(crate) fn after(time: Duration) -> Self {
        Self(Box::pin(sleep(time)))
    }

    pub(crate) fn deadline(&self) -> Instant {
        Instant(self.0.deadline())
    }

    pub(crate) fn is_elapsed(&self) -> bool {
        self.0.is_elapsed()
    }

    pub(crate) fn reset(&mut self, deadline: Instant) {
        self.0.as_mut().reset(deadline.0);
    }
}

impl Future for Timer {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(cx)
    }
}

pub(crate) fn sleep(time: Duration) -> Sleep {
    system::sleep(time)
}

pub(crate) fn sleep_until(deadline: Instant) -> Sleep {
    system::sleep_until(deadline.0)
}

pub(crate) fn timeout<F: IntoFuture>(limit: Duration, work: F) -> Timeout<F::IntoFuture> {
    system::timeout(limit, work)
}

pub(crate) fn timeout_at<F: IntoFuture>(deadline: Instant, work: F) -> Timeout<F::IntoFuture> {
    system::timeout_at(deadline.0, work)
}

pub(crate) fn interval(period: Duration) -> Interval {
    system::interval(period)
}

pub(crate) type Elapsed = system::error::Elapsed;
