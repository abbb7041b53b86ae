//! The single round trips of a path. The QUIC library reports only their average, which takes seconds to show a queue.

use std::time::Duration;

use super::Instant;
use crate::{base::congestion::Delays, transport::timers};

#[derive(Debug, Clone, Copy)]
pub(super) struct RoundTrips {
    mtu: u16,
    /// The least round trip since `period_began`, and the least one of the period before.
    least: Duration,
    earlier_least: Duration,
    period_began: Instant,
    /// When the last acknowledgment came, and its round trip.
    last_ack: Option<(Instant, Duration)>,
    /// The time and the number of the newest packet, until that packet is acknowledged.
    awaited: Option<(Instant, u64)>,
    /// Since when packets are under way without any acknowledgment.
    unanswered_since: Option<Instant>,
}

impl RoundTrips {
    pub(super) fn new(now: Instant, mtu: u16) -> Self {
        Self {
            mtu,
            least: Duration::MAX,
            earlier_least: Duration::MAX,
            period_began: now,
            last_ack: None,
            awaited: None,
            unanswered_since: None,
        }
    }

    pub(super) fn set_mtu(&mut self, mtu: u16) {
        self.mtu = mtu;
    }

    /// A packet has left that asks for an acknowledgment.
    pub(super) fn on_sent(&mut self, now: Instant, bytes: u16, number: u64) {
        // A probe for a larger MTU is often too large for the path, so its loss says nothing about queues.
        if bytes > self.mtu {
            return;
        }
        self.awaited = Some((now, number));
        self.unanswered_since.get_or_insert(now);
    }

    pub(super) fn on_acknowledged(&mut self, now: Instant, sent: Instant, number: u64) {
        // Only a measurement ends a period. After a long silence, the first packets may already wait in a queue, and only the old least
        // round trip can show that.
        if now.saturating_duration_since(self.period_began) >= timers::LEAST_ROUND_TRIP_PERIOD {
            self.earlier_least = std::mem::replace(&mut self.least, Duration::MAX);
            self.period_began = now;
        }

        let round_trip = now.saturating_duration_since(sent);
        self.least = self.least.min(round_trip);
        self.last_ack = Some((now, round_trip));
        self.awaited.take_if(|awaited| *awaited <= (sent, number));
    }

    /// All acknowledgments of one packet of the peer have been read. `in_flight` still includes the packets that a later one has overtaken.
    /// Those are lost, and nobody waits for them.
    pub(super) fn on_answer(&mut self, now: Instant, in_flight: u64) {
        let waits = in_flight > 0 && self.awaited.is_some();
        self.unanswered_since = waits.then_some(now);
    }

    /// `None` before the first acknowledgment.
    pub(super) fn delays(&self, now: Instant) -> Option<Delays> {
        let (acknowledged_at, latest) = self.last_ack?;
        let unanswered = now.saturating_duration_since(self.unanswered_since.unwrap_or(now));
        let age = now.saturating_duration_since(acknowledged_at);
        Some(Delays { least: self.least.min(self.earlier_least), latest, age, unanswered })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::congestion::Congestion::{self, Clear, Congested};

    const MTU: u16 = 1200;

    /// A path with a clock that moves only by hand.
    struct Path {
        round_trips: RoundTrips,
        now: Instant,
        next_number: u64,
    }

    impl Path {
        #[expect(clippy::disallowed_methods, reason = "the library's type of time")]
        fn new() -> Self {
            let now = Instant::now();
            Self { round_trips: RoundTrips::new(now, MTU), now, next_number: 0 }
        }

        fn wait(&mut self, milliseconds: u64) {
            self.now += Duration::from_millis(milliseconds);
        }

        fn send(&mut self, bytes: u16) -> (Instant, u64) {
            self.next_number += 1;
            self.round_trips.on_sent(self.now, bytes, self.next_number);
            (self.now, self.next_number)
        }

        fn acknowledge(&mut self, (sent, number): (Instant, u64), in_flight: u64) {
            self.round_trips.on_acknowledged(self.now, sent, number);
            self.round_trips.on_answer(self.now, in_flight);
        }

        /// One packet each second, with this round trip in milliseconds.
        fn exchange(&mut self, seconds: u32, round_trip: u64) {
            for _ in 0..seconds {
                self.wait(1000 - round_trip);
                let packet = self.send(50);
                self.wait(round_trip);
                self.acknowledge(packet, 0);
            }
        }

        fn state(&self) -> Congestion {
            self.round_trips.delays(self.now).unwrap().congestion()
        }
    }

    #[test]
    fn a_longer_route_looks_like_a_queue_for_two_to_four_minutes() {
        for seconds_on_wifi in [1, 60, 119, 120, 121, 1000] {
            let mut path = Path::new();
            path.exchange(seconds_on_wifi, 20);
            path.exchange(119, 400);
            assert_eq!(path.state(), Congested, "{seconds_on_wifi}");
            path.exchange(121, 400);
            assert_eq!(path.state(), Clear, "{seconds_on_wifi}");
        }
    }

    #[test]
    fn a_queue_shows_after_a_long_silence() {
        let mut path = Path::new();
        path.exchange(1, 20);
        path.wait(3_600_000);
        path.exchange(100, 400);
        assert_eq!(path.state(), Congested);
    }

    #[test]
    fn a_lost_probe_of_the_mtu_leaves_the_path_clear() {
        let mut path = Path::new();
        path.exchange(1, 20);
        path.send(MTU + 1);
        path.wait(1000);
        assert_eq!(path.state(), Clear);

        path.round_trips.set_mtu(MTU + 1);
        path.send(MTU + 1);
        path.wait(1000);
        assert_eq!(path.state(), Congested);
    }

    #[test]
    fn only_a_packet_after_the_acknowledged_one_is_waited_for() {
        for (acknowledged, expected) in [(0, Congested), (1, Clear)] {
            let mut path = Path::new();
            let packets = [path.send(50), path.send(50)];
            path.wait(20);
            path.acknowledge(packets[acknowledged], 50);
            path.wait(1000);
            assert_eq!(path.state(), expected);
        }
    }
}
