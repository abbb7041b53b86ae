//! What the engine uses of `tokio::time`, on `setTimeout`. That alone fires early, and at once for more than 24 days.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

pub(crate) use n0_future::time::{Instant, Interval, interval};

const MAX_STEP: Duration = Duration::from_secs(86_400);
const FOREVER: Duration = Duration::from_secs(30 * 365 * 86_400);

#[derive(Debug)]
pub(crate) struct Sleep {
    deadline: Instant,
    /// Set at the first poll, so that work which is done at once costs no timer.
    step: Option<Pin<Box<n0_future::time::Sleep>>>,
}

impl Sleep {
    pub(crate) fn deadline(&self) -> Instant {
        self.deadline
    }

    pub(crate) fn is_elapsed(&self) -> bool {
        self.deadline <= Instant::now()
    }

    pub(crate) fn reset(mut self: Pin<&mut Self>, deadline: Instant) {
        *self = sleep_until(deadline);
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        while let Some(rest) = self.deadline.checked_duration_since(Instant::now()) {
            let step = rest.min(MAX_STEP) + Duration::from_millis(1);
            ready!(self.step.get_or_insert_with(|| Box::pin(n0_future::time::sleep(step))).as_mut().poll(cx));
            self.step = None;
        }
        Poll::Ready(())
    }
}

pub(crate) struct Timeout<F>(Pin<Box<F>>, Sleep);

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, error::Elapsed>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match self.0.as_mut().poll(cx) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => Pin::new(&mut self.1).poll(cx).map(|()| Err(error::Elapsed)),
        }
    }
}

pub(crate) mod error {
    #[derive(Debug, PartialEq, Eq, thiserror::Error)]
    #[error("the time is over")]
    pub(crate) struct Elapsed;
}

pub(crate) fn sleep(time: Duration) -> Sleep {
    sleep_until(Instant::now() + time.min(FOREVER))
}

pub(crate) fn sleep_until(deadline: Instant) -> Sleep {
    Sleep { deadline, step: None }
}

pub(crate) fn timeout<F: IntoFuture>(limit: Duration, work: F) -> Timeout<F::IntoFuture> {
    timeout_at(sleep(limit).deadline, work)
}

pub(crate) fn timeout_at<F: IntoFuture>(deadline: Instant, work: F) -> Timeout<F::IntoFuture> {
    Timeout(Box::pin(work.into_future()), sleep_until(deadline))
}
