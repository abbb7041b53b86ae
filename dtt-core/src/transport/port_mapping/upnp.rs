//! Asks the router for a port by UPnP.
//!
//! iroh has the same client. But while a node has a home relay and no mapping, iroh would search for a router every 20 to 26 s, with three
//! multicast packets each time (iroh 1.7, `procure_mapping`). So a node turns iroh's client off, and decides here when to search.

use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    num::NonZeroU16,
};

use futures_util::StreamExt;
use iroh::EndpointAddr;
use portmapper::{Client, Config};

use super::ipv4_port;
use crate::{
    base::time::{Instant, sleep_until},
    transport::{address_ranking, endpoint::SharedEndpoint, timers},
};

/// Keeps a mapping, and gives its address to iroh, until the node closes. The client has timers of its own, so a suspension drops it.
pub(crate) async fn keep_upnp_mapping(endpoint: SharedEndpoint) {
    endpoint.between_suspensions(|| keep_while_active(&endpoint)).await;
}

async fn keep_while_active(endpoint: &SharedEndpoint) {
    let port = || ipv4_port(&endpoint.bound_sockets()).and_then(NonZeroU16::new);
    if port().is_none() {
        return;
    }

    let client = Client::new(Config { enable_pcp: false, enable_nat_pmp: false, ..Config::default() });
    let mut mappings = client.watch_external_address();
    let mut addresses = endpoint.addresses();
    let mut place = (port(), local_ips(&endpoint.addr()));
    let mut searches = 0;
    let mut search_at = Instant::now();
    let mut given = None;

    loop {
        tokio::select! {
            biased;
            own = addresses.next() => {
                let Some(own) = own else { return };
                // Another network may have another router. A new endpoint may have another port.
                let new_place = (port(), local_ips(&own));
                if new_place != place {
                    place = new_place;
                    searches = 0;
                    search_at = Instant::now();
                }
            }
            Ok(()) = mappings.changed() => {}
            () = sleep_until(search_at) => {
                // The client searches only if it has no mapping for this port. It renews a mapping by itself.
                if let Some(port) = port() {
                    client.update_local_port(port);
                }
                search_at = Instant::now() + timers::UPNP_SEARCH_BACKOFF.delay(searches);
                searches = searches.saturating_add(1);
            }
        }

        let mapped = mappings.borrow_and_update().map(SocketAddr::V4);
        tell_iroh(endpoint, std::mem::replace(&mut given, mapped), mapped).await;
    }
}

fn local_ips(own: &EndpointAddr) -> BTreeSet<IpAddr> {
    let ips = own.ip_addrs().map(SocketAddr::ip);
    ips.filter(|ip| ip.is_ipv4() && address_ranking::is_own(*ip)).collect()
}

/// An endpoint that has taken the place of another one lacks the address, although the mapping is the same.
async fn tell_iroh(endpoint: &SharedEndpoint, before: Option<SocketAddr>, mapped: Option<SocketAddr>) {
    let Some(endpoint) = endpoint.get() else { return };
    if let Some(withdrawn) = before.filter(|_| before != mapped) {
        endpoint.remove_external_addr(&withdrawn).await;
    }
    let Some(mapped) = mapped else { return };
    if before != Some(mapped) || !endpoint.addr().ip_addrs().any(|named| *named == mapped) {
        endpoint.add_external_addr(mapped).await;
    }
}
