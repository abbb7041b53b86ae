//! A closed copy of the services that a node uses by default, and the access networks of phones.
//!
//! The public names lead to libtorrent's two DHTs and to a real relay in the lab, so a member needs no option but the relay's CA. The
//! address service has no name here, so members find each other only through the DHT.

use std::{
    fs,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    path::PathBuf,
    sync::Mutex,
};

use dtt_lab_net::{Bridge, Host, Link, Namespace, Nat, Peer, Port, Process, Relay, World, libtorrent};

use super::{
    name_server::NameServer,
    relays::{self, LIMIT, block},
};

/// An answer lists eight nodes, so fewer nodes would make the packets smaller than on the internet.
const DHT_NODES: u8 = 12;
/// A translator refuses private addresses under the well-known prefix. No packet leaves the switch.
const IPV4_DHT: Ipv4Addr = Ipv4Addr::new(44, 128, 1, 1);
const IPV6_DHT_HOST: Ipv4Addr = Ipv4Addr::new(44, 128, 2, 1);
const RELAY: Ipv4Addr = Ipv4Addr::new(44, 128, 3, 1);
const RELAY_NAME: &str = "euc1-1.relay.n0.iroh.link";

/// What a network offers to its hosts. Each network has NAT for IPv4, and a firewall for IPv6.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Ipv4,
    Ipv6,
    DualStack,
    /// Only IPv6, with tayga as the translator for this prefix, and a name server that makes up addresses under it.
    Nat64(&'static str),
}

/// The locks let the threads of several cases share this.
pub(super) struct Internet {
    _dht: Mutex<Vec<(Process, Host)>>,
    relay: Mutex<Relay>,
    ipv6_dht: Ipv6Addr,
    ipv6_relay: Ipv6Addr,
    pub(super) world: Mutex<World>,
}

/// A router with a link for one host.
pub(super) struct Network {
    index: u8,
    access: Access,
    /// The router's IPv6 network, up to the last groups.
    ipv6: String,
    pub(super) names: NameServer,
    _translator: Option<Process>,
    behind_router: Host,
}

impl Internet {
    pub(super) fn new() -> Self {
        let world = World::empty(7).unwrap();
        let nodes = DHT_NODES.to_string();
        let mut dht = Vec::new();
        for number in 1..=DHT_NODES {
            let host = world.host(Ipv4Addr::new(44, 128, 1, number)).unwrap();
            let command = libtorrent(host.namespace(), &[&nodes, "44.128.1.", &number.to_string(), "44.128.1.1"]);
            dht.push((Process::start(command, "a node of the IPv4 DHT").unwrap(), host));
        }

        // Nodes with both kinds of address would pass records from one DHT to the other.
        let host = world.host(IPV6_DHT_HOST).unwrap();
        let prefix = format!("{}:", host.add_ipv6(IPV6_DHT_HOST).unwrap());
        for number in 1..=DHT_NODES {
            host.namespace().ip(&format!("addr add {prefix}{number}/64 dev net0 nodad")).unwrap();
        }
        dht.push((Process::start(libtorrent(host.namespace(), &[&nodes, &prefix]), "the IPv6 DHT").unwrap(), host));
        for (process, _) in &mut dht {
            process.wait_for("ready", LIMIT).unwrap();
        }

        // The guide's script also sets a token, which the public relays do not have.
        let script = block("sh").replace(&format!("IP:{}", relays::RELAY), &format!("DNS:{RELAY_NAME}"));
        let config = block("toml").replace("0.0.0.0", "[::]");
        let relay = world.relay_with(RELAY, &(script + "rm relay.toml"), &config).unwrap();
        let ipv6_relay = relay.host().add_ipv6(RELAY).unwrap();

        world.switch().set_link(Link::new(25, 0));
        Self {
            _dht: dht.into(),
            relay: relay.into(),
            ipv6_dht: format!("{prefix}1").parse().unwrap(),
            ipv6_relay,
            world: world.into(),
        }
    }

    /// A path that is deleted at the test's end.
    pub(super) fn temporary(&self, name: &str) -> PathBuf {
        self.relay.lock().unwrap().folder.join(name)
    }

    pub(super) fn network(&self, index: u8, access: Access) -> Network {
        let public = Ipv4Addr::new(44, 128, 0, index);
        let behind_router = self.world.lock().unwrap().host_behind(Nat::KeepsPorts, public).unwrap();
        let ipv6 = format!("{}:", behind_router.add_ipv6(public).unwrap());
        let router = behind_router.router().unwrap();

        let nat64 = if let Access::Nat64(prefix) = access { Some(prefix) } else { None };
        let translator = nat64.map(|prefix| self.start_tayga(router, prefix, &ipv6));
        let (ipv6_dht, ipv6_relay) = (self.ipv6_dht, self.ipv6_relay);
        let zone = move |name: &str| {
            let (ipv4, ipv6) = match name {
                RELAY_NAME => (RELAY, Some(ipv6_relay)),
                "dht.transmissionbt.com" => (IPV4_DHT, Some(ipv6_dht)),
                "relay.pkarr.org" => (IPV4_DHT, None),
                "ipv4only.arpa" => (Ipv4Addr::new(192, 0, 0, 170), None),
                _ => return Some(Vec::new()),
            };
            let ipv6 = ipv6.or(nat64.map(|prefix| synthesize(prefix, ipv4)));
            Some(ipv6.map(IpAddr::from).into_iter().chain([ipv4.into()]).collect())
        };
        let names = NameServer::start(router, (Ipv6Addr::UNSPECIFIED, 53).into(), zone);
        Network { index, access, ipv6, names, _translator: translator, behind_router }
    }

    /// tayga gives each host a private IPv4 address, which the router's NAT then translates.
    fn start_tayga(&self, router: &Namespace, prefix: &str, ipv6: &str) -> Process {
        let file = self.temporary(router.name());
        let config = format!(
            "tun-device nat64\nipv4-addr 100.64.0.1\nipv6-addr {ipv6}64\nprefix {prefix}\ndynamic-pool 100.64.0.0/24\n"
        );
        fs::write(&file, config).unwrap();
        router.ip("tuntap add nat64 mode tun").unwrap();
        router.ip("link set nat64 up").unwrap();
        router.ip("route add 100.64.0.0/24 dev nat64").unwrap();
        router.ip(&format!("route add {prefix} dev nat64")).unwrap();

        let mut command = router.command("tayga");
        command.arg("--nodetach").arg("--config").arg(file);
        Process::start(command, "tayga").unwrap()
    }

    /// A member with the default options and these, on a host that is on no network yet.
    pub(super) fn offline_member(&self, index: u8, options: &[&str]) -> Peer {
        let host = Bridge::new().unwrap().host(None).unwrap();
        host.namespace().forget_names(Ipv4Addr::LOCALHOST).unwrap();
        let ca = format!("ca_file={}", self.temporary("ca.pem").display());
        let defaults = ["relays=default", "address_lookups=default", &ca];
        Peer::start_on_with_options(host, index, &[&defaults, options].concat()).unwrap()
    }

    /// A member with a public IPv4 address, and without a relay.
    pub(super) fn server(&self, index: u8) -> Peer {
        let host = self.world.lock().unwrap().host(Ipv4Addr::new(44, 128, 0, index)).unwrap();
        Peer::start_on_with_options(host, index, &[&format!("dht.bootstrap={IPV4_DHT}:6881")]).unwrap()
    }

    /// A member with the default options and these, on a network of its own.
    pub(super) fn member(&self, index: u8, access: Access, options: &[&str]) -> (Peer, Network) {
        let member = self.offline_member(index, options);
        let network = self.network(index, access);
        network.connect(&member);
        (member, network)
    }
}

impl Network {
    pub(super) fn router(&self) -> &Namespace {
        self.behind_router.router().unwrap()
    }

    pub(super) fn connect(&self, member: &Peer) {
        self.attach(member, 1500, 100);
    }

    /// The host gets this network too, and goes on using the one that it has.
    pub(super) fn connect_as_spare(&self, member: &Peer) {
        self.attach(member, 1500, 200);
    }

    /// This network takes the host's IPv4 traffic, and the host sees no default route, like an app on Android. Two routes for the halves of
    /// the address space take its place.
    pub(super) fn become_hidden_default(&self, member: &Peer) {
        let host = member.host().namespace();
        for half in ["0.0.0.0/1", "128.0.0.0/1"] {
            host.ip(&format!("route replace {half} via 172.16.{}.1", self.index)).unwrap();
        }
        host.ip("route flush exact 0.0.0.0/0").unwrap();
    }

    pub(super) fn port(&self) -> Port {
        self.behind_router.port()
    }

    /// This network becomes the host's VPN. The tunnel takes the default routes, passes 1,280 bytes, and drops fragments.
    pub(super) fn connect_as_vpn(&self, member: &Peer) {
        self.attach(member, 1280, 1);
        // The router's firewall sees a datagram whole, before it would be cut into fragments.
        let rules = "add table inet mtu
            add counter inet mtu dht
            add chain inet mtu in { type filter hook prerouting priority 0; }
            add rule inet mtu in udp sport 6881 meta length > 1280 counter name dht
            add rule inet mtu in meta l4proto udp meta length > 1280 drop";
        self.router().nft(rules).unwrap();

        // Like WireGuard, the server takes packets only from the address that it has given to the client.
        let foreign = format!("add rule inet mtu in iifname access ip saddr != 172.16.{}.2 drop", self.index);
        self.router().nft(&foreign).unwrap();
    }

    /// Whether the VPN has dropped a DHT node's answer.
    pub(super) fn has_dropped_an_answer(&self) -> bool {
        !self.router().nft("list counter inet mtu dht").unwrap().contains("packets 0 ")
    }

    pub(super) fn disconnect(&self) {
        self.router().ip("link del access").unwrap();
    }

    /// The router silently drops the packets that match, also those for its name server.
    pub(super) fn block(&self, matches: &str) {
        let chain = "add table inet block; add chain inet block in { type filter hook prerouting priority 0; }";
        self.router().nft(&format!("{chain}; add rule inet block in {matches} drop")).unwrap();
    }

    pub(super) fn unblock(&self) {
        self.router().nft("delete table inet block").unwrap();
    }

    fn attach(&self, member: &Peer, mtu: u16, metric: u16) {
        let (router, host) = (self.router(), member.host().namespace());
        let Self { index, ipv6, .. } = self;
        let device = format!("eth{index}");
        let name_server = if self.access == Access::Ipv4 { format!("172.16.{index}.1") } else { format!("{ipv6}1") };
        host.set_name_servers(&[&name_server]).unwrap();

        router.ip(&format!("link add access mtu {mtu} up type veth peer name {device} netns {}", host.name())).unwrap();
        host.ip(&format!("link set {device} mtu {mtu} up")).unwrap();
        if matches!(self.access, Access::Ipv4 | Access::DualStack) {
            router.ip(&format!("addr add 172.16.{index}.1/24 dev access")).unwrap();
            host.ip(&format!("addr add 172.16.{index}.2/24 dev {device}")).unwrap();
            host.ip(&format!("route add default via 172.16.{index}.1 metric {metric}")).unwrap();
        }
        if self.access != Access::Ipv4 {
            // Without a link-local address that is ready, the router could not look for the host during the first seconds.
            router.ip("addr add fe80::1/64 dev access nodad").unwrap();
            router.ip(&format!("addr add {ipv6}1/120 dev access nodad")).unwrap();
            // Phones have a stable address and a temporary one.
            host.ip(&format!("addr add {ipv6}2/120 dev {device} nodad")).unwrap();
            host.ip(&format!("addr add {ipv6}3/120 dev {device} nodad")).unwrap();
            host.ip(&format!("route add default via {ipv6}1 metric {metric}")).unwrap();
        }
    }
}

/// The address that DNS64 gives for an IPv4 address (RFC 6052, section 2.2).
fn synthesize(prefix: &str, address: Ipv4Addr) -> Ipv6Addr {
    let (network, length) = prefix.split_once('/').unwrap();
    let [a, b, c, d] = address.octets();
    let mut bytes = network.parse::<Ipv6Addr>().unwrap().octets();
    match length {
        "96" => bytes[12..].copy_from_slice(&[a, b, c, d]),
        "48" => bytes[6..11].copy_from_slice(&[a, b, 0, c, d]),
        _ => panic!("the lab has no prefix of this length: {prefix}"),
    }
    bytes.into()
}
