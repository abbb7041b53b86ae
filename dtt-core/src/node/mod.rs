//! One endpoint with its topics.
//!
//! It offers the public `handle` and its options. It starts what topics share, and alone changes the mode: active, paused or suspended.

#[cfg(feature = "net")]
mod closing;
#[cfg(feature = "net")]
mod config;
#[cfg(feature = "net")]
mod default_network;
#[cfg(feature = "net")]
mod diagnosis;
#[cfg(feature = "net")]
mod endpoint;
#[cfg(feature = "net")]
mod folder;
#[cfg(feature = "net")]
mod handle;
#[cfg(feature = "net")]
mod join_options;
#[cfg(feature = "net")]
mod key_file;
#[cfg(feature = "net")]
mod neighbors;
pub mod options;
#[cfg(feature = "net")]
mod peer_path;
#[cfg(feature = "net")]
mod platform;
#[cfg(feature = "net")]
mod renewal;
#[cfg(feature = "simulation")]
mod simulated;
#[cfg(feature = "net")]
mod stretch;
#[cfg(feature = "net")]
mod testnet;
#[cfg(all(test, feature = "net"))]
mod tests;
#[cfg(feature = "net")]
mod timers;

#[cfg(feature = "net")]
pub use self::{
    closing::{close_all_nodes, end_all_close_waits},
    config::{AddressLookups, NodeConfig, NodeConfigBuilder, Relays},
    diagnosis::{Check, diagnose},
    folder::key_in_folder,
    handle::Node,
    join_options::JoinOptions,
    peer_path::PeerPath,
    testnet::Testnet,
};
