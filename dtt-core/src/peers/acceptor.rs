//! Connections that come in for the gossip layer.
//!
//! A process that restarts with the same key still counts as a neighbor while its predecessor's connection is open, so its joins would be
//! ignored. The old connections must therefore be closed before the new one is used.

use futures_util::future::join_all;

use super::{connections::Connections, manager::Peers, predecessor::is_alive, timers};
use crate::{
    base::{
        connection::Connection,
        time::{Instant, sleep, timeout},
    },
    transport::exchange_hints,
};

/// How many of the older connections are probed, the newest first.
const MAX_PROBED: usize = 4;

/// Hands connections to the gossip layer, as iroh-gossip's own handler would, after it has closed those of the peer's
/// predecessor.
#[derive(Debug)]
pub(crate) struct Acceptor {
    pub(crate) peers: Peers,
    pub(crate) connections: Connections,
}

impl Acceptor {
    pub(crate) async fn take(&self, connection: Connection) {
        self.end_predecessor(&connection).await;
        self.peers.take(connection);
    }

    async fn end_predecessor(&self, new: &Connection) {
        let peer = new.remote_id();
        let mut older = self.connections.to(&peer);
        older.retain(|(connection, _)| connection.id() != new.id());
        older.sort_by_key(|(_, since)| std::cmp::Reverse(*since));
        older.truncate(MAX_PROBED);

        // If a peer that dialed us before dials again, it has no use for its earlier connection. So only our own dials
        // count.
        let young = |(connection, since): &(Connection, Instant)| {
            connection.is_client() && since.elapsed() < timers::SIMULTANEOUS_DIAL_WINDOW
        };
        if older.is_empty() || older.iter().any(young) {
            return;
        }

        // Unless the failure detector is sure already, its verdict would come too late for the join that waits.
        if !self.peers.is_gone(&peer) {
            let live = join_all(older.iter().map(|(connection, _)| is_alive(connection, new))).await;
            if let Some(alive) = live.iter().position(|is_alive| *is_alive) {
                return exchange_hints(&older[alive].0, new);
            }
        }

        tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), "a peer is back, its old connections are closed");
        for (connection, _) in &older {
            self.peers.close_dead(connection);
        }
        sleep(timers::MIN_TEARDOWN_WAIT).await;
        // If the topics take longer, the new connection is handed over all the same.
        let _ = timeout(timers::MAX_TEARDOWN_WAIT, self.peers.usage().lost(&peer)).await;
    }
}
