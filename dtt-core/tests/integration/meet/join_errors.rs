//! A join that finds nobody says why.

use std::time::Duration;

use dtt_core::{AddressHints, ErrorKind, JoinOptions, Node, Testnet, TopicConfig};

use crate::common::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_secret_never_joins() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let one = join_as("v1", &a, "closed circle").await;
    until("the record stands", async || one.stats().stores > 0).await;
    let options = version("v1").timeout(Duration::from_secs(5));
    let error = b.join("closed circle", "a guess", options).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Timeout);
    let text = error.to_string();
    assert!(text.starts_with("join did not finish within 5000 ms: values found: "), "{text}");
    assert!(text.contains("none opens with this secret") && !text.contains("a guess"), "{text}");
    assert_eq!(b.stats().await.topics, 0, "a join that timed out leaves nothing behind");
    assert!(!one.is_joined());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_in_vain_says_how_far_it_came() {
    let testnet = Testnet::new().unwrap();
    let (a, b) = (node(&testnet).await, node(&testnet).await);
    let in_vain = async |node: &Node, name: &str, options: JoinOptions| {
        let joined = node.join(name, SECRET, options.timeout(Duration::from_secs(5))).await;
        let error = joined.map(drop).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Timeout);
        error.to_string()
    };
    let text = in_vain(&a, "nobody else", JoinOptions::default()).await;
    assert!(text.contains("the DHT answers, but no record of another member was found"), "{text}");
    // Between two lookups the topic learns nothing new.
    let before = a.stats().await.dht.lookups_answered;
    let alone = join(&a, "nobody again").await;
    until("a lookup is answered", async || a.stats().await.dht.lookups_answered > before).await;
    let text = alone.joined_within(Duration::ZERO).await.unwrap_err().to_string();
    assert!(text.contains("within 0 ms: the DHT answers, but no record"), "{text}");
    a.pause().await;
    let text = alone.joined_within(Duration::from_millis(10)).await.unwrap_err().to_string();
    assert!(text.ends_with("the node is paused, and does not look for other members until it is resumed"), "{text}");
    a.resume().await;

    // The records name no address, and there is no other way to look one up.
    let config = TopicConfig::builder().dht_config(testnet.dht_config()).address_hints(AddressHints::Off).build();
    let hidden = || JoinOptions::default().config(config.clone());
    let one = a.join("hidden", SECRET, hidden()).await.unwrap();
    until("the record stands", async || one.stats().stores > 0).await;
    let two = b.join("hidden", SECRET, hidden()).await.unwrap();
    let told = async || two.joined_within(Duration::from_millis(10)).await.unwrap_err().to_string();
    until("the dials have failed", async || told().await.contains(" could not be reached")).await;
    let text = told().await;
    assert!(text.contains("records found: "), "{text}");
    assert!(text.contains(", of 1 node, which named no neighbor of its own; "), "{text}");
    assert!(text.contains(" to 1 node: 1 could not be reached; these nodes are gone"), "{text}");

    // A socket that nobody reads stands in for a DHT that is not there.
    let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let bootstrap = [silent.local_addr().unwrap().to_string()];
    let c = Node::spawn(Testnet::node_config_for(&bootstrap).build()).await.unwrap();
    let text = in_vain(&c, "unreachable", JoinOptions::default()).await;
    assert!(text.starts_with("join did not finish within 5000 ms: no DHT node answered"), "{text}");
    assert_eq!(c.stats().await.dht.last_success, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_with_a_limit_leaves_the_topic_open() {
    let testnet = Testnet::new().unwrap();
    let a = node(&testnet).await;
    let one = join(&a, "first member").await;
    let error = one.joined_within(Duration::from_millis(10)).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Timeout);
    let b = node(&testnet).await;
    let two = join(&b, "first member").await;
    let limit = Duration::from_secs(JOIN);
    tokio::try_join!(one.joined_within(limit), two.joined_within(limit)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_that_times_out_leaves_the_topic_of_another_caller_open() {
    let testnet = Testnet::new().unwrap();
    let a = node(&testnet).await;
    let impatient = a.join("shared", SECRET, JoinOptions::default().timeout(Duration::from_secs(2)));
    let patient = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        join(&a, "shared").await
    };
    let (refused, topic) = tokio::join!(impatient, patient);
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::Timeout);
    let b = node(&testnet).await;
    let other = join(&b, "shared").await;
    within(JOIN, async { tokio::try_join!(topic.joined(), other.joined()) }).await.unwrap();
}
