//! The nodes of a DHT that answer, ignore, block and die as those of the public one do. Only what is asked is computed.
//!
//! The simulator in `lab/sim` has these nodes, too.

use std::{
    collections::{HashMap, HashSet},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_bencode::value::Value;

use super::{Id, Item};

/// What the nodes are like.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Model {
    pub(crate) nodes: usize,
    /// The share of nodes whose id fits their address.
    pub(crate) fit: f64,
    /// The share that never answers, and that does not know items.
    pub(crate) dead: f64,
    pub(crate) no_items: f64,
    /// The share with the limits of libtorrent.
    pub(crate) limited: f64,
}

impl Model {
    pub(crate) const PUBLIC: Self = Self { nodes: 50_000, fit: 0.5, dead: 0.3, no_items: 0.1, limited: 0.6 };
}

/// libtorrent blocks an address that sends this many packets within so long, for a while (`dos_blocker`).
const MOST_PACKETS: u32 = 50;
const COUNTED: Duration = Duration::from_secs(10);
const BLOCKED: Duration = Duration::from_secs(300);
/// It sends this many bytes a second, and drops all queries when it has sent more (`dht_upload_rate_limit`). It saves up what it does
/// not use, for this many seconds.
const BYTES: f64 = 8000.0;
const SAVED: f64 = 3.0;

#[derive(Debug)]
struct Node {
    id: Id,
    address: SocketAddr,
    is_dead: bool,
    has_items: bool,
    is_limited: bool,
    /// For each asking address: packets, and until when they are counted together.
    counts: HashMap<IpAddr, (u32, Duration)>,
    /// The bytes that it may send, at a time.
    quota: (f64, Duration),
    items: HashMap<Id, Item>,
    /// Parts of its routing table.
    buckets: HashMap<u32, Vec<usize>>,
}

#[derive(Debug)]
pub(crate) struct Nodes {
    nodes: Vec<Node>,
    at: HashMap<SocketAddr, usize>,
    rng: StdRng,
    /// Nodes that have blocked an address.
    pub(crate) blocked: HashSet<(usize, IpAddr)>,
    /// Queries that were dropped because a node had sent too much.
    pub(crate) dropped: u64,
}

fn first(id: &Id) -> u64 {
    u64::from_be_bytes(id.0[..8].try_into().unwrap())
}

impl Nodes {
    pub(crate) fn new(model: Model, seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut nodes: Vec<Node> = (0..model.nodes)
            .map(|_| {
                let ip =
                    IpAddr::from(Ipv4Addr::new(rng.random_range(60..100), rng.random(), rng.random(), rng.random()));
                let id = if rng.random_bool(model.fit) { Id::of_address(ip, &mut rng) } else { Id(rng.random()) };
                Node {
                    id,
                    address: (ip, 6881).into(),
                    is_dead: rng.random_bool(model.dead),
                    has_items: !rng.random_bool(model.no_items),
                    is_limited: rng.random_bool(model.limited),
                    counts: HashMap::new(),
                    quota: (BYTES, Duration::ZERO),
                    items: HashMap::new(),
                    buckets: HashMap::new(),
                }
            })
            .collect();
        nodes.sort_by_key(|node| node.id);
        let at = nodes.iter().enumerate().map(|(at, node)| (node.address, at)).collect();
        Self { nodes, at, rng, blocked: HashSet::new(), dropped: 0 }
    }

    /// Four nodes by which to enter. Like the public ones, they answer everybody.
    pub(crate) fn entries(&mut self) -> Vec<SocketAddr> {
        let mut entry = || {
            let at = self.rng.random_range(..self.nodes.len());
            let node = &mut self.nodes[at];
            (node.is_dead, node.has_items, node.is_limited) = (false, true, false);
            node.address
        };
        (0..4).map(|_| entry()).collect()
    }

    /// A packet from an address. If the node answers, returns how long that takes, and what it says.
    pub(crate) fn ask(
        &mut self,
        to: SocketAddr,
        packet: &[u8],
        from: IpAddr,
        now: Duration,
    ) -> Option<(Duration, Vec<u8>)> {
        let answer = self.answer(*self.at.get(&to)?, packet, from, now)?;
        // Half of all answers take less than 120 ms.
        let normal: f64 = (0..12).map(|_| self.rng.random::<f64>()).sum::<f64>() - 6.0;
        Some((Duration::from_secs_f64(0.12 * (0.6 * normal).exp()), answer))
    }

    fn is_blocked(&mut self, node: usize, ip: IpAddr, now: Duration) -> bool {
        let (count, until) = self.nodes[node].counts.entry(ip).or_insert((0, now + COUNTED));
        *count += 1;
        if *count < MOST_PACKETS {
            return false;
        }
        if now >= *until {
            (*count, *until) = (0, now + COUNTED);
            return false;
        }
        if *count == MOST_PACKETS {
            *until = now + BLOCKED;
        }
        self.blocked.insert((node, ip));
        true
    }

    fn has_quota(&mut self, node: usize, now: Duration) -> bool {
        let (bytes, since) = &mut self.nodes[node].quota;
        *bytes = (*bytes + BYTES * now.saturating_sub(*since).as_secs_f64()).min(SAVED * BYTES);
        *since = now;
        self.dropped += u64::from(*bytes <= 0.0);
        *bytes > 0.0
    }

    fn answer(&mut self, node: usize, packet: &[u8], ip: IpAddr, now: Duration) -> Option<Vec<u8>> {
        let Node { is_dead, has_items, is_limited, .. } = self.nodes[node];
        let mut is_throttled = || is_limited && (self.is_blocked(node, ip, now) || !self.has_quota(node, now));
        if is_dead || is_throttled() {
            return None;
        }
        let Value::Dict(message) = serde_bencode::from_bytes(packet).unwrap() else { panic!("no message") };
        let is = |method: &str| message[&b"q"[..]] == Value::Bytes(method.into());
        if !has_items && !is("find_node") {
            return None;
        }
        let Value::Dict(arguments) = &message[&b"a"[..]] else { panic!("no arguments") };
        let bytes = |name: &str| match arguments.get(name.as_bytes()) {
            Some(Value::Bytes(bytes)) => bytes.clone(),
            _ => panic!("{name} is missing"),
        };
        let target = Id(bytes("target").try_into().unwrap());
        let id = (b"id".to_vec(), Value::Bytes(self.nodes[node].id.0.to_vec()));
        let mut reply = HashMap::from([id]);
        if is("put") {
            assert_eq!(bytes("token"), self.token(node, ip));
            let seq = if let Value::Int(seq) = arguments[&b"seq"[..]] { seq } else { panic!("no seq") };
            let (key, signature) = (bytes("k").try_into().unwrap(), bytes("sig").try_into().unwrap());
            let item = Item { key, seq, value: bytes("v").into(), signature };
            let salt = if arguments.contains_key(&b"salt"[..]) { bytes("salt") } else { Vec::new() };
            assert!(item.is_signed(&salt));
            // On an equal seq, most nodes keep what they have.
            let kept = self.nodes[node].items.entry(target).or_insert_with(|| item.clone());
            if item.seq > kept.seq {
                *kept = item;
            }
        } else {
            let nodes = self.closest(node, &target);
            let compact = |at: &usize| {
                let Node { id, address: SocketAddr::V4(address), .. } = &self.nodes[*at] else { return Vec::new() };
                [&id.0[..], &address.ip().octets(), &address.port().to_be_bytes()].concat()
            };
            reply.insert(b"nodes".to_vec(), Value::Bytes(nodes.iter().flat_map(compact).collect()));
        }
        if is("get") {
            reply.insert(b"token".to_vec(), Value::Bytes(self.token(node, ip)));
            if let Some(item) = self.nodes[node].items.get(&target) {
                reply.insert(b"k".to_vec(), Value::Bytes(item.key.to_vec()));
                reply.insert(b"seq".to_vec(), Value::Int(item.seq));
                reply.insert(b"sig".to_vec(), Value::Bytes(item.signature.to_vec()));
                reply.insert(b"v".to_vec(), Value::Bytes(item.value.to_vec()));
            }
        }
        let answer = HashMap::from([
            (b"r".to_vec(), Value::Dict(reply)),
            (b"t".to_vec(), message[&b"t"[..]].clone()),
            (b"v".to_vec(), Value::Bytes(b"LT\x02\x00".to_vec())),
            (b"y".to_vec(), Value::Bytes(b"r".to_vec())),
        ]);
        let answer = serde_bencode::to_bytes(&Value::Dict(answer)).unwrap();
        self.nodes[node].quota.0 -= answer.len() as f64;
        Some(answer)
    }

    fn token(&self, node: usize, ip: IpAddr) -> Vec<u8> {
        format!("{node} {ip}").into_bytes()
    }

    /// The eight nodes of a node's table that are nearest to a target. A table has some of the nodes that have the first bits in common
    /// with its owner, and the next one not.
    fn closest(&mut self, node: usize, target: &Id) -> Vec<usize> {
        let common = (first(&self.nodes[node].id) ^ first(target)).leading_zeros().min(60);
        let mut found = Vec::new();
        for bits in (common..common + 24).chain((0..common).rev()) {
            if found.len() >= 8 || bits > 60 {
                break;
            }
            found.extend_from_slice(self.bucket(node, bits));
        }
        found.sort_by_key(|at| self.nodes[*at].id.distance(target));
        found.truncate(8);
        found
    }

    fn bucket(&mut self, node: usize, bits: u32) -> &[usize] {
        if !self.nodes[node].buckets.contains_key(&bits) {
            let begin = (first(&self.nodes[node].id) ^ 1 << (63 - bits)) & !((1 << (63 - bits)) - 1);
            let end = begin.checked_add(1 << (63 - bits));
            let from = self.nodes.partition_point(|other| first(&other.id) < begin);
            let to = end.map_or(self.nodes.len(), |end| self.nodes.partition_point(|other| first(&other.id) < end));
            // libtorrent's first buckets are larger.
            let size = [128, 64, 32, 16].get(bits as usize).copied().unwrap_or(8);
            let mut bucket: Vec<usize> = match to - from {
                few if few <= size => (from..to).collect(),
                _ => (0..size).map(|_| self.rng.random_range(from..to)).collect(),
            };
            // Dead nodes stay for a while.
            bucket.retain(|at| !self.nodes[*at].is_dead || self.rng.random_bool(0.5));
            bucket.sort_unstable();
            bucket.dedup();
            self.nodes[node].buckets.insert(bits, bucket);
        }
        &self.nodes[node].buckets[&bits]
    }
}
