//! A relay of one's own, set up as `docs/guides/relay.md` says, and what `dtt doctor` sees.

use std::{
    io::{self, BufRead, BufReader, Write},
    net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket},
    thread,
    time::{Duration, Instant},
};

use dtt_lab_net::{DhtKind::Mainline, Host, Link, Nat, Peer, Process, Relay, Swarm, World, talk, talk_until};

use super::name_server::NameServer;

const GUIDE: &str = include_str!("../../../../docs/guides/relay.md");
pub(super) const RELAY: Ipv4Addr = Ipv4Addr::new(10, 77, 4, 1);
const OTHER_RELAY: Ipv4Addr = Ipv4Addr::new(10, 77, 4, 2);
const OWN_DHT: &str = "dht.bootstrap=10.77.1.1:6881,10.77.1.2:6881";
pub(super) const LIMIT: Duration = Duration::from_secs(180);

/// The first block of the guide in this language, with another address for the relay.
pub(super) fn block(language: &str) -> String {
    let (_, rest) = GUIDE.split_once(&format!("```{language}\n")).unwrap();
    rest.split_once("```").unwrap().0.replace("203.0.113.7", &RELAY.to_string())
}

/// The guide's relay at another address. Its certificate is from the CA of `first`, and also has this name.
fn second_relay(world: &World, first: &Relay, name: &str) -> Relay {
    let script = block("sh").replace(&format!("IP:{RELAY}"), &format!("IP:{OTHER_RELAY},DNS:{name}"));
    let makes_ca = script.lines().find(|line| line.contains("/CN=ca")).unwrap();
    let script = script.replace(makes_ca, &format!("cp {}/ca.* .", first.folder.display()));
    world.relay_with(OTHER_RELAY, &script, &block("toml")).unwrap()
}

fn token(relay: &Relay) -> String {
    std::fs::read_to_string(relay.folder.join("token")).unwrap().trim().to_owned()
}

/// The options `relays` and `ca_file`.
pub(super) fn options_for(relay: &Relay) -> [String; 2] {
    [format!("relays={}/?token={}", relay.url, token(relay)), format!("ca_file={}/ca.pem", relay.folder.display())]
}

pub(super) fn behind(world: &World, nat: Nat, index: u8) -> Host {
    world.host_behind(nat, Ipv4Addr::new(10, 77, 3, index)).unwrap()
}

pub(super) fn home(world: &World, nat: Nat, index: u8, options: &[String]) -> Peer {
    start(behind(world, nat, index), index, options)
}

pub(super) fn start(host: Host, index: u8, options: &[String]) -> Peer {
    Peer::start_on_with_options(host, index, &options.iter().map(String::as_str).collect::<Vec<_>>()).unwrap()
}

pub(super) fn meet(peers: [Peer; 2], topic: &str) -> [Swarm; 1] {
    let mut swarm = Swarm::of(peers.into(), topic);
    swarm.join_all().unwrap();
    assert!(swarm.await_joined(LIMIT).unwrap().iter().all(Option::is_some), "{topic}");
    [swarm]
}

/// Asks the first peer until its answer has this part.
pub(super) fn says(swarms: &mut [Swarm], question: &str, part: &str) {
    let mut last = String::new();
    let has_said = talk_until(swarms, Instant::now() + LIMIT, |swarms| {
        last = swarms[0].peer(0).ask(question)?;
        Ok(last.contains(part))
    });
    assert!(has_said.unwrap(), "{part:?} is not in {last:?}");
}

/// TLS, a token and address discovery. Traffic leaves the relay where the routers allow it, and a wrong setting is named.
pub(crate) fn own_relay() {
    let world = World::new(Mainline, Link::new(5, 0), 7).unwrap();
    let relay = world.relay_with(RELAY, &block("sh"), &block("toml")).unwrap();
    let [url, ca] = options_for(&relay);
    // Only the relay can tell them each other's addresses.
    let options = [url.clone(), ca.clone(), "address_hints=relay_only".to_owned()];

    let mut homes = meet([1, 2].map(|index| home(&world, Nat::KeepsPorts, index, &options)), "keeps ports");
    says(&mut homes, "paths", "direct");
    says(&mut homes, "doctor", "nat Some(true) one port for all destinations, at 10.77.3.1");
    let mut offices = meet([3, 4].map(|index| home(&world, Nat::PortPerDestination, index, &options)), "symmetric");
    assert!(talk(&mut offices, Duration::from_secs(1), LIMIT).unwrap()[0].is_whole());
    says(&mut offices, "paths", "relayed");
    says(&mut offices, "doctor", "nat Some(false) symmetric, at 10.77.3.3");
    says(&mut offices, "doctor", "relay Some(true) connected");
    drop(offices);

    // They have a topic of their own, since the records of the others would tell them the right token.
    let wrong = [(5, vec![url]), (6, vec![format!("relays=https://{RELAY}/?token=wrong"), ca])];
    let mut refused = wrong.map(|(index, options)| {
        let mut alone = [Swarm::of(vec![home(&world, Nat::PortPerDestination, index, &options)], "wrong settings")];
        alone[0].join_all().unwrap();
        alone
    });
    let causes = [
        ("the relay's certificate is not accepted", "relay Some(false) invalid peer certificate: UnknownIssuer"),
        ("the relay refuses this node", "relay Some(false) it refuses"),
    ];
    for (alone, (cause, seen)) in refused.iter_mut().zip(causes) {
        says(alone, "why", cause);
        says(alone, "doctor", seen);
    }

    drop(relay);
    assert!(talk(&mut homes, Duration::from_secs(1), LIMIT).unwrap()[0].is_whole());
}

/// Two processes with one key have only a relay between them, so the probe for a duplicate key needs the node's CA and token.
pub(crate) fn duplicate_key() {
    let world = World::new(Mainline, Link::new(5, 0), 7).unwrap();
    let relay = world.relay_with(RELAY, &block("sh"), &block("toml")).unwrap();
    let other = second_relay(&world, &relay, "relay.test");
    let [url, ca] = options_for(&relay);
    let twin = |index, relays: String| {
        let options = [relays, ca.clone(), "address_hints=relay_only".into(), OWN_DHT.into()];
        [Swarm::of(vec![start(behind(&world, Nat::PortPerDestination, index), 1, &options)], "twins")]
    };
    let (mut first, mut second) =
        (twin(1, url.clone()), twin(2, format!("{url},{}/?token={}", other.url, token(&other))));
    first[0].join_all().unwrap();
    says(&mut first, "stored", "true");

    // A relay delivers to the process that came last. So the second one must have another home relay when it reads the record.
    let port = second[0].peer(0).host().port();
    world.switch().set_link_between(relay.port(), port, Link::new(100, 0));
    world.switch().partition(|it| usize::from(it == port || it == other.port()));
    second[0].join_all().unwrap();
    says(&mut second, "address", &OTHER_RELAY.to_string());
    world.switch().heal();
    says(&mut first, "why", "another process uses this node's key");
}

/// Each member knows only its own relay, so they meet only by the tokens in their records. The address service gets none.
pub(crate) fn tokens_stay_in_the_topic() {
    const SERVICE: &str = "dns.iroh.link";
    let world = World::new(Mainline, Link::new(5, 0), 7).unwrap();
    let first = world.relay_with(RELAY, &block("sh"), &block("toml")).unwrap();
    let second = second_relay(&world, &first, SERVICE);
    let service_host = world.host(Ipv4Addr::new(10, 77, 4, 3)).unwrap();
    let mut command = service_host.namespace().command("python3");
    command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/address_service.py")).current_dir(&second.folder);
    let mut service = Process::start(command, "the address service").unwrap();
    service.wait_for("ready", LIMIT).unwrap();

    let members = [(1, &first), (2, &second)].map(|(index, relay)| {
        let host = behind(&world, Nat::PortPerDestination, index);
        host.namespace().forget_names(Ipv4Addr::LOCALHOST).unwrap();
        host.namespace().add_name(SERVICE, service_host.address()).unwrap();
        start(host, index, &[&options_for(relay)[..], &["address_lookups=always".into(), OWN_DHT.into()]].concat())
    });
    let mut offices = meet(members, "two relays");
    assert!(talk(&mut offices, Duration::from_secs(1), LIMIT).unwrap()[0].is_whole());

    let mut public = String::new();
    while ![RELAY, OTHER_RELAY].iter().all(|relay| public.contains(&format!("relay=https://{relay}/"))) {
        public += &service.line(LIMIT).unwrap().expect("both members publish their relays").text;
    }
    says(&mut offices, "address", &format!("https://{RELAY}/"));
    public += &offices[0].peer(0).ask("address").unwrap();
    assert!(!public.contains(&token(&first)) && !public.contains(&token(&second)), "{public}");
}

/// With its own relay and DHT, a node sends nothing elsewhere, even if its name server fails or is unknown.
pub(crate) fn no_third_party() {
    let world = World::new(Mainline, Link::new(5, 0), 7).unwrap();
    let relay = world.relay_with(RELAY, &block("sh"), &block("toml")).unwrap();
    let [url, ca] = options_for(&relay);
    let options = [format!("{url},https://unresolved.test"), ca, OWN_DHT.into(), "address_lookups=default".into()];
    let nft = |host: &Host, rules: &str| host.router().unwrap().nft(rules).unwrap();
    let members = [1, 2].map(|index| {
        let host = behind(&world, Nat::KeepsPorts, index);
        host.namespace().forget_names(Ipv4Addr::LOCALHOST).unwrap();
        NameServer::start(host.namespace(), (Ipv4Addr::LOCALHOST, 53).into(), |_| None);
        if index == 2 {
            host.namespace().forget_name_servers().unwrap();
        }
        // The lab's hosts, and the members' private addresses, which hole punching tries.
        let rules = "add counter inet guard elsewhere
            insert rule inet guard through ip daddr != { 10.77.0.0/16, 192.168.0.0/16 } counter name elsewhere drop";
        nft(&host, rules);
        start(host, index, &options)
    });
    let mut homes = meet(members, "no third party");
    assert!(talk(&mut homes, Duration::from_secs(1), LIMIT).unwrap()[0].is_whole());
    says(&mut homes, "doctor", "relay Some(false) not reached");
    for host in homes[0].peers().iter().map(Peer::host) {
        // This packet shows that the counter works.
        let send = || UdpSocket::bind("0.0.0.0:0")?.send_to(b"", "192.0.2.1:9");
        host.namespace().enter(send).unwrap().unwrap();
        let counter = nft(host, "list counter inet guard elsewhere");
        assert!(counter.contains("packets 1 "), "{counter}");
    }
}

/// Only the proxy knows where the relay is.
pub(crate) fn proxy() {
    let world = World::new(Mainline, Link::new(5, 0), 7).unwrap();
    let _relay = world.relay(RELAY).unwrap();
    let proxy = world.host(Ipv4Addr::new(10, 77, 4, 2)).unwrap();
    serve_connect(&proxy);
    let options = ["relays=http://relay.test:3340".to_owned(), format!("proxy=http://{}:3128", proxy.address())];
    let mut offices = meet([1, 2].map(|index| home(&world, Nat::PortPerDestination, index, &options)), "proxy");
    assert!(talk(&mut offices, Duration::from_secs(1), LIMIT).unwrap()[0].is_whole());
    says(&mut offices, "doctor", "relay Some(true) connected through the proxy");
}

/// An HTTP proxy that takes every client to the relay.
fn serve_connect(host: &Host) {
    let tunnel = |mut client: TcpStream| -> io::Result<u64> {
        let (mut relay, mut reader, mut head) =
            (TcpStream::connect((RELAY, 3340))?, BufReader::new(client.try_clone()?), String::new());
        while !head.ends_with("\r\n\r\n") && reader.read_line(&mut head)? > 0 {}
        if head.starts_with("CONNECT relay.test:3340 ") {
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
        } else {
            relay.write_all(head.as_bytes())?;
        }
        let mut back = relay.try_clone()?;
        thread::spawn(move || io::copy(&mut back, &mut client));
        io::copy(&mut reader, &mut relay)
    };
    // Threads stay in the namespace in which they start.
    let listen = || {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 3128)).unwrap();
        thread::spawn(move || {
            listener.incoming().flatten().for_each(|client| drop(thread::spawn(move || tunnel(client))))
        });
    };
    host.namespace().enter(listen).unwrap();
}

/// Two members that have only the relay between them move to another one. By then they have stopped probing it.
pub(crate) fn failover() {
    let world = World::new(Mainline, Link::new(25, 0), 7).unwrap();
    let first = world.relay(RELAY).unwrap();
    let options = [format!("relays={},http://{OTHER_RELAY}:3340", first.url)];
    let mut offices = meet([1, 2].map(|index| home(&world, Nat::PortPerDestination, index, &options)), "failover");
    // A relay that is not the home relay is dropped after 30 s. This one comes too late to be chosen before that.
    thread::sleep(Duration::from_secs(40));
    let _second = world.relay(OTHER_RELAY).unwrap();
    drop(first);
    let (begin, text) = (Instant::now(), offices[0].say(0, 0).unwrap());
    assert!(offices[0].await_heard(&text, LIMIT).unwrap().is_some());
    println!("heard through the second relay after {:.1?}", begin.elapsed());
}

/// The nearest relay answers probes, but has another token by now. Two members that need a relay meet at the other one.
pub(crate) fn refusing_relay() {
    let world = World::new(Mainline, Link::new(5, 0), 7).unwrap();
    let near = world.relay_with(RELAY, &block("sh"), &block("toml")).unwrap();
    let far = second_relay(&world, &near, "relay.test");
    let [url, ca] = options_for(&far);
    let options = [format!("{url},{}/?token=old", near.url), ca];
    let members = [1, 2].map(|index| {
        let host = behind(&world, Nat::PortPerDestination, index);
        world.switch().set_link_between(far.port(), host.port(), Link::new(150, 0));
        start(host, index, &options)
    });
    let mut offices = meet(members, "an old token");
    says(&mut offices, "address", &OTHER_RELAY.to_string());
    assert!(talk(&mut offices, Duration::from_secs(1), LIMIT).unwrap()[0].is_whole());
}

/// A site loses its uplink. The member that its leaves are attached to pings all of them over one connection to the relay.
pub(crate) fn silent_leaves(count: u8) {
    let world = World::new(Mainline, Link::new(5, 0), 7).unwrap();
    let relay = world.relay(RELAY).unwrap();
    let relays = format!("relays={}", relay.url);
    let mut fleet = Swarm::of(vec![Peer::start_with_options(&world, 1, &[&relays]).unwrap()], "silent leaves");
    for index in 2..count + 2 {
        fleet.add(Peer::start_with_options(&world, index, &[&relays, "delivery.publish_only=true"]).unwrap());
    }
    fleet.join_all().unwrap();
    let deadline = Instant::now() + LIMIT;
    while fleet.peer(0).ask("paths").unwrap().matches("direct").count() < count.into() {
        assert!(Instant::now() < deadline, "not all leaves have a direct path");
        thread::sleep(Duration::from_millis(100));
    }

    let host = fleet.peers()[0].host();
    let connections = || {
        let mut command = host.namespace().command("ss");
        let listed = command.args(["-Htn", "state", "established", "dst", &RELAY.to_string()]).output().unwrap();
        listed.stdout.lines().count()
    };
    world.switch().partition(|port| usize::from(port == host.port() || port == relay.port()));
    // The first one is that of the endpoint.
    while connections() < 2 {
        assert!(Instant::now() < deadline, "no leaf is pinged");
        thread::sleep(Duration::from_millis(100));
    }
    // Each leaf misses a keep-alive meanwhile. iroh's probes of the relay's latency may add a connection for a moment.
    thread::sleep(Duration::from_secs(8));
    let mut counts = Vec::new();
    for _ in 0..20 {
        counts.push(connections());
        thread::sleep(Duration::from_millis(100));
    }
    assert!(counts.iter().any(|count| *count <= 2), "{counts:?}");
}

/// One member and its relay stop together, as on one server. The packets that pile up for that relay must not hold up those for another.
pub(crate) fn dead_relay() {
    /// What one member that is down may cost.
    const LONGEST_DELAY: Duration = Duration::from_secs(15);

    let world = World::new(Mainline, Link::new(5, 0), 7).unwrap();
    let working = world.relay(RELAY).unwrap();
    let failing = world.relay(OTHER_RELAY).unwrap();
    let members = [(1, &working), (2, &working), (3, &failing)]
        .map(|(index, relay)| home(&world, Nat::PortPerDestination, index, &[format!("relays={}", relay.url)]));
    let mut swarm = Swarm::of(members.into(), "a dead relay");
    swarm.join_all().unwrap();
    let deadline = Instant::now() + LIMIT;
    while swarm.peer(0).ask("paths").unwrap().matches("relayed").count() < 2 {
        assert!(Instant::now() < deadline, "the author lacks a neighbor");
        thread::sleep(Duration::from_millis(100));
    }

    swarm.remove(2).kill();
    drop(failing);
    // iroh queues 64 packets for each relay. Messages, their repetitions and then dials fill that queue.
    for _ in 0..40 {
        for _ in 0..10 {
            swarm.say(0, 1000).unwrap();
            thread::sleep(Duration::from_millis(50));
        }
        let text = swarm.last_said(0).unwrap();
        assert!(swarm.await_heard(&text, LONGEST_DELAY).unwrap().is_some(), "{text}");
    }
}

/// A node settles at its home relay: for `quiet_time`, it neither probes the relay, nor opens or closes a connection to it. The same
/// connection lasts for `whole_time`. A node that left its relay when idle would choose it again each minute. The node also searches ever
/// more rarely for a router with UPnP.
pub(crate) fn idle_home_relay(quiet_time: Duration, whole_time: Duration) {
    let world = World::new(Mainline, Link::new(5, 0), 7).unwrap();
    let relay = world.relay_with(RELAY, &block("sh"), &block("toml")).unwrap();
    let options = [&options_for(&relay)[..], &["port_mapping=true".into()]].concat();
    let mut alone = [Swarm::of(vec![home(&world, Nat::KeepsPorts, 1, &options)], "idle")];
    alone[0].join_all().unwrap();
    says(&mut alone, "address", &RELAY.to_string());

    let namespace = alone[0].peers()[0].host().namespace();
    // A probe begins with a padded packet. The connection of the last probe stays open, and sends small keep-alives.
    let rules = format!(
        "add table inet idle
        add counter inet idle probes
        add counter inet idle searches
        add chain inet idle out {{ type filter hook output priority 0; }}
        add rule inet idle out ip daddr {RELAY} meta l4proto udp meta length > 1200 counter name probes
        add rule inet idle out ip daddr {RELAY} tcp flags & (syn | fin | rst) != 0 counter name probes
        add rule inet idle out udp dport 1900 counter name searches"
    );
    namespace.nft(&rules).unwrap();
    let packets = |counter: &str| -> u64 {
        let listed = namespace.nft(&format!("list counter inet idle {counter}")).unwrap();
        listed.split_whitespace().skip_while(|word| *word != "packets").nth(1).unwrap().parse().unwrap()
    };

    let begin = Instant::now();
    let mut probes = 0;
    let mut quiet_since = begin;
    while quiet_since.elapsed() < quiet_time {
        assert!(quiet_since < begin + LIMIT, "the node does not settle at its relay");
        thread::sleep(Duration::from_secs(1));
        let before = std::mem::replace(&mut probes, packets("probes"));
        if probes != before {
            quiet_since = Instant::now();
        }
    }

    let own_ends = || -> Vec<String> {
        let mut command = namespace.command("ss");
        let listed = command.args(["-Htn", "state", "established", "dst", &RELAY.to_string()]).output().unwrap();
        listed.stdout.lines().map(|line| line.unwrap().split_whitespace().nth(2).unwrap().to_owned()).collect()
    };
    let settled = own_ends();
    assert_eq!(settled.len(), 1, "{settled:?}");
    thread::sleep(whole_time.saturating_sub(quiet_since.elapsed()));
    let later = own_ends();
    assert!(later.contains(&settled[0]), "the connection from {settled:?} has given way to {later:?}");

    // A search has three packets. The interval between searches begins at 30 s, and doubles.
    let searches = packets("searches") / 3;
    let intervals = (begin.elapsed().as_secs() / 30 + 1).ilog2();
    assert!(searches <= u64::from(intervals) + 1, "{searches} searches for a router");
    says(&mut alone, "address", &RELAY.to_string());
}
