//! How long a message counts as being on its way. Meanwhile, the node asks no distant member for it, and reports no loss.

use crate::{
    base::timeline::Millis,
    delivery::timers::{self, ms},
};

/// The time in which the peers have had a route to a session's next message.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Expectation(Option<(Millis, Millis)>);

impl Expectation {
    pub(super) fn note_route(&mut self, now: Millis) {
        let is_unbroken = now <= self.ends_at().saturating_add(ms(timers::FAR_WAIT));
        let since = self.0.filter(|_| is_unbroken).map_or(now, |(since, _)| since);
        self.0 = Some((since, now));
    }

    /// When the silence begins.
    ///
    /// A route that has lasted for long leads to a weak link, where a new neighbor or a short outage takes seconds. If all readers dialed
    /// the author meanwhile, their handshakes would fill that link. So a route outlasts its end by as long as it has lasted.
    pub(super) fn ends_at(&self) -> Millis {
        self.0.map_or(Millis::MIN, |(since, last)| last + (last - since).min(ms(timers::MAX_ROUTE_GRACE)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_route_outlasts_its_end_by_its_own_duration_up_to_15_seconds() {
        for (duration, ends_at) in [(0, 0), (3_000, 6_000), (15_000, 30_000), (60_000, 75_000)] {
            let mut expectation = Expectation::default();
            (0..=duration).step_by(500).for_each(|now| expectation.note_route(now));
            assert_eq!(expectation.ends_at(), ends_at);
        }
    }

    #[test]
    fn a_route_after_a_silence_begins_anew() {
        let mut expectation = Expectation::default();
        for now in [0, 1000, 10_000] {
            expectation.note_route(now);
        }
        assert_eq!(expectation.ends_at(), 10_000);
    }
}
