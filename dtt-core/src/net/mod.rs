//! Everything that reaches the network, from the lowest layer up: addresses and counters, the DHT, the gossip layer, a
//! topic, the node.

mod addresses;
mod book;
mod choice;
mod clock;
mod dht;
mod diagnosis;
mod endpoint;
mod gossip;
mod host;
mod lan;
mod link_local;
mod log;
mod nat;
mod node;
mod old;
mod port_mapping;
mod ports;
mod relay;
mod rendezvous;
mod same_key;
mod server;
#[cfg(feature = "simulation")]
pub mod simulation;
mod sockets;
mod state;
mod stats;
mod suspension;
mod testnet;
mod topic;
mod transport;
mod tunnels;
mod uptime;

pub(crate) use addresses::Addresses;
pub use clock::unix_minute;
pub use dht::Dht;
pub use diagnosis::{Check, diagnose};
pub(crate) use gossip::Layer;
pub use node::{AddressLookups, JoinOptions, Node, NodeConfig, NodeConfigBuilder, PeerPath, Relays, transport_config};
pub use ports::node_ports;
pub(crate) use state::KnownPeers;
pub use stats::{
    DhtHealth, FirstNeighbors, NodeStats, RefusedMessages, RefusedRecords, Statistic, Statistics, TopicStats, Value,
};
pub use testnet::Testnet;
pub(crate) use topic::{Context, Keys, spawn_topic};
pub use topic::{
    Event, Events, Gap, HandlerLimit, HandlerPermit, Member, Message, MessageId, Origin, Request, Requests, Topic,
};
