//! Probes an older connection to a peer when a new one is established. It may lead to an earlier process with the same key.

use std::time::Duration;

use bytes::Bytes;

use super::timers;
use crate::base::{connection::Connection, time::sleep};

/// Probe packets on each connection. A live peer acknowledges them, but some may get lost.
const PROBES: u32 = 5;
/// Added to `PREDECESSOR_TIMEOUT`.
const GRACE_ROUND_TRIPS: u32 = 2;

/// Whether the peer may still be at the other end: it answers, or it could not be probed.
pub(crate) async fn is_alive(connection: &Connection, new: &Connection) -> bool {
    let grace_period = timers::PREDECESSOR_TIMEOUT + new.round_trip().unwrap_or_default() * GRACE_ROUND_TRIPS;
    let (received, sent) = frames(connection);
    // Polls are counted in place of time, which an overloaded processor may spend on other tasks.
    let mut waited = Duration::ZERO;
    let mut probes = 0;
    while waited < grace_period && connection.close_reason().is_none() {
        if probes < PROBES && waited >= timers::PREDECESSOR_PROBE_INTERVAL * probes {
            probes += 1;
            // dtt ignores empty datagrams. Other peers leave them in their receive buffer, where they take almost no space (RFC 9221).
            if !connection.send_datagram(Bytes::new()) {
                return connection.close_reason().is_none();
            }
        }
        sleep(timers::PREDECESSOR_POLL_INTERVAL).await;
        waited += timers::PREDECESSOR_POLL_INTERVAL;
        if frames(connection).0 != received {
            return true;
        }
    }
    // Without a path that is known to work, QUIC sends no probe at all, so silence proves nothing.
    connection.close_reason().is_none() && frames(connection).1 == sent
}

/// Whether the peer is silent on the older connection, before and after it has answered on the new one. One that is only slow is not.
pub(super) async fn is_replaced(older: &Connection, new: &Connection) -> bool {
    !is_alive(older, new).await
        && is_alive(new, new).await
        && !is_alive(older, new).await
        && older.close_reason().is_none()
}

/// Whether the peer has restarted without this node's noticing: it is silent on the present connection, and answers a new dial.
/// The silent connection ends later, by [`is_replaced`].
pub(super) async fn has_successor(present: &Connection, is_suspected: bool, dial: impl Future<Output = bool>) -> bool {
    let (received, _) = frames(present);
    let is_silent = is_suspected || !is_alive(present, present).await;
    // A connection that has answered during the dial was only slow.
    is_silent && dial.await && frames(present).0 == received
}

/// Frames received and datagrams sent so far.
fn frames(connection: &Connection) -> (u64, u64) {
    let counters = connection.counters();
    (counters.acks + counters.received, counters.datagrams)
}
