//! Feeds the failure detector's polls into the [judgment of this node's own link](super::own_link), and turns that into verdicts.

use std::{collections::HashMap, future::pending};

use iroh::EndpointId;

use super::{manager::Peers, own_link::Sample, timers, verdict::Verdict};
use crate::base::{
    congestion::Delays,
    connection::Counters,
    time::{Instant, sleep_until},
};

/// What a poll has read of all connections to one peer.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Reading {
    received_bytes: u64,
    sent_bytes: u64,
    /// The newest measurement.
    delays: Option<Delays>,
}

impl Reading {
    pub(super) fn add(&mut self, counters: &Counters, delays: Option<Delays>) {
        self.received_bytes += counters.received_bytes;
        self.sent_bytes += counters.sent_bytes;
        self.delays = self.delays.into_iter().chain(delays).min_by_key(|delays| delays.age);
    }
}

#[derive(Debug, Default)]
pub(super) struct LinkMonitor {
    last_poll: Option<Instant>,
    last_readings: HashMap<EndpointId, Reading>,
}

impl LinkMonitor {
    /// Waits until a weak link has to be tested although no topic sends. A node without connections, or at rest, sets no timer for that.
    pub(super) async fn test_is_due(peers: &Peers) {
        let can_test = || !peers.endpoint().mode().is_paused() && !peers.established().is_empty();
        let Some(due_at) = peers.own_link().test_due_at().filter(|_| can_test()) else { return pending().await };
        let mut paused = peers.endpoint().mode().watch_paused();
        let is_paused = tokio::select! {
            biased;
            _ = paused.wait_for(|is_paused| *is_paused) => true,
            () = sleep_until(due_at.max(Instant::now() + timers::LINK_TEST_BACKOFF.first)) => false,
        };
        if is_paused {
            pending().await
        }
    }

    /// The polls begin again. The bytes since the last one say nothing about the present rate.
    pub(super) fn wake(&mut self) {
        self.last_poll = Some(Instant::now());
        self.last_readings.clear();
    }

    /// Returns the verdicts, and the peers to probe.
    pub(super) fn poll(
        &mut self,
        peers: &Peers,
        readings: impl Iterator<Item = (EndpointId, Reading)>,
    ) -> (Vec<Verdict>, Vec<EndpointId>) {
        let now = Instant::now();
        let due_at = self.last_poll.replace(now).unwrap_or(now) + timers::DETECTOR_POLL_INTERVAL;
        let is_late = now > due_at + timers::MAX_POLL_LAG;

        let earlier = std::mem::replace(&mut self.last_readings, readings.collect());
        let mut samples = Vec::new();
        for (peer, reading) in &self.last_readings {
            let Some(delays) = reading.delays else { continue };
            let before = earlier.get(peer).unwrap_or(reading);
            // The sums fall when one of several connections ends.
            let received = reading.received_bytes.saturating_sub(before.received_bytes);
            let sent = reading.sent_bytes.saturating_sub(before.sent_bytes);
            samples.push(Sample { peer: *peer, delays, received, sent });
        }
        if let Some((peer, _)) =
            self.last_readings.iter().max_by_key(|(peer, it)| (it.received_bytes + it.sent_bytes, *peer))
        {
            peers.own_link().note_busiest(*peer);
        }
        let finding = peers.own_link().observe(&samples, is_late);

        let mut verdicts = Vec::new();
        if finding.is_congested {
            verdicts.push(Verdict::LinkCongested);
        }
        if finding.needs_test && !peers.endpoint().mode().is_paused() {
            verdicts.push(Verdict::LinkQuiet);
        }
        if finding.has_recovered {
            verdicts.push(Verdict::LinkRecovered);
        }
        (verdicts, finding.probes)
    }
}
