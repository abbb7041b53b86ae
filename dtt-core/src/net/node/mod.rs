//! What topics run on: an endpoint, the gossip layer on it, and the DHT.

mod closing;
mod config;
mod endpoint;
mod handle;
mod join_options;
mod light;
mod lookup;
mod peer_path;
mod renewal;
#[cfg(feature = "simulation")]
mod simulated;
mod stretch;
mod thread;
mod transport;

#[cfg(test)]
mod former_member;

pub use config::{AddressLookups, NodeConfig, NodeConfigBuilder, Relays};
pub use handle::Node;
pub use join_options::JoinOptions;
pub use peer_path::PeerPath;
#[cfg(test)]
pub(super) use transport::STREAM_WINDOW;
pub use transport::transport_config;
