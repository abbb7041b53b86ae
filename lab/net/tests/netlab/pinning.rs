//! Settled connections stop punching holes, and still follow each change of the network.

use std::{
    net::Ipv4Addr,
    thread::sleep,
    time::{Duration, Instant},
};

use dtt_lab_net::{Bridge, Link, Namespace, Peer, Swarm, World};

use super::{
    internet::{
        Access::{DualStack, Ipv4, Ipv6},
        Internet, Network,
    },
    phones::{NO_RELAY, admit, exchange, found, row, side_by_side},
};

/// A connection is pinned after 20 to 80 s. If a message is under way just then, that takes 20 s more.
const UNTIL_PINNED: Duration = Duration::from_secs(115);
/// iroh repeats hole punching each minute.
const ONE_ROUND: Duration = Duration::from_secs(65);
const LIMIT: Duration = Duration::from_secs(45);
/// Packets between members: those that have no port of the name server, the DHT or the relay.
const BETWEEN_MEMBERS: &str = "udp sport != { 53, 6881, 7842 } udp dport != { 53, 6881, 7842 }";

/// The first member accepts the connection, and the second one dials it.
fn pair(internet: &Internet, index: u8, options: [&[&str]; 2]) -> ([Peer; 2], [Network; 2]) {
    let (acceptor, its_home) = internet.member(index, DualStack, options[0]);
    let (dialer, other_home) = internet.member(index + 1, DualStack, options[1]);
    ([acceptor, dialer], [its_home, other_home])
}

pub(super) fn settle([acceptor, dialer]: [Peer; 2], topic: &str) -> Swarm {
    let mut swarm = found(acceptor, topic);
    assert!(admit(&mut swarm, dialer).is_some(), "{topic}");
    sleep(UNTIL_PINNED);
    assert!(swarm.peer(1).ask("paths").unwrap().contains("direct"), "{topic}");
    swarm
}

/// Begins to count the large packets that pass a router, between the members or through the relay.
fn count_large_packets(home: &Network) {
    let rules = format!(
        "add table inet large
        add counter inet large seen
        add chain inet large in {{ type filter hook prerouting priority 0; }}
        add rule inet large in {BETWEEN_MEMBERS} meta length > 1200 counter name seen
        add rule inet large in meta l4proto tcp meta length > 1200 counter name seen"
    );
    home.router().nft(&rules).unwrap();
}

/// Whether there was such a packet since the last call.
fn has_seen_large_packets(home: &Network) -> bool {
    !home.router().nft("reset counter inet large seen").unwrap().contains("packets 0 ")
}

/// With default options, an idle pair punches no more holes. Either end can turn that off.
pub(crate) fn idle() {
    const OFF: &[&str] = &["pin_paths=false"];
    let cases: [[&[&str]; 2]; 3] = [[&[], &[]], [OFF, &[]], [&[], OFF]];
    side_by_side("pinned-and-idle", &cases, |internet, options, index| {
        let (members, homes) = pair(internet, index, *options);
        let mut swarm = settle(members, &format!("idle {index}"));

        // QUIC pads the answers to hole punching, and an idle pair has no other large packets.
        count_large_packets(&homes[0]);
        sleep(ONE_ROUND);
        assert_eq!(has_seen_large_packets(&homes[0]), options.contains(&OFF), "{options:?}");
        row(&format!("an idle pair with the options {options:?} talks again"), exchange(&mut swarm, LIMIT))
    });
}

/// Counts the packets of an idle `light` member with a relay and one neighbor, for the mobile guide.
pub(crate) fn idle_packets() {
    const MINUTES: u32 = 2;

    let internet = Internet::new();
    let (members, homes) = pair(&internet, 1, [&[], &["light=true"]]);
    let _swarm = settle(members, "idle packets");
    let rules = "add table inet idle
        add counter inet idle seen
        add chain inet idle in { type filter hook prerouting priority 0; }
        add chain inet idle out { type filter hook postrouting priority 0; }
        add rule inet idle in iifname access counter name seen
        add rule inet idle out oifname access counter name seen";
    homes[1].router().nft(rules).unwrap();
    sleep(Duration::from_secs(60) * MINUTES);

    let counter = homes[1].router().nft("list counter inet idle seen").unwrap();
    let mut words = counter.split_whitespace().skip_while(|word| *word != "packets");
    let packets: u32 = words.nth(1).unwrap().parse().unwrap();
    println!("an idle member sends and receives {} packets a minute", packets / MINUTES);
    assert!((1..400).contains(&(packets / MINUTES)), "{counter}");
}

#[derive(Debug, Clone, Copy)]
enum Change {
    /// The member at this place is plugged into the local network on which the other one has been all along.
    ComesOntoLan(usize),
    /// The router of the member at this place silently drops IPv4, over which the connection runs.
    LosesIpv4(usize),
}

/// The time until a large message of each member arrives without passing a router.
fn time_until_local(swarm: &mut Swarm, home: &Network) -> Option<Duration> {
    let begin = Instant::now();
    count_large_packets(home);
    while begin.elapsed() < LIMIT {
        for place in [0, 1] {
            let text = swarm.say(place, 3000).unwrap();
            swarm.await_heard(&text, LIMIT).unwrap()?;
        }
        if !has_seen_large_packets(home) {
            return Some(begin.elapsed());
        }
    }
    None
}

pub(crate) fn changes() {
    let changes = [Change::ComesOntoLan(0), Change::ComesOntoLan(1), Change::LosesIpv4(0), Change::LosesIpv4(1)];
    side_by_side("pinned-and-changed", &changes, |internet, change, index| {
        let (members, homes) = pair(internet, index, [&[], &[]]);
        let topic = format!("{change:?}");
        let took = match *change {
            Change::ComesOntoLan(place) => {
                let lan = Bridge::new().unwrap();
                lan.plug(members[1 - place].host(), "lan0", Some("10.9.0.2/24")).unwrap();
                let mut swarm = settle(members, &topic);
                lan.plug(swarm.peer(place).host(), "lan0", Some("10.9.0.3/24")).unwrap();
                time_until_local(&mut swarm, &homes[0])
            }
            Change::LosesIpv4(place) => {
                homes[place].block(&format!("meta nfproto ipv6 {BETWEEN_MEMBERS}"));
                let mut swarm = settle(members, &topic);
                homes[place].unblock();
                homes[place].block("meta nfproto ipv4");
                exchange(&mut swarm, LIMIT)
            }
        };
        row(&format!("a pinned pair: {topic}"), took)
    });
}

/// Waits until a condition holds. The limit only ends a test that would otherwise hang.
fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(180);
    while !holds() {
        assert!(Instant::now() < deadline, "{what}");
        sleep(Duration::from_millis(250));
    }
}

/// The round trip to the only neighbor.
fn round_trip(member: &mut Peer) -> Duration {
    let paths = member.ask("paths").unwrap();
    let shown = paths.trim_end_matches(")]").rsplit_once(' ').unwrap_or_else(|| panic!("no neighbor: {paths}")).1;
    match shown.strip_suffix("ms") {
        Some(milliseconds) => Duration::from_secs_f64(milliseconds.parse::<f64>().unwrap() / 1000.0),
        None => Duration::from_secs_f64(shown.trim_end_matches('s').parse().unwrap()),
    }
}

/// A member has two networks, and the one in use becomes far slower than the other.
pub(crate) fn slow_path() {
    const SLOW: Duration = Duration::from_millis(300);

    let internet = Internet::new();
    let (acceptor, home) = internet.member(1, DualStack, &NO_RELAY);
    let (dialer, first) = internet.member(2, Ipv4, &NO_RELAY);
    let second = internet.network(3, Ipv6);
    second.connect(&dialer);
    second.block(BETWEEN_MEMBERS);
    let mut swarm = settle([acceptor, dialer], "slow path");
    second.unblock();

    internet.world.lock().unwrap().switch().set_link_between(first.port(), home.port(), Link::new(600, 0));
    eventually("the path does not get slower", || round_trip(swarm.peer(1)) > SLOW);
    eventually("the connection stays on the slow path", || round_trip(swarm.peer(1)) < SLOW);
    assert!(exchange(&mut swarm, LIMIT).is_some());
}

/// Waits until each of so many leaves has sent a handshake, and checks that they have not all done so together.
fn await_handshakes_in_turn(keeper: &Namespace, leaves: usize) {
    let dialers = || keeper.nft("list set ip dials from").unwrap().matches("10.77.2.").count();
    eventually("no leaf dials", || dialers() > 0);
    sleep(Duration::from_secs(2));
    assert!(dialers() < leaves, "all leaves have a second connection at once");
    eventually("some leaves never dial", || dialers() == leaves);
}

/// A keeper's leaves connect together, as after its restart. Later the keeper gets an address that is of no use to them.
pub(crate) fn fleet() {
    const LEAVES: u8 = 20;

    let world = World::empty(7).unwrap();
    world.switch().set_link(Link::new(20, 0));
    let host = world.host(Ipv4Addr::new(10, 77, 3, 1)).unwrap();
    let mut keeper = Peer::start_on_with_options(host, 100, &["bind_addresses=0.0.0.0:4433"]).unwrap();
    keeper.join("fleet").unwrap();
    keeper.ask("address").unwrap();

    let start = |index| Peer::start_with_options(&world, index, &["delivery.publish_only=true"]).unwrap();
    let mut leaves: Vec<Peer> = (1..=LEAVES).map(start).collect();
    for leaf in &mut leaves {
        leaf.join("fleet").unwrap();
        leaf.ask("address").unwrap();
    }
    for leaf in &mut leaves {
        leaf.ask("dial 100 10.77.3.1:4433").unwrap();
    }
    eventually("the leaves do not join", || keeper.neighbors().unwrap().len() == leaves.len());
    sleep(Duration::from_secs(5));

    // Only the packets of a handshake have QUIC's long header, which sets the first bit.
    let keeper = keeper.host().namespace();
    let rules = "add table ip dials
        add set ip dials from { type ipv4_addr; flags dynamic; }
        add chain ip dials in { type filter hook prerouting priority 0; }
        add rule ip dials in udp dport 4433 @th,64,1 1 add @from { ip saddr }";
    keeper.nft(rules).unwrap();
    await_handshakes_in_turn(keeper, leaves.len());

    // The last replacements have to end first.
    sleep(Duration::from_secs(15));
    keeper.nft("flush set ip dials from").unwrap();
    keeper.ip("link add containers up type bridge").unwrap();
    keeper.ip("addr add 172.17.0.1/16 dev containers").unwrap();
    await_handshakes_in_turn(keeper, leaves.len());
}
