//! What the delays of a network path say about its queues.

use std::time::Duration;

/// A round trip that exceeds the least one by less than this shows no queue. It covers a delayed acknowledgment, and a radio's jitter.
pub(crate) const JITTER: Duration = Duration::from_millis(100);
/// A round trip shows a queue if it exceeds twice the least one by this. One lost packet alone costs less.
pub(crate) const LONG_QUEUE: Duration = Duration::from_millis(250);

/// No distance explains a longer round trip, not even two satellite links in a row. A connection that has begun behind a queue has never
/// seen its path's true round trip, so only this limit shows that queue.
pub(crate) const LONGEST_PATH: Duration = Duration::from_millis(1500);
/// A link or a peer that carries less is *slow*. A new connection would occupy such a link for more than a fifth of a second.
pub(crate) const SLOW_BYTES_PER_SECOND: u64 = 100_000;

/// How long so many bytes take at the rate that separates slow from fast.
pub(crate) fn slow_time(bytes: usize) -> Duration {
    Duration::from_micros(bytes as u64 * 1_000_000 / SLOW_BYTES_PER_SECOND)
}

/// What a node knows of its own link. A link that has not been measured is neither weak nor fast.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct LinkState {
    /// It has stayed congested at a slow rate, and has not been fast since. Or a short `sync` needs all of it for a transfer.
    pub(crate) is_weak: bool,
    /// A burst has shown lately that it is not slow.
    pub(crate) is_fast: bool,
    /// Packets wait in a queue now, which may be on this link.
    pub(crate) is_full: bool,
    /// It is weak, or has been full within the last minute and not fast since. One slow handshake does not count, since distance causes that too.
    pub(crate) is_congested: bool,
}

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
        (self.age < Self::MAX_AGE + self.latest).then(|| self.latest.saturating_sub(self.least.min(LONGEST_PATH)))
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
