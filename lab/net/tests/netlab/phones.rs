//! Members find each other on the networks that phones use, and after each change between those networks.

use std::{
    net::Ipv4Addr,
    thread::{scope, sleep},
    time::{Duration, Instant, SystemTime},
};

use dtt_lab_net::{Bridge, DhtKind, Kind, Peer, Row, Swarm, show, talk_until};

use super::{
    internet::{
        Access::{self, DualStack, Ipv4, Ipv6, Nat64},
        Internet, Network,
    },
    joins::network,
};

const WELL_KNOWN: Access = Nat64("64:ff9b::/96");
/// With this length, the IPv4 address lies on both sides of the reserved byte.
const CARRIERS_OWN: Access = Nat64("3fff:0:64::/48");
pub(super) const NO_RELAY: [&str; 2] = ["relays=disabled", "address_lookups=disabled"];
const TO_DHT: &str = "udp dport 6881";
const LIMIT: Duration = Duration::from_secs(90);

/// The time from now until each member has heard a new message of each other one.
pub(super) fn exchange(swarm: &mut Swarm, limit: Duration) -> Option<Duration> {
    let now = Instant::now();
    let is_whole = |swarms: &mut [Swarm]| Ok(swarms[0].whole_since(now)?.is_some());
    talk_until(std::slice::from_mut(swarm), now + limit, is_whole).unwrap();
    swarm.whole_since(now).unwrap()
}

/// A row that fails the test if the members have not heard each other.
pub(super) fn row(scenario: &str, took: Option<Duration>) -> Row {
    println!("{scenario}: {took:.1?}");
    Row::new(scenario, network(25, 0), DhtKind::Libtorrent, Kind::Ours).took(&[took])
}

fn await_record(member: &mut Peer) {
    let deadline = Instant::now() + LIMIT;
    while member.ask("stored").unwrap() != "true" {
        assert!(Instant::now() < deadline, "member {} stores no record", member.index());
        sleep(Duration::from_millis(100));
    }
}

pub(super) fn found(mut first: Peer, topic: &str) -> Swarm {
    first.join(topic).unwrap();
    await_record(&mut first);
    Swarm::of(vec![first], topic)
}

pub(super) fn admit(swarm: &mut Swarm, mut newcomer: Peer) -> Option<Duration> {
    newcomer.join(swarm.topic()).unwrap();
    swarm.add(newcomer);
    exchange(swarm, LIMIT)
}

/// Runs the cases at the same time. Each gets ten indices for its members and networks.
pub(super) fn side_by_side<T: Sync>(name: &str, cases: &[T], run: impl Fn(&Internet, &T, u8) -> Row + Sync) {
    let (internet, run) = (&Internet::new(), &run);
    let rows: Vec<Row> = scope(|scope| {
        let start = |(case, index)| scope.spawn(move || run(internet, case, index));
        let runs: Vec<_> = cases.iter().zip((10..).step_by(10)).map(start).collect();
        runs.into_iter().map(|run| run.join().unwrap()).collect()
    });
    show(name, &rows).unwrap();
}

/// A member behind NAT64 finds one that has only IPv4, and is found by one.
pub(crate) fn nat64() {
    let pairs = [[Ipv4, WELL_KNOWN], [WELL_KNOWN, Ipv4], [Ipv4, CARRIERS_OWN]];
    side_by_side("nat64", &pairs, |internet, pair, index| {
        let (first, _network) = internet.member(index, pair[0], &[]);
        let (second, _network) = internet.member(index + 1, pair[1], &[]);
        let mut swarm = found(first, &format!("{pair:?}"));
        let took = admit(&mut swarm, second);

        let doctor = swarm.peer(usize::from(pair[0] == Ipv4)).ask("doctor").unwrap();
        assert!(doctor.contains("dht Some(true) with NAT64"), "{doctor}");
        row(&format!("a member on {:?} finds one on {:?}", pair[1], pair[0]), took)
    });
}

/// Without NAT64, the node says why it finds nobody. A node whose options name no host does not ask for the prefix.
pub(crate) fn only_the_ipv6_dht() {
    let internet = Internet::new();
    let (mut private, its_network) =
        internet.member(1, WELL_KNOWN, &[NO_RELAY[0], NO_RELAY[1], "dht.bootstrap=44.128.1.1:6881"]);
    private.join("private").unwrap();

    let (member, network) = internet.member(2, Ipv6, &[]);
    let mut swarm = found(member, "only IPv6");
    let why = swarm.peer(0).ask("why").unwrap();
    assert!(why.contains("only the IPv6 DHT answers") && !why.contains("secret"), "{why}");
    let doctor = swarm.peer(0).ask("doctor").unwrap();
    assert!(doctor.contains("dht Some(false) only the IPv6 DHT answers"), "{doctor}");

    private.ask("doctor").unwrap();
    assert!(network.names.queries().iter().any(|(name, _)| name == "ipv4only.arpa"));
    assert_eq!(its_network.names.queries(), []);
}

#[derive(Debug, PartialEq, Eq)]
enum Outage {
    StartWithoutLink,
    /// The host's addresses and routes stay the same throughout.
    StartBehindDeadRouter,
    LinkGoesFor75Seconds,
}

/// After a time offline, a node is found by members of both DHTs.
pub(crate) fn back_in_both_dhts() {
    let outages = [Outage::StartWithoutLink, Outage::StartBehindDeadRouter, Outage::LinkGoesFor75Seconds];
    side_by_side("both-dhts", &outages, |internet, outage, index| {
        let topic = format!("{outage:?}");
        let state = format!("state_dir={}", internet.temporary(&topic).display());
        let (member, home) = internet.member(index, DualStack, &[&state]);

        // The saved nodes of the IPv4 DHT let the next run do without the bootstrap names.
        let mut member = found(member, &format!("before {topic}")).remove(0);
        member.leave().unwrap();
        member.restart().unwrap();
        match outage {
            Outage::StartWithoutLink => home.disconnect(),
            Outage::StartBehindDeadRouter => home.block("meta l4proto { tcp, udp }"),
            // The names resolve, but no record is stored that would outlast the outage.
            Outage::LinkGoesFor75Seconds => home.block(TO_DHT),
        }
        member.join(&topic).unwrap();
        sleep(Duration::from_secs(12));
        match outage {
            Outage::StartWithoutLink => home.connect(&member),
            Outage::StartBehindDeadRouter => home.unblock(),
            Outage::LinkGoesFor75Seconds => {
                home.disconnect();
                home.unblock();
                sleep(Duration::from_secs(75));
                home.connect(&member);
            }
        }

        let mut swarm = Swarm::of(vec![member], &topic);
        let (with_ipv6, _network) = internet.member(index + 1, Ipv6, &[]);
        let (with_ipv4, _network) = internet.member(index + 2, Ipv4, &[]);
        let took = admit(&mut swarm, with_ipv6);
        assert!(admit(&mut swarm, with_ipv4).is_some(), "{topic}");
        row(&format!("a member with only IPv6 finds one after {topic}"), took)
    });
}

/// Members that have run for a while, and then no longer reach the DHT. So a newcomer can join only by the records that are there.
fn settled_group(internet: &Internet, index: u8, members: u8, time: Duration) -> (Swarm, Vec<Network>) {
    // Newcomers turn to another slot each quarter of an hour, which these members could not fill.
    let rest_of_quarter = Duration::from_secs(900 - SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() % 900);
    if rest_of_quarter < time + LIMIT {
        sleep(rest_of_quarter);
    }

    let (first, network) = internet.member(index, DualStack, &[]);
    let mut swarm = found(first, &format!("group {index}"));
    let mut networks = vec![network];
    for number in 1..members {
        let (member, network) = internet.member(index + number, DualStack, &[]);
        assert!(admit(&mut swarm, member).is_some());
        networks.push(network);
    }
    sleep(time);
    networks.iter().for_each(|network| network.block(TO_DHT));
    (swarm, networks)
}

/// A newcomer whose VPN passes 1,280 bytes reads the record of a group.
pub(crate) fn small_mtu() {
    side_by_side("small-mtu", &[Ipv4, Ipv6], |internet, access, index| {
        // Within this time, a member has its turn, and stores a record with all of its neighbors.
        let (mut swarm, _networks) = settled_group(internet, index, 4, Duration::from_secs(135));
        let newcomer = internet.offline_member(index + 5, &[]);
        let vpn = internet.network(index + 5, *access);
        vpn.connect_as_vpn(&newcomer);
        let took = admit(&mut swarm, newcomer);
        // In the IPv6 DHT, only the record in the spare slot is small enough.
        assert!(*access == Ipv6 || !vpn.has_dropped_an_answer());
        row(&format!("a group of four is found through a VPN with {access:?} and 1,280 bytes"), took)
    });
}

/// A run that reaches only the DHT replaces the record of a swarm, or of a member that is alone, and dies.
pub(crate) fn short_run() {
    side_by_side("short-run", &[1, 3], |internet, members, index| {
        let (mut swarm, _networks) = settled_group(internet, index, *members, Duration::from_secs(30));
        let (visitor, network) = internet.member(index + 5, DualStack, &[]);
        network.block("iifname access meta l4proto { tcp, udp } th dport != { 53, 6881 }");
        let visit = found(visitor, swarm.topic());
        sleep(Duration::from_secs(15));
        drop(visit);

        let (newcomer, _network) = internet.member(index + 6, DualStack, &[]);
        row(&format!("a group of {members} is found after a short run's record"), admit(&mut swarm, newcomer))
    });
}

#[derive(Debug, Clone, Copy)]
enum Break {
    /// The phone's packets take the VPN and get lost, but those of the other member still arrive.
    VpnComesUp,
    Ipv6IsDropped,
    /// The other member has public addresses, so no hole has to be punched.
    Ipv6IsDroppedToServer,
}

/// Two members without a relay lose their path, although another one would work.
pub(crate) fn broken_path() {
    let breaks = [Break::VpnComesUp, Break::Ipv6IsDropped, Break::Ipv6IsDroppedToServer];
    side_by_side("broken-path", &breaks, |internet, kind, index| {
        let access = if matches!(kind, Break::VpnComesUp) { Ipv4 } else { DualStack };
        let (phone, home) = internet.member(index, access, &NO_RELAY);
        let (mut other, _network) = internet.member(index + 1, access, &NO_RELAY);
        if matches!(kind, Break::Ipv6IsDroppedToServer) {
            let public = Ipv4Addr::new(44, 128, 0, index + 2);
            let host = internet.world.lock().unwrap().host(public).unwrap();
            host.add_ipv6(public).unwrap();
            other = Peer::start_on_with_options(host, index + 2, &["dht.bootstrap=44.128.1.1:6881"]).unwrap();
        }

        // The connection has to run over IPv6 if there is any.
        if access == DualStack {
            home.block("meta nfproto ipv4 udp dport > 6881 udp sport > 6881");
        }
        let mut swarm = found(other, &format!("{kind:?}"));
        assert!(admit(&mut swarm, phone).is_some(), "{kind:?}");
        if access == DualStack {
            home.unblock();
        }
        sleep(Duration::from_secs(35));

        let vpn = internet.network(index + 3, Ipv4);
        match kind {
            Break::VpnComesUp => vpn.connect_as_vpn(swarm.peer(1)),
            Break::Ipv6IsDropped | Break::Ipv6IsDroppedToServer => home.block("meta nfproto ipv6 udp dport != 53"),
        }
        let took = exchange(&mut swarm, LIMIT);
        row(&format!("{kind:?}, without a relay"), took).took_at_most(Duration::from_secs(20))
    });
}

/// Sensors without a DHT have dialed their keeper in vain for so long that their next dials are up to a minute away.
pub(crate) fn sync_dials() {
    let bridge = Bridge::new().unwrap();
    let member = |index: u8, options: &[&str]| {
        let host = bridge.host(Some(&format!("10.1.0.{index}/24"))).unwrap();
        Peer::start_on_with_options(host, index, options).unwrap()
    };
    let mut sensors: Vec<Peer> = (2..14).map(|index| member(index, &["delivery.publish_only=true"])).collect();
    for sensor in &mut sensors {
        sensor.join("sensors").unwrap();
        sensor.ask("dial 1 10.1.0.1:4433").unwrap();
    }
    sleep(Duration::from_secs(70));

    let log = std::env::temp_dir().join(format!("dtt-lab-keeper-{}", std::process::id()));
    let mut keeper = member(1, &["bind_addresses=10.1.0.1:4433", &format!("log.path={}", log.display())]);
    keeper.join("sensors").unwrap();
    keeper.ask("address").unwrap();
    scope(|scope| {
        for (sensor, call) in sensors.iter_mut().zip(["sync 15", "set 15"].into_iter().cycle()) {
            scope.spawn(move || assert_eq!(sensor.ask(call).unwrap(), "true", "{call}"));
        }
    });
    keeper.leave().unwrap();
    std::fs::remove_file(log).unwrap();
}

/// A phone's day. After each change, the phone talks to the member that it knows, and is then found by a new one. Both have only IPv4.
pub(crate) fn day() {
    let internet = Internet::new();
    let (partner, _network) = internet.member(10, Ipv4, &[]);
    let mut swarm = found(partner, "a day");
    swarm.add(internet.offline_member(1, &[]));
    swarm.join(1).unwrap();
    sleep(Duration::from_secs(5));

    let mut rows = Vec::new();
    let mut check = |swarm: &mut Swarm, change: &str| {
        rows.push(row(&format!("a phone's day: {change}"), exchange(swarm, LIMIT)));

        let partner = swarm.peer(0);
        partner.leave().unwrap();
        partner.take_key(partner.index() + 1);
        partner.restart().unwrap();
        swarm.join(0).unwrap();
        rows.push(row(&format!("a phone's day: {change}, a new member"), exchange(swarm, LIMIT)));
    };
    let [home, carrier, other_carrier, vpn] =
        [(1, DualStack), (2, WELL_KNOWN), (3, CARRIERS_OWN), (4, Ipv4)].map(|(index, it)| internet.network(index, it));

    home.connect(swarm.peer(1));
    check(&mut swarm, "home after an offline start");

    home.disconnect();
    carrier.connect(swarm.peer(1));
    check(&mut swarm, "NAT64");

    carrier.disconnect();
    other_carrier.connect(swarm.peer(1));
    check(&mut swarm, "NAT64 with another prefix");

    // As with a kill switch, nothing passes beside the VPN.
    vpn.connect_as_vpn(swarm.peer(1));
    other_carrier.block("iifname access");
    check(&mut swarm, "a VPN");

    swarm.peer(1).ask("suspend").unwrap();
    vpn.disconnect();
    other_carrier.disconnect();
    carrier.connect(swarm.peer(1));
    sleep(Duration::from_secs(10));
    swarm.peer(1).ask("resume").unwrap();
    check(&mut swarm, "NAT64 after a suspension");

    carrier.disconnect();
    home.connect(swarm.peer(1));
    check(&mut swarm, "home again");
    show("phones-day", &rows).unwrap();
}
