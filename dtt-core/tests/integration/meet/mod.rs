//! Nodes that meet over an embedded DHT and exchange messages, on real sockets.

mod closing;
mod join_errors;

use std::{collections::HashSet, time::Duration};

use dtt_core::{
    AddressHints, DeliveryScope, Error, ErrorKind, Event, JoinOptions, Node, NodeConfig, Relays, RotationHandle,
    SecretRotation, Testnet, TopicConfig, TopicState, parse,
};
use iroh::EndpointAddr;

use crate::common::*;

#[tokio::test(flavor = "multi_thread")]
async fn two_nodes_that_start_at_once_meet_and_talk_both_ways() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let (one, two) = (join(&a, "meet").await, join(&b, "meet").await);
    let (mut first, mut second) = (one.subscribe(), two.subscribe());
    within(JOIN, async { tokio::try_join!(one.joined(), two.joined()) }).await.unwrap();

    one.broadcast("to the swarm").await.unwrap();
    hear(&mut second, b"to the swarm").await;
    two.broadcast_neighbors(vec![7; 3]).await.unwrap();
    let scope = wait_for(&mut first, |event| match event {
        Event::Received(message) => {
            assert_eq!(message.content, [7; 3][..]);
            assert_eq!(message.delivered_from, b.id());
            Some(message.scope)
        }
        _ => None,
    })
    .await;
    assert_eq!(scope, DeliveryScope::Neighbors);
    assert_eq!(one.neighbors(), HashSet::from([b.id()]));

    let stats = two.stats();
    assert_eq!((stats.joined, stats.received, stats.sent, stats.neighbors), (1, 1, 1, 1));
    // The lookup that found the other may still wait for a DHT node that does not answer.
    until("a lookup has ended", async || a.stats().await.dht.lookups_answered > 0).await;
    let health = a.stats().await;
    assert_eq!(health.topics, 1);
    assert!(health.dht.routing_table >= 8, "{health:?}");
    assert!(health.dht.last_success.is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_sees_everything_since_the_topic_was_joined() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let (one, two) = (join(&a, "order").await, join(&b, "order").await);
    within(JOIN, async { tokio::try_join!(one.joined(), two.joined()) }).await.unwrap();
    two.broadcast("early").await.unwrap();
    until("the message has come", async || one.stats().received == 1).await;

    let mut since_birth = one.subscribe();
    assert_eq!(since_birth.next().await, Some(Event::StateChanged(TopicState::LookingUp)));
    assert_eq!(since_birth.next().await, Some(Event::NeighborUp(b.id())));
    assert_eq!(since_birth.next().await, Some(Event::StateChanged(TopicState::Joined)));
    hear(&mut since_birth, b"early").await;
    let mut from_now = one.subscribe();
    assert_eq!(from_now.next().await, Some(Event::StateChanged(TopicState::Joined)));
    assert_eq!(from_now.next().await, Some(Event::NeighborUp(b.id())));
    assert_eq!(from_now.try_next(), None);

    two.close().await.unwrap();
    wait_for(&mut from_now, |event| (event == Event::NeighborDown(b.id())).then_some(())).await;
    wait_for(&mut from_now, |event| (event == Event::StateChanged(TopicState::Alone)).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_topics_on_one_node_keep_apart() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let mut pairs = Vec::new();
    for n in 0..10 {
        let name = format!("topic {n}");
        pairs.push((join(&a, &name).await, join(&b, &name).await));
    }
    for (n, (one, two)) in pairs.iter().enumerate() {
        within(JOIN, async { tokio::try_join!(one.joined(), two.joined()) }).await.unwrap();
        let mut events = two.subscribe();
        let text = format!("only for {n}").into_bytes();
        one.broadcast(text.clone()).await.unwrap();
        hear(&mut events, &text).await;
        assert_eq!(two.stats().received, 1);
    }
    assert_eq!(a.stats().await.topics, 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_dialed_remembers_the_address_of_the_other() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    // The records name no address.
    let config = TopicConfig::builder().dht_config(testnet.dht_config()).address_hints(AddressHints::Off).build();
    let hidden = || JoinOptions::default().config(config.clone());
    let one = a.join("hidden", SECRET, hidden()).await.unwrap();
    let two = b.join("hidden", SECRET, hidden()).await.unwrap();
    two.join_peers([a.addr()]).await.unwrap();
    one.joined().await.unwrap();
    until("the address is known", async || a.stats().await.known_addresses == 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_the_program_named_is_dialed_until_it_can_be_reached() {
    let (hers, his) = (Testnet::new().unwrap(), Testnet::new().unwrap());
    let (a, b) = (node(&hers).await, node(&his).await);
    let (one, _two) = (join(&a, "named").await, join(&b, "named").await);
    // The two have no DHT in common, and nobody knows the address yet.
    one.join_peers([EndpointAddr::new(b.id())]).await.unwrap();
    tokio::time::sleep(Duration::from_secs(5)).await;
    let (another, _same) = (join(&a, "another").await, join(&b, "another").await);
    another.join_peers([b.addr()]).await.unwrap();
    within(JOIN, one.joined()).await.unwrap();
}

#[derive(Debug)]
struct Shifted;

impl SecretRotation for Shifted {
    fn derive(&self, topic: [u8; 32], minute: u64, secret_hash: [u8; 32]) -> [u8; 32] {
        std::array::from_fn(|i| topic[i] ^ secret_hash[31 - i] ^ minute.to_le_bytes()[i % 8])
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rotation_of_the_application_is_used_on_both_sides() {
    let testnet = Testnet::new().unwrap();
    let (a, b, c) = (node(&testnet).await, node(&testnet).await, node(&testnet).await);
    let rotated = || version("v1").rotation(RotationHandle::new(Shifted));
    let one = a.join("rotated", SECRET, rotated()).await.unwrap();
    let two = b.join("rotated", SECRET, rotated()).await.unwrap();
    within(JOIN, async { tokio::try_join!(one.joined(), two.joined()) }).await.unwrap();
    let other = join_as("v1", &c, "rotated").await;
    until("the default rotation has seen the others' records", async || other.stats().records_refused.sealed > 0).await;
    assert!(!other.is_joined());
}

struct Panics;

impl SecretRotation for Panics {
    fn derive(&self, _: [u8; 32], _: u64, _: [u8; 32]) -> [u8; 32] {
        panic!("a rotation that the application got wrong")
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rotation_that_panics_closes_its_topic_and_nothing_else() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let options = JoinOptions::default().rotation(RotationHandle::new(Panics));
    let broken = a.join("broken", SECRET, options).await.unwrap();
    let error = within(10, broken.joined()).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Closed);
    let (one, two) = (join(&a, "sound").await, join(&b, "sound").await);
    within(JOIN, async { tokio::try_join!(one.joined(), two.joined()) }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_size_limit_is_exact() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let (one, two) = (join_as("v1", &a, "size").await, join_as("v1", &b, "size").await);
    let mut events = two.subscribe();
    within(JOIN, async { tokio::try_join!(one.joined(), two.joined()) }).await.unwrap();
    let limit = one.max_message_size();
    assert_eq!(limit, 4057);
    for size in [limit, 0, 1] {
        let content = vec![0xEE; size];
        one.broadcast(content.clone()).await.unwrap();
        hear(&mut events, &content).await;
    }
    for error in [
        one.broadcast(vec![0; limit + 1]).await.unwrap_err(),
        one.broadcast_neighbors(vec![0; limit + 1]).await.unwrap_err(),
    ] {
        assert_eq!(error.to_string(), "message: 4058 bytes, the limit is 4057 bytes");
        assert!(matches!(error, Error::TooLarge { size: 4058, limit: 4057 }));
    }
    one.broadcast("still there").await.unwrap();
    hear(&mut events, b"still there").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn joining_twice_gives_one_topic_with_independent_queues() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let (one, again) = (join(&a, "twice").await, join(&a, "twice").await);
    let two = join(&b, "twice").await;
    let (mut first, mut second, mut third) = (one.subscribe(), one.subscribe(), again.subscribe());
    within(JOIN, async { tokio::try_join!(one.joined(), two.joined()) }).await.unwrap();
    two.broadcast("to all three").await.unwrap();
    for events in [&mut first, &mut second, &mut third] {
        hear(events, b"to all three").await;
    }
    assert_eq!(a.stats().await.topics, 1);
    drop((one, first, second));
    two.broadcast("to the one left").await.unwrap();
    hear(&mut third, b"to the one left").await;
    again.close().await.unwrap();
    while within(5, third.next()).await.is_some() {}
    assert!(third.is_finished());
    let fresh = join(&a, "twice").await;
    within(JOIN, fresh.joined()).await.unwrap();
}

/// Swift and Kotlin make these futures on threads with little stack, and a development build copies them several times.
#[tokio::test(flavor = "multi_thread")]
async fn calls_are_small_futures() {
    let testnet = Testnet::new().unwrap();
    let node = node(&testnet).await;
    let topic = join(&node, "small").await;
    let sizes = [
        size_of_val(&Node::spawn(testnet.node_config())),
        size_of_val(&node.join("name", SECRET, JoinOptions::default())),
        size_of_val(&node.close()),
        size_of_val(&topic.joined_within(Duration::from_secs(1))),
        size_of_val(&topic.broadcast("hello")),
        size_of_val(&topic.close()),
    ];
    assert!(sizes.iter().all(|size| *size <= 8 << 10), "{sizes:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_queues_are_forgotten_even_on_a_quiet_topic() {
    let testnet = Testnet::new().unwrap();
    let a = node(&testnet).await;
    let topic = join(&a, "quiet").await;
    for _ in 0..100 {
        drop(topic.subscribe());
    }
    let kept = topic.subscribe();
    assert_eq!(topic.stats().subscribers, 1);
    drop(kept);
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_that_the_application_knows_need_no_dht() {
    // In different DHTs, neither node finds the other's records.
    let (here, there) = (Testnet::with_nodes(4).unwrap(), Testnet::with_nodes(4).unwrap());
    let (a, b) = (node(&here).await, node(&there).await);
    let (one, two) = (join(&a, "direct").await, join(&b, "direct").await);
    one.join_peers([b.addr()]).await.unwrap();
    within(JOIN, async { tokio::try_join!(one.joined(), two.joined()) }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dial_in_vain_uses_a_better_address_as_soon_as_it_is_known() {
    let (one, two) = (Testnet::new().unwrap(), Testnet::new().unwrap());
    let (a, b) = (node(&one).await, node(&two).await);
    let (first, second) = (join(&a, "address").await, join(&b, "address").await);
    // A socket that never answers.
    let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let nowhere = EndpointAddr::new(b.id()).with_ip_addr(silent.local_addr().unwrap());
    first.join_peers([nowhere]).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(!first.is_joined());
    // The dial would be given up only after 30 s, and only then could another one begin.
    first.join_peers([b.addr()]).await.unwrap();
    within(20, async { tokio::try_join!(first.joined(), second.joined()) }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_record_waits_for_the_relay_but_not_forever() {
    let testnet = Testnet::new().unwrap();
    let bootstrap = testnet.bootstrap();
    // No relay listens there.
    let relay = Relays::Custom(vec!["http://127.0.0.1:9".into()]);
    let waits = Node::spawn(Testnet::node_config_for(bootstrap).relays(relay).build()).await.unwrap();
    let topic = join(&waits, "relay").await;
    until("the record has gone out", async || topic.stats().first_store.is_some()).await;
    let wait = TopicConfig::default().bootstrap_config().address_wait();
    let took = topic.stats().first_store.unwrap();
    assert!(took >= wait, "the first record went out after {took:?}, with no relay in it");
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_configurations_are_refused_at_once() {
    let message = |config: NodeConfig| async move { Node::spawn(config).await.unwrap_err().to_string() };
    let testnet = Testnet::new().unwrap();
    let on = || Testnet::node_config_for(testnet.bootstrap());
    assert_eq!(
        message(on().relays(Relays::Custom(vec![])).build()).await,
        "relays: the list is empty, at least 1 URL is needed; disabled stands for no relay"
    );
    assert!(message(on().relays(Relays::Custom(vec!["::".into()])).build()).await.contains("\"::\" is not an https"));
    assert_eq!(
        message(on().max_message_size(100).build()).await,
        "max_message_size: 100 is given, 512 to 1MiB are possible"
    );
    assert_eq!(
        message(on().topics(TopicConfig::builder().event_capacity(0).build()).build()).await,
        "event_capacity: 0 is given, 1 to 4294967295 are possible"
    );
    let twice = vec![parse::socket_addr("127.0.0.1:0").unwrap(), parse::socket_addr("127.0.0.1:0").unwrap()];
    assert!(message(on().bind_addresses(twice).build()).await.contains("bind_addresses: 2 IPv4 addresses are given"));
    let taken = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let error = Node::spawn(on().bind_addresses(vec![taken.local_addr().unwrap()]).build()).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Bind);
    assert_eq!(Testnet::with_nodes(1).unwrap_err().to_string(), "nodes: 1 is given, 2 to 256 are possible");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_given_key_makes_the_node_s_id_and_no_secret_is_shown() {
    let testnet = Testnet::new().unwrap();
    let key = parse::secret_key(&[0x5A; 32]).unwrap();
    let a = Node::spawn(Testnet::node_config_for(testnet.bootstrap()).secret_key(key.clone()).build()).await.unwrap();
    assert_eq!(a.id(), key.public());
    let topic = a.join("quiet", "do not show me", JoinOptions::default()).await.unwrap();
    let shown = format!("{a:?} {topic:?} {:?}", topic.subscribe());
    assert!(shown.len() < 500, "a line, not pages: {shown}");
    let hash = dtt_core::wire::secret_hash(b"do not show me");
    for secret in ["do not show me", "5a5a5a5a", "90, 90, 90, 90", &format!("{:?}", &hash[..4])[1..15]] {
        assert!(!shown.to_lowercase().contains(secret), "{secret} in {shown}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_of_equal_configuration_share_a_dht_client() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    until("both see one client's lookups", async || {
        let _topic = join(&a, "shared").await;
        let (first, second) = (a.stats().await.dht, b.stats().await.dht);
        first.lookups > 0 && first.lookups == second.lookups
    })
    .await;
}
