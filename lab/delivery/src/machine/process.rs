//! A process on a machine: what the engine gets in place of the operating system.

use std::{
    cell::Cell,
    collections::BTreeMap,
    io,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    task::Waker,
    time::Duration,
};

use dtt_core::{
    EndpointAddr, EndpointId,
    simulation::{Connection, Host, StorageBackend, Transport},
};
use futures_util::{FutureExt, future::BoxFuture};
use tokio::time::sleep;

use super::{
    connection::End,
    disk::Disk,
    handle::Handle,
    lock,
    network::{DialFilter, Lookup, Nat, Network, Socket, Status},
    tampering::Tamper,
    weak_link::PACKET,
};

/// When each simulation begins: 2027-01-15.
pub(crate) const EPOCH: Duration = Duration::from_secs(1_800_000_000);
/// Distinct values that the DHT's nodes hold under one key.
const DHT_VALUES: usize = 3;
/// The flights of a handshake, and the turns of the processor that each of them takes.
const HANDSHAKE_FLIGHTS: usize = 3;
const TURNS_PER_FLIGHT: u32 = 20;
/// What a connection costs on a weak link, as measured with iroh 1.7: about 40 kB in both directions together, before any stream's data.
const FIRST_FLIGHT_BYTES: usize = 2400;
const ANSWER_BYTES: usize = 4800;
const NO_MACHINE: usize = usize::MAX;
const PROBES: usize = 13;
const PROBE_INTERVAL: Duration = Duration::from_millis(40);

thread_local! {
    /// The time and the machine of the task that was polled last, for the engine's logging.
    pub(crate) static RUNNING: Cell<(Duration, usize)> = const { Cell::new((Duration::ZERO, 0)) };
}

/// How far a machine's wall clock is off, in seconds.
#[derive(Debug, Default)]
pub(crate) struct Clock(pub(crate) Mutex<i64>);

#[derive(Debug)]
pub(crate) struct Process {
    id: usize,
    network: Arc<Network>,
    socket: Arc<Socket>,
    disk: Arc<Mutex<Disk>>,
    clock: Arc<Clock>,
    /// Those of its tasks that wait until it runs.
    wakers: Mutex<Vec<Waker>>,
    /// The rules of managed topics that it breaks.
    pub(crate) ignored: Mutex<&'static [&'static str]>,
    /// The engine's limits that differ for this process alone.
    limits: Mutex<BTreeMap<&'static str, usize>>,
}

impl Process {
    pub(crate) fn new(machine: usize, network: Arc<Network>, disk: Arc<Mutex<Disk>>, clock: Arc<Clock>) -> Arc<Self> {
        let (id, socket) = (network.next_id(), Socket::new(machine, network.clone()));
        Arc::new(Self {
            id,
            network,
            socket,
            disk,
            clock,
            wakers: Mutex::default(),
            ignored: Mutex::default(),
            limits: Mutex::default(),
        })
    }

    /// Replaces the defaults of `log.size` and `log.keep` for the logs that it opens from now on.
    pub(crate) fn set_default_log_limits(&self, size: Option<usize>, keep: Option<Duration>) {
        let limits = &mut *lock(&self.limits);
        limits.extend(size.map(|size| ("default_log_size", size)));
        limits.extend(keep.map(|keep| ("default_log_keep", keep.as_secs() as usize)));
    }

    pub(crate) fn status(&self) -> Status {
        lock(&self.socket.state).status
    }

    pub(crate) fn set_status(&self, status: Status) {
        lock(&self.socket.state).status = status;
        if status == Status::Running {
            std::mem::take(&mut *lock(&self.wakers)).into_iter().for_each(Waker::wake);
        }
        self.network.changed.send_replace(());
    }

    #[allow(dead_code, reason = "only scripted scenarios count traffic")]
    pub(crate) fn received_bytes(&self) -> u64 {
        lock(&self.socket.state).received
    }

    pub(crate) fn set_tamper(&self, tamper: Arc<dyn Tamper>) {
        lock(&self.socket.state).tamper = Some(tamper);
    }

    /// Puts it behind a NAT, before it joins a topic.
    pub(crate) fn set_nat(&self, nat: Option<Nat>) {
        lock(&self.socket.state).nat = nat;
    }
}

/// The handshake is repeated with backoff, until the caller gives up.
async fn dial(client: Arc<Socket>, peer: EndpointId) -> Option<Connection> {
    let (network, mut backoff) = (&client.network, Duration::from_secs(1));
    let attempt = network.begin_attempt();
    loop {
        sleep(network.latency() + network.latency()).await;
        // A tunnel has two hops, and the handshake follows the frame that opens it at the other end.
        if lock(&client.state).forwarders.contains_key(&peer) {
            sleep(network.latency() + network.latency()).await;
        }
        let distance = network.listener(&peer).map(|server| network.distance(client.machine, server.machine));
        if let Some(distance) = distance.filter(|distance| !distance.is_zero()) {
            sleep(2 * distance).await;
        }
        let mut is_ignored = false;
        let mut first_queue = Duration::ZERO;
        if let Some(server) = network.listener(&peer) {
            let began = tokio::time::Instant::now();
            let is_tunneled = client.reaches(&server, true) && lock(&client.state).forwarders.contains_key(&peer);
            let is_direct = client.knock(&server) && client.reaches(&server, false);
            // A carrier's NAT drops a packet before it reaches the phone's downlink.
            let last = if is_direct || is_tunneled { server.machine } else { NO_MACHINE };
            let is_dropped = network.weak_lines(client.machine, last).iter().any(|line| line.overflows());
            if !is_dropped {
                pass_handshake(network, client.machine, last, FIRST_FLIGHT_BYTES).await;
            }
            let is_filtered = || lock(&server.state).dial_filter.as_ref().is_some_and(|admits| !admits.0());
            is_ignored = is_dropped || (is_direct && !is_tunneled && is_filtered());
            if (is_direct || is_tunneled) && !is_ignored {
                pass_handshake(network, server.machine, client.machine, PACKET).await;
                first_queue = began.elapsed();
                pass_handshake(network, server.machine, client.machine, ANSWER_BYTES - PACKET).await;
            }
        }
        for _ in 0..HANDSHAKE_FLIGHTS {
            network.processor.work(TURNS_PER_FLIGHT).await;
        }
        let own = lock(&client.state).endpoint?;
        if let Some(server) = network.listener(&peer).filter(|server| lock(&server.state).endpoint.is_some()) {
            let is_direct = client.knock(&server) && client.reaches(&server, false);
            if !is_ignored && (is_direct || client.reaches(&server, true)) {
                // iroh leaves a tunnel if one end is reachable. Here that takes no time.
                let is_tunneled = !is_direct && [&client, &server].iter().all(|end| lock(&end.state).nat.is_some());
                let [client_end, server_end] = End::pair([(client.clone(), own), (server.clone(), peer)], is_tunneled);
                lock(&client.state).connections.push(client_end.downgrade());
                lock(&server.state).connections.push(server_end.downgrade());
                client_end.set_first_queue(first_queue);
                server_end.set_first_queue(first_queue);
                server.accepted.push(server_end);
                tokio::spawn(probe_paths(network.clone(), client.machine, server.machine));
                lock(&network.state).traffic.connections += 1;
                lock(&network.state).failures[attempt] = None;
                return Some(client_end);
            }
        }
        network.note_failure(attempt, client.machine, peer);
        sleep(backoff).await;
        backoff *= 2;
    }
}

/// Waits until one end's packets of a handshake have passed the weak links on their way.
async fn pass_handshake(network: &Network, from: usize, to: usize, bytes: usize) {
    for line in network.weak_lines(from, to) {
        tokio::time::sleep_until(line.occupy_for_handshake(bytes)).await;
    }
}

/// iroh probes the paths of each new connection, and most probes and their answers are padded.
async fn probe_paths(network: Arc<Network>, client: usize, server: usize) {
    let lines = [network.weak_lines(client, server), network.weak_lines(server, client)].concat();
    if lines.is_empty() {
        return;
    }
    for _ in 0..PROBES {
        sleep(PROBE_INTERVAL).await;
        for line in &lines {
            line.wait_for_room().await;
            line.occupy_for_handshake(PACKET);
        }
    }
}

impl Host for Process {
    fn id(&self) -> usize {
        self.id
    }

    fn is_running(&self, waker: &Waker) -> bool {
        let is_running = self.status() == Status::Running;
        RUNNING.set((self.since_boot(), self.socket.machine));
        if !is_running {
            // The waker also keeps the task of a killed process from being dropped.
            lock(&self.wakers).push(waker.clone());
        }
        is_running && self.network.processor.may_run(waker, 1)
    }

    fn since_epoch(&self) -> Duration {
        let (right, offset) = (EPOCH + self.network.start.elapsed(), *lock(&self.clock.0));
        let off = Duration::from_secs(offset.unsigned_abs());
        if offset < 0 { right.saturating_sub(off) } else { right + off }
    }

    fn since_boot(&self) -> Duration {
        self.network.start.elapsed()
    }

    fn listen(&self, id: EndpointId) -> EndpointAddr {
        lock(&self.socket.state).endpoint = Some(id);
        lock(&self.network.state).listeners.insert(id, self.socket.clone());
        EndpointAddr::new(id).with_ip_addr(self.socket.address())
    }

    fn connect(&self, peer: EndpointId) -> BoxFuture<'static, Option<Connection>> {
        dial(self.socket.clone(), peer).boxed()
    }

    fn outside(&self) -> Option<(IpAddr, bool)> {
        let nat = lock(&self.socket.state).nat.filter(|nat| *nat != Nat::Firewall)?;
        Some(([203, 0, 113, self.socket.machine as u8 + 1].into(), nat == Nat::Symmetric))
    }

    fn set_forwarder(&self, peer: EndpointId, forwarder: Option<EndpointId>) {
        match forwarder {
            Some(forwarder) => lock(&self.socket.state).forwarders.insert(peer, forwarder),
            None => lock(&self.socket.state).forwarders.remove(&peer),
        };
        self.network.changed.send_replace(());
    }

    fn filter_dials(&self, admits: Box<dyn Fn() -> bool + Send + Sync>) {
        lock(&self.socket.state).dial_filter = Some(DialFilter(admits));
    }

    fn accept(&self) -> BoxFuture<'static, Option<Connection>> {
        let socket = self.socket.clone();
        async move { socket.accepted.pop().await }.boxed()
    }

    fn close(&self) {
        lock(&self.socket.state).endpoint = None;
        let connections = std::mem::take(&mut lock(&self.socket.state).connections);
        connections.iter().filter_map(|end| end.upgrade()).for_each(|end| end.close(0, b""));
    }

    fn dht_get(&self, key: [u8; 32]) -> BoxFuture<'static, Vec<(Box<[u8]>, i64)>> {
        let network = self.network.clone();
        let mut lookup = Lookup { machine: self.socket.machine, began: self.since_boot(), publishers: Vec::new() };
        async move {
            let lookup_delay = lock(&network.state).lookup_delay;
            sleep(network.latency() * 4 + lookup_delay).await;
            let mut state = lock(&network.state);
            let items = state.dht.get(&key).filter(|_| !state.is_dht_disturbed).cloned().unwrap_or_default();
            lookup.publishers.extend(items.iter().filter_map(|(.., publisher)| *publisher));
            state.lookups.push(lookup);
            items.into_iter().map(|(value, seq, _)| (value, seq)).collect()
        }
        .boxed()
    }

    fn dht_put(&self, key: [u8; 32], value: Box<[u8]>, seq: i64) -> BoxFuture<'static, ()> {
        let network = self.network.clone();
        let publisher = lock(&self.socket.state).endpoint;
        async move {
            sleep(network.latency() * 6).await;
            let mut state = lock(&network.state);
            let values = state.dht.entry(key).or_default();
            values.insert(0, (value, seq, publisher));
            values.truncate(DHT_VALUES);
        }
        .boxed()
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(Handle::open(&self.disk, path)))
    }

    fn fsync(&self, path: &Path) -> io::Result<()> {
        let exists = lock(&self.disk).inode(path).is_some();
        if exists {
            Handle::open(&self.disk, path).fsync()?;
        }
        Ok(())
    }

    fn remove(&self, path: &Path) {
        lock(&self.disk).unlink(path);
    }

    fn identity(&self, path: &Path) -> Option<u128> {
        let disk = &mut *lock(&self.disk);
        disk.lookups += 1;
        disk.identity(path)
    }

    fn canonical(&self, path: &Path) -> PathBuf {
        lock(&self.disk).canonical(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        lock(&self.disk).rename(from, to)
    }

    /// A rebuild is refused its link, as on FAT. It then has to copy the damaged file, which can fail in more ways.
    fn hard_link(&self, original: &Path, link: &Path) -> io::Result<()> {
        if link.to_string_lossy().contains(".damaged") {
            return Err(io::ErrorKind::Unsupported.into());
        }
        lock(&self.disk).hard_link(original, link);
        Ok(())
    }

    fn list(&self, folder: &Path) -> Vec<PathBuf> {
        lock(&self.disk).paths().filter(|path| path.parent() == Some(folder)).cloned().collect()
    }

    fn sleep(&self, time: Duration) {
        lock(&self.disk).note_sleep(time);
    }

    fn limit(&self, name: &'static str, default: usize) -> usize {
        let own = lock(&self.limits).get(name).copied();
        own.or_else(|| lock(&self.network.state).limits.get(name).copied()).unwrap_or(default)
    }

    fn reached(&self, path: &'static str) {
        self.network.count(path);
    }

    fn ignores(&self, rule: &'static str) -> bool {
        lock(&self.ignored).contains(&rule)
    }

    fn disk_latency(&self) -> Duration {
        lock(&self.disk).latency()
    }
}
