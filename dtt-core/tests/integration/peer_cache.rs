//! A node that starts again finds those whom it met before, also without the DHT.

use std::{fs, net::UdpSocket, path::PathBuf, time::Duration};

use dtt_core::{JoinOptions, Node, NodeConfig, Testnet, Topic};

use crate::common::{JOIN, hear, until, within};

/// A folder that is removed at the end.
struct Place(PathBuf);

impl Place {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("dtt-remembered-{name}-{}", std::process::id()));
        let _ = fs::remove_dir_all(&path);
        Self(path)
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Closing writes to a disk that may be busy for seconds, and these tests wait for that.
fn with_state(testnet: &Testnet, place: &Place) -> NodeConfig {
    let config = Testnet::node_config_for(testnet.bootstrap()).state_dir(Some(place.0.clone()));
    config.close_timeout(Duration::from_secs(60)).build()
}

async fn join(config: NodeConfig) -> (Node, Topic) {
    let node = Node::spawn(config).await.unwrap();
    let topic = node.join("remembered", b"secret", JoinOptions::default()).await.unwrap();
    (node, topic)
}

async fn joined(topic: &Topic) {
    within(JOIN, topic.joined()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_finds_its_neighbors_again_when_the_dht_is_gone() {
    let (place, testnet) = (Place::new("again"), Testnet::new().unwrap());
    let with_state = || with_state(&testnet, &place);
    let (one, topic_of_one) = join(testnet.node_config()).await;
    let (other, topic) = join(with_state()).await;
    joined(&topic).await;
    let found = other.stats().await.first_neighbors;
    assert_eq!((found.dht + found.came, found.remembered), (1, 0), "{found:?}");
    other.close().await.unwrap();
    drop((other, topic));

    let (config, entries) = (with_state(), testnet.bootstrap().to_vec());
    drop(testnet);
    until("the DHT is gone", async || entries.iter().all(|entry| UdpSocket::bind(entry).is_ok())).await;
    let (again, topic) = join(config).await;
    joined(&topic).await;
    let found = again.stats().await.first_neighbors;
    assert_eq!((found.remembered, found.dht), (1, 0), "{found:?}");
    assert!(topic.neighbors().contains(&one.id()));
    let mut events = topic.subscribe();
    topic_of_one.broadcast("hello").await.unwrap();
    hear(&mut events, b"hello").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_neighbor_is_remembered_although_the_node_closes_at_once() {
    let testnet = Testnet::new().unwrap();
    let (_one, _topic) = join(testnet.node_config()).await;
    for round in 0..20 {
        let place = Place::new(&format!("at-once-{round}"));
        let (other, topic) = join(with_state(&testnet, &place)).await;
        joined(&topic).await;
        other.close().await.unwrap();
        let mut files = fs::read_dir(&place.0).unwrap().map(|file| file.unwrap().path());
        assert!(files.any(|file| file.extension().is_some_and(|ending| ending == "topic")), "round {round}");
    }
}
