//! A page has a WebSocket to its relay, and no other way out. The browser sees to proxies and certificates.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use iroh::{Endpoint, EndpointId, RelayConfig, RelayUrl, endpoint::Builder};
use iroh_relay::{
    client::{ClientBuilder, ConnectError},
    protos::handshake,
};
use send_wrapper::SendWrapper;
use tokio::sync::Notify;
use url::Url;

use super::relay_fault::Fault;
use crate::base::{error::Result, random::generate_secret_key};

pub(crate) fn bind_to(builder: Builder, _: &[SocketAddr]) -> Result<Builder> {
    Ok(builder)
}

pub(crate) fn bound_sockets(_: &Endpoint) -> Vec<SocketAddr> {
    Vec::new()
}

pub(super) fn with_system_resolver(builder: Builder, _late_answer: Arc<Notify>) -> Builder {
    builder
}

pub(crate) fn interfaces() -> Vec<(String, IpAddr, u8)> {
    Vec::new()
}

pub(crate) fn interfaces_fault() -> Option<String> {
    None
}

pub(super) fn uses_proxy(_: &RelayUrl, _exceptions: &str) -> bool {
    false
}

pub(super) fn probe_relay(
    _: &Endpoint,
    relay: RelayConfig,
    _proxy: Option<Url>,
) -> impl Future<Output = Result<(), Fault>> + use<> {
    SendWrapper::new(async move {
        let client = ClientBuilder::new(relay.url, generate_secret_key());
        let connected = relay.auth_token.into_iter().fold(client, ClientBuilder::auth_token).connect().await;
        connected.map(drop).map_err(|error| match error {
            ConnectError::Handshake { source: handshake::Error::ServerDeniedAuth { .. }, .. } => Fault::Refused,
            _ => Fault::Unreachable("the browser's console may tell why".into()),
        })
    })
}

#[derive(Clone, Default)]
pub(super) struct RelayPings {}

pub(super) fn ping_through_relay(
    _: &RelayPings,
    _: &Endpoint,
    _: RelayConfig,
    _proxy: Option<Url>,
    _: EndpointId,
) -> impl Future<Output = Result<(), Fault>> + use<> {
    std::future::ready(Err(Fault::unreachable("a page has no direct path to compare with")))
}
