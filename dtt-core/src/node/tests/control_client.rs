//! A peer that sends control requests by hand.

use std::{net::Ipv4Addr, sync::Arc, time::Duration};

use futures_util::StreamExt;
use iroh::{
    Endpoint, RelayMode,
    endpoint::{PortmapperConfig, presets},
};
use iroh_gossip::net::GOSSIP_ALPN;

use crate::{
    base::{
        connection::{Closed, Connection, SendStream},
        time::timeout,
    },
    node::Node,
    peers::{Frames, StreamAuth, framed, frames},
    transport::transport_config,
    wire::v2::{Period, Ticket, TopicKeys},
};

pub(super) const PATIENCE: Duration = Duration::from_secs(60);

/// One request of each kind. In postcard, a zero is also false, none and an empty list.
pub(super) fn requests() -> Vec<Vec<u8>> {
    // Presence is wanted for 600,000 ms.
    let mut requests = vec![vec![3, 0xC0, 0xCF, 0x24]];

    let sizes = [
        (1, 33),
        (2, 1),
        (5, 34),
        (7, 15),
        (8, 4),
        (9, 34),
        (10, 1),
        (11, 32),
        (12, 4),
        (13, 32),
        (14, 35),
        (16, 32),
        (17, 32),
        (18, 0),
    ];
    for (kind, zeros) in sizes {
        requests.push([vec![kind], vec![0; zeros]].concat());
    }

    requests
}

pub(super) struct Client {
    endpoint: Endpoint,
    connection: Connection,
    auth: StreamAuth,
}

impl Client {
    pub(super) async fn connect(node: &Node, ticket: &Ticket) -> Self {
        let builder = Endpoint::builder(presets::Minimal).relay_mode(RelayMode::Disabled);
        let builder = builder.portmapper_config(PortmapperConfig::Disabled).transport_config(transport_config());
        let endpoint = builder.clear_ip_transports().bind_addr((Ipv4Addr::LOCALHOST, 0)).unwrap().bind().await.unwrap();

        let connection = Arc::new(endpoint.connect(node.addr(), GOSSIP_ALPN).await.unwrap());
        let auth = StreamAuth::new(TopicKeys::new(ticket.root().clone(), None), true, None);
        Self { endpoint, connection, auth }
    }

    /// Waits until the connection has ended.
    pub(super) async fn closed(&self) -> Closed {
        timeout(PATIENCE, self.connection.closed()).await.unwrap()
    }

    /// Opens a stream with the proof of this time.
    pub(super) async fn open(&self, unix_seconds: u64) -> (SendStream, Frames) {
        let proof = self.auth.header(&self.connection, self.endpoint.id(), Period::at(unix_seconds)).unwrap();
        let (mut send, receive) = self.connection.open_bi().await.unwrap();
        send.write_all(&framed(&proof)).await.unwrap();
        (send, frames(receive, 1 << 20))
    }

    /// Sends a request with the proof of this time. `None` if it is reset before a first frame.
    pub(super) async fn ask(&self, request: &[u8], unix_seconds: u64) -> Option<(SendStream, Frames)> {
        let (mut send, mut response) = self.open(unix_seconds).await;
        // A refused proof may have stopped the stream, which the response then shows.
        let _ = send.write_all(&framed(request)).await;

        timeout(PATIENCE, response.next()).await.unwrap().transpose().ok()?;
        Some((send, response))
    }
}
