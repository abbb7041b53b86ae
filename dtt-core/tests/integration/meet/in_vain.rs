//! A join that finds nobody says why.

use std::time::Duration;

use dtt_core::{
    AddressHints, Dht, ErrorKind, GossipRecordContent, JoinOptions, Node, Record, RecordContent, Testnet, TopicConfig,
    TopicId, unix_minute,
    wire::{Slot, TopicKeys, v2},
};
use ed25519_dalek::SigningKey;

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
async fn an_error_names_the_clock_if_others_are_at_another_time() {
    let testnet = Testnet::new().unwrap();
    let a = node(&testnet).await;
    let dht = Dht::new(&testnet.dht_config());
    let in_vain = async |protocol: &str, name: &str| {
        let topic = join_as(protocol, &a, name).await;
        topic.joined_within(Duration::from_secs(5)).await.unwrap_err().to_string()
    };
    // Minutes may pass meanwhile.
    for (protocol, side, offset, told) in [
        ("v1", "ahead", 4, ["is 4 minutes ahead of this", "is 3 minutes ahead of this"]),
        ("v1", "behind", -4, ["is 4 minutes old: no member", "is 5 minutes old: no member"]),
        ("v2", "ahead", 40, ["is 40 minutes ahead of this", "is 39 minutes ahead of this"]),
        ("v2", "behind", -50, ["is 50 minutes old: no member", "is 51 minutes old: no member"]),
        ("v2", "hours ahead", 120, ["is 120 minutes ahead of this", "is 119 minutes ahead of this"]),
    ] {
        let mut text = String::new();
        // On a busy machine, the answers to a topic's only look may come too late. Then another topic looks.
        for attempt in 0..10 {
            let name = format!("{side} {attempt}");
            store_record(&dht, protocol, &name, unix_minute(offset)).await;
            text = in_vain(protocol, &name).await;
            if text.contains("clock may be off by ") {
                break;
            }
        }
        assert!(told.iter().any(|told| text.contains(told)), "{protocol}: {text}");
        assert!(text.contains("clock may be off by "), "{protocol}: {text}");
    }
    let told = "there is none yet, or it uses another topic name";
    assert!(in_vain("v1", "nobody").await.contains(told));
}

/// Stores a record of a member whose clock shows this minute.
async fn store_record(dht: &Dht, protocol: &str, name: &str, minute: u64) {
    let content = RecordContent::from_arbitrary(&GossipRecordContent::default()).unwrap();
    let other = SigningKey::from_bytes(&[7; 32]);
    let record = |topic: &TopicId| Record::sign_content(topic.hash(), minute, content, &other);
    if protocol == "v1" {
        let keys = TopicKeys::new(TopicId::new(name), SECRET, None).minute(minute);
        let (slot, value) = (keys.slot(), keys.seal(&record(&TopicId::new(name))).unwrap());
        dht.put_mutable(slot.signing_key().clone(), Some(slot.salt().to_vec()), value, Slot::SEQ).await.unwrap();
    } else {
        let keys = v2::TopicKeys::from_secret(name.as_bytes(), SECRET, None).unwrap();
        let period = keys.period(v2::Period::at(minute * 60));
        let value = period.seal(&record(keys.topic_id())).unwrap();
        let seq = minute as i64 * 60_000;
        dht.put_mutable(period.slot().signing_key().clone(), None, value, seq).await.unwrap();
    }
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
