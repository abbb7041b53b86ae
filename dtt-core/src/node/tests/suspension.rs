//! What a suspension leaves of a node's sockets.

use bytes::Bytes;

use super::{
    control_client::{Client, PATIENCE},
    until,
};
use crate::{
    base::{
        connection::{Closed, Connection},
        time::timeout,
    },
    node::{Node, Testnet, closing::is_taken},
    wire::v2::Ticket,
};

async fn start() -> Node {
    Node::spawn(Testnet::node_config_for(&["127.0.0.1:1".into()]).build()).await.unwrap()
}

fn connection_to(node: &Node, peer: &Node) -> Option<Connection> {
    node.peers().established().remove(&peer.id())?.pop()
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_datagrams_do_not_keep_the_port() {
    // A node reads one datagram a second, so these would last for minutes.
    const DATAGRAMS: u64 = 200;

    let (phone, keeper) = (start().await, start().await);
    let address = *phone.addr().ip_addrs().next().unwrap();
    let hosted = keeper.join_ticket(&Ticket::random(), Default::default()).await.unwrap();
    let topic = phone.join_ticket(&hosted.ticket(true).unwrap(), Default::default()).await.unwrap();
    timeout(PATIENCE, topic.joined()).await.unwrap().unwrap();
    until("the keeper has the connection", || connection_to(&keeper, &phone).is_some()).await;

    let received = || connection_to(&phone, &keeper).unwrap().counters().received;
    let before = received();
    for _ in 0..DATAGRAMS {
        assert!(connection_to(&keeper, &phone).unwrap().send_datagram(Bytes::from_static(b"no hint")));
    }
    until("the datagrams arrive", || received() >= before + DATAGRAMS).await;

    phone.suspend().await;
    until("the port is free", || !is_taken(address)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_suspension_tells_the_peers() {
    let phone = start().await;
    let client = Client::connect(&phone, &Ticket::random()).await;
    until("the phone has the connection", || !phone.peers().established().is_empty()).await;

    phone.suspend().await;
    assert_eq!(client.closed().await, Closed::ByPeer(Bytes::new()));
}
