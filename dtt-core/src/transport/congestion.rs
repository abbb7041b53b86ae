//! The congestion controller of each path.
//!
//! Cubic or BBR decides how fast a path sends. The controller is also the only place where the QUIC library shows single packets. So the
//! controller here wraps either of them, and lets [`round_trips`], [`relay_queue`] and [`repeated_close`] see the packets too.

mod cubic;
mod first_flight;
mod relay_queue;
mod repeated_close;
mod round_trips;

#[cfg(not(target_family = "wasm"))]
use std::time::Instant;
use std::{any::Any, sync::Arc, time::Duration};

#[cfg(target_family = "wasm")]
use n0_future::time::Instant;
use noq_proto::{
    RttEstimator,
    congestion::{Bbr3Config, Controller, ControllerFactory, ControllerMetrics},
};

pub(crate) use self::relay_queue::RelayedPaths;
use self::{
    cubic::MessageCubic, first_flight::FirstFlight, relay_queue::RelayQueue, repeated_close::RepeatedClose,
    round_trips::RoundTrips,
};
use crate::base::congestion::Delays;

#[derive(Debug)]
pub(super) struct PathControllerFactory {
    pub(super) bbr: bool,
}

impl ControllerFactory for PathControllerFactory {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let algorithm: Box<dyn Controller> = if self.bbr {
            Arc::new(Bbr3Config::default()).build(now, mtu)
        } else {
            Box::new(MessageCubic::new(now, mtu))
        };
        let first_flight = self.bbr.then(|| FirstFlight::new(algorithm.initial_window()));
        let round_trips = RoundTrips::new(now, mtu);
        Box::new(PathController {
            algorithm,
            first_flight,
            round_trips,
            relay_queue: RelayQueue::default(),
            repeated_close: RepeatedClose::default(),
        })
    }
}

#[derive(Debug)]
struct PathController {
    algorithm: Box<dyn Controller>,
    /// Only with BBR. Cubic's window shrinks only after a loss.
    first_flight: Option<FirstFlight>,
    round_trips: RoundTrips,
    relay_queue: RelayQueue,
    repeated_close: RepeatedClose,
}

impl PathController {
    fn heed_relay_queue(&mut self, now: Instant, sent: Instant, pn: u64) {
        if self.relay_queue.is_too_long(now.saturating_duration_since(sent), self.algorithm.window()) {
            self.on_congestion_event(now, sent, false, true, 0, pn);
        }
    }
}

/// `None` before the first acknowledgment, and for a program's endpoint with a controller of its own.
#[expect(clippy::disallowed_methods, reason = "the library's type of time")]
pub(super) fn delays(controller: Box<dyn Controller>) -> Option<Delays> {
    controller.into_any().downcast::<PathController>().ok()?.round_trips.delays(Instant::now())
}

#[cfg(test)]
pub(super) fn is_bbr(controller: Box<dyn Controller>) -> bool {
    let ours = controller.into_any().downcast::<PathController>().unwrap();
    ours.algorithm.into_any().is::<noq_proto::congestion::Bbr3>()
}

// BBR needs every one of these calls. A method that the library adds with a default must be passed on too.
#[deny(clippy::missing_trait_methods)]
impl Controller for PathController {
    fn on_sent(&mut self, now: Instant, bytes: u64, largest_pn: u64) {
        self.repeated_close.on_datagrams_sent(bytes);
        self.algorithm.on_sent(now, bytes, largest_pn);
    }

    /// The library calls this only for packets that ask for an acknowledgment.
    fn on_packet_sent(&mut self, now: Instant, bytes: u16, pn: u64) {
        self.round_trips.on_sent(now, bytes, pn);
        self.repeated_close.on_acknowledgment_asked();
        if let Some(first_flight) = &mut self.first_flight {
            first_flight.on_sent(bytes);
        }
        self.algorithm.on_packet_sent(now, bytes, pn);
    }

    fn on_cwnd_limited(&mut self) {
        self.algorithm.on_cwnd_limited();
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, pn: u64, app_limited: bool, rtt: &RttEstimator) {
        self.round_trips.on_acknowledged(now, sent, pn);
        self.algorithm.on_ack(now, sent, bytes, pn, app_limited, rtt);
        self.heed_relay_queue(now, sent, pn);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, app_limited: bool, largest_acked: Option<u64>) {
        self.round_trips.on_answer(now, in_flight);
        if let Some(first_flight) = &mut self.first_flight {
            first_flight.on_answer(in_flight, app_limited);
        }
        self.algorithm.on_end_acks(now, in_flight, app_limited, largest_acked);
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
        if let Some(first_flight) = &mut self.first_flight {
            first_flight.on_congestion();
        }
        self.algorithm.on_congestion_event(now, sent, is_persistent, is_ecn, bytes, pn);
    }

    fn on_packet_lost(&mut self, bytes: u16, pn: u64, now: Instant) {
        self.algorithm.on_packet_lost(bytes, pn, now);
    }

    fn on_spurious_congestion_event(&mut self) {
        self.algorithm.on_spurious_congestion_event();
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.round_trips.set_mtu(mtu);
        self.algorithm.on_mtu_update(mtu);
    }

    fn on_ack_frequency_update(&mut self, threshold: u64, max_ack_delay: Duration) {
        self.algorithm.on_ack_frequency_update(threshold, max_ack_delay);
    }

    fn window(&self) -> u64 {
        let least = self.first_flight.map_or(0, |first_flight| first_flight.least_window());
        self.algorithm.window().max(least)
    }

    fn metrics(&self) -> ControllerMetrics {
        let mut metrics = self.algorithm.metrics();
        let least_rate = self.first_flight.map_or(0, |first_flight| first_flight.least_pacing_rate());
        let usual_rate = metrics.pacing_rate.map(|rate| rate.max(least_rate));
        metrics.pacing_rate = self.repeated_close.pacing_rate().or(usual_rate);
        metrics
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self { algorithm: self.algorithm.clone_box(), relay_queue: self.relay_queue.clone(), ..*self })
    }

    fn initial_window(&self) -> u64 {
        self.algorithm.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
