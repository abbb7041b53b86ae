//! A network of namespaces on one machine: a bridge with a DHT behind it, and a namespace for each peer.
#![allow(unreachable_pub, missing_debug_implementations)]

use std::{
    net::Ipv4Addr,
    time::{Duration, Instant},
};

use dtt_lab_net::{Bridge, DHT_NODES, DhtKind, Host, Process, libtorrent};

const PROGRAM: &str = env!("CARGO_BIN_EXE_dtt-lab-net");

/// A bridge, and a host with a DHT on it. Everything is removed when this is dropped.
pub struct Net {
    entry: Ipv4Addr,
    _dht: Process,
    hosts: Vec<Host>,
    bridge: Bridge,
}

impl Net {
    pub fn new(dht: DhtKind) -> Self {
        let bridge = Bridge::new().expect("the lab needs root and iproute2");
        let host = bridge.host(Some("10.77.0.1/16")).unwrap();
        let nodes = DHT_NODES.to_string();
        let (entry, command) = match dht {
            DhtKind::Mainline => {
                let mut command = host.namespace().command(PROGRAM);
                command.args(["interop", "dht", "10.77.0.1", &nodes]);
                (Ipv4Addr::new(10, 77, 0, 1), command)
            }
            DhtKind::Libtorrent => {
                for node in 1..=DHT_NODES {
                    host.namespace().ip(&format!("addr add 10.77.1.{node}/16 dev net0")).unwrap();
                }
                (Ipv4Addr::new(10, 77, 1, 1), libtorrent(host.namespace(), &[&nodes, "10.77.1."]))
            }
        };
        let mut dht = Process::start(command, "the DHT").unwrap();
        dht.wait_for("ready", Duration::from_secs(60)).unwrap();
        Self { entry, _dht: dht, hosts: vec![host], bridge }
    }

    /// Starts a peer in a namespace of its own.
    pub fn peer(&mut self, kind: &str, index: u8, topic: &str, secret: &str, rotation: &str, known: &str) -> Peer {
        let host = self.bridge.host(Some(&format!("10.77.2.{index}/16"))).unwrap();
        host.namespace().name_bootstrap(&[self.entry]).unwrap();
        host.namespace().ip("route add default via 10.77.0.1").unwrap();
        let mut command = host.namespace().command(PROGRAM);
        command.args(["interop", "peer", kind, &index.to_string(), &address(index), topic, secret, rotation, known]);
        self.hosts.push(host);
        let process = Process::start(command, format!("{kind} {index}")).unwrap();
        Peer { name: process.name().to_owned(), process, seen: Vec::new() }
    }
}

/// The address at which the peer with this index listens.
pub fn address(index: u8) -> String {
    format!("10.77.2.{index}:4433")
}

/// A peer's process.
pub struct Peer {
    pub name: String,
    process: Process,
    seen: Vec<String>,
}

impl Peer {
    pub fn say(&mut self, text: &str) {
        self.process.say(text).unwrap();
    }

    /// Whether the process prints this line within `wait`.
    pub fn prints(&mut self, line: &str, wait: Duration) -> bool {
        let deadline = Instant::now() + wait;
        while !self.seen.iter().any(|seen| seen == line) {
            match self.process.line(deadline.saturating_duration_since(Instant::now())).unwrap() {
                Some(seen) => self.seen.push(seen.text),
                None => return false,
            }
        }
        true
    }

    pub fn must_print(&mut self, line: &str) {
        let found = self.prints(line, Duration::from_secs(90));
        assert!(found, "{} did not print {line:?} within 90 s, but {:?}", self.name, self.seen);
    }
}
