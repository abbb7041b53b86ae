//! A join that finds nobody names a wrong clock. Only one topic of a process looks for that at a time, so no other test may run.

use std::time::Duration;

use dtt_core::{
    Dht, GossipRecordContent, Node, Record, RecordContent, Testnet, TopicId, unix_minute,
    wire::{Slot, TopicKeys, v2},
};
use ed25519_dalek::SigningKey;

use crate::common::*;

#[tokio::test(flavor = "multi_thread")]
async fn an_error_names_the_clock_if_others_are_at_another_time() {
    let _guard = ONE_AT_A_TIME.lock().await;
    let testnet = Testnet::new().unwrap();
    // Nothing repeats a store or a look, so both have to outlast a busy machine's late answers.
    let mut options = Testnet::options_for(testnet.bootstrap()).unwrap();
    options.set_all("dht.request_timeout=10s,dht.get_timeout=1min,dht.put_timeout=1min").unwrap();
    let a = Node::spawn(options.to_node_config()).await.unwrap();
    let dht = Dht::new(options.to_config().dht_config());
    // One long wait looks once. Meanwhile, waits without any time ask what is known so far.
    let told_when = async |protocol: &str, name: &str, part: &str| {
        let topic = join_as(protocol, &a, name).await;
        let told = async || topic.joined_within(Duration::ZERO).await.unwrap_err().to_string();
        tokio::select! {
            joined = topic.joined_within(Duration::from_secs(JOIN)) => panic!("{joined:?}"),
            () = until(part, async || told().await.contains(part)) => {}
        }
        let text = told().await;
        topic.close().await.unwrap();
        text
    };
    // Minutes may pass meanwhile.
    for (protocol, side, offset, told) in [
        ("v1", "ahead", 4, ["is 4 minutes ahead of this", "is 3 minutes ahead of this"]),
        ("v1", "behind", -4, ["is 4 minutes old: no member", "is 5 minutes old: no member"]),
        ("v2", "ahead", 40, ["is 40 minutes ahead of this", "is 39 minutes ahead of this"]),
        ("v2", "behind", -50, ["is 50 minutes old: no member", "is 51 minutes old: no member"]),
        ("v2", "hours ahead", 120, ["is 120 minutes ahead of this", "is 119 minutes ahead of this"]),
    ] {
        store_record(&dht, protocol, side, unix_minute(offset)).await;
        let text = told_when(protocol, side, "clock may be off by ").await;
        assert!(told.iter().any(|told| text.contains(told)), "{protocol}: {text}");
    }
    let text = told_when("v1", "nobody", "there is none yet, or it uses another topic name").await;
    assert!(!text.contains("clock may be off by "), "{text}");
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
