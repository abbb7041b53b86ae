//! Who reaches whom, how long it takes, and the DHT.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{Ipv4Addr, SocketAddr},
    ops::Range,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use dtt_core::{
    EndpointId,
    simulation::{Connection, WeakTransport},
};
use tokio::{sync::watch, time::Instant};

use super::{
    lock,
    processor::Processor,
    slow_link::SlowLink,
    stream::Inbound,
    tampering::Tamper,
    weak_link::{Line, WeakLink, Weakness},
};

/// How long a NAT lets in the answers to a dial.
const MAPPING: Duration = Duration::from_secs(30);

/// A weak link with a longer queue is busy. The packets of an idle topic stay below that.
const BUSY_QUEUE: Duration = Duration::from_millis(100);

/// A value in the DHT, with its sequence number and the node that has stored it.
type Item = (Box<[u8]>, i64, Option<EndpointId>);

/// What the DHT has answered to one lookup.
#[derive(Debug, Clone)]
pub(crate) struct Lookup {
    pub(crate) machine: usize,
    pub(crate) began: Duration,
    /// The nodes that have stored the values in the answer.
    pub(crate) publishers: Vec<EndpointId>,
}

/// A connection, as one of its two machines had it.
#[derive(Debug, Clone)]
pub(crate) struct Contact {
    pub(crate) machine: usize,
    pub(crate) peer: usize,
    pub(crate) open: Range<Duration>,
}

/// A machine has failed to reach a node: a dial was never answered, or a connection fell silent.
#[derive(Debug, Clone)]
pub(crate) struct Failure {
    pub(crate) machine: usize,
    pub(crate) peer: EndpointId,
    /// From the first unanswered handshake to the last, or the moment when the silence began.
    pub(crate) time: Range<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Running,
    Stopped,
    /// Its tasks never run again, and nothing of them is dropped.
    Killed,
}

/// All kinds let in only answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Nat {
    KeepsPorts,
    /// Each destination sees another port, which nobody can guess.
    Symmetric,
    /// The node has a public address, and so takes itself for reachable.
    #[allow(dead_code, reason = "only scripted tests have one")]
    Firewall,
}

/// What the network sees of a process.
#[derive(Debug)]
pub(super) struct Socket {
    pub(super) machine: usize,
    pub(super) network: Arc<Network>,
    pub(super) state: Mutex<SocketState>,
    pub(super) accepted: Inbound<Connection>,
}

/// Decides whether a dial gets an answer now.
pub(super) struct DialFilter(pub(super) Box<dyn Fn() -> bool + Send + Sync>);

impl std::fmt::Debug for DialFilter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DialFilter")
    }
}

#[derive(Debug)]
pub(super) struct SocketState {
    pub(super) status: Status,
    pub(super) endpoint: Option<EndpointId>,
    pub(super) connections: Vec<Box<dyn WeakTransport>>,
    pub(super) nat: Option<Nat>,
    pub(super) tamper: Option<Arc<dyn Tamper>>,
    pub(super) dial_filter: Option<DialFilter>,
    /// Bytes of streams that have arrived.
    pub(super) received: u64,
    /// When it last dialed each machine.
    dialed: BTreeMap<usize, Instant>,
    /// The member through which it has a tunnel to each peer.
    pub(super) forwarders: BTreeMap<EndpointId, EndpointId>,
}

impl Socket {
    pub(super) fn new(machine: usize, network: Arc<Network>) -> Arc<Self> {
        let state = SocketState {
            status: Status::Running,
            endpoint: None,
            connections: Vec::new(),
            nat: None,
            tamper: None,
            dial_filter: None,
            received: 0,
            dialed: BTreeMap::new(),
            forwarders: BTreeMap::new(),
        };
        Arc::new(Self { machine, network, state: state.into(), accepted: Inbound::default() })
    }

    pub(super) fn address(&self) -> SocketAddr {
        Network::address_of(self.machine)
    }

    /// Sends the first packet of a handshake, which opens this side's NAT. Returns whether the other side's NAT lets it in.
    pub(super) fn knock(&self, server: &Self) -> bool {
        let own = {
            let mut state = lock(&self.state);
            state.dialed.insert(server.machine, Instant::now());
            state.nat
        };
        let server = lock(&server.state);
        let is_expected = server.dialed.get(&self.machine).is_some_and(|at| at.elapsed() < MAPPING);
        server.nat.is_none_or(|nat| nat == Nat::KeepsPorts && own != Some(Nat::Symmetric) && is_expected)
    }

    /// Whether packets between the two arrive and are acknowledged: directly, or through the tunnels of both.
    pub(super) fn reaches(&self, other: &Self, is_tunneled: bool) -> bool {
        if is_tunneled {
            return self.has_tunnel(other) && other.has_tunnel(self);
        }
        [self, other].iter().all(|it| lock(&it.state).status == Status::Running)
            && !self.network.is_cut(self.machine, other.machine)
    }

    fn has_tunnel(&self, to: &Self) -> bool {
        let peer = lock(&to.state).endpoint;
        let forwarder = peer.and_then(|peer| lock(&self.state).forwarders.get(&peer).copied());
        let forwarder = forwarder.and_then(|id| self.network.listener(&id));
        forwarder.is_some_and(|it| self.reaches(&it, false) && it.reaches(to, false))
    }
}

#[derive(Debug)]
pub(crate) struct Network {
    pub(crate) start: Instant,
    /// One way.
    pub(super) delay: Duration,
    pub(super) state: Mutex<State>,
    /// Told when a partition begins or ends, or a process changes its status or its tunnels.
    pub(super) changed: watch::Sender<()>,
    pub(crate) processor: Arc<Processor>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// The machines on one side of the partition.
    side: BTreeSet<usize>,
    loss: f64,
    pub(super) listeners: BTreeMap<EndpointId, Arc<Socket>>,
    /// The last values under each key. Different DHT nodes hold different ones.
    pub(super) dht: BTreeMap<[u8; 32], Vec<Item>>,
    pub(super) lookups: Vec<Lookup>,
    contacts: Vec<Contact>,
    /// A dial has `None` until a handshake goes unanswered, and again once it has succeeded.
    pub(super) failures: Vec<Option<Failure>>,
    silences: Vec<Failure>,
    pub(super) is_dht_disturbed: bool,
    /// What each lookup takes beside its round trips.
    pub(super) lookup_delay: Duration,
    /// The machines of a remote site, and what a packet between that site and another machine takes in addition.
    remote_site: (BTreeSet<usize>, Duration),
    slow_link: Option<Arc<SlowLink>>,
    weak_links: BTreeMap<usize, WeakLink>,
    pub(super) traffic: Traffic,
    pub(super) limits: BTreeMap<&'static str, usize>,
    reached: BTreeMap<&'static str, u64>,
}

/// Bytes that correct processes have written to streams.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Traffic {
    pub(crate) gossip: usize,
    /// Indexes, requests for messages and payloads, and their responses.
    pub(crate) replication: usize,
    pub(crate) presence: usize,
    /// The watches of retained values.
    pub(crate) values: usize,
    /// Responses on streams whose proof of membership was wrong.
    pub(crate) leaked: usize,
    /// Not bytes, but handshakes. A real one takes about 12 kB.
    pub(crate) connections: usize,
    /// Not bytes either.
    pub(crate) datagrams: usize,
    /// How often a process has gained a neighbor, however briefly.
    pub(crate) new_neighbors: u64,
}

impl Network {
    pub(crate) fn new(delay: Duration) -> Arc<Self> {
        Arc::new(Self {
            start: Instant::now(),
            delay,
            state: Mutex::default(),
            changed: watch::Sender::new(()),
            processor: Arc::default(),
        })
    }

    /// Cuts these machines off from the others. An empty set ends the partition.
    pub(crate) fn partition(&self, side: BTreeSet<usize>) {
        lock(&self.state).side = side;
        self.changed.send_replace(());
    }

    pub(crate) fn set_loss(&self, loss: f64) {
        lock(&self.state).loss = loss;
    }

    /// No lookup finds a record from now on, as if somebody overwrote every slot.
    #[allow(dead_code, reason = "only scripted scenarios do this")]
    pub(crate) fn disturb_dht(&self) {
        lock(&self.state).is_dht_disturbed = true;
    }

    pub(crate) fn address_of(machine: usize) -> SocketAddr {
        (Ipv4Addr::new(127, 0, 1 + (machine / 254) as u8, 1 + (machine % 254) as u8), 4433).into()
    }

    pub(crate) fn set_lookup_delay(&self, delay: Duration) {
        lock(&self.state).lookup_delay = delay;
    }

    /// Puts these machines at a distance from all others, one way.
    pub(crate) fn set_remote_site(&self, machines: BTreeSet<usize>, distance: Duration) {
        lock(&self.state).remote_site = (machines, distance);
    }

    pub(super) fn distance(&self, one: usize, other: usize) -> Duration {
        let (site, distance) = &lock(&self.state).remote_site;
        if site.contains(&one) == site.contains(&other) { Duration::ZERO } else { *distance }
    }

    pub(crate) fn set_slow_link(&self, behind: BTreeSet<usize>, bytes_per_second: u32) {
        lock(&self.state).slow_link = Some(SlowLink::new(behind, bytes_per_second));
    }

    pub(super) fn slow_link_between(&self, one: usize, other: usize) -> Option<Arc<SlowLink>> {
        lock(&self.state).slow_link.clone().filter(|link| link.is_between(one, other))
    }

    pub(crate) fn set_weak_link(&self, machine: usize, weakness: Weakness) {
        lock(&self.state).weak_links.insert(machine, WeakLink::new(weakness));
    }

    /// The weak lines that a packet passes, in their order.
    pub(super) fn weak_lines(&self, from: usize, to: usize) -> Vec<Arc<Line>> {
        let links = &lock(&self.state).weak_links;
        let up = links.get(&from).map(|link| link.up.clone());
        let down = links.get(&to).map(|link| link.down.clone());
        up.into_iter().chain(down).collect()
    }

    /// The bytes that a machine has sent and received over its weak link.
    #[allow(dead_code, reason = "only scripted scenarios ask")]
    pub(crate) fn weak_traffic(&self, machine: usize) -> (usize, usize) {
        let link = &lock(&self.state).weak_links[&machine];
        (link.up.carried(), link.down.carried())
    }

    pub(crate) fn is_congested(&self) -> bool {
        let state = lock(&self.state);
        let mut weak_lines = state.weak_links.values().flat_map(|link| [&link.up, &link.down]);
        let has_weak_queue = weak_lines.any(|line| line.backlog() > BUSY_QUEUE);
        has_weak_queue || state.slow_link.as_ref().is_some_and(|link| link.is_congested())
    }

    pub(crate) fn lookups(&self) -> Vec<Lookup> {
        lock(&self.state).lookups.clone()
    }

    pub(crate) fn contacts(&self) -> Vec<Contact> {
        lock(&self.state).contacts.clone()
    }

    /// Returns the number by which to close it.
    pub(super) fn open_contact(&self, machine: usize, peer: usize) -> usize {
        let contacts = &mut lock(&self.state).contacts;
        contacts.push(Contact { machine, peer, open: self.start.elapsed()..Duration::MAX });
        contacts.len() - 1
    }

    pub(super) fn close_contact(&self, number: usize) {
        lock(&self.state).contacts[number].open.end = self.start.elapsed();
    }

    pub(crate) fn failures(&self) -> Vec<Failure> {
        lock(&self.state).failures.iter().flatten().cloned().collect()
    }

    pub(crate) fn silences(&self) -> Vec<Failure> {
        lock(&self.state).silences.clone()
    }

    /// A connection has carried no packet from `since` until now.
    pub(super) fn note_silence(&self, machine: usize, peer: EndpointId, since: Instant) {
        let time = since - self.start..self.start.elapsed();
        lock(&self.state).silences.push(Failure { machine, peer, time });
    }

    /// Returns the number of an attempt to reach a node.
    pub(super) fn begin_attempt(&self) -> usize {
        let failures = &mut lock(&self.state).failures;
        failures.push(None);
        failures.len() - 1
    }

    pub(super) fn note_failure(&self, attempt: usize, machine: usize, peer: EndpointId) {
        let now = self.start.elapsed();
        let failures = &mut lock(&self.state).failures;
        let failure = failures[attempt].get_or_insert(Failure { machine, peer, time: now..now });
        failure.time.end = now;
    }

    pub(crate) fn traffic(&self) -> Traffic {
        let state = lock(&self.state);
        let new_neighbors = state.reached.get("neighbor added").copied().unwrap_or(0);
        Traffic { new_neighbors, ..state.traffic }
    }

    /// Sets internal limits of the engine for all processes.
    pub(crate) fn set_limits(&self, limits: BTreeMap<&'static str, usize>) {
        lock(&self.state).limits = limits;
    }

    pub(crate) fn count(&self, path: &'static str) {
        *lock(&self.state).reached.entry(path).or_default() += 1;
    }

    /// How often each rare path was reached.
    pub(crate) fn reached(&self) -> BTreeMap<&'static str, u64> {
        lock(&self.state).reached.clone()
    }

    pub(crate) fn is_cut(&self, one: usize, other: usize) -> bool {
        let side = &lock(&self.state).side;
        side.contains(&one) != side.contains(&other)
    }

    pub(super) fn listener(&self, id: &EndpointId) -> Option<Arc<Socket>> {
        lock(&self.state).listeners.get(id).cloned()
    }

    /// How long a packet takes. A lost one is sent again after some round trips.
    pub(super) fn latency(&self) -> Duration {
        let loss = lock(&self.state).loss;
        let losses = (0..4).take_while(|_| loss > 0.0 && rand::random_bool(loss)).count() as u32;
        self.delay + (self.delay * 3 + Duration::from_millis(25)) * losses
    }

    pub(super) fn next_id(&self) -> usize {
        // The engine tells processes apart by their ids, also those of different networks.
        static NEXT: AtomicUsize = AtomicUsize::new(1);
        NEXT.fetch_add(1, Ordering::Relaxed)
    }
}
