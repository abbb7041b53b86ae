//! Peers behind NAT, with a relay and without.

use std::{
    net::{Ipv4Addr, UdpSocket},
    time::{Duration, Instant},
};

use dtt_lab_net::{
    Delivery, DhtKind, Host, Kind, Link, Nat, Peer, Row, Services, Swarm, World, show, talk, talk_until,
};

use super::{joins::network, relays::says};

const LIMIT: Duration = Duration::from_secs(60);
/// On a busy machine, two dials may miss each other several times.
const PUNCH_LIMIT: Duration = Duration::from_secs(180);

/// Two peers behind routers of each kind, and one without a router. All of them use the relay.
pub(crate) fn relayed(dht: DhtKind, kinds: &[Kind]) {
    let world = World::new(dht, Link::new(25, 0), 7).unwrap();
    let relay = world.relay(Ipv4Addr::new(10, 77, 4, 1)).unwrap();
    let mut rows = Vec::new();
    for (kind, first) in kinds.iter().zip([1u8, 31]) {
        let nats = [Nat::KeepsPorts, Nat::KeepsPorts, Nat::PortPerDestination, Nat::PortPerDestination];
        let mut peers = Vec::new();
        for (index, nat) in (first..).zip(nats) {
            let host = world.host_behind(nat, Ipv4Addr::new(10, 77, 3, index)).unwrap();
            peers.push(Peer::start_on(host, *kind, index, Services::Relay(relay.url.clone())).unwrap());
        }
        let open = world.host(Ipv4Addr::new(10, 77, 2, first)).unwrap();
        peers.push(Peer::start_on(open, *kind, first + 4, Services::Relay(relay.url.clone())).unwrap());
        let mut swarm = Swarm::of(peers, &format!("relayed {}", kind.name()));
        swarm.join_all().unwrap();
        let joins = swarm.await_joined(LIMIT).unwrap();
        swarm.await_settled(LIMIT).unwrap();
        println!("{}: {joins:?}", kind.name());
        let mut swarms = [swarm];
        let said = talk(&mut swarms, Duration::from_secs(10), Duration::from_secs(20)).unwrap()[0];
        println!("{}: {said:?}", kind.name());
        rows.push(
            Row::new("four behind NAT and one in the open, with a relay", network(25, 0), dht, *kind)
                .joins(&joins)
                .delivery(said),
        );
    }
    show(&format!("relayed-{}", dht.name()), &rows).unwrap();
}

fn home(world: &World, nat: Nat, index: u8, options: &[&str]) -> Peer {
    Peer::start_on_with_options(world.host_behind(nat, Ipv4Addr::new(10, 77, 3, index)).unwrap(), index, options)
        .unwrap()
}

/// Two peers behind routers that keep ports meet without a relay. If there are `latecomers`, each comes after `stands`.
pub(crate) fn homes(dht: DhtKind, latecomers: u8, stands: Duration) {
    let world = World::new(dht, Link::new(25, 0), 7).unwrap();
    let row = |scenario| Row::new(scenario, network(25, 0), dht, Kind::Ours);
    let mut swarm = Swarm::of([1, 2].map(|index| home(&world, Nat::KeepsPorts, index, &[])).into(), "homes");
    swarm.join_all().unwrap();
    let joins = swarm.await_joined(PUNCH_LIMIT).unwrap();
    let mut late = Vec::new();
    for place in 2..2 + latecomers {
        swarm.add(home(&world, Nat::KeepsPorts, place + 1, &[]));
        std::thread::sleep(stands);
        swarm.join(place.into()).unwrap();
        late.push(swarm.await_one(place.into(), PUNCH_LIMIT).unwrap());
    }
    swarm.await_settled(LIMIT).unwrap();
    let said = talk(&mut [swarm], Duration::from_secs(1), LIMIT).unwrap()[0];
    let mut rows =
        vec![row("two behind NAT, no relay").joins(&joins).worst_within(Duration::from_secs(5)).delivery(said)];
    if latecomers > 0 {
        rows.push(row("latecomers, all behind NAT, no relay").joins(&late).worst_within(Duration::from_secs(15)));
    }
    let (met, said) = introduced(&world);
    rows.push(row("two behind NAT meet through a member, which leaves").joins(&[met]).delivery(said));
    show(&format!("homes-{}", dht.name()), &rows).unwrap();
}

/// How long two homes take to become neighbors that have joined an open member, and what they hear after it has left. No record names
/// them, so only that member can bring them together.
fn introduced(world: &World) -> (Option<Duration>, Delivery) {
    let options = ["publisher.enabled=false", "bubble_merge.enabled=false", "message_overlap_merge.enabled=false"];
    let mut swarm = Swarm::of(vec![Peer::start_with_options(world, 20, &options).unwrap()], "introduced");
    swarm.join(0).unwrap();
    for index in [21, 22] {
        let place = swarm.peers().len();
        swarm.add(home(world, Nat::KeepsPorts, index, &options));
        std::thread::sleep(Duration::from_secs(2));
        swarm.join(place).unwrap();
        swarm.await_one(place, PUNCH_LIMIT).unwrap();
    }
    let (begin, mut swarms) = (Instant::now(), [swarm]);
    let are_neighbors = |swarms: &mut [Swarm]| Ok(swarms[0].peer(1).neighbors()?.contains(&22));
    let met = talk_until(&mut swarms, begin + PUNCH_LIMIT, are_neighbors).unwrap().then(|| begin.elapsed());
    swarms[0].remove(0).leave().unwrap();
    (met, talk(&mut swarms, Duration::from_secs(1), LIMIT).unwrap()[0])
}

/// A peer behind a symmetric NAT meets one whose router, symmetric too, forwards a port.
pub(crate) fn forwarded(dht: DhtKind) {
    let world = World::new(dht, Link::new(25, 0), 7).unwrap();
    let first = home(&world, Nat::PortPerDestination, 1, &["bind_addresses=0.0.0.0:4433", "forwarded_port=5544"]);
    first.host().forward(5544, 4433).unwrap();
    let mut swarm = Swarm::of(vec![first, home(&world, Nat::PortPerDestination, 2, &[])], "forwarded");
    swarm.join_all().unwrap();
    let joins = swarm.await_joined(PUNCH_LIMIT).unwrap();
    let row = Row::new("two behind symmetric NAT, one forwarded port", network(25, 0), dht, Kind::Ours).joins(&joins);
    show(&format!("forwarded-{}", dht.name()), &[row]).unwrap();
}

/// Peers behind these routers have one reachable member and no relay. All pairs exchange messages and requests.
pub(crate) fn one_reachable_member(dht: DhtKind, nats: &[Nat]) {
    let world = World::new(dht, Link::new(25, 0), 7).unwrap();
    let mut swarm = Swarm::of(vec![Peer::start_with_options(&world, 1, &[]).unwrap()], "one reachable member");
    swarm.join(0).unwrap();
    for (index, nat) in (2..).zip(nats) {
        swarm.add(home(&world, *nat, index, &[]));
        swarm.join(usize::from(index) - 1).unwrap();
        assert!(swarm.await_one(usize::from(index) - 1, PUNCH_LIMIT).unwrap().is_some(), "peer {index} joins");
    }
    let (mut swarms, mut failures) = ([swarm], 0);
    for (from, to) in (0..=nats.len()).flat_map(|from| (0..=nats.len()).map(move |to| (from, to))) {
        let kinds = [from, to].map(|place| place.checked_sub(1).map(|place| nats[place]));
        let is_forwarded = !kinds.contains(&None) && kinds.contains(&Some(Nat::PortPerDestination));
        // On a busy machine, a request may run out of time.
        let is_answered = |swarms: &mut [Swarm]| {
            let answer = swarms[0].peer(from).ask(&format!("request {} 100", to + 1))?;
            println!("{from} asks {to}: {answer}");
            failures += usize::from(answer.starts_with("Err"));
            Ok(answer.starts_with(if is_forwarded { "relayed" } else { "direct" }))
        };
        assert!(from == to || talk_until(&mut swarms, Instant::now() + PUNCH_LIMIT, is_answered).unwrap());
    }
    println!("{failures} requests have failed");
    for _ in 0..2 {
        println!("1 MB there and back: {}", swarms[0].peer(1).ask("request 3 1000000").unwrap());
    }
    swarms[0].await_settled(LIMIT).unwrap();
    assert!(talk(&mut swarms, Duration::from_secs(1), LIMIT).unwrap()[0].is_whole());
}

/// Two peers behind symmetric NATs meet if one router speaks PCP, or NAT-PMP. `dtt doctor` sees the mapping.
pub(crate) fn mapped(dht: DhtKind) {
    let world = World::new(dht, Link::new(5, 0), 7).unwrap();
    for (index, is_pcp) in [(1, true), (3, false)] {
        let first = home(&world, Nat::PortPerDestination, index, &["bind_addresses=0.0.0.0:4433"]);
        first.host().forward(4433 + MAPPED, 4433).unwrap();
        serve_mappings(first.host(), Ipv4Addr::new(10, 77, 3, index), is_pcp);
        let second = home(&world, Nat::PortPerDestination, index + 1, &[]);
        let mut swarms = [Swarm::of(vec![first, second], &format!("mapped {index}"))];
        swarms[0].join_all().unwrap();
        let joins = swarms[0].await_joined(PUNCH_LIMIT).unwrap();
        println!("PCP {is_pcp}: {joins:?}");
        assert!(joins.iter().all(Option::is_some));
        says(&mut swarms, "doctor", &format!("port_mapping Some(true) the router has mapped 10.77.3.{index}:"));
    }
}

/// What a router adds to the port that it is asked for.
const MAPPED: u16 = 1111;

/// Makes a host's router answer PCP (RFC 6887) or NAT-PMP (RFC 6886).
fn serve_mappings(host: &Host, outside: Ipv4Addr, is_pcp: bool) {
    let socket = host.router().unwrap().enter(|| UdpSocket::bind("0.0.0.0:5351")).unwrap().unwrap();
    let (lifetime, epoch) = (3600u32.to_be_bytes(), [0; 4]);
    let mapped = |port: &[u8]| (u16::from_be_bytes([port[0], port[1]]).wrapping_add(MAPPED)).to_be_bytes();
    let answer = move |asked: &[u8]| match (is_pcp, asked[0], asked[1]) {
        (true, 2, 0) => [&[2, 128][..], &[0; 22]].concat(),
        (true, 2, 1) => {
            let address = outside.to_ipv6_mapped().octets();
            [&[2, 129, 0, 0][..], &lifetime, &[0; 16], &asked[24..42], &mapped(&asked[40..]), &address].concat()
        }
        (false, 0, 0) => [[0, 128, 0, 0], epoch, outside.octets()].concat(),
        (false, 0, 1) => [&[0, 129, 0, 0][..], &epoch, &asked[4..6], &mapped(&asked[4..]), &lifetime].concat(),
        _ => Vec::new(),
    };
    std::thread::spawn(move || {
        let mut packet = [0; 1100];
        while let Ok((_, from)) = socket.recv_from(&mut packet) {
            let answer = answer(&packet);
            if !answer.is_empty() {
                socket.send_to(&answer, from).unwrap();
            }
        }
    });
}
