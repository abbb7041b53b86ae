//! The addresses of nodes.

use dtt_core::{EndpointAddr, parse};
use napi_derive::napi;

use crate::{
    fault::{Fault, Result},
    ids,
};

/// Where a node can be reached.
#[napi(object)]
pub struct Address {
    pub id: String,
    pub relay_urls: Option<Vec<String>>,
    pub ip_addresses: Option<Vec<String>>,
}

impl TryFrom<Address> for EndpointAddr {
    type Error = Fault;

    fn try_from(given: Address) -> Result<Self> {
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
