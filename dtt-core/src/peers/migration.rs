//! Neighbors after this machine has moved to another network, as from Wi-Fi to a cable.
//!
//! QUIC moves many connections to the new address by itself, but not all. Only the side that dialed may open another path, and if that is
//! the peer, nothing tells it where this node is now (iroh 1.4, `open_path_on_conn`). It would go on sending to the old address until that
//! times out, after 15 s or more. So a connection whose address has gone ends here. Then the topics dial the peer again, and the peer
//! closes its end. The same holds for a connection through a relay that has failed.

use futures_util::StreamExt;

use super::{connections::Connections, manager::Peers};
use crate::{base::connection::Connection, transport::SharedEndpoint};

/// Ends connections whenever their address or their relay has gone and there is another one, for as long as the endpoint is there.
pub(crate) async fn close_stranded(peers: Peers, connections: Connections, endpoint: SharedEndpoint) {
    let close = |left: Vec<Connection>| {
        for connection in left {
            let peer = connection.remote_id();
            tracing::debug!(target: "dtt::node", peer = %peer.fmt_short(), "a connection has not moved with this machine");
            peers.close_dead(&connection);
        }
    };
    let addresses = async {
        let mut addresses = endpoint.addresses();
        while let Some(address) = addresses.next().await {
            if !address.ip_addrs().all(|address| address.ip().is_loopback()) {
                close(connections.stranded());
            }
        }
    };
    tokio::join!(addresses, endpoint.fail_over(|relay| close(connections.only_through(relay))));
}
