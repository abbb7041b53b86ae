//! Cubic for a sender of messages, which is idle most of the time.
//!
//! The window reacts to loss as in the QUIC library, so a flow takes the same share of a link. Two rules differ, and both only matter
//! to a message that is sent after a pause.
//!
//! The controller also records the single round trips, since the library reports only their average, which takes seconds to show a queue.

#[cfg(not(target_family = "wasm"))]
use std::time::Instant;
use std::{any::Any, sync::Arc, time::Duration};

#[cfg(target_family = "wasm")]
use n0_future::time::Instant;
use noq_proto::{
    RttEstimator,
    congestion::{Controller, ControllerFactory, ControllerMetrics, CubicConfig},
};

use crate::base::congestion::Delays;

/// The library's pacer spreads a window over most of a round trip, in bursts of at most 10 ms. At 100 ms, the first burst is one packet.
/// With this factor it is the initial window, which RFC 9002 (7.7) allows as a burst.
const PACING_GAIN: u64 = 10;
/// The pacer is told no larger window than this, unless the real one is larger. A window that fills a fast link keeps its usual pace.
const MAX_PACING_WINDOW: u64 = 512 * 1024;

#[derive(Debug)]
pub(super) struct MessageCubicFactory;

impl ControllerFactory for MessageCubicFactory {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        Box::new(MessageCubic::new(now, mtu))
    }
}

#[derive(Debug)]
struct MessageCubic {
    cubic: Box<dyn Controller>,
    last_sent: Option<Instant>,
    /// When the last packet was sent that left the window full.
    filled_window: Option<Instant>,
    least_round_trip: Duration,
    /// When the last acknowledgment came, and its round trip.
    last_ack: Option<(Instant, Duration)>,
    /// Since when packets are under way without any acknowledgment.
    unanswered_since: Option<Instant>,
}

/// `None` for another controller, and before the first acknowledgment.
#[expect(clippy::disallowed_methods, reason = "the library's type of time")]
pub(super) fn delays(controller: Box<dyn Controller>) -> Option<Delays> {
    controller.into_any().downcast::<MessageCubic>().ok()?.delays(Instant::now())
}

impl MessageCubic {
    fn new(now: Instant, mtu: u16) -> Self {
        Self {
            cubic: Arc::new(CubicConfig::default()).build(now, mtu),
            last_sent: None,
            filled_window: None,
            least_round_trip: Duration::MAX,
            last_ack: None,
            unanswered_since: None,
        }
    }

    fn delays(&self, now: Instant) -> Option<Delays> {
        let (acknowledged_at, latest) = self.last_ack?;
        let unanswered = now.saturating_duration_since(self.unanswered_since.unwrap_or(now));
        let age = now.saturating_duration_since(acknowledged_at);
        Some(Delays { least: self.least_round_trip, latest, age, unanswered })
    }

    /// The library's window grows only if data is waiting when an acknowledgment comes. It then stays just below the size of a message,
    /// and each message takes a second round trip. As in Linux's TCP, it also grows for the packets that have filled it.
    fn has_filled_window(&self, sent: Instant) -> bool {
        self.filled_window.is_some_and(|filled| sent <= filled)
    }
}

impl Controller for MessageCubic {
    fn on_sent(&mut self, now: Instant, bytes: u64, largest_pn: u64) {
        self.last_sent = Some(now);
        self.cubic.on_sent(now, bytes, largest_pn);
    }

    /// The library calls this only for packets that ask for an acknowledgment.
    fn on_packet_sent(&mut self, now: Instant, _bytes: u16, _pn: u64) {
        self.unanswered_since.get_or_insert(now);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, _app_limited: bool, _largest_acked: Option<u64>) {
        self.unanswered_since = (in_flight > 0).then_some(now);
    }

    fn on_cwnd_limited(&mut self) {
        self.filled_window = self.last_sent;
        self.cubic.on_cwnd_limited();
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, pn: u64, app_limited: bool, rtt: &RttEstimator) {
        let round_trip = now.saturating_duration_since(sent);
        self.least_round_trip = self.least_round_trip.min(round_trip);
        self.last_ack = Some((now, round_trip));

        let app_limited = app_limited && !self.has_filled_window(sent);
        self.cubic.on_ack(now, sent, bytes, pn, app_limited, rtt);
    }

    /// Only the pacer reads this window. What may be in flight is [`Controller::window`].
    fn metrics(&self) -> ControllerMetrics {
        let mut metrics = self.cubic.metrics();
        let window = self.window();
        metrics.congestion_window = window.saturating_mul(PACING_GAIN).min(MAX_PACING_WINDOW).max(window);
        metrics
    }

    fn on_congestion_event(
        &mut self,
        now: Instant,
        sent: Instant,
        is_persistent: bool,
        is_ecn: bool,
        bytes: u64,
        pn: u64,
    ) {
        self.cubic.on_congestion_event(now, sent, is_persistent, is_ecn, bytes, pn);
    }

    fn on_spurious_congestion_event(&mut self) {
        self.cubic.on_spurious_congestion_event();
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.cubic.on_mtu_update(mtu);
    }

    fn window(&self) -> u64 {
        self.cubic.window()
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self { cubic: self.cubic.clone_box(), ..*self })
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[expect(clippy::disallowed_methods, reason = "the library's type of time")]
    fn milliseconds<const N: usize>() -> [Instant; N] {
        let begin = Instant::now();
        std::array::from_fn(|count| begin + Duration::from_millis(count as u64))
    }

    #[test]
    fn the_window_is_cubics_and_only_a_small_one_is_paced_faster() {
        let [begin, lost] = milliseconds();
        for (window, paced) in [(12_000, 120_000), (100_000, 512 * 1024), (2_000_000, 2_000_000)] {
            let mut config = CubicConfig::default();
            config.initial_window(window);
            let cubic = Arc::new(config).build(begin, 1200);
            let mut ours = MessageCubic { cubic, ..MessageCubic::new(begin, 1200) };
            assert_eq!((ours.window(), ours.metrics().congestion_window), (window, paced));
            ours.on_congestion_event(lost, lost, false, false, 1200, 1);
            assert_eq!(ours.window(), window * 7 / 10);
        }
    }

    #[test]
    fn packets_count_for_growth_up_to_the_one_that_filled_the_window() {
        let times = milliseconds::<3>();
        let mut ours = MessageCubic::new(times[0], 1200);
        ours.on_sent(times[0], 1200, 0);
        assert!(!ours.has_filled_window(times[0]));
        ours.on_sent(times[1], 10_800, 9);
        ours.on_cwnd_limited();
        ours.on_sent(times[2], 1200, 10);
        assert_eq!(times.map(|sent| ours.has_filled_window(sent)), [true, true, false]);
    }
}
