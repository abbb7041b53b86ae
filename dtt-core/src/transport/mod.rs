//! How packets reach a peer.
//!
//! It owns the iroh endpoint, its sockets, the address book and what is known of the NAT, and offers QUIC connections over UDP, relays and
//! tunnels. It knows no topics. The files in `page` replace their namesakes in a browser.

mod address_book;
mod address_lookup;
pub(crate) mod address_ranking;
mod addresses;
mod congestion;
pub(crate) mod duplicate_key;
mod endpoint;
#[cfg_attr(target_family = "wasm", path = "page/lan.rs")]
mod lan;
mod limits;
#[cfg(not(target_family = "wasm"))]
mod link_local;
mod nat;
mod outside_addresses;
mod path_selection;
mod peer_relays;
#[cfg_attr(target_family = "wasm", path = "page/pinned.rs")]
mod pinned;
#[cfg_attr(target_family = "wasm", path = "page/platform.rs")]
pub(crate) mod platform;
mod port_mapping;
mod quic;
mod relay;
mod relay_choice;
mod relay_fault;
mod relay_list;
#[cfg(not(target_family = "wasm"))]
mod relay_pings;
mod relay_refusals;
#[cfg(not(target_family = "wasm"))]
mod resolver;
#[cfg_attr(target_family = "wasm", path = "page/sockets.rs")]
pub(crate) mod sockets;
mod timers;
pub(crate) mod tunnels;

#[cfg(test)]
pub(crate) use self::limits::STREAM_WINDOW;
pub use self::limits::transport_config;
#[cfg(feature = "port-mapping")]
pub(crate) use self::port_mapping::keep_upnp_mapping;
#[cfg(feature = "simulation")]
pub use self::tunnels::address as tunnel_address;
pub(crate) use self::{
    address_book::{AddressBook, to_transport},
    address_lookup::{AtOwnRelays, BuildLookup, Lookup},
    addresses::{Addresses, to_hints},
    congestion::RelayedPaths,
    duplicate_key::{DuplicateKey, exchange_hints},
    endpoint::SharedEndpoint,
    lan::{Lan, Nearby},
    limits::node_transport,
    nat::{Nat, Poller},
    outside_addresses::Connectivity,
    port_mapping::{follow, ipv4_port},
    quic::{PinnedDial, REPLACEMENT_ALPN},
    relay::RelayAccess,
    relay_fault::Fault,
    relay_list::{RelayList, show_addresses, without_token},
    sockets::Canary,
    timers::HOLE_PUNCHING_REPEATS_ABOVE,
    tunnels::Tunnels,
};
use crate::base::ports;
