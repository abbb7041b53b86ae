//! A phone has Wi-Fi and mobile data, and changes from one to the other.

use std::{
    thread::{scope, sleep},
    time::{Duration, Instant},
};

use super::{
    internet::Access::Ipv4,
    phones::{NO_RELAY, admit, exchange, found, row, side_by_side},
    pinning::settle,
};

const LIMIT: Duration = Duration::from_secs(90);
/// A node that misses the change recovers only by its timeouts, which add up to more than this.
const BEFORE_TIMEOUTS: Duration = Duration::from_secs(9);

#[derive(Debug, PartialEq, Eq)]
enum Partner {
    /// It has a public address, and neither member has a relay.
    Server,
    /// The phone has to reach its relay again before the two can meet.
    BehindNat,
}

/// Wi-Fi loses its uplink and keeps its address, and the phone's app cannot see the routing table.
pub(crate) fn hidden_route() {
    side_by_side("hidden-route", &[Partner::Server, Partner::BehindNat], |internet, kind, index| {
        let (partner, _its_home, options) = match kind {
            Partner::Server => (internet.server(index), None, &NO_RELAY[..]),
            Partner::BehindNat => {
                let (partner, home) = internet.member(index, Ipv4, &[]);
                (partner, Some(home), &[][..])
            }
        };
        let (phone, wifi) = internet.member(index + 1, Ipv4, options);
        let mobile = internet.network(index + 2, Ipv4);
        mobile.connect_as_spare(&phone);
        wifi.become_hidden_default(&phone);
        let mut swarm = settle([partner, phone], &format!("{kind:?}"));

        wifi.block("meta l4proto { tcp, udp }");
        mobile.become_hidden_default(swarm.peer(1));
        let begin = Instant::now();
        swarm.peer(1).ask("network-changed").unwrap();
        let took = exchange(&mut swarm, LIMIT).map(|_| begin.elapsed());
        assert!(took.is_some_and(|took| took < BEFORE_TIMEOUTS), "{kind:?}: {took:?}");

        // A notice without a change must end nothing.
        swarm.peer(1).ask("network-changed").unwrap();
        assert_eq!(swarm.peer(1).ask(&format!("slow-request {index}")).unwrap(), "Ok(4)", "{kind:?}");
        row(&format!("a hidden default route changes: {kind:?}"), took)
    });
}

/// The phone gets a second network, and loses the first one while a request is open. The connection is pinned by then, or not yet.
pub(crate) fn open_request() {
    side_by_side("open-request", &[true, false], |internet, is_pinned, index| {
        let server = internet.server(index);
        let (phone, wifi) = internet.member(index + 1, Ipv4, &NO_RELAY);
        let topic = format!("handover {index}");
        let mut swarm = if *is_pinned {
            settle([server, phone], &topic)
        } else {
            let mut swarm = found(server, &topic);
            assert!(admit(&mut swarm, phone).is_some());
            swarm
        };

        let mobile = internet.network(index + 2, Ipv4);
        mobile.connect_as_spare(swarm.peer(1));
        sleep(Duration::from_secs(10));
        let answer = scope(|scope| {
            let request = scope.spawn(|| swarm.peer(1).ask(&format!("slow-request {index}")).unwrap());
            sleep(Duration::from_secs(2));
            wifi.disconnect();
            request.join().unwrap()
        });
        assert_eq!(answer, "Ok(4)", "pinned: {is_pinned}");
        row(&format!("a request stays open across a handover (pinned: {is_pinned})"), exchange(&mut swarm, LIMIT))
    });
}

/// Wi-Fi loses its uplink while a request is open, and the phone can see its routing table. The mobile network carries nothing for its
/// first 2 s, like a radio that has to wake.
pub(crate) fn waking_radio() {
    side_by_side("waking-radio", &[()], |internet, (), index| {
        let server = internet.server(index);
        let (phone, wifi) = internet.member(index + 1, Ipv4, &NO_RELAY);
        let mobile = internet.network(index + 2, Ipv4);
        mobile.connect_as_spare(&phone);
        let mut swarm = found(server, "waking radio");
        assert!(admit(&mut swarm, phone).is_some());

        let [server, phone] = swarm.peers_mut() else { unreachable!("the swarm has two peers") };
        let answer = scope(|scope| {
            let request = scope.spawn(|| server.ask(&format!("slow-request {}", index + 1)).unwrap());
            sleep(Duration::from_secs(1));
            mobile.block("meta l4proto { tcp, udp }");
            wifi.block("meta l4proto { tcp, udp }");
            let route = format!("route add default via 172.16.{}.1 metric 50", index + 2);
            phone.host().namespace().ip(&route).unwrap();
            phone.ask("network-changed").unwrap();
            sleep(Duration::from_secs(2));
            mobile.unblock();
            request.join().unwrap()
        });
        assert_eq!(answer, "Ok(4)");
        row("a request stays open while the new network wakes", exchange(&mut swarm, LIMIT))
    });
}

/// A phone without neighbors may have shown a ticket, which names its ports.
pub(crate) fn lone_phone() {
    side_by_side("lone-phone", &[()], |internet, (), index| {
        let (phone, wifi) = internet.member(index, Ipv4, &[]);
        let mobile = internet.network(index + 1, Ipv4);
        mobile.connect_as_spare(&phone);
        wifi.become_hidden_default(&phone);
        let mut swarm = found(phone, "lone phone");
        let before = swarm.peer(0).ask("address").unwrap();

        mobile.become_hidden_default(swarm.peer(0));
        swarm.peer(0).ask("network-changed").unwrap();
        sleep(Duration::from_secs(5));
        let after = swarm.peer(0).ask("address").unwrap();

        let on_wifi = |addresses: &str| -> Vec<String> {
            let words = addresses.split(|it: char| !it.is_ascii_digit() && !".:".contains(it));
            words.filter(|word| word.starts_with(&format!("172.16.{index}."))).map(str::to_owned).collect()
        };
        assert!(!on_wifi(&before).is_empty(), "{before}");
        assert_eq!(on_wifi(&after), on_wifi(&before));
        row("a phone without neighbors keeps its ports", Some(Duration::ZERO))
    });
}
