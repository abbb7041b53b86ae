//! Local conditions that may prevent discovery.

use std::net::{IpAddr, Ipv4Addr};

use crate::{
    dht::ExternalAddress,
    transport::{Addresses, Fault, RelayAccess, address_ranking, platform, sockets},
};

/// Blocks of IPv4 addresses, by their first byte, from which libtorrent takes no packet by default (`dht_tracker::incoming_packet`,
/// setting `dht_ignore_dark_internet`). A large part of the DHT's nodes run it. Some of the blocks belong to providers of servers
/// by now.
const IGNORED: [u8; 17] = [3, 6, 7, 9, 11, 19, 21, 22, 25, 26, 28, 29, 30, 33, 34, 48, 56];

/// A snapshot of these conditions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Machine {
    /// What has become of a socket that takes no packets, as text.
    pub(super) lost_socket: Option<String>,
    /// Why the interfaces cannot be listed, as text.
    pub(super) interfaces_fault: Option<String>,
    pub(super) has_no_ipv4: bool,
    /// Whether the machine is on no network, although the DHT is elsewhere.
    pub(super) is_offline: bool,
    /// The proxy through which relays are reached, as text.
    pub(super) proxy: Option<String>,
    /// An own address from which many DHT nodes take no packet.
    pub(crate) ignored: Option<Ipv4Addr>,
    /// Whether DHT nodes see the node behind a symmetric NAT.
    pub(super) has_symmetric_nat: bool,
    pub(crate) relay: Relay,
}

/// Whether others can reach the node through a relay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Relay {
    #[default]
    Unknown,
    Connected,
    /// The node looks for a relay and has none yet.
    NotReached,
    /// The relay does not let the node in.
    Refused,
    /// The relay's certificate is not accepted.
    Untrusted,
    /// The node is to use none.
    Off,
}

impl Machine {
    /// What is known now. `bootstrap`: where the DHT is entered, if it is not the public one. An endpoint that the application owns may
    /// have anything.
    pub(crate) async fn now(
        addresses: Option<&Addresses>,
        bootstrap: Option<&[String]>,
        outside: Option<ExternalAddress>,
        fault: Option<Fault>,
    ) -> Self {
        let is_here = bootstrap.is_some_and(|nodes| nodes.iter().all(|node| node.starts_with("127.")));
        let interfaces_fault = platform::interfaces_fault();
        let has_no_ipv4 = !is_here && interfaces_fault.is_none() && !address_ranking::has_ipv4();
        let is_offline = !is_here && address_ranking::has_only_loopback();
        let Some(addresses) = addresses else {
            return Self { interfaces_fault, has_no_ipv4, is_offline, ..Self::default() };
        };

        let own = addresses.endpoint().addr();
        let relay = match addresses.endpoint().failed_relay() {
            Some(failed) if failed.auth_denied_reason().is_some() => Relay::Refused,
            _ if fault == Some(Fault::Refused) && addresses.endpoint().lacks_relay() => Relay::Refused,
            _ if matches!(fault, Some(Fault::Untrusted(_))) => Relay::Untrusted,
            Some(_) => Relay::NotReached,
            None if own.relay_urls().next().is_some() && !addresses.endpoint().lacks_relay() => Relay::Connected,
            None if addresses.expects_relay() => Relay::NotReached,
            None => Relay::Off,
        };

        // A server in a cloud often has only a private address on its interface.
        let mut ips = own.ip_addrs().map(|address| address.ip()).chain(outside.map(|outside| outside.ip));
        let ignored = ips.find_map(ignored).filter(|_| bootstrap.is_none());

        Self {
            lost_socket: sockets::lost(addresses.endpoint()).await.map(|lost| lost.why),
            interfaces_fault,
            has_no_ipv4,
            is_offline,
            proxy: addresses.endpoint().relays().and_then(RelayAccess::show_proxy),
            ignored,
            has_symmetric_nat: outside.is_some_and(|outside| outside.is_symmetric),
            relay,
        }
    }
}

fn ignored(ip: IpAddr) -> Option<Ipv4Addr> {
    match ip {
        IpAddr::V4(ip) => IGNORED.contains(&ip.octets()[0]).then_some(ip),
        IpAddr::V6(_) => None,
    }
}
