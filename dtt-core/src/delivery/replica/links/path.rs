//! What is known of the network path to a peer. It is measured only while messages are late.

use crate::{
    base::{congestion::Congestion, timeline::Millis},
    delivery::timers::{self, ms},
};

#[derive(Debug, Default)]
pub(crate) struct Path {
    /// When the peer last answered a watch, which it does on each new connection.
    pub(crate) opened_at: Option<Millis>,
    congested_at: Option<Millis>,
    /// The time of the last measurement, if that has shown no queue.
    clear_at: Option<Millis>,
    /// Whether this node has asked the peer to send no gossip.
    pub(crate) has_paused_gossip: bool,
}

impl Path {
    pub(crate) fn note(&mut self, now: Millis, congestion: Congestion) {
        self.clear_at = (congestion == Congestion::Clear).then_some(now);
        if congestion == Congestion::Congested {
            self.congested_at = Some(now);
        }
    }

    /// A queue empties for a moment whenever a sender pauses, so the verdict lasts.
    pub(crate) fn is_congested(&self, now: Millis) -> bool {
        self.congested_at.is_some_and(|at| now < at + ms(timers::CONGESTION_MEMORY))
    }

    pub(crate) fn is_clear(&self, now: Millis) -> bool {
        let is_recent = self.clear_at.is_some_and(|at| now <= at + ms(timers::DOWNLOAD_REPORT_INTERVAL));
        is_recent && !self.is_congested(now)
    }
}
