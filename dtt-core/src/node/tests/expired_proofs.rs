//! Control requests of a peer whose proof expires. The responder's clock is set by hand.

use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::StreamExt;

use super::control_client::{Client, PATIENCE, requests};
use crate::{
    base::time::timeout,
    node::{JoinOptions, Node, Testnet},
    wire::v2::{PERIOD, TOLERANCE, Ticket},
};

const START: u64 = 1_000_000 * PERIOD;
const EXPIRY: u64 = START + PERIOD + TOLERANCE;
/// Presence, the watches of messages and values, and a reservation.
const SUBSCRIPTIONS: [u8; 4] = [3, 7, 12, 18];
/// An ordinary topic refuses these with any proof: those of access control, and tunnels to nobody.
const NEVER_SERVED: [u8; 5] = [10, 11, 13, 16, 17];

static NOW: AtomicU64 = AtomicU64::new(START);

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
