//! What a topic's discovery is built on.

use std::sync::Arc;

use ed25519_dalek::SigningKey;
use iroh::EndpointId;

use super::{connector::Connector, keys::Keys, known_peers::KnownPeers};
use crate::{
    base::{ids::PeerId, mode::NodeMode},
    config::TopicConfig,
    dht::Dht,
    stats::FoundCounters,
    transport::{Addresses, DuplicateKey, Nearby},
    wire::TopicId,
};

/// The parts that a topic is built on. Its handles, its driver and its stores share them.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) keys: Keys,
    pub(crate) signing_key: SigningKey,
    pub(crate) config: TopicConfig,
    pub(crate) dht: Dht,
    pub(crate) mode: NodeMode,
    /// Without an address book, records name no addresses.
    pub(crate) addresses: Option<Addresses>,
    /// A gossip layer that the application owns has none.
    pub(crate) connector: Option<Connector>,
    /// The known peers, also those of an earlier process if the node has a folder.
    pub(crate) known_peers: KnownPeers,
    /// Members on the local network, if the node looks for them.
    pub(crate) nearby: Option<Arc<Nearby>>,
    /// Counts how the node's topics find their first neighbors.
    pub(crate) found: Arc<FoundCounters>,
    /// Whether the name or the secret may have several Unicode forms: see `isolation.rs`.
    pub(crate) has_accents: bool,
}

impl Context {
    /// The node's id.
    pub(crate) fn me(&self) -> PeerId {
        self.signing_key.verifying_key().to_bytes()
    }

    /// Looks for other processes with the node's key.
    pub(crate) fn duplicate_key(&self) -> Option<&DuplicateKey> {
        self.addresses.as_ref().and_then(Addresses::duplicate_key)
    }

    /// Tells the peer table that a peer lives, or that the program asks for it.
    pub(crate) fn clear_backoff(&self, peer: &EndpointId) {
        if let Some(connector) = &self.connector {
            connector.peers().clear_backoff(peer);
        }
    }

    pub(crate) fn topic_id(&self) -> &TopicId {
        self.keys.topic_id()
    }
}
