//! Keeps one mapping alive by PCP (RFC 6887) or NAT-PMP (RFC 6886).
//!
//! A renewal is the same request as the first, so it also restores a mapping that the router has lost. With one mapping and a short
//! lease, the router's epoch adds nothing.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket},
    num::NonZeroU16,
    time::Duration,
};

use crab_nat::{GATEWAY_PORT, InternetProtocol::Udp, PortMappingOptions, PortMappingType, natpmp, pcp};
use futures_util::{Stream, stream};

use crate::{
    base::{random, time::sleep},
    transport::timers::{MAPPING_BACKOFF, MAPPING_LEASE_SECONDS, MAPPING_MIN_RENEWAL, MAPPING_TIMEOUTS},
};

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("there is no IPv4 gateway")]
    NoGateway,
    #[error("the gateway is unreachable: {0}")]
    Route(#[from] io::Error),
    #[error("PCP: {0}; NAT-PMP: {1}")]
    Mapping(pcp::Failure, natpmp::Failure),
    #[error("the router does not tell its address: {0}")]
    Address(#[from] natpmp::Failure),
    #[error("the router granted a lease of 0 s")]
    NoLease,
}

pub(super) struct Client {
    port: NonZeroU16,
    /// A PCP server lets only requests with the first one's nonce renew a mapping.
    nonce: pcp::Nonce,
    /// Requested again, also after failures, since published records name it.
    external_port: NonZeroU16,
    failures: u32,
}

impl Client {
    pub(super) fn new(port: NonZeroU16) -> Self {
        Self { port, nonce: random::any(), external_port: port, failures: 0 }
    }

    pub(super) fn run(self, gateway: impl Fn() -> Option<IpAddr> + Copy) -> impl Stream<Item = Option<SocketAddr>> {
        stream::unfold((self, Duration::ZERO), move |(mut client, delay)| async move {
            sleep(delay).await;
            let (address, delay) = client.refresh(gateway()).await;
            Some((address, (client, delay)))
        })
    }

    /// The mapped address, and the delay until the next call.
    async fn refresh(&mut self, gateway: Option<IpAddr>) -> (Option<SocketAddr>, Duration) {
        match self.request(gateway).await {
            Ok((address, lease)) => {
                self.failures = 0;
                (Some(address), MAPPING_MIN_RENEWAL.max(lease / 2))
            }
            Err(error) => {
                tracing::debug!(target: "dtt::node", %error, "no port mapping");
                let delay = MAPPING_BACKOFF.delay(self.failures);
                self.failures = self.failures.saturating_add(1);
                (None, delay)
            }
        }
    }

    async fn request(&mut self, gateway: Option<IpAddr>) -> Result<(SocketAddr, Duration), Failure> {
        let gateway = gateway.filter(IpAddr::is_ipv4).ok_or(Failure::NoGateway)?;
        let request = pcp::BaseMapRequest::new(gateway.into(), source_toward(gateway)?, Udp, self.port);
        let options = PortMappingOptions {
            external_port: Some(self.external_port),
            lifetime_seconds: Some(MAPPING_LEASE_SECONDS),
            timeout_config: Some(MAPPING_TIMEOUTS),
        };

        let mapping = match pcp::port_mapping(request, Some(self.nonce), None, options).await {
            Ok(mapping) => mapping,
            // After any failure, since a router may drop a version that it does not speak.
            Err(first) => natpmp::port_mapping(gateway.into(), Udp, self.port, options)
                .await
                .map_err(|second| Failure::Mapping(first, second))?,
        };
        if mapping.lifetime() == 0 {
            return Err(Failure::NoLease);
        }

        self.external_port = mapping.external_port();
        let ip = match mapping.mapping_type() {
            PortMappingType::Pcp { external_ip, .. } => external_ip,
            PortMappingType::NatPmp => natpmp::external_address(gateway.into(), Some(MAPPING_TIMEOUTS)).await?.into(),
        };
        let lease = Duration::from_secs(mapping.lifetime().min(MAPPING_LEASE_SECONDS).into());
        Ok((SocketAddr::new(ip, self.external_port.get()), lease))
    }
}

/// A PCP request has to name the address that it is sent from.
fn source_toward(gateway: IpAddr) -> io::Result<IpAddr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect((gateway, GATEWAY_PORT))?;
    Ok(socket.local_addr()?.ip())
}

// The gateway's port is fixed, so each mock router needs a loopback address of its own.
#[cfg(all(test, target_os = "linux"))]
mod tests;
