//! What the delays of a network path say about its queues.

use std::time::Duration;

/// A round trip that exceeds the least one by less than this shows no queue. It covers a delayed acknowledgment, and a radio's jitter.
const JITTER: Duration = Duration::from_millis(100);
/// A round trip shows a queue if it exceeds twice the least one by this. One lost packet alone costs less.
const LONG_QUEUE: Duration = Duration::from_millis(250);

/// The round trips of the path on which a connection sends.
#[derive(Debug, Clone, Copy, Default)]
#[cfg_attr(not(feature = "simulation"), allow(unreachable_pub))]
pub struct Delays {
    /// The least one of the last minutes.
    pub least: Duration,
    /// The last one.
    pub latest: Duration,
    /// The time since the last one was measured.
    pub age: Duration,
    /// How long packets have been under way without any acknowledgment.
    pub unanswered: Duration,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Congestion {
    #[default]
    Unknown,
    Clear,
    /// Packets wait in a queue somewhere on the path, or are lost there.
    Congested,
}

impl Delays {
    /// An older round trip says nothing about the present.
    pub(crate) const MAX_AGE: Duration = Duration::from_secs(2);

    /// How long the last acknowledged packet has waited in queues. `None` if that was too long ago.
    pub(crate) fn queue(&self) -> Option<Duration> {
        // Behind a deep queue, the answers themselves are that far apart.
        (self.age < Self::MAX_AGE + self.latest).then(|| self.latest.saturating_sub(self.least))
    }

    pub(crate) fn congestion(&self) -> Congestion {
        let of_unanswered = self.unanswered.saturating_sub(self.least);
        let queue = self.queue();
        if of_unanswered.max(queue.unwrap_or_default()) > self.least + LONG_QUEUE {
            Congestion::Congested
        } else if queue.is_some_and(|queue| queue.max(of_unanswered) < JITTER) {
            Congestion::Clear
        } else {
            Congestion::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Congestion::*, *};

    #[test]
    fn only_a_recent_round_trip_shows_a_clear_path_and_a_missing_answer_shows_a_queue_too() {
        let cases = [
            ([179, 0, 0], Clear),
            ([180, 0, 0], Unknown),
            ([80, 2079, 0], Clear),
            ([80, 2080, 0], Unknown),
            ([80, 0, 180], Unknown),
            ([410, 0, 0], Unknown),
            ([411, 0, 0], Congested),
            ([411, 2411, 0], Unknown),
            ([80, 9000, 411], Congested),
        ];
        for (milliseconds, expected) in cases {
            let [latest, age, unanswered] = milliseconds.map(Duration::from_millis);
            let delays = Delays { least: Duration::from_millis(80), latest, age, unanswered };
            assert_eq!(delays.congestion(), expected, "{delays:?}");
        }
    }
}
