//! Cubic for a sender of messages, which is idle most of the time.
//!
//! The window reacts to loss as in the QUIC library, so a flow takes the same share of a link. Two rules differ, and both only matter
//! to a message that is sent after a pause.

use std::{any::Any, sync::Arc};

use noq_proto::{
    RttEstimator,
    congestion::{Controller, ControllerFactory, ControllerMetrics, CubicConfig},
};

use super::Instant;

/// The library's pacer spreads a window over most of a round trip, in bursts of at most 10 ms. At 100 ms, the first burst is one packet.
/// With this factor it is the initial window, which RFC 9002 (7.7) allows as a burst.
const PACING_GAIN: u64 = 10;
/// The pacer is told no larger window than this, unless the real one is larger. A window that fills a fast link keeps its usual pace.
const MAX_PACING_WINDOW: u64 = 512 * 1024;

#[derive(Debug)]
pub(super) struct MessageCubic {
    cubic: Box<dyn Controller>,
    last_sent: Option<Instant>,
    /// When the last packet was sent that left the window full.
    filled_window: Option<Instant>,
}

impl MessageCubic {
    pub(super) fn new(now: Instant, mtu: u16) -> Self {
        Self { cubic: Arc::new(CubicConfig::default()).build(now, mtu), last_sent: None, filled_window: None }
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

    fn on_cwnd_limited(&mut self) {
        self.filled_window = self.last_sent;
        self.cubic.on_cwnd_limited();
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, pn: u64, app_limited: bool, rtt: &RttEstimator) {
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
    use std::time::Duration;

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
