//! Probes an older connection to a peer when a new one stands. It may lead to an earlier process with the same key.

use std::time::Duration;

use bytes::Bytes;

use crate::base::{
    connection::Connection,
    time::{Instant, sleep},
};

/// Probe packets on each connection. A live peer acknowledges them, but some may get lost.
const PROBES: u32 = 5;
const BETWEEN_PROBES: Duration = Duration::from_millis(50);
/// A peer that has not answered after this time plus this many round trips is gone. A peer that waits for the answer to
/// a join over the new connection waits longer (`topic/connector.rs`).
const PATIENCE: Duration = Duration::from_millis(400);
const PATIENCE_ROUND_TRIPS: u32 = 2;
const STEP: Duration = Duration::from_millis(10);

/// Whether the peer may still be at the other end: it answers, or it could not be probed.
pub(crate) async fn lives(connection: &Connection, new: &Connection) -> bool {
    let patience = PATIENCE + new.round_trip().unwrap_or_default() * PATIENCE_ROUND_TRIPS;
    let (heard, sent) = frames(connection);
    let begin = Instant::now();
    let mut probes = 0;
    while begin.elapsed() < patience && connection.close_reason().is_none() {
        if probes < PROBES && begin.elapsed() >= BETWEEN_PROBES * probes {
            probes += 1;
            // A dtt node reads empty datagrams and ignores them. Other peers do not read them. Then they stay where
            // they arrive, and take hardly any room (RFC 9221).
            if !connection.send_datagram(Bytes::new()) {
                return connection.close_reason().is_none();
            }
        }
        sleep(STEP).await;
        if frames(connection).0 != heard {
            return true;
        }
    }
    // Without a path that is known to work, QUIC sends no probe at all, so silence proves nothing.
    connection.close_reason().is_none() && frames(connection).1 == sent
}

/// Whether the peer is silent on the older connection, before and after it has answered on the new one. One that is only slow is not.
pub(crate) async fn is_replaced(older: &Connection, new: &Connection) -> bool {
    !lives(older, new).await && lives(new, new).await && !lives(older, new).await && older.close_reason().is_none()
}

/// Frames received and datagrams sent so far.
fn frames(connection: &Connection) -> (u64, u64) {
    let counters = connection.counters();
    (counters.acks + counters.received, counters.datagrams)
}
