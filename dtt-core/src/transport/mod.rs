//! How packets reach a peer.
//!
//! It owns the iroh endpoint, its sockets, the address book and what is known of the NAT, and offers QUIC connections over UDP, relays and
//! tunnels. It knows no topics.

mod address_book;
mod address_lookup;
pub(crate) mod address_ranking;
mod addresses;
pub(crate) mod duplicate_key;
mod endpoint;
mod limits;
mod link_local;
mod nat;
mod port_mapping;
mod ports;
mod quic;
mod relay;
pub(crate) mod sockets;
mod timers;
pub(crate) mod tunnels;

#[cfg(test)]
pub(crate) use self::limits::STREAM_WINDOW;
#[cfg(feature = "simulation")]
pub use self::tunnels::address as tunnel_address;
pub(crate) use self::{
    address_book::{AddressBook, to_transport},
    address_lookup::{BuildLookup, Lookup},
    addresses::{Addresses, to_hints},
    duplicate_key::{DuplicateKey, exchange_hints},
    endpoint::SharedEndpoint,
    limits::node_transport,
    link_local::LinkLocal,
    nat::{Nat, Poller},
    port_mapping::{follow, ipv4_port},
    relay::{Fault, RelayAccess},
    sockets::Canary,
    tunnels::Tunnels,
};
pub use self::{limits::transport_config, ports::node_ports};
