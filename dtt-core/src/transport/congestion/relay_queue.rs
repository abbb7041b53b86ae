//! Keeps the queue on a relayed path short.
//!
//! A relay is reached over TCP, which loses no packet. So Cubic sees no reason to stop growing its window, and a whole photo ends up in the
//! socket's buffer, or in the relay's. At 8 kB/s, each handshake and each request then waits there for longer than its timeout. All peers
//! behind that relay share the queue, and their repetitions make it longer still.
//!
//! So on a relayed path, a very long round trip counts as a sign of congestion, as a router's ECN mark would. A direct path needs no such
//! rule, since its queue drops packets. There, the rule would also give way to any other flow that fills a deep queue.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures_util::StreamExt;
use iroh::endpoint::{AfterHandshakeOutcome, Connection, EndpointHooks};

use super::PathController;
use crate::base::{
    congestion::{LONG_QUEUE, LONGEST_PATH},
    task,
};

/// A window of this size shrinks no further (RFC 9002, 7.2), since the queue may be that of another flow.
const INITIAL_WINDOW: u64 = 12_000;

/// Whether a path is relayed. The QUIC library shows only copies of a path's controller, so the copies share this.
#[derive(Debug, Clone, Default)]
pub(super) struct RelayQueue(Arc<AtomicBool>);

impl RelayQueue {
    pub(super) fn set_relayed(&self, is_relayed: bool) {
        self.0.store(is_relayed, Ordering::Relaxed);
    }

    pub(super) fn is_too_long(&self, round_trip: Duration, window: u64) -> bool {
        round_trip > LONGEST_PATH + LONG_QUEUE && window > INITIAL_WINDOW && self.0.load(Ordering::Relaxed)
    }
}

/// A hook of the endpoint that tells each controller whether its path is relayed. The QUIC library does not know that.
#[derive(Debug)]
pub(crate) struct RelayedPaths;

impl EndpointHooks for RelayedPaths {
    async fn after_handshake<'a>(&'a self, connection: &'a Connection) -> AfterHandshakeOutcome {
        let mut changes = connection.path_events();
        mark_paths(connection);

        let handle = connection.weak_handle();
        task::spawn(async move {
            while changes.next().await.is_some() {
                let Some(connection) = handle.upgrade() else { return };
                mark_paths(&connection);
            }
        });
        AfterHandshakeOutcome::accept()
    }
}

fn mark_paths(connection: &Connection) {
    for path in connection.paths().iter() {
        let Some(controller) = connection.congestion_state(path.id()) else { continue };
        if let Ok(controller) = controller.into_any().downcast::<PathController>() {
            controller.relay_queue.set_relayed(path.is_relay());
        }
    }
}

#[cfg(test)]
mod tests {
    use noq_proto::congestion::ControllerFactory;

    use super::*;
    use crate::transport::congestion::{Instant, PathControllerFactory};

    /// The window after so many round trips of this length, if it was 100 kB before.
    #[expect(clippy::disallowed_methods, reason = "the library's type of time")]
    fn window_after(count: u32, round_trip: u64, is_relayed: bool) -> u64 {
        let mut now = Instant::now();
        let controller = Arc::new(PathControllerFactory { bbr: false }).build(now, 1200);
        let mut controller = controller.into_any().downcast::<PathController>().unwrap();
        let mut config = noq_proto::congestion::CubicConfig::default();
        config.initial_window(100_000);
        controller.algorithm = Arc::new(config).build(now, 1200);

        // The hook sees only a copy.
        let copy = noq_proto::congestion::Controller::clone_box(&*controller);
        copy.into_any().downcast::<PathController>().unwrap().relay_queue.set_relayed(is_relayed);
        for _ in 0..count {
            let sent = now + Duration::from_millis(1);
            now = sent + Duration::from_millis(round_trip);
            controller.heed_relay_queue(now, sent, 0);
        }
        controller.algorithm.window()
    }

    #[test]
    fn only_a_relayed_path_shrinks_its_window_for_a_long_round_trip_and_not_far_below_the_initial_one() {
        assert_eq!(window_after(1, 1751, true), 70_000);
        assert_eq!(window_after(1, 1750, true), 100_000);
        assert_eq!(window_after(1, 9000, false), 100_000);
        assert!((8_400..=12_000).contains(&window_after(50, 9000, true)));
    }
}
