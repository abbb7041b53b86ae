//! The timers of one topic.

use std::{
    collections::BTreeMap,
    task::{Context, Poll},
    time::Duration,
};

use futures_util::FutureExt;

use super::time::Timer;
use crate::base::time::Instant;

/// Entries in the order in which they are due.
#[derive(Debug)]
pub(crate) struct Timers<T> {
    due: BTreeMap<(Instant, u64), T>,
    number: u64,
    sleep: Timer,
}

impl<T> Timers<T> {
    pub(crate) fn new() -> Self {
        Self { due: BTreeMap::new(), number: 0, sleep: Timer::after(Duration::ZERO) }
    }

    pub(crate) fn insert(&mut self, at: Instant, what: T) {
        self.number += 1;
        self.due.insert((at, self.number), what);
    }

    /// The first entry that is due.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<T> {
        loop {
            let Some(((at, _), _)) = self.due.first_key_value() else { return Poll::Pending };
            if *at <= Instant::now() {
                return Poll::Ready(self.due.pop_first().expect("there is a first").1);
            }
            if self.sleep.deadline() != *at || self.sleep.is_elapsed() {
                self.sleep.reset(*at);
            }
            if self.sleep.poll_unpin(cx).is_pending() {
                return Poll::Pending;
            }
        }
    }
}
