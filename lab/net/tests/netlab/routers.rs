//! Which kinds of home routers two members get across without a relay, and what that costs the DHT.

use std::{
    io::Write,
    net::Ipv4Addr,
    process::Command,
    thread::{scope, sleep},
    time::Duration,
};

use dtt_lab_net::{
    DhtKind, Host, Kind, Link,
    Mapping::{self, NatPmp, Pcp, Upnp},
    Nat::{KeepsPorts, PortPerDestination},
    Peer, Row, Swarm, World, show, talk,
};

use self::Home::{DoubleNat, Ipv6Firewall, Maps, OneNat, Public, Symmetric};
use super::{joins::network, relays::says};

/// How long the first member is there before the second.
pub(crate) const LEAD: Duration = Duration::from_secs(5);
/// On a busy machine, two dials may miss each other several times.
const LIMIT: Duration = Duration::from_secs(180);
/// How long a pair is given that does not have to meet.
const IN_VAIN: Duration = Duration::from_secs(45);
/// The aims.
const TOGETHER: Duration = Duration::from_secs(5);
const LATECOMER: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Home {
    Public,
    /// Keeps ports, and runs miniupnpd.
    Maps(Mapping),
    /// Keeps ports.
    OneNat,
    DoubleNat,
    /// Keeps ports, and has IPv6 as well.
    Ipv6Firewall,
    Symmetric,
}

impl Home {
    fn is_reachable(self) -> bool {
        matches!(self, Public | Maps(_))
    }

    fn start(self, world: &World, index: u8) -> Peer {
        let nats: &[_] = match self {
            Public => &[],
            DoubleNat => &[KeepsPorts; 2],
            Symmetric => &[PortPerDestination],
            Maps(_) | OneNat | Ipv6Firewall => &[KeepsPorts],
        };
        let mut host = world.host_behind_all(nats, public(index)).unwrap();
        match self {
            Maps(mapping) => host.map_ports(mapping).unwrap(),
            Ipv6Firewall => _ = host.add_ipv6(public(index)).unwrap(),
            _ => {}
        }
        peer(host, index)
    }
}

/// Neither dtt nor miniupnpd takes a private address for a public one. No packet leaves the switch.
fn public(index: u8) -> Ipv4Addr {
    Ipv4Addr::new(44, 128, 0, index)
}

fn peer(host: Host, index: u8) -> Peer {
    Peer::start_on_with_options(host, index, &[]).unwrap()
}

fn has_miniupnpd() -> bool {
    let is_there = Command::new("miniupnpd").arg("--version").output().is_ok();
    if !is_there {
        // The test harness would capture `eprintln`.
        let skipped = b"== skipped: routers that map ports (miniupnpd is missing; Debian: miniupnpd-nftables)\n";
        std::io::stderr().write_all(skipped).unwrap();
    }
    is_there
}

/// The time from the second one's start until it has a neighbor. If they meet, they must hear each other.
fn meet(peers: [Peer; 2], lead: Duration, limit: Duration) -> (Option<Duration>, [Swarm; 1]) {
    let topic = format!("pair {}", peers[0].index());
    let mut swarms = [Swarm::of(peers.into(), &topic)];
    swarms[0].join(0).unwrap();
    sleep(lead);
    swarms[0].join(1).unwrap();
    let took = swarms[0].await_one(1, limit).unwrap();
    if took.is_some() {
        assert!(swarms[0].await_settled(LIMIT).unwrap(), "{topic}");
        assert!(talk(&mut swarms, Duration::from_secs(1), LIMIT).unwrap()[0].is_whole(), "{topic}");
    }
    (took, swarms)
}

fn row(scenario: String, dht: DhtKind) -> Row {
    Row::new(scenario, network(25, 0), dht, Kind::Ours)
}

/// Every pair meets in which neither side is behind a symmetric NAT, or one side is reachable.
pub(crate) fn matrix(dht: DhtKind, lead: Duration) {
    let world = &World::new(dht, Link::new(25, 0), 7).unwrap();
    let maps: &[_] = if has_miniupnpd() { &[Maps(Upnp), Maps(NatPmp)] } else { &[] };
    let homes = [&[Public], maps, &[OneNat, DoubleNat, Ipv6Firewall, Symmetric]].concat();
    let pairs: Vec<_> = homes.iter().flat_map(|first| homes.iter().map(|second| [*first, *second])).collect();
    let must_meet = |pair: &[Home; 2]| !pair.contains(&Symmetric) || pair.iter().any(|home| home.is_reachable());
    let times: Vec<_> = scope(|scope| {
        let start = |(pair, index): (&[Home; 2], u8)| {
            let peers = [pair[0].start(world, index), pair[1].start(world, index + 1)];
            let limit = if must_meet(pair) { LIMIT } else { IN_VAIN };
            // They mostly wait, but all at once would measure the processor.
            sleep(Duration::from_secs(1));
            scope.spawn(move || meet(peers, lead, limit).0)
        };
        let runs: Vec<_> = pairs.iter().zip((1..).step_by(2)).map(start).collect();
        runs.into_iter().map(|run| run.join().unwrap()).collect()
    });
    for (first, times) in homes.iter().zip(times.chunks(homes.len())) {
        let cell = |took: &Option<Duration>| took.map_or("no".into(), |took| format!("{:.1}", took.as_secs_f64()));
        println!("| {first:?} | {} |", times.iter().map(cell).collect::<Vec<_>>().join(" | "));
    }
    let aim = if lead.is_zero() { TOGETHER } else { LATECOMER };
    let rows = pairs.iter().zip(times).map(|(pair @ [first, second], took)| {
        let row = row(format!("{first:?}, after {lead:?} {second:?}, no relay"), dht);
        if must_meet(pair) {
            row.joins(&[took]).worst_within(aim)
        } else {
            row.target("may meet", took.is_some(), false)
        }
    });
    show(&format!("routers-{}-{}", dht.name(), lead.as_secs()), &rows.collect::<Vec<_>>()).unwrap();
}

/// Two members have no way but through their IPv6 firewalls, since their NATs are symmetric.
pub(crate) fn ipv6_firewalls(dht: DhtKind) {
    let world = World::new(dht, Link::new(25, 0), 7).unwrap();
    let peers = [1, 2].map(|index| {
        let host = world.host_behind(PortPerDestination, public(index)).unwrap();
        host.add_ipv6(public(index)).unwrap();
        peer(host, index)
    });
    let row = row("two behind symmetric NAT and IPv6 firewalls".into(), dht).joins(&[meet(peers, LEAD, LIMIT).0]);
    show(&format!("firewalls-{}", dht.name()), &[row.worst_within(LATECOMER)]).unwrap();
}

/// Two members behind symmetric NATs meet if one router maps a port, by each protocol. `dtt doctor` sees the mapping.
pub(crate) fn miniupnpd(dht: DhtKind) {
    if !has_miniupnpd() {
        return;
    }
    let world = &World::new(dht, Link::new(25, 0), 7).unwrap();
    let run = |mapping, index, peers| {
        let (took, mut swarms) = meet(peers, LEAD, LIMIT);
        println!("{mapping:?}: {took:?}, {}", swarms[0].peer(0).ask("doctor").unwrap());
        says(&mut swarms, "doctor", &format!("port_mapping Some(true) the router has mapped {}:", public(index)));
        row(format!("two behind symmetric NAT, one with {mapping:?} of miniupnpd"), dht).joins(&[took])
    };
    let rows = scope(|scope| {
        let runs = [(Upnp, 1), (Pcp, 3), (NatPmp, 5)].map(|(mapping, index)| {
            let mut host = world.host_behind(PortPerDestination, public(index)).unwrap();
            host.map_ports(mapping).unwrap();
            let peers = [peer(host, index), Symmetric.start(world, index + 1)];
            scope.spawn(move || run(mapping, index, peers))
        });
        runs.map(|run| run.join().unwrap())
    });
    show(&format!("miniupnpd-{}", dht.name()), &rows).unwrap();
}

/// The DHT queries of idle swarms. Only those that nobody can reach poll, whatever their size, and all let a latecomer in afterward.
pub(crate) fn idle_cost(dht: DhtKind) {
    const MINUTES: u64 = 3;
    let world = World::new(dht, Link::new(25, 0), 7).unwrap();
    let kinds: [&[Home]; 5] = [&[Public], &[Public, OneNat, OneNat, OneNat], &[OneNat], &[OneNat; 2], &[OneNat; 4]];
    let mut indices = 1..;
    let mut start = |home: &Home| home.start(&world, indices.next().unwrap());
    let mut swarms = kinds.map(|homes| Swarm::of(homes.iter().map(&mut start).collect(), &format!("{homes:?}")));
    swarms.iter_mut().for_each(|swarm| swarm.join_all().unwrap());
    // A lonely node's backoff has to grow first.
    sleep(Duration::from_secs(70));
    swarms.iter_mut().for_each(|swarm| assert!(swarm.await_settled(LIMIT).unwrap(), "{}", swarm.topic()));
    let queries = |swarm: &Swarm| -> u64 {
        let to_dht =
            |peer: &Peer| world.dht_ports().iter().map(|to| world.switch().sent(peer.host().port(), *to)).sum::<u64>();
        swarm.peers().iter().map(to_dht).sum()
    };
    let before = swarms.each_ref().map(queries);
    sleep(Duration::from_secs(60 * MINUTES));
    let costs: [u64; 5] = std::array::from_fn(|at| (queries(&swarms[at]) - before[at]) / MINUTES);
    println!("queries a minute: {costs:?}");
    for swarm in &mut swarms {
        swarm.add(start(&OneNat));
        swarm.join(swarm.peers().len() - 1).unwrap();
    }
    let polling = costs[2];
    let rows = swarms.iter_mut().zip(kinds).zip(costs).map(|((swarm, homes), cost)| {
        let took = swarm.await_one(homes.len(), LIMIT).unwrap();
        let (target, is_met) = if homes.contains(&Public) {
            ("at most half the queries of one behind NAT", cost * 2 <= polling)
        } else {
            ("at most 100 queries", cost <= 100)
        };
        let row = row(format!("a latecomer to {homes:?}, idle at {cost} DHT queries a minute"), dht);
        row.joins(&[took]).worst_within(LATECOMER).target(target, is_met, !is_met)
    });
    show(&format!("idle-{}", dht.name()), &rows.collect::<Vec<_>>()).unwrap();
}
