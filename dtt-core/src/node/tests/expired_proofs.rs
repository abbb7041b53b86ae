//! Control requests of a peer whose proof expires. The responder's clock is set by hand.

use std::{
    net::Ipv4Addr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures_util::StreamExt;
use iroh::{
    Endpoint, RelayMode,
    endpoint::{PortmapperConfig, presets},
};
use iroh_gossip::net::GOSSIP_ALPN;

use crate::{
    base::{
        connection::{Connection, SendStream},
        time::timeout,
    },
    node::{JoinOptions, Node, Testnet},
    peers::{Frames, StreamAuth, framed, frames},
    transport::transport_config,
    wire::v2::{PERIOD, Period, Question, TOLERANCE, Ticket, TopicKeys, Wanted},
};

const START: u64 = 1_000_000 * PERIOD;
const EXPIRY: u64 = START + PERIOD + TOLERANCE;
const PATIENCE: Duration = Duration::from_secs(60);
/// Presence, the watches of messages and values, and a reservation.
const SUBSCRIPTIONS: [u8; 4] = [3, 7, 12, 18];
/// An ordinary topic refuses these with any proof: those of access control, and tunnels to nobody.
const NEVER_SERVED: [u8; 5] = [10, 11, 13, 16, 17];

static NOW: AtomicU64 = AtomicU64::new(START);

/// One request of each kind. In postcard, a zero is also false, none and an empty list.
fn requests() -> Vec<Vec<u8>> {
    let questions = [Question::Messages(Wanted::default()), Question::Members(600_000)];
    let mut requests = Vec::from_iter(questions.map(|question| question.to_bytes().unwrap()));

    let sizes = [
        (1, 33),
        (2, 1),
        (4, 1),
        (5, 34),
        (7, 9),
        (8, 3),
        (9, 34),
        (10, 1),
        (11, 32),
        (12, 3),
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

struct Client {
    endpoint: Endpoint,
    connection: Connection,
    auth: StreamAuth,
}

impl Client {
    async fn connect(node: &Node, ticket: &Ticket) -> Self {
        let builder = Endpoint::builder(presets::Minimal).relay_mode(RelayMode::Disabled);
        let builder = builder.portmapper_config(PortmapperConfig::Disabled).transport_config(transport_config());
        let endpoint = builder.clear_ip_transports().bind_addr((Ipv4Addr::LOCALHOST, 0)).unwrap().bind().await.unwrap();

        let connection = Arc::new(endpoint.connect(node.addr(), GOSSIP_ALPN).await.unwrap());
        let auth = StreamAuth::new(TopicKeys::new(ticket.root().clone(), None), true, None);
        Self { endpoint, connection, auth }
    }

    /// Sends a request with the proof of this time. `None` if it is reset before a first frame.
    async fn ask(&self, request: &[u8], unix_seconds: u64) -> Option<(SendStream, Frames)> {
        let proof = self.auth.header(&self.connection, self.endpoint.id(), Period::at(unix_seconds)).unwrap();
        let (mut send, receive) = self.connection.open_bi().await.unwrap();
        send.write_all(&[framed(&proof), framed(request)].concat()).await.unwrap();

        let mut response = frames(receive, 1 << 20);
        timeout(PATIENCE, response.next()).await.unwrap().transpose().ok()?;
        Some((send, response))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_proof_ends_each_subscription_and_begins_no_request() {
    let testnet = Testnet::new().unwrap();
    let node = Node::spawn_with_clock(testnet.node_config(), || NOW.load(Ordering::Relaxed)).await.unwrap();
    let ticket = Ticket::random();
    let _topic = node.join_ticket(&ticket, JoinOptions::default()).await.unwrap();
    let client = Client::connect(&node, &ticket).await;

    NOW.store(EXPIRY - 1, Ordering::Relaxed);
    let mut subscriptions = Vec::new();
    for request in requests().iter().filter(|request| SUBSCRIPTIONS.contains(&request[0])) {
        subscriptions.push((request[0], client.ask(request, START).await.expect("the proof is still valid")));
    }

    NOW.store(EXPIRY, Ordering::Relaxed);
    for (kind, (_send, mut response)) in subscriptions {
        while let Some(frame) = timeout(PATIENCE, response.next()).await.expect("the subscription ends") {
            assert!(frame.is_ok(), "request {kind} was reset");
        }
    }

    let mut refused = Vec::new();
    for request in requests() {
        assert!(client.ask(&request, START).await.is_none(), "request {} was served", request[0]);
        if client.ask(&request, EXPIRY).await.is_none() {
            refused.push(request[0]);
        }
    }
    refused.retain(|kind| !NEVER_SERVED.contains(kind));
    assert!(refused.is_empty(), "a current proof is refused for {refused:?}");
}
