//! Limits that would take a thousand simulated nodes to reach. The messages go straight into a topic's `Talk`.

use std::time::Duration;

use bytes::Bytes;
use ed25519_dalek::SigningKey;
use tokio::time::Instant;

use crate::{
    Event, JoinOptions, LogConfig, Node, Testnet, Ticket, TopicConfig,
    net::{
        clock::unix_ms,
        topic::delivery::verifier::{Verified, Verifier, Way},
    },
    wire::v2::Author,
};

#[tokio::test(start_paused = true)]
async fn no_more_than_1024_sessions_wait_for_their_authors_logs() {
    let (testnet, path) =
        (Testnet::new().unwrap(), std::env::temp_dir().join(format!("dtt-waiting-{}", std::process::id())));
    let log = LogConfig::builder().path(Some(path.clone())).build();
    let config = TopicConfig::builder().dht_config(testnet.dht_config()).log(log).event_capacity(4096).build();
    let node = Node::spawn(testnet.node_config()).await.unwrap();
    let topic = node.join_ticket(&Ticket::random(), JoinOptions::default().config(config.clone())).await.unwrap();
    let (outbox, mut verifier) = (topic.inner.outbox.as_ref().unwrap(), Verifier::new(*topic.id(), &config));
    let (mut events, begin) = (topic.subscribe(), Instant::now());
    // A topic remembers 1,024 authors, so each has several sessions. The last one is alone.
    for session in 0..=1024u32 {
        let key = SigningKey::from_bytes(blake3::hash(&(session / 4).to_le_bytes()).as_bytes());
        let from = iroh::EndpointId::from_verifying_key(key.verifying_key());
        let mut author = Author::new(*topic.id(), key, true, unix_ms() + u64::from(session), None);
        let envelope = author.say(&Bytes::from(session.to_string()), unix_ms(), false);
        let Verified { heard, message, .. } = verifier.verify(from, envelope, Way::Repaired).unwrap();
        assert!(outbox.talk().hear(outbox.clock.now(), *from.as_bytes(), heard, Some(message)));
    }
    outbox.changed.notify_one();
    let mut came = Vec::new();
    while came.len() <= 1024 {
        if let Event::Received(message) = events.next().await.unwrap() {
            came.push((message.content, begin.elapsed()));
        }
    }
    assert!(came[0].0 == "1024" && came[0].1 < Duration::from_secs(5), "{:?}", came[0]);
    assert!(came[1].1 > Duration::from_secs(115), "{:?}", came[1]);
    topic.close().await;
    std::fs::remove_file(path).unwrap();
}
