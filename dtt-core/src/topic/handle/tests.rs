//! Limits that would take a thousand simulated nodes to reach. The messages go straight into a topic's `Talk`.

use std::{io, net::IpAddr, path::Path, sync::Arc, task::Waker, time::Duration};

use bytes::Bytes;
use ed25519_dalek::SigningKey;
use futures_util::{
    FutureExt,
    future::{BoxFuture, pending, ready},
};
use iroh::{EndpointAddr, EndpointId};
use redb::backends::InMemoryBackend;

use crate::{
    base::{
        clock::unix_ms,
        simulation::{Builder, Connection, Database, DatabaseError, Host, StorageBackend, run_on},
        time::{Instant, sleep, timeout},
    },
    config::{LogConfig, TopicConfig},
    delivery::{Verified, Verifier, Way},
    events::Event,
    node::{JoinOptions, Node, Testnet},
    wire::v2::{Author, Ticket},
};

/// A process that reaches nobody, with virtual clocks and files in memory.
#[derive(Debug)]
struct Offline(Instant);

impl Host for Offline {
    fn id(&self) -> usize {
        1
    }
    fn is_running(&self, _: &Waker) -> bool {
        true
    }
    fn since_epoch(&self) -> Duration {
        Duration::from_secs(1_800_000_000) + self.0.elapsed()
    }
    fn since_boot(&self) -> Duration {
        self.0.elapsed()
    }
    fn listen(&self, id: EndpointId) -> EndpointAddr {
        EndpointAddr::new(id)
    }
    fn connect(&self, _: EndpointId) -> BoxFuture<'static, Option<Connection>> {
        ready(None).boxed()
    }
    fn outside(&self) -> Option<(IpAddr, bool)> {
        None
    }
    fn set_forwarder(&self, _: EndpointId, _: Option<EndpointId>) {}
    fn accept(&self) -> BoxFuture<'static, Option<Connection>> {
        pending().boxed()
    }
    fn close(&self) {}
    fn dht_get(&self, _: [u8; 32]) -> BoxFuture<'static, Vec<(Box<[u8]>, i64)>> {
        pending().boxed()
    }
    fn dht_put(&self, _: [u8; 32], _: Box<[u8]>, _: i64) -> BoxFuture<'static, ()> {
        pending().boxed()
    }
    fn open(&self, _: &Path) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(InMemoryBackend::new()))
    }
    fn open_database(&self, builder: &Builder, _: &Path) -> Result<Database, DatabaseError> {
        builder.create_with_backend(InMemoryBackend::new())
    }
    fn remove(&self, _: &Path) {}
    fn disk_latency(&self) -> Duration {
        Duration::from_millis(1)
    }
}

#[tokio::test(start_paused = true)]
async fn no_more_than_1024_sessions_wait_for_their_authors_logs() {
    run_on(Arc::new(Offline(Instant::now())), receive_1025_sessions()).await;
}

async fn receive_1025_sessions() {
    let log = LogConfig::builder().path(Some("/log".into())).build();
    let config = TopicConfig::builder().log(log).event_capacity(4096).build();
    let node = Node::spawn(Testnet::node_config_for(&["127.0.0.1:1".into()]).build()).await.unwrap();
    let topic = node.join_ticket(&Ticket::random(), JoinOptions::default().config(config.clone())).await.unwrap();
    let (delivery, mut verifier) = (&topic.private().unwrap().delivery, Verifier::new(*topic.id(), &config));
    // A session that began with the join would count as history.
    sleep(Duration::from_secs(1)).await;
    let (mut events, begin) = (topic.subscribe(), Instant::now());
    // A topic remembers 1,024 authors, so each has several sessions. The last one is alone.
    for session in 0..=1024u32 {
        let key = SigningKey::from_bytes(blake3::hash(&(session / 4).to_le_bytes()).as_bytes());
        let from = EndpointId::from_verifying_key(key.verifying_key());
        let mut author = Author::new(*topic.id(), key, true, unix_ms() + u64::from(session), None);
        let envelope = author.say(&Bytes::from(session.to_string()), unix_ms(), false);
        let Verified { heard, message, .. } = verifier.verify(from, envelope, Way::Repaired).unwrap();
        assert!(delivery.talk().hear(delivery.clock.now(), *from.as_bytes(), heard, Some(message)));
    }
    delivery.changed.notify_one();
    let mut came = Vec::new();
    while came.len() <= 1024 {
        if let Event::Received(message) = timeout(Duration::from_secs(200), events.next()).await.unwrap().unwrap() {
            came.push((message.content, begin.elapsed().as_secs()));
        }
    }
    assert_eq!(came[0], ("1024".into(), 0));
    // The wait ends with the first attempt after two minutes.
    assert!(came[1..].iter().all(|(_, seconds)| (120..=128).contains(seconds)), "{:?}", came[1]);
}
