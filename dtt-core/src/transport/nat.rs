//! The NAT in front of a node, as DHT nodes see it: the address at which others dial the node, and whether it has to dial them, too.

use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use futures_util::{StreamExt, stream};
use iroh::EndpointAddr;
use tokio::sync::watch;

use super::{address_ranking, endpoint::SharedEndpoint, platform, port_mapping, timers};
use crate::{base::sync::Unpoisoned, dht::ExternalAddress, wire::AddressHint};

/// Shared by the topics of a node.
#[derive(Debug, Clone)]
pub(crate) struct Nat {
    endpoint: SharedEndpoint,
    forwarded_port: Option<u16>,
    /// `None` without a NAT, or before DHT nodes have agreed.
    outside: watch::Sender<Option<ExternalAddress>>,
    /// What the router has mapped by PCP or NAT-PMP.
    mapped: Arc<Mutex<Option<SocketAddr>>>,
    pollers: Arc<()>,
}

/// Held by each topic that polls for newcomers.
#[derive(Debug)]
pub(crate) struct Poller(Weak<()>);

impl Poller {
    pub(crate) fn interval(&self) -> Duration {
        timers::NEWCOMER_POLL_INTERVAL.max(timers::NEWCOMER_POLL_PER_TOPIC * self.0.weak_count() as u32)
    }
}

impl Nat {
    pub(crate) fn new(endpoint: SharedEndpoint, forwarded_port: Option<u16>) -> Self {
        Self {
            endpoint,
            forwarded_port,
            outside: watch::Sender::new(None),
            mapped: Arc::default(),
            pollers: Arc::default(),
        }
    }

    /// Applies the external address that a DHT client has learned. The next record advertises it.
    pub(crate) fn observe(&self, seen: Option<ExternalAddress>) {
        #[cfg(feature = "simulation")]
        let seen = crate::base::task::simulated()
            .map_or(seen, |host| host.outside().map(|(ip, is_symmetric)| ExternalAddress { ip, is_symmetric }));
        let Some(seen) = seen.filter(|seen| Some(*seen) != *self.outside.borrow()) else { return };
        let is_own = address_ranking::is_own(seen.ip);
        // A DHT within the local network cannot tell.
        if is_own && !address_ranking::is_global(seen.ip) {
            return;
        }

        let outside = if is_own { None } else { Some(seen) };
        if self.outside.send_if_modified(|known| std::mem::replace(known, outside) != outside) {
            tracing::info!(target: "dtt::node", ip = %seen.ip, symmetric = seen.is_symmetric, "the outside address is known");
            self.endpoint.set_external(self.external());
        }
    }

    fn external(&self) -> Option<SocketAddr> {
        let outside = (*self.outside.borrow())?;
        external(outside, self.open_port(outside), &self.endpoint.bound_sockets())
    }

    /// A port that accepts unsolicited packets. A mapping at another address belongs to the inner router of a double
    /// NAT.
    fn open_port(&self, outside: ExternalAddress) -> Option<u16> {
        let mapped = self.mapped.lock().unpoisoned().filter(|mapped| mapped.ip() == outside.ip);
        self.forwarded_port.or(mapped.map(|mapped| mapped.port()))
    }

    /// Whether a dial reaches this node only while the node dials back.
    pub(crate) fn is_unreachable(&self) -> bool {
        let Some(outside) = *self.outside.borrow() else { return false };
        let mut own = self.endpoint.addr();
        if self.endpoint.failed_relay().is_some() {
            own.addrs.retain(|address| !address.is_relay());
        }
        self.open_port(outside).is_none() && !has_way_in(&own, outside.ip, self.external())
    }

    /// Waits until a NAT is known.
    pub(crate) async fn is_there(&self) {
        let _ = self.outside.subscribe().wait_for(Option::is_some).await;
    }

    pub(crate) fn poller(&self) -> Poller {
        Poller(Arc::downgrade(&self.pollers))
    }

    /// Gives iroh the outside addresses that it should have, and withdraws the others, for as long as the endpoint is there. If it `maps`,
    /// it asks the router for a port once a NAT is known.
    pub(crate) async fn advertise(self, maps: bool) {
        let mut outside = self.outside.subscribe();
        let mut addresses = self.endpoint.addresses();
        let mut given = BTreeSet::new();
        let mut asked = None;
        let mut mapping = stream::empty().boxed().fuse();
        let mut mode = self.endpoint.mode().watch_suspended();

        loop {
            // What iroh should have may stay different from `given` for as long as there is no endpoint.
            let has_endpoint = !*mode.borrow() && self.endpoint.get().is_some();
            tokio::select! {
                biased;
                _ = outside.changed() => {}
                _ = mode.changed() => {}
                // Another endpoint may have taken its place, with another port.
                address = addresses.next() => if address.is_none() { return },
                Some(mapped) = mapping.next() => *self.mapped.lock().unpoisoned() = mapped,
                () = self.endpoint.outside().differ_from(&given), if has_endpoint => {}
            }

            let Some(endpoint) = self.endpoint.get().filter(|_| !*mode.borrow()) else {
                // The client for the router has sockets and timers of its own.
                asked = None;
                mapping = stream::empty().boxed().fuse();
                continue;
            };

            let port = port_mapping::ipv4_port(&platform::bound_sockets(&endpoint))
                .filter(|_| maps && self.forwarded_port.is_none());
            let wanted = port.zip(outside.borrow().map(|outside| outside.ip));
            if std::mem::replace(&mut asked, wanted) != wanted {
                *self.mapped.lock().unpoisoned() = None;
                mapping = wanted.map_or(stream::empty().boxed(), |(port, _)| port_mapping::follow(port)).fuse();
            }

            self.endpoint.set_external(self.external());
            let before = std::mem::replace(&mut given, self.endpoint.outside().for_iroh());
            for withdrawn in before.difference(&given) {
                endpoint.remove_external_addr(withdrawn).await;
            }
            for address in &given {
                if !before.contains(address) || !endpoint.addr().ip_addrs().any(|named| named == address) {
                    endpoint.add_external_addr(*address).await;
                }
            }
        }
    }
}

/// Where others dial the node. DHT nodes see the DHT client's socket and not the endpoint's, so this assumes that the NAT keeps ports.
fn external(outside: ExternalAddress, forwarded_port: Option<u16>, sockets: &[SocketAddr]) -> Option<SocketAddr> {
    let own = port_mapping::ipv4_port(sockets)?;
    let port = forwarded_port.or((!outside.is_symmetric).then_some(own))?;
    Some(SocketAddr::new(outside.ip, port))
}

/// Whether the node has a relay, or a port that its router has mapped.
fn has_way_in(own: &EndpointAddr, outside: IpAddr, assumed: Option<SocketAddr>) -> bool {
    own.relay_urls().next().is_some()
        || own.ip_addrs().any(|address| address.ip() == outside && Some(*address) != assumed)
}

/// Whether another node's addresses show that anybody can dial it. Its first IPv4 address is the one that it sends from.
pub(crate) fn is_reachable(advertised: &[AddressHint]) -> bool {
    let first = advertised.iter().find(|hint| !matches!(hint, AddressHint::Ip(SocketAddr::V6(_))));
    first.is_some_and(|hint| address_ranking::Address::ip(hint).is_none_or(address_ranking::is_global))
}

#[cfg(test)]
mod tests {
    use iroh::{
        Endpoint, RelayMode, Watcher,
        endpoint::{PortmapperConfig, presets},
    };

    use super::*;

    fn at(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    fn seen(last: u8, is_symmetric: bool) -> ExternalAddress {
        ExternalAddress { ip: [203, 0, 113, last].into(), is_symmetric }
    }

    #[test]
    fn the_port_is_the_forwarded_one_or_that_of_the_socket() {
        let sockets = ["[::]:1", "0.0.0.0:2"].map(at);
        assert_eq!(external(seen(1, false), None, &sockets), Some(at("203.0.113.1:2")));
        assert_eq!(external(seen(1, true), None, &sockets), None);
        assert_eq!(external(seen(1, true), Some(3), &sockets), Some(at("203.0.113.1:3")));
        assert_eq!(external(seen(1, false), Some(3), &["[::]:1", "127.0.0.1:2"].map(at)), None);
    }

    #[test]
    fn a_relay_or_a_mapped_port_is_a_way_in() {
        let (id, assumed) = (iroh::SecretKey::from_bytes(&[1; 32]).public(), at("203.0.113.1:2"));
        let home = EndpointAddr::new(id).with_ip_addr(at("192.168.1.2:2")).with_ip_addr(assumed);
        let is_open = |own: EndpointAddr| has_way_in(&own, assumed.ip(), Some(assumed));
        assert!(!is_open(home.clone()));
        assert!(!is_open(home.clone().with_ip_addr(at("100.64.0.2:9"))), "the inner one of two routers has mapped it");
        assert!(is_open(home.clone().with_ip_addr(at("203.0.113.1:9"))));
        assert!(is_open(home.with_relay_url("https://relay.example/".parse().unwrap())));
    }

    #[test]
    fn a_neighbor_is_reachable_by_a_relay_or_without_a_nat() {
        let [v6, inside, outside] =
            ["[2001:db8::1]:1", "192.168.1.2:2", "203.0.113.1:2"].map(|text| AddressHint::Ip(at(text)));
        assert!(!is_reachable(&[]));
        assert!(!is_reachable(&[v6.clone(), inside.clone(), outside.clone()]));
        assert!(is_reachable(&[v6, outside, inside.clone()]));
        assert!(is_reachable(&[AddressHint::Relay("https://relay.example/".into()), inside]));
    }

    #[tokio::test]
    async fn iroh_has_the_present_outside_address_alone() {
        let builder = Endpoint::builder(presets::Minimal).relay_mode(RelayMode::Disabled);
        let endpoint = builder.portmapper_config(PortmapperConfig::Disabled).bind().await.unwrap();
        let nat = Nat::new(endpoint.clone().into(), None);
        tokio::spawn(nat.clone().advertise(false));
        assert!(!nat.is_unreachable());
        let mut addresses = endpoint.watch_addr().stream();
        for (outside, named) in [
            (seen(1, false), vec![seen(1, false).ip]),
            (seen(2, false), vec![seen(2, false).ip]),
            (seen(2, true), vec![]),
        ] {
            nat.observe(Some(outside));
            let is_outside = |ip: &IpAddr| ip.to_string().starts_with("203.0.113.");
            while !addresses.next().await.unwrap().ip_addrs().map(SocketAddr::ip).filter(is_outside).eq(named.clone()) {
            }
            nat.observe(None);
            nat.observe(Some(ExternalAddress { ip: [127, 0, 0, 1].into(), is_symmetric: false }));
            assert!(nat.is_unreachable());
        }
        let mut pollers = vec![nat.poller()];
        assert_eq!(pollers[0].interval(), timers::NEWCOMER_POLL_INTERVAL);
        pollers.resize_with(40, || nat.poller());
        assert_eq!(pollers[0].interval(), timers::NEWCOMER_POLL_PER_TOPIC * 40);
        endpoint.close().await;
    }
}
