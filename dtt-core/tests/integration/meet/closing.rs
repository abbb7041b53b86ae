//! Nodes and topics that are closed.

use std::{
    net::{Ipv4Addr, SocketAddr},
    pin::pin,
    sync::{Arc, Mutex},
    task::{Context, Wake},
};

use dtt_core::{ErrorKind, Event, JoinOptions, Node, Testnet, Topic, TopicState, parse};

use crate::common::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_comes_back_with_its_key_and_port_meets_others_again() {
    let testnet = Testnet::new().unwrap();
    let port = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
    let key = parse::secret_key(&[0x21; 32]).unwrap();
    let config =
        || Testnet::node_config_for(testnet.bootstrap()).secret_key(key.clone()).bind_addresses(vec![port]).build();
    let b = node(&testnet).await;
    let two = join(&b, "back").await;
    let mut events = two.subscribe();
    let old = Node::spawn(config()).await.unwrap();
    let first = join(&old, "back").await;
    within(JOIN, first.joined()).await.unwrap();
    wait_for(&mut events, |event| (event == Event::NeighborUp(old.id())).then_some(())).await;
    tokio::try_join!(old.close(), old.close()).unwrap();
    wait_for(&mut events, |event| (event == Event::NeighborDown(old.id())).then_some(())).await;
    // The old node and its topic are still there, and its port is free.
    let again = Node::spawn(config()).await.unwrap();
    let third = join(&again, "back").await;
    within(JOIN, third.joined()).await.unwrap();
    assert_eq!((again.id(), first.state()), (old.id(), None));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_node_frees_its_port_and_still_answers() {
    let testnet = Testnet::new().unwrap();
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
    let config = Testnet::node_config_for(testnet.bootstrap()).bind_addresses(vec![address]).build();
    let (other, node) = (node(&testnet).await, Node::spawn(config).await.unwrap());
    let (one, two) = (join(&other, "free").await, join(&node, "free").await);
    within(JOIN, async { tokio::try_join!(one.joined(), two.joined()) }).await.unwrap();
    let (mut events, known) = (two.subscribe(), node.addr());
    assert!(known.ip_addrs().any(|known| *known == address));
    node.close().await.unwrap();
    until("the port is free", async || std::net::UdpSocket::bind(address).is_ok()).await;
    while events.next().await.is_some() {}
    assert_eq!((node.addr(), node.stats().await.topics), (known, 0));
    assert_eq!(two.max_message_size(), one.max_message_size());
    assert_eq!(two.ticket(true).unwrap().nodes()[0].id, node.id());
    assert_eq!(node.join("free", SECRET, JoinOptions::default()).await.unwrap_err().kind(), ErrorKind::Closed);
    // Whoever asks a closed node for its endpoint gets one that is closed.
    assert!(node.endpoint().id() == node.id() && node.endpoint().is_closed());
    assert!(std::net::UdpSocket::bind(address).is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_close_while_members_connect_free_their_ports() {
    let testnet = Testnet::new().unwrap();

    for _ in 0..20 {
        let mut ticket = dtt_core::Ticket::random();
        let mut members = Vec::new();
        for place in 0..3 {
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
            let config = Testnet::node_config_for(testnet.bootstrap()).bind_addresses(vec![address]).build();
            let node = Node::spawn(config).await.unwrap();
            let topic = node.join_ticket(&ticket, JoinOptions::default()).await.unwrap();
            if place == 0 {
                ticket = topic.ticket(true).unwrap();
            } else {
                within(JOIN, topic.joined()).await.unwrap();
            }
            members.push((node, topic, address));
        }

        futures_util::future::join_all(members.iter().map(|(node, ..)| node.close())).await;
        for (.., address) in &members {
            until("the port is free", async || std::net::UdpSocket::bind(address).is_ok()).await;
        }
    }
}

#[test]
fn nobody_waits_forever_when_the_runtime_shuts_down() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let testnet = Testnet::new().unwrap();
    let topic = runtime.block_on(async { join(&node(&testnet).await, "doomed").await });
    let mut events = topic.subscribe();
    runtime.shutdown_background();
    let other = tokio::runtime::Runtime::new().unwrap();
    other.block_on(async {
        within(20, async { while events.next().await.is_some() {} }).await;
        assert_eq!(within(20, topic.joined()).await.unwrap_err().kind(), ErrorKind::Closed);
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_topic_and_a_closed_node_say_so() {
    let testnet = Testnet::new().unwrap();
    let a = node(&testnet).await;
    let (topic, again) = (join(&a, "end").await, join(&a, "end").await);
    let mut events = topic.subscribe();
    topic.close().await.unwrap();
    topic.close().await.unwrap();
    assert_eq!((topic.state(), again.state()), (None, None), "closing one closes every handle");
    assert_eq!(topic.broadcast("x").await.unwrap_err().to_string(), "the topic is closed");
    assert_eq!(topic.joined().await.unwrap_err().kind(), ErrorKind::Closed);
    assert_eq!(
        within(5, events.next()).await,
        Some(Event::StateChanged(TopicState::LookingUp)),
        "what was queued is kept"
    );
    assert_eq!(within(5, events.next()).await, None);
    assert!(events.is_finished());

    let second = join(&a, "second").await;
    within(10, a.close()).await.unwrap();
    within(10, a.close()).await.unwrap();
    assert!(a.is_closed());
    assert_eq!(within(5, second.joined()).await.unwrap_err().kind(), ErrorKind::Closed);
    let error = a.join("third", SECRET, JoinOptions::default()).await.unwrap_err();
    assert_eq!(error.to_string(), "the node is closed");
}

/// Is woken when a queue has an event or ends, and reads the state of the topic at once.
struct Looks {
    topic: Topic,
    saw: Mutex<Option<TopicState>>,
}

impl Wake for Looks {
    fn wake(self: Arc<Self>) {
        *self.saw.lock().unwrap() = self.topic.state();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_whose_queue_ends_finds_the_topic_closed() {
    let testnet = Testnet::new().unwrap();
    let a = node(&testnet).await;
    let topic = join(&a, "ends").await;
    let mut events = topic.subscribe();
    assert_eq!(within(5, events.next()).await, Some(Event::StateChanged(TopicState::LookingUp)));
    let looks = Arc::new(Looks { topic: topic.clone(), saw: Mutex::new(topic.state()) });
    let mut next = pin!(events.next());
    assert!(next.as_mut().poll(&mut Context::from_waker(&looks.clone().into())).is_pending());
    within(5, topic.close()).await.unwrap();
    assert_eq!(within(5, next).await, None);
    assert_eq!(*looks.saw.lock().unwrap(), None, "when its queue ended");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_node_that_waits_for_an_acknowledgment_makes_way_for_its_successor() {
    let testnet = Testnet::new().unwrap();
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
    let config = || Testnet::node_config_for(testnet.bootstrap()).bind_addresses(vec![address]).build();
    let old = Node::spawn(config()).await.unwrap();
    join(&old, "alone").await.broadcast("for nobody").await.unwrap();
    drop(old);

    // A start waits 10 s for its port, and the old node would wait 30 s.
    Node::spawn(config()).await.unwrap();
}
