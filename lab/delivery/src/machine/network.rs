//! Who reaches whom, how long it takes, and the DHT.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::EndpointId;
use tokio::{sync::watch, time::Instant};

use super::{
    lock,
    process::{Process, Status},
};

/// A value in the DHT, with its sequence number.
type Item = (Box<[u8]>, i64);

#[derive(Debug)]
pub(crate) struct Network {
    pub(crate) start: Instant,
    /// One way.
    pub(super) delay: Duration,
    pub(super) state: Mutex<State>,
    /// Told when a partition begins or ends, or a process changes its status.
    pub(super) changed: watch::Sender<()>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// The machines on one side of the partition.
    side: BTreeSet<usize>,
    loss: f64,
    pub(super) listeners: BTreeMap<EndpointId, Arc<Process>>,
    /// The last values under each key. Different DHT nodes hold different ones.
    pub(super) dht: BTreeMap<[u8; 32], Vec<Item>>,
    next_id: usize,
}

impl Network {
    pub(crate) fn new(delay: Duration) -> Arc<Self> {
        Arc::new(Self { start: Instant::now(), delay, state: Mutex::default(), changed: watch::Sender::new(()) })
    }

    /// Cuts these machines off from the others. An empty set ends the partition.
    pub(crate) fn partition(&self, side: BTreeSet<usize>) {
        lock(&self.state).side = side;
        self.changed.send_replace(());
    }

    pub(crate) fn set_loss(&self, loss: f64) {
        lock(&self.state).loss = loss;
    }

    pub(crate) fn is_cut(&self, one: usize, other: usize) -> bool {
        let side = &lock(&self.state).side;
        side.contains(&one) != side.contains(&other)
    }

    /// Whether packets between two processes arrive and are acknowledged.
    pub(super) fn carries(&self, one: &Process, other: &Process) -> bool {
        [one, other].iter().all(|it| it.status() == Status::Running) && !self.is_cut(one.machine, other.machine)
    }

    /// How long a packet takes. A lost one is sent again after some round trips.
    pub(super) fn latency(&self) -> Duration {
        let loss = lock(&self.state).loss;
        let losses = (0..4).take_while(|_| loss > 0.0 && rand::random_bool(loss)).count() as u32;
        self.delay + (self.delay * 3 + Duration::from_millis(25)) * losses
    }

    pub(super) fn next_id(&self) -> usize {
        let next = &mut lock(&self.state).next_id;
        *next += 1;
        *next
    }
}
