//! Connections that come in for the gossip layer.
//!
//! A peer counts as present as long as a connection to it stands. If a process was killed and is back with its key, it
//! still counts as a neighbor on every topic, and nodes that had joined it before do not answer its joins. So the
//! predecessor's connections have to end before the new connection is handed over.

use std::time::Duration;

use futures_util::future::join_all;

use super::{connections::Connections, manager::Peers, predecessor::lives};
use crate::{
    base::{
        connection::Connection,
        time::{Instant, sleep, timeout},
    },
    transport::tell_of_each_other,
};

/// A connection that we dialed less than this long ago counts as dialed at the same time as the new one. If two nodes
/// dial each other at once, both connections are alive.
const AT_ONCE: Duration = Duration::from_secs(2);
/// How many of the older connections are probed, the newest first.
const ASKED: usize = 4;
/// Time that the gossip layer needs to notice the end of a connection, and the topics to hear of it.
const NOTICED: Duration = Duration::from_millis(50);
const NOTICED_AT_MOST: Duration = Duration::from_secs(1);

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
        older.truncate(ASKED);
        // If a peer that dialed us before dials again, it has no use for its earlier connection. So only our own dials
        // count.
        let young = |(connection, since): &(Connection, Instant)| connection.is_client() && since.elapsed() < AT_ONCE;
        if older.is_empty() || older.iter().any(young) {
            return;
        }
        // Unless the failure detector is sure already, its verdict would come too late for the join that waits.
        if !self.peers.is_gone(&peer) {
            let live = join_all(older.iter().map(|(connection, _)| lives(connection, new))).await;
            if let Some(alive) = live.iter().position(|lives| *lives) {
                return tell_of_each_other(&older[alive].0, new);
            }
        }
        tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), "a peer is back, its old connections are closed");
        older.iter().for_each(|(connection, _)| self.peers.close_dead(connection));
        sleep(NOTICED).await;
        // If the topics take longer, the new connection is handed over all the same.
        let _ = timeout(NOTICED_AT_MOST, self.peers.usage().lost(&peer)).await;
    }
}
