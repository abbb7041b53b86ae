//! Ranks addresses where not all fit. A host with containers or virtual machines has dozens, of which one or two are
//! reachable.

use std::{
    net::{IpAddr, SocketAddr},
    path::Path,
    sync::{Arc, Mutex},
};

use iroh::TransportAddr;

use super::{platform, timers};
use crate::{
    base::{routes::DefaultRoutes, sync::Unpoisoned, time::Instant},
    wire::AddressHint,
};

/// Interfaces used for multicast DNS. The cost is quadratic, since each announcement lists all of them and arrives on
/// all. Linux allows 20 group memberships (`igmp_max_memberships`).
const MAX_INTERFACES: usize = 8;

/// The rank of an address, best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// A relay, an address on a network that both nodes are on, or the one that this node sends from.
    Best,
    Global,
    Private,
    /// It most likely belongs to a network within a machine: that of its containers.
    Inner,
    /// It leads to the machine itself, or nowhere.
    Here,
}

/// An address of some kind.
pub(crate) trait Address {
    /// `None` for a relay.
    fn ip(&self) -> Option<IpAddr>;
}

impl Address for TransportAddr {
    fn ip(&self) -> Option<IpAddr> {
        match self {
            Self::Ip(address) => Some(address.ip()),
            _ => None,
        }
    }
}

impl Address for AddressHint {
    fn ip(&self) -> Option<IpAddr> {
        match self {
            Self::Ip(address) => Some(address.ip()),
            Self::Relay(_) => None,
        }
    }
}

impl Address for SocketAddr {
    fn ip(&self) -> Option<IpAddr> {
        Some(SocketAddr::ip(self))
    }
}

/// Keeps the `most` addresses of a peer that are most likely reachable from here.
pub(crate) fn of_peer<T: Address>(addresses: impl IntoIterator<Item = T>, most: usize) -> Vec<T> {
    let mut addresses: Vec<T> = addresses.into_iter().collect();
    if addresses.len() > most {
        let networks = Networks::now();
        addresses.sort_by_cached_key(|address| address.ip().map_or(Rank::Best, |ip| networks.of_peer(ip)));
        addresses.truncate(most);
    }
    addresses
}

/// This node's own addresses, those first at which others most likely reach it.
pub(crate) fn own<T: Address>(addresses: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut addresses: Vec<T> = addresses.into_iter().collect();
    if addresses.len() > 1 {
        let networks = Networks::now();
        addresses.sort_by_cached_key(|address| address.ip().map_or(Rank::Best, |ip| networks.of_own(ip)));
    }
    addresses
}

/// Whether this machine has enough interfaces that are more likely to lead to others than this one.
pub(crate) fn is_surplus(interface: &str) -> bool {
    !Networks::now().interfaces().iter().take(MAX_INTERFACES).any(|name| *name == interface)
}

/// Whether an address is one of this machine.
pub(crate) fn is_own(ip: IpAddr) -> bool {
    // All of 127.0.0.0/8 leads here, and the system names one address of it.
    ip.is_loopback() || Networks::now().own.contains(&ip)
}

/// Whether this machine has an IPv4 address other than loopback.
pub(crate) fn has_ipv4() -> bool {
    Networks::now().all.iter().any(|network| network.own.is_ipv4() && !network.own.is_loopback())
}

/// Whether this machine has no address but those of its loopback interface.
pub(crate) fn has_only_loopback() -> bool {
    let own = &Networks::now().own;
    !own.is_empty() && own.iter().all(IpAddr::is_loopback)
}

/// Whether an address is one of this machine, or on a network that this machine is on.
pub(crate) fn is_near(ip: IpAddr) -> bool {
    Networks::now().all.iter().any(|network| network.own == ip || network.has(ip))
}

/// A network that this machine is on.
#[derive(Debug)]
struct Network {
    interface: String,
    /// The address of this machine.
    own: IpAddr,
    /// The prefix length.
    prefix: u8,
    /// Whether the machine has most likely made the network itself, for its containers or virtual machines.
    is_inner: bool,
}

impl Network {
    fn has(&self, ip: IpAddr) -> bool {
        self.prefix > 0 && bits_from(self.own, ip) >= u32::from(self.prefix)
    }
}

/// The networks of this machine.
#[derive(Debug, Default)]
struct Networks {
    all: Vec<Network>,
    /// All addresses of this machine.
    own: Vec<IpAddr>,
    /// The source addresses of the default routes.
    outward: Vec<IpAddr>,
}

impl Networks {
    fn now() -> Arc<Self> {
        static LAST: Mutex<Option<(Instant, Arc<Networks>)>> = Mutex::new(None);
        let mut last = LAST.lock().unpoisoned();
        match &*last {
            Some((at, networks)) if at.elapsed() < timers::INTERFACES_TTL => networks.clone(),
            _ => last.insert((Instant::now(), Arc::new(Self::read()))).1.clone(),
        }
    }

    fn read() -> Self {
        let interfaces = platform::interfaces();
        let own = interfaces.iter().map(|(_, own, _)| *own).collect();
        let all = interfaces.into_iter().filter(|(name, ..)| !is_port(name)).map(|(interface, own, prefix)| {
            let is_inner = is_first(own, prefix) && may_be_inner(&interface);
            Network { interface, own, prefix, is_inner }
        });
        let routes = DefaultRoutes::now();
        Self { all: all.collect(), own, outward: routes.ipv4.into_iter().chain(routes.ipv6).collect() }
    }

    /// The names of the interfaces, those first that most likely lead to others.
    fn interfaces(&self) -> Vec<&str> {
        let mut all: Vec<(Rank, &str)> = Vec::new();
        for network in &self.all {
            let rank = self.of_own(network.own);
            match all.iter_mut().find(|(_, name)| *name == network.interface) {
                Some((best, _)) => *best = rank.min(*best),
                None => all.push((rank, &network.interface)),
            }
        }
        // Two machines on one cable may have nothing but link-local addresses.
        all.sort_by_key(|(rank, _)| (*rank == Rank::Inner, *rank));
        all.into_iter().map(|(_, name)| name).collect()
    }

    fn of_peer(&self, ip: IpAddr) -> Rank {
        if is_nowhere(ip) || self.all.iter().any(|network| network.own == ip) {
            return Rank::Here;
        }
        match self.all.iter().filter(|network| network.has(ip)).max_by_key(|network| network.prefix) {
            // Another machine may have a network of containers with the same addresses.
            Some(shared) if is_first(ip, shared.prefix) => Rank::Inner,
            Some(_) => Rank::Best,
            None if is_global(ip) => Rank::Global,
            None => Rank::Private,
        }
    }

    fn of_own(&self, ip: IpAddr) -> Rank {
        match self.all.iter().find(|network| network.own == ip) {
            _ if is_nowhere(ip) => Rank::Here,
            _ if self.outward.contains(&ip) => Rank::Best,
            _ if is_global(ip) => Rank::Global,
            Some(network) if network.is_inner => Rank::Inner,
            _ => Rank::Private,
        }
    }
}

/// Whether an interface is a port of a bridge on this machine, as there is one for each container. What comes there comes to the bridge,
/// too.
fn is_port(interface: &str) -> bool {
    cfg!(target_os = "linux") && Path::new("/sys/class/net").join(interface).join("brport").exists()
}

/// Whether an interface may lead to a network within this machine. On Linux, such an interface is a bridge.
fn may_be_inner(interface: &str) -> bool {
    !cfg!(target_os = "linux") || Path::new("/sys/class/net").join(interface).join("bridge").exists()
}

/// The length of the common prefix of two addresses.
fn bits_from(one: IpAddr, other: IpAddr) -> u32 {
    match (one, other) {
        (IpAddr::V4(one), IpAddr::V4(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros(),
        (IpAddr::V6(one), IpAddr::V6(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros(),
        _ => 0,
    }
}

/// Whether an address is the first of its network. That is where a machine has itself in the networks that it makes for its
/// containers and virtual machines. In other networks, it is the router.
fn is_first(ip: IpAddr, prefix: u8) -> bool {
    match ip {
        IpAddr::V4(ip) => prefix < 31 && ip.to_bits() & (u32::MAX >> prefix) == 1,
        IpAddr::V6(ip) => prefix < 127 && ip.to_bits() & (u128::MAX >> prefix) == 1,
    }
}

fn is_nowhere(ip: IpAddr) -> bool {
    ip.is_loopback() || ip.is_unspecified() || matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}

/// Whether an address is globally routable.
pub(crate) fn is_global(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => {
            let is_shared = ip.octets()[0] == 100 && ip.octets()[1] & 0xC0 == 64;
            // A phone on a network with only IPv6 has such an address for 464XLAT (RFC 7335).
            let is_translated = matches!(ip.octets(), [192, 0, 0, 0..8]);
            let is_local = ip.is_private() || ip.is_loopback() || ip.is_link_local() || ip.is_unspecified();
            !(is_local || is_shared || is_translated)
        }
        IpAddr::V6(ip) => ip.segments()[0] & 0xE000 == 0x2000,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    /// A machine with containers on a home network.
    fn networks() -> Networks {
        let network = |interface: &str, own: &str, prefix| {
            let is_inner = interface.starts_with("br") && is_first(ip(own), prefix);
            Network { interface: interface.to_owned(), own: ip(own), prefix, is_inner }
        };
        let containers = (0..30).map(|n| network(&format!("br{n}"), &format!("172.17.{n}.1"), 24));
        let others = [
            network("br0", "fe80::5", 64),
            network("lo", "127.0.0.1", 8),
            network("eth0", "fe80::6", 64),
            network("wlan0", "fe80::7", 64),
            network("wlan0", "192.168.1.7", 24),
            network("wlan0", "fd00::7", 64),
        ];
        let all: Vec<_> = containers.chain(others).collect();
        Networks { own: all.iter().map(|network| network.own).collect(), all, outward: vec![ip("192.168.1.7")] }
    }

    #[test]
    fn what_leads_to_another_machine_comes_before_its_containers() {
        let networks = networks();
        for (address, rank) in [
            ("192.168.1.9", Rank::Best),
            ("fd00::9", Rank::Best),
            ("172.17.3.2", Rank::Best),
            ("8.8.4.4", Rank::Global),
            ("2001:db8::9", Rank::Global),
            ("10.0.0.9", Rank::Private),
            ("100.64.0.9", Rank::Private),
            ("192.0.0.0", Rank::Private),
            ("192.0.0.7", Rank::Private),
            ("192.0.0.8", Rank::Global),
            ("192.168.1.1", Rank::Inner),
            ("172.17.3.1", Rank::Here),
            ("127.0.0.1", Rank::Here),
            ("fe80::9", Rank::Here),
        ] {
            assert_eq!(networks.of_peer(ip(address)), rank, "{address}");
        }
    }

    #[test]
    fn a_machine_tells_first_what_it_sends_from() {
        let networks = networks();
        for (address, rank) in [
            ("192.168.1.7", Rank::Best),
            ("8.8.4.4", Rank::Global),
            ("fd00::7", Rank::Private),
            ("172.17.3.1", Rank::Inner),
            ("127.0.0.1", Rank::Here),
        ] {
            assert_eq!(networks.of_own(ip(address)), rank, "{address}");
        }
    }

    #[test]
    fn others_are_looked_for_where_they_may_be() {
        assert_eq!(networks().interfaces()[..4], ["wlan0", "lo", "eth0", "br0"]);
    }

    #[test]
    fn a_machine_knows_itself() {
        assert!(["127.0.0.1", "127.0.0.7", "::1"].into_iter().all(|address| is_own(ip(address))));
        assert!(!is_own(ip("203.0.113.7")));
    }

    #[test]
    fn few_addresses_stay_as_they_are() {
        let addresses = ["127.0.0.1:1", "8.8.4.4:2"].map(|text| text.parse::<SocketAddr>().unwrap());
        assert_eq!(of_peer(addresses, 2), addresses);
        assert_eq!(of_peer(addresses, 1), [addresses[1]]);
        assert_eq!(own(addresses), [addresses[1], addresses[0]]);
    }
}
