//! A relay of one's own, set up as `docs/guides/relay.md` says, and what `dtt doctor` sees.

use std::{
    io::{self, BufRead, BufReader, Write},
    net::{Ipv4Addr, TcpListener, TcpStream},
    thread,
    time::{Duration, Instant},
};

use dtt_lab_net::{DhtKind::Mainline, Host, Link, Nat, Peer, Swarm, World, talk, talk_until};

const GUIDE: &str = include_str!("../../../../docs/guides/relay.md");
const RELAY: Ipv4Addr = Ipv4Addr::new(10, 77, 4, 1);
const LIMIT: Duration = Duration::from_secs(180);

/// The first block of the guide in this language, with another address for the relay.
fn block(language: &str) -> String {
    let (_, rest) = GUIDE.split_once(&format!("```{language}\n")).unwrap();
    rest.split_once("```").unwrap().0.replace("203.0.113.7", &RELAY.to_string())
}

fn home(world: &World, nat: Nat, index: u8, options: &[String]) -> Peer {
    let host = world.host_behind(nat, Ipv4Addr::new(10, 77, 3, index)).unwrap();
    Peer::start_on_with_options(host, index, &options.iter().map(String::as_str).collect::<Vec<_>>()).unwrap()
}

fn meet(peers: [Peer; 2], topic: &str) -> [Swarm; 1] {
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
    let ca = format!("ca_file={}", relay.folder.join("ca.pem").display());
    let token = std::fs::read_to_string(relay.folder.join("token")).unwrap();
    let url = format!("relays=https://{RELAY}/?token={}", token.trim());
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

/// Two members that have only the relay between them move to another one.
pub(crate) fn failover() {
    let world = World::new(Mainline, Link::new(25, 0), 7).unwrap();
    let (first, other) = (world.relay(RELAY).unwrap(), Ipv4Addr::new(10, 77, 4, 2));
    let options = [format!("relays={},http://{other}:3340", first.url)];
    let mut offices = meet([1, 2].map(|index| home(&world, Nat::PortPerDestination, index, &options)), "failover");
    let _second = world.relay(other).unwrap();
    drop(first);
    let (begin, text) = (Instant::now(), offices[0].say(0, 0).unwrap());
    assert!(offices[0].await_heard(&text, LIMIT).unwrap().is_some());
    println!("heard through the second relay after {:.1?}", begin.elapsed());
}
