//! The transport module.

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
pub(crate) mod tunnels;
pub(crate) use address_book::Book;
pub(crate) use address_book::to_transport;
pub(crate) use address_lookup::BuildLookup;
pub(crate) use address_lookup::Lookup;
pub(crate) use addresses::Addresses;
pub(crate) use addresses::to_hints;
pub(crate) use duplicate_key::SameKey;
pub(crate) use duplicate_key::tell_of_each_other;
pub(crate) use endpoint::SharedEndpoint;
pub(crate) use limits::STREAM_WINDOW;
pub(crate) use limits::node_transport;
pub use limits::transport_config;
pub(crate) use link_local::LinkLocal;
pub(crate) use nat::Nat;
pub(crate) use nat::Poller;
pub(crate) use port_mapping::follow;
pub(crate) use port_mapping::ipv4_port;
pub use ports::node_ports;
pub(crate) use relay::Access;
pub(crate) use relay::Fault;
pub(crate) use sockets::Canary;
pub(crate) use tunnels::Tunnels;

#[cfg(feature = "simulation")]
pub use tunnels::address as tunnel_address;
