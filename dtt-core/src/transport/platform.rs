//! The parts of iroh and of the network that only an operating system has. `page/platform.rs` is the same for a browser.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use futures_util::{SinkExt, TryFutureExt, TryStreamExt};
use hyper_util::client::proxy::matcher::Matcher;
use if_addrs::IfAddr;
use iroh::{Endpoint, EndpointId, RelayConfig, RelayUrl, endpoint::Builder};
use iroh_relay::client::{Client, ClientBuilder, ConnectError};
use tokio::sync::Notify;
use url::Url;

pub(super) use super::relay_pings::RelayPings;
use super::{relay_fault::Fault, relay_list::without_final_dot, resolver::system_resolver};
use crate::base::{
    error::{Error, Result},
    random::generate_secret_key,
};

/// Binds these addresses in place of the default ones, if there are any.
pub(crate) fn bind_to(builder: Builder, addresses: &[SocketAddr]) -> Result<Builder> {
    let builder = if addresses.is_empty() { builder } else { builder.clear_ip_transports() };
    addresses.iter().try_fold(builder, |builder, address| {
        builder.bind_addr(*address).map_err(|error| Error::argument("bind_addresses", format!("{address}: {error}")))
    })
}

pub(crate) fn bound_sockets(endpoint: &Endpoint) -> Vec<SocketAddr> {
    endpoint.bound_sockets()
}

pub(super) fn with_system_resolver(builder: Builder, late_answer: Arc<Notify>) -> Builder {
    builder.dns_resolver(system_resolver(late_answer))
}

/// Each interface's name, address and prefix length.
pub(crate) fn interfaces() -> Vec<(String, IpAddr, u8)> {
    let parts = |interface: if_addrs::Interface| match interface.addr {
        IfAddr::V4(address) => (interface.name, address.ip.into(), address.prefixlen),
        IfAddr::V6(address) => (interface.name, address.ip.into(), address.prefixlen),
    };
    if_addrs::get_if_addrs().unwrap_or_default().into_iter().map(parts).collect()
}

/// Why the system does not list its interfaces, if it does not.
pub(crate) fn interfaces_fault() -> Option<String> {
    let error = if_addrs::get_if_addrs().err()?;
    let remedy =
        if cfg!(target_os = "linux") { "; under systemd, add AF_NETLINK to RestrictAddressFamilies" } else { "" };
    Some(format!("the node does not know its addresses, since it cannot list the network interfaces: {error}{remedy}"))
}

/// `exceptions` is the value of `NO_PROXY`.
pub(super) fn uses_proxy(relay: &RelayUrl, exceptions: &str) -> bool {
    // The matcher compares names as text, and the names of the default relays end in a dot.
    let exceptions: Vec<_> = exceptions.split(',').map(|name| name.trim().trim_end_matches('.')).collect();
    // A matcher hides the password of a proxy, so this one decides only about the exceptions.
    let matcher = Matcher::builder().all("http://proxy").no(exceptions.join(",")).build_lossy();
    without_final_dot(relay).as_str().parse().is_ok_and(|uri| matcher.intercept(&uri).is_some())
}

pub(super) fn probe_relay(
    endpoint: &Endpoint,
    relay: RelayConfig,
    proxy: Option<Url>,
) -> impl Future<Output = Result<(), Fault>> + use<> {
    let client = connect_to_relay(endpoint, relay, proxy);
    async move { client.await.map(drop) }
}

/// Pings a peer through a relay until the peer answers, or the connection to the relay fails.
pub(super) fn ping_through_relay(
    pings: &RelayPings,
    endpoint: &Endpoint,
    relay: RelayConfig,
    proxy: Option<Url>,
    peer: EndpointId,
) -> impl Future<Output = Result<(), Fault>> + use<> {
    let url = relay.url.clone();
    let with_faults = |client: Client| client.map_err(Fault::unreachable).sink_map_err(Fault::unreachable);
    let connect = connect_to_relay(endpoint, relay, proxy).map_ok(with_faults);
    pings.clone().ping(url, peer, connect, endpoint.closed())
}

/// The client has a key of its own, since a relay delivers only to the newest connection of a key.
fn connect_to_relay(
    endpoint: &Endpoint,
    relay: RelayConfig,
    proxy: Option<Url>,
) -> impl Future<Output = Result<Client, Fault>> + use<> {
    let client = endpoint.dns_resolver().ok().map(|resolver| {
        let client = ClientBuilder::new(relay.url, generate_secret_key(), resolver.clone());
        let client = relay.auth_token.into_iter().fold(client, ClientBuilder::auth_token);
        let client = client.tls_client_config(endpoint.tls_config().clone());
        proxy.iter().fold(client, |client, proxy| client.proxy_url(proxy.clone()))
    });
    async move {
        let client = client.ok_or_else(|| Fault::Unreachable("the node is closed".to_owned()))?;
        Box::pin(client.connect()).await.map_err(|error| fault(&error))
    }
}

fn fault(error: &ConnectError) -> Fault {
    if let ConnectError::Handshake { source: iroh_relay::protos::handshake::Error::ServerDeniedAuth { .. }, .. } = error
    {
        return Fault::Refused;
    }
    let causes = std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source());
    let innermost = causes.last().map(ToString::to_string).unwrap_or_default();
    match error {
        ConnectError::Tls { source, .. } if is_about_the_certificate(source) => Fault::Untrusted(innermost),
        _ if innermost.contains("://") => Fault::Unreachable("the URL cannot be used".to_owned()),
        _ => Fault::Unreachable(innermost),
    }
}

fn is_about_the_certificate(error: &std::io::Error) -> bool {
    let error = error.get_ref().and_then(|error| error.downcast_ref());
    matches!(error, Some(rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_certificate_is_known_by_its_type() {
        let expired = rustls::Error::InvalidCertificate(rustls::CertificateError::Expired);
        assert!(is_about_the_certificate(&std::io::Error::other(expired)));
        assert!(!is_about_the_certificate(&std::io::Error::other(rustls::Error::DecryptError)));
        assert!(!is_about_the_certificate(&std::io::Error::other("certificate")));
    }
}
