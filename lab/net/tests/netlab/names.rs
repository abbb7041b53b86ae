//! A node reaches its relay by name wherever other programs would, and again after its network has changed.
//!
//! Each case has a member whose network is odd, and a partner in a plain one. Both are behind symmetric NATs, so they hear each other
//! only through the relay. The member gets all names from its router, also those of the DHT.

use std::{
    io::{Read, Write},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, scope, sleep},
    time::{Duration, Instant},
};

use dtt_lab_net::{DhtKind::Mainline, Host, Link, Namespace, Nat, Peer, Swarm, World, talk};

use super::{
    name_server::{A, AAAA, NameServer},
    relays::{LIMIT, RELAY, behind, start},
};

const NAME: &str = "relay.test";
const DHT_ENTRY: Ipv4Addr = Ipv4Addr::new(10, 77, 1, 1);
/// No host has this address.
const SILENT: &str = "10.77.9.9";
/// By then the node has tried the network as it was at its start.
const FIRST_ATTEMPTS: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Network {
    /// With the default address lookups, the name server must get no query but for addresses, and so no peer's id.
    Plain,
    /// `resolv.conf` changes after the start, and no interface does.
    NameServerChanges,
    /// The host has a second interface, so the zone of the address matters.
    LinkLocalNameServer,
    /// The system takes 5 s for each name.
    FirstNameServerIsDead,
    /// It takes all routes and brings its own name server, while the network's own servers are blocked.
    VpnComesAndGoes,
    /// At first, every name leads to the router, which answers every TCP connection with its login page.
    CaptivePortal,
    /// The host has an address and a route, and the relay has an AAAA record, but the router drops IPv6.
    BrokenIpv6,
}

/// The cases run at the same time.
pub(crate) fn reach_the_relay(networks: &[Network]) {
    let world = &World::new(Mainline, Link::new(5, 0), 7).unwrap();
    let relay = world.relay(RELAY).unwrap();
    let relay_ipv6 = relay.host().add_ipv6(RELAY).unwrap();
    scope(|scope| {
        for (network, index) in networks.iter().zip((1..).step_by(2)) {
            let host = behind(world, Nat::PortPerDestination, index);
            let partner = partner(world, index + 1);
            scope.spawn(move || run(*network, host, index, partner, relay_ipv6));
        }
    });
}

fn run(network: Network, host: Host, index: u8, partner: Peer, relay_ipv6: Ipv6Addr) {
    let router = host.router().unwrap();
    let gateway = Ipv4Addr::new(192, 168, index, 1);
    let is_captive = Arc::new(AtomicBool::new(network == Network::CaptivePortal));
    let zone = {
        let is_captive = is_captive.clone();
        move |name: &str| match name {
            _ if is_captive.load(Ordering::Relaxed) => Some(vec![IpAddr::from(gateway)]),
            NAME => Some(vec![RELAY.into(), relay_ipv6.into()]),
            "dht.test" => Some(vec![DHT_ENTRY.into()]),
            _ => Some(Vec::new()),
        }
    };
    let server = NameServer::start(router, (Ipv6Addr::UNSPECIFIED, 53).into(), zone);
    host.namespace().forget_names(gateway).unwrap();
    let mut options = vec![format!("relays=http://{NAME}:3340"), "dht.bootstrap=dht.test:6881".to_owned()];
    match network {
        Network::Plain => options.push("address_lookups=always".to_owned()),
        Network::NameServerChanges => {
            host.namespace().set_name_servers(&[SILENT]).unwrap();
            // The DHT client waits a minute before it resolves its names again.
            options.push(format!("dht.bootstrap={DHT_ENTRY}:6881"));
        }
        Network::LinkLocalNameServer => {
            router.ip("addr add fe80::1/64 dev lan nodad").unwrap();
            let commands = [
                "addr add fe80::2/64 dev net0 nodad",
                "link add docker0 up type veth peer name spare",
                "link set spare up",
                "route add fe80::/64 dev docker0 metric 1",
            ];
            for command in commands {
                host.namespace().ip(command).unwrap();
            }
            host.namespace().set_name_servers(&["fe80::1%net0"]).unwrap();
        }
        Network::FirstNameServerIsDead => host.namespace().set_name_servers(&[SILENT, &gateway.to_string()]).unwrap(),
        Network::VpnComesAndGoes => {}
        Network::CaptivePortal => start_portal(router),
        Network::BrokenIpv6 => {
            host.add_ipv6(Ipv4Addr::new(10, 77, 3, index)).unwrap();
            router.nft("insert rule inet guard through meta nfproto ipv6 drop").unwrap();
        }
    }

    let mut pair = [Swarm::of(vec![partner, start(host, index, &options)], &format!("{network:?}"))];
    // The member finds the partner's record, so it is the one that dials.
    pair[0].join(0).unwrap();
    let deadline = Instant::now() + LIMIT;
    while pair[0].peer(0).ask("stored").unwrap() != "true" {
        assert!(Instant::now() < deadline, "{network:?}: the partner stores no record");
        sleep(Duration::from_millis(100));
    }
    pair[0].join(1).unwrap();
    if matches!(network, Network::NameServerChanges | Network::CaptivePortal) {
        sleep(FIRST_ATTEMPTS);
        let host = pair[0].peer(1).host();
        host.namespace().set_name_servers(&[&gateway.to_string()]).unwrap();
        if is_captive.swap(false, Ordering::Relaxed) {
            host.router().unwrap().nft("delete table ip portal").unwrap();
        }
    }
    let begin = Instant::now();
    assert!(pair[0].await_joined(LIMIT).unwrap().iter().all(Option::is_some), "{network:?}");
    hear_each_other(&mut pair, begin, &format!("{network:?}"));
    if network == Network::VpnComesAndGoes {
        start_vpn(pair[0].peer(1).host());
        hear_each_other(&mut pair, Instant::now(), "a VPN has come");
        stop_vpn(pair[0].peer(1).host(), gateway);
        hear_each_other(&mut pair, Instant::now(), "the VPN has gone");
    }
    let queries = server.queries();
    assert!(queries.iter().any(|(name, _)| name == NAME), "{network:?}: {queries:?}");
    assert!(queries.iter().all(|(_, kind)| [A, AAAA].contains(kind)), "{network:?}: {queries:?}");
}

fn partner(world: &World, index: u8) -> Peer {
    let host = behind(world, Nat::PortPerDestination, index);
    host.namespace().add_name(NAME, RELAY).unwrap();
    start(host, index, &[format!("relays=http://{NAME}:3340")])
}

/// Each member sends one message.
fn hear_each_other(pair: &mut [Swarm; 1], since: Instant, what: &str) {
    for text in [0, 1].map(|place| pair[0].say(place, 0).unwrap()) {
        assert!(pair[0].await_heard(&text, LIMIT).unwrap().is_some(), "{what}");
    }
    println!("{what}: heard after {:.1?}", since.elapsed());
}

fn start_portal(router: &Namespace) {
    let rules = "add table ip portal
        add chain ip portal in { type nat hook prerouting priority -100; }
        add rule ip portal in iifname lan meta l4proto tcp redirect to :8080
        add chain ip portal through { type filter hook forward priority 0; policy drop; }";
    router.nft(rules).unwrap();
    let listener = router.enter(|| TcpListener::bind((Ipv4Addr::UNSPECIFIED, 8080))).unwrap().unwrap();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            // The client may hang up at any time.
            let _ = client.read(&mut [0; 4096]);
            let _ = client.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 6\r\nconnection: close\r\n\r\nlog in");
        }
    });
}

/// A second link to the router stands for the VPN's tunnel. As with a kill switch, nothing passes beside it.
fn start_vpn(host: &Host) {
    let router = host.router().unwrap();
    router.ip(&format!("link add vpn up type veth peer name tun0 netns {}", host.namespace().name())).unwrap();
    router.ip("addr add 10.8.0.1/24 dev vpn").unwrap();
    let commands = [
        "addr add 10.8.0.2/24 dev tun0",
        "link set tun0 up",
        "route add 0.0.0.0/1 via 10.8.0.1",
        "route add 128.0.0.0/1 via 10.8.0.1",
    ];
    for command in commands {
        host.namespace().ip(command).unwrap();
    }
    let rules = "add table ip vpn
        add chain ip vpn in { type filter hook prerouting priority raw; }
        add rule ip vpn in ip saddr 192.168.0.0/16 drop";
    router.nft(rules).unwrap();
    host.namespace().set_name_servers(&["10.8.0.1"]).unwrap();
}

fn stop_vpn(host: &Host, gateway: Ipv4Addr) {
    host.namespace().ip("link del tun0").unwrap();
    host.router().unwrap().nft("delete table ip vpn").unwrap();
    host.namespace().set_name_servers(&[&gateway.to_string()]).unwrap();
}

/// The only relay of two members is gone for this long. They have been idle, so they had stopped probing it.
pub(crate) fn relay_restarts(outage: Duration) {
    let world = World::new(Mainline, Link::new(5, 0), 7).unwrap();
    let relay = world.relay(RELAY).unwrap();
    let mut pair = [Swarm::of(vec![partner(&world, 1), partner(&world, 2)], "restart")];
    pair[0].join_all().unwrap();
    assert!(pair[0].await_joined(LIMIT).unwrap().iter().all(Option::is_some));
    sleep(Duration::from_secs(35));
    drop(relay);
    sleep(outage);
    let _relay = world.relay(RELAY).unwrap();
    hear_each_other(&mut pair, Instant::now(), &format!("the relay is back after {outage:?}"));
    assert!(talk(&mut pair, Duration::from_secs(1), LIMIT).unwrap()[0].is_whole());
}
