//! Lets a short message leave at once under BBR.
//!
//! BBR sizes its window and its pace by what a path has carried, so a quiet path ends up with a window of four packets. A message of 11 kB
//! then takes two round trips, and the test of a node's own link (`peers/control/burst.rs`) takes every link for a weak one. So a sender
//! that has run out of data may send the initial window at once, as a new connection may (RFC 9002, 7.7). BBR alone governs what follows.

/// The pacer sends in bursts of at most 10 ms.
const BURSTS_PER_SECOND: u64 = 100;

#[derive(Debug, Clone, Copy)]
pub(super) struct FirstFlight {
    initial_window: u64,
    /// The bytes that may still leave under this rule.
    unspent: u64,
}

impl FirstFlight {
    pub(super) fn new(initial_window: u64) -> Self {
        Self { initial_window, unspent: initial_window }
    }

    pub(super) fn on_sent(&mut self, bytes: u16) {
        self.unspent = self.unspent.saturating_sub(bytes.into());
    }

    pub(super) fn on_answer(&mut self, in_flight: u64, is_out_of_data: bool) {
        if is_out_of_data {
            self.unspent = self.initial_window.saturating_sub(in_flight);
        }
    }

    pub(super) fn on_congestion(&mut self) {
        self.unspent = 0;
    }

    pub(super) fn least_window(&self) -> u64 {
        if self.unspent > 0 { self.initial_window } else { 0 }
    }

    pub(super) fn least_pacing_rate(&self) -> u64 {
        self.least_window() * BURSTS_PER_SECOND
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_sender_that_has_run_out_of_data_gets_the_initial_window_again() {
        let mut flight = FirstFlight::new(12_000);
        flight.on_sent(11_999);
        assert_eq!((flight.least_window(), flight.least_pacing_rate()), (12_000, 1_200_000));
        flight.on_sent(1);
        assert_eq!((flight.least_window(), flight.least_pacing_rate()), (0, 0));

        for (in_flight, is_out_of_data, window) in [(0, false, 0), (12_000, true, 0), (11_999, true, 12_000)] {
            flight.on_answer(in_flight, is_out_of_data);
            assert_eq!(flight.least_window(), window);
        }
        flight.on_congestion();
        assert_eq!(flight.least_window(), 0);
    }
}
