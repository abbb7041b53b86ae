//! The node module.

#[cfg(feature = "net")]
mod closing;
#[cfg(feature = "net")]
mod config;
#[cfg(feature = "net")]
mod diagnosis;
#[cfg(feature = "net")]
mod endpoint;
#[cfg(all(test, feature = "net"))]
mod former_member;
#[cfg(feature = "net")]
mod handle;
#[cfg(feature = "net")]
mod join_options;
#[cfg(feature = "net")]
mod light;
pub mod options;
#[cfg(feature = "net")]
mod peer_path;
#[cfg(feature = "net")]
mod renewal;
#[cfg(feature = "simulation")]
mod simulated;
#[cfg(feature = "net")]
mod stretch;
#[cfg(feature = "net")]
mod testnet;
#[cfg(feature = "net")]
pub use config::AddressLookups;
#[cfg(feature = "net")]
pub use config::NodeConfig;
#[cfg(feature = "net")]
pub use config::NodeConfigBuilder;
#[cfg(feature = "net")]
pub use config::Relays;
#[cfg(feature = "net")]
pub use diagnosis::Check;
#[cfg(feature = "net")]
pub use diagnosis::diagnose;
#[cfg(feature = "net")]
pub use handle::Node;
#[cfg(feature = "net")]
pub use join_options::JoinOptions;
#[cfg(feature = "net")]
pub use peer_path::PeerPath;
#[cfg(feature = "net")]
pub use testnet::Testnet;
