//! Time that stretches while the processor is overloaded.
//!
//! A timeout that gives a peer up causes more work: another dial, another join, another reconciliation. If the peer was only waiting for
//! the same processor, the overload then sustains itself. So such timeouts are counted in *steps*, each of which waits for its turn on
//! the processor. While timers fire on time, that is the ordinary clock.

use std::{
    future::poll_fn,
    pin::{Pin, pin},
    task::{Context, Poll, ready},
    time::Duration,
};

use super::time::{Elapsed, Instant, Timer, sleep, timeout};

/// A round trip takes up to ten turns on the processor, which is half a second in steps.
const STEP: Duration = Duration::from_millis(50);
/// Timers are late by up to this much on an idle machine.
const TIMER_RESOLUTION: Duration = Duration::from_millis(2);
/// How many steps a [`SteppedClock`] measures after an activity.
const MEASURED_STEPS: u32 = 60;
/// A timer that is later than this shows a process that was stopped, and no overload.
const MAX_LAG: Duration = Duration::from_secs(2);

pub(crate) async fn sleep_in_steps(mut time: Duration) {
    while !time.is_zero() {
        let step = time.min(STEP);
        sleep(step).await;
        time -= step;
    }
}

pub(crate) async fn timeout_in_steps<F: Future>(limit: Duration, work: F) -> Result<F::Output, Elapsed> {
    let mut work = pin!(work);
    let mut left = limit;
    while left > STEP {
        if let Ok(done) = timeout(STEP, &mut work).await {
            return Ok(done);
        }
        left -= STEP;
    }
    timeout(left, work).await
}

/// Runs `work`, and also returns by how much this node's timers were late meanwhile.
pub(crate) async fn with_lag<F: Future>(work: F) -> (F::Output, Duration) {
    let mut clock = SteppedClock::default();
    clock.note_activity();
    let mut work = pin!(work);
    let output = poll_fn(|cx| {
        while clock.poll(cx).is_ready() {}
        work.as_mut().poll(cx)
    })
    .await;
    (output, clock.behind())
}

/// For a task that has its own interval: how much longer that interval would take in steps, if the task's timer was late by `lag`.
pub(crate) fn stretch(interval: Duration, lag: Duration) -> Duration {
    lag.saturating_sub(TIMER_RESOLUTION).mul_f64(interval.div_duration_f64(STEP))
}

/// The clock of a state machine that has timeouts of its own. It takes steps only for some seconds after an activity, so an idle node
/// does not wake up for it.
#[derive(Debug, Default)]
pub(crate) struct SteppedClock {
    behind: Duration,
    step: Option<Timer>,
    steps_left: u32,
}

impl SteppedClock {
    /// How far it is behind the ordinary clock.
    pub(crate) fn behind(&self) -> Duration {
        self.behind
    }

    pub(crate) fn now(&self) -> Instant {
        Instant::now() - self.behind
    }

    /// The state machine has begun something that may time out.
    pub(crate) fn note_activity(&mut self) {
        self.steps_left = MEASURED_STEPS;
    }

    /// Ready after each step.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.steps_left == 0 {
            return Poll::Pending;
        }
        let step = self.step.get_or_insert_with(|| Timer::after(STEP));
        ready!(Pin::new(&mut *step).poll(cx));
        self.behind += (Instant::now() - step.deadline()).saturating_sub(TIMER_RESOLUTION).min(MAX_LAG);
        self.step = None;
        self.steps_left -= 1;
        Poll::Ready(())
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, poll_fn};

    use futures_util::FutureExt;
    use tokio::time::advance;

    use super::*;

    /// Runs `work` on a processor that gives it a turn every so often. Returns how long it has taken.
    async fn with_turn_every(millis: u64, work: impl Future) -> Duration {
        let began = Instant::now();
        let mut work = pin!(work);
        while work.as_mut().now_or_never().is_none() {
            advance(Duration::from_millis(millis)).await;
        }
        began.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn a_second_takes_twenty_turns_and_at_least_a_second() {
        let second = Duration::from_secs(1);
        for (millis, expected) in [(10, second), (50, second), (500, 10 * second)] {
            assert_eq!(with_turn_every(millis, sleep_in_steps(second)).await, expected);
            assert_eq!(with_turn_every(millis, timeout_in_steps(second, pending::<()>())).await, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_clock_falls_behind_only_while_timers_are_late_and_it_measures() {
        for (millis, behind) in [(50, 0), (152, 60 * 100), (60_000, 60 * 2000)] {
            let mut clock = SteppedClock::default();
            assert!(poll_fn(|cx| clock.poll(cx)).now_or_never().is_none() && clock.step.is_none());
            clock.note_activity();
            let measure = async {
                while clock.steps_left > 0 {
                    poll_fn(|cx| clock.poll(cx)).await;
                }
            };
            with_turn_every(millis, measure).await;
            assert_eq!(clock.behind(), Duration::from_millis(behind));
        }
    }
}
