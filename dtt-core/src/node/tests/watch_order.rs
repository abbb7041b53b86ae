//! Watches whose requests arrive in another order than their streams were opened.

use futures_util::StreamExt;

use super::control_client::{Client, PATIENCE, requests};
use crate::{
    base::time::timeout,
    node::{JoinOptions, Node, Testnet},
    peers::{Frames, framed},
    wire::v2::{PERIOD, Ticket},
};

const NOW: u64 = 1_000_000 * PERIOD;
/// The kinds for messages and values.
const WATCHES: [u8; 2] = [7, 12];

/// False at the end of the response, which must not be a reset.
async fn has_frame(response: &mut Frames) -> bool {
    timeout(PATIENCE, response.next()).await.unwrap().transpose().unwrap().is_some()
}

fn watches() -> Vec<Vec<u8>> {
    requests().into_iter().filter(|request| WATCHES.contains(&request[0])).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delayed_watch_does_not_replace_a_later_one() {
    let testnet = Testnet::new().unwrap();
    let node = Node::spawn_with_clock(testnet.node_config(), || NOW).await.unwrap();
    let ticket = Ticket::random();
    let _topic = node.join_ticket(&ticket, JoinOptions::default()).await.unwrap();
    let client = Client::connect(&node, &ticket).await;

    for request in watches() {
        let (mut delayed, mut delayed_response) = client.open(NOW).await;
        let (_send, mut response) = client.ask(&request, NOW).await.unwrap();

        delayed.write_all(&framed(&request)).await.unwrap();
        assert!(!has_frame(&mut delayed_response).await, "the delayed request {} was served", request[0]);

        // A still later one does replace it.
        let _newest = client.ask(&request, NOW).await.unwrap();
        while has_frame(&mut response).await {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delayed_watch_is_served_after_a_later_one_of_another_kind() {
    let testnet = Testnet::new().unwrap();
    let node = Node::spawn_with_clock(testnet.node_config(), || NOW).await.unwrap();
    let ticket = Ticket::random();
    let _topic = node.join_ticket(&ticket, JoinOptions::default()).await.unwrap();
    let client = Client::connect(&node, &ticket).await;

    let mut streams = Vec::new();
    for request in watches() {
        streams.push((request, client.open(NOW).await));
    }

    for (request, (send, response)) in streams.iter_mut().rev() {
        send.write_all(&framed(request)).await.unwrap();
        assert!(has_frame(response).await, "request {} was not served", request[0]);
    }
}
