//! A peer that breaks the rules of the gossip protocol, for tests of what that does to others.

use std::time::Duration;

use dtt_core::{
    Node, TopicId,
    wire::v2::{Period, TopicKeys},
};
use iroh::{
    Endpoint, EndpointId, TransportAddr,
    endpoint::{Connection, QuicTransportConfig, SendStream, VarInt},
};

use super::*;

/// iroh-gossip's message to join a topic, in postcard's encoding.
pub const JOIN_MESSAGE: &[u8] = &[0, 0, 0];
/// The message that its sender is no longer a neighbor, but stays in the swarm.
pub const FAREWELL: &[u8] = &[0, 5, 1, 0];

/// A peer that is connected to a node and sends what it likes.
pub struct Liar {
    pub endpoint: Endpoint,
    pub connection: Connection,
}

impl Liar {
    /// It takes `window` bytes ahead on each stream, and reads none unless a test reads them.
    pub async fn to(node: &Node, window: u32) -> Self {
        let transport = QuicTransportConfig::builder()
            .stream_receive_window(VarInt::from_u32(window))
            .keep_alive_interval(Duration::from_secs(5))
            .build();
        let endpoint = endpoint_on_loopback().transport_config(transport).bind().await.unwrap();
        let address = node.addr();
        assert!(address.addrs.iter().any(|address| matches!(address, TransportAddr::Ip(_))));
        let connection = endpoint.connect(address, iroh_gossip::ALPN).await.unwrap();
        Self { endpoint, connection }
    }

    pub async fn stream(&self, protocol: &str, topic: &str) -> SendStream {
        let mut stream = self.connection.open_uni().await.unwrap();
        say(&mut stream, &self.header(protocol, topic)).await;
        stream
    }

    /// What a member's stream begins with. The liar knows the secret, so it is a member.
    pub fn header(&self, protocol: &str, topic: &str) -> [u8; 32] {
        if protocol == "v1" {
            return TopicId::new(topic).hash();
        }
        let keys = TopicKeys::from_secret(topic.as_bytes(), SECRET, None).unwrap();
        proof(&self.connection, &self.endpoint.id(), &keys, unix_seconds())
    }
}

/// The proof with which a stream of version 2 begins, at this time in Unix seconds.
pub fn proof(connection: &Connection, opener: &EndpointId, keys: &TopicKeys, seconds: u64) -> [u8; 32] {
    let mut exported = [0; 32];
    connection.export_keying_material(&mut exported, b"dtt/2 stream", opener.as_bytes()).unwrap();
    keys.period(Period::at(seconds)).stream_proof(&exported)
}

pub fn unix_seconds() -> u64 {
    std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs()
}

pub async fn say(stream: &mut SendStream, frame: &[u8]) {
    stream.write_all(&(frame.len() as u32).to_be_bytes()).await.unwrap();
    stream.write_all(frame).await.unwrap();
}

/// A shuffle that ends at its receiver, so the node answers it to the origin.
pub fn shuffle(origin: &EndpointId) -> Vec<u8> {
    [&[0, 2][..], origin.as_bytes(), &[0, 0]].concat()
}
