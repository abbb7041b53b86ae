//! A process on a machine: what the engine gets in place of the operating system.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    sync::{Arc, Mutex, Weak},
    task::Waker,
    time::Duration,
};

use dtt_core::{
    EndpointAddr, EndpointId,
    simulation::{Builder, Connection, Database, DatabaseError, Host, StorageBackend},
};
use futures_util::{FutureExt, future::BoxFuture};
use tokio::time::sleep;

use super::{connection::End, disk::Disk, lock, network::Network, stream::Inbound};

/// When each simulation begins: 2027-01-15.
pub(crate) const EPOCH: Duration = Duration::from_secs(1_800_000_000);
/// Distinct values that the DHT's nodes hold under one key.
const DHT_VALUES: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Running,
    Stopped,
    /// Its tasks never run again, and nothing of them is dropped.
    Killed,
}

/// How far a machine's wall clock is off, in seconds.
#[derive(Debug, Default)]
pub(crate) struct Clock(pub(crate) Mutex<i64>);

#[derive(Debug)]
pub(crate) struct Process {
    this: Weak<Self>,
    id: usize,
    pub(super) machine: usize,
    pub(super) network: Arc<Network>,
    disk: Arc<Mutex<Disk>>,
    clock: Arc<Clock>,
    state: Mutex<State>,
    accepted: Inbound<Connection>,
}

#[derive(Debug)]
struct State {
    status: Status,
    wakers: Vec<Waker>,
    endpoint: Option<EndpointId>,
    connections: Vec<Weak<End>>,
}

impl Process {
    pub(crate) fn new(machine: usize, network: Arc<Network>, disk: Arc<Mutex<Disk>>, clock: Arc<Clock>) -> Arc<Self> {
        let state = State { status: Status::Running, wakers: Vec::new(), endpoint: None, connections: Vec::new() };
        let (id, state, accepted) = (network.next_id(), state.into(), Inbound::default());
        Arc::new_cyclic(|this| Self { this: this.clone(), id, machine, network, disk, clock, state, accepted })
    }

    pub(crate) fn status(&self) -> Status {
        lock(&self.state).status
    }

    pub(crate) fn set_status(&self, status: Status) {
        lock(&self.state).status = status;
        if status == Status::Running {
            std::mem::take(&mut lock(&self.state).wakers).into_iter().for_each(Waker::wake);
        }
        self.network.changed.send_replace(());
    }

    pub(super) fn address(&self) -> SocketAddr {
        (Ipv4Addr::new(127, 0, 1, self.machine as u8 + 1), 4433).into()
    }

    fn this(&self) -> Arc<Self> {
        self.this.upgrade().expect("somebody calls it")
    }

    /// The handshake is repeated with backoff, until the caller gives up.
    async fn dial(self: Arc<Self>, peer: EndpointId) -> Option<Connection> {
        let (network, mut backoff) = (&self.network, Duration::from_secs(1));
        loop {
            sleep(network.latency() + network.latency()).await;
            let own = lock(&self.state).endpoint?;
            let server = lock(&network.state).listeners.get(&peer).cloned();
            if let Some(server) = server.filter(|it| network.carries(&self, it) && lock(&it.state).endpoint.is_some()) {
                let [client_end, server_end] = End::pair([(self.clone(), own), (server.clone(), peer)]);
                lock(&self.state).connections.push(Arc::downgrade(&client_end));
                lock(&server.state).connections.push(Arc::downgrade(&server_end));
                server.accepted.push(server_end);
                return Some(client_end);
            }
            sleep(backoff).await;
            backoff *= 2;
        }
    }
}

impl Host for Process {
    fn id(&self) -> usize {
        self.id
    }

    fn is_running(&self, waker: &Waker) -> bool {
        let mut state = lock(&self.state);
        if state.status != Status::Running {
            // The waker also keeps the task of a killed process from being dropped.
            state.wakers.push(waker.clone());
        }
        state.status == Status::Running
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
        lock(&self.state).endpoint = Some(id);
        lock(&self.network.state).listeners.insert(id, self.this());
        EndpointAddr::new(id).with_ip_addr(self.address())
    }

    fn connect(&self, peer: EndpointId) -> BoxFuture<'static, Option<Connection>> {
        self.this().dial(peer).boxed()
    }

    fn accept(&self) -> BoxFuture<'static, Option<Connection>> {
        let this = self.this();
        async move { this.accepted.pop().await }.boxed()
    }

    fn close(&self) {
        lock(&self.state).endpoint = None;
        let connections = std::mem::take(&mut lock(&self.state).connections);
        connections.iter().filter_map(Weak::upgrade).for_each(|end| end.close_with(b""));
    }

    fn dht_get(&self, key: [u8; 32]) -> BoxFuture<'static, Vec<(Box<[u8]>, i64)>> {
        let network = self.network.clone();
        async move {
            sleep(network.latency() * 4).await;
            lock(&network.state).dht.get(&key).cloned().unwrap_or_default()
        }
        .boxed()
    }

    fn dht_put(&self, key: [u8; 32], value: Box<[u8]>, seq: i64) -> BoxFuture<'static, ()> {
        let network = self.network.clone();
        async move {
            sleep(network.latency() * 6).await;
            let mut state = lock(&network.state);
            let values = state.dht.entry(key).or_default();
            values.insert(0, (value, seq));
            values.truncate(DHT_VALUES);
        }
        .boxed()
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(Disk::open(&self.disk, path)))
    }

    fn open_database(&self, builder: &Builder, path: &Path) -> Result<Database, DatabaseError> {
        builder.create_with_backend(Disk::open(&self.disk, path))
    }

    fn remove(&self, path: &Path) {
        lock(&self.disk).remove(path);
    }

    fn disk_latency(&self) -> Duration {
        lock(&self.disk).latency()
    }
}
