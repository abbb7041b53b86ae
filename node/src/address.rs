//! The addresses of nodes.

use dtt_core::{EndpointAddr, parse};
use napi_derive::napi;

use crate::{
    fault::{Fault, Result},
    ids,
};

/// A node's id, and the addresses at which it may be reached.
#[napi(object)]
pub struct NodeAddress {
    /// The node's id.
    pub id: String,
    /// URLs of its relay servers.
    pub relay_urls: Option<Vec<String>>,
    /// UDP socket addresses, as `192.0.2.1:4433`.
    pub ip_addresses: Option<Vec<String>>,
}

impl TryFrom<NodeAddress> for EndpointAddr {
    type Error = Fault;

    fn try_from(given: NodeAddress) -> Result<Self> {
        let mut address = Self::new(ids::node("peers", &given.id)?);
        for relay in given.relay_urls.unwrap_or_default() {
            address = address.with_relay_url(parse::relay_url(&relay)?);
        }
        for ip in given.ip_addresses.unwrap_or_default() {
            address = address.with_ip_addr(parse::socket_addr(&ip)?);
        }
        Ok(address)
    }
}
