//! Detects another process that uses this node's key.
//!
//! To peers, two processes with one key are one node, and each misses what the other receives. A node probes an address
//! that a record, a join or a common neighbor ([`exchange_hints`]) reports as its own. The handshake proves that
//! the other side has the key. It responds with a random instance id, by which a node recognizes itself.
//!
//! iroh refuses to dial a node's own id, so the probe comes from an endpoint with a temporary key. A signature over the
//! connection's exported secret (RFC 5705) proves that the prober has the key too. So both processes find out, and
//! nobody else can raise the alarm.

mod hint;
mod probe;

use std::{
    collections::HashMap,
    fmt,
    net::SocketAddr,
    num::NonZeroUsize,
    sync::{Arc, Mutex},
};

use iroh::{
    TransportAddr,
    endpoint::Connection,
    protocol::{AcceptError, ProtocolHandler},
};
use lru::LruCache;
use tokio::{
    select,
    sync::{Semaphore, mpsc, watch},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use self::probe::InstanceId;
use super::{endpoint::SharedEndpoint, relay::RelayAccess, relay_list::without_token};
use crate::{
    base::{
        random,
        sync::Unpoisoned,
        task,
        time::{Instant, sleep_until, timeout},
    },
    transport::timers,
    wire::Record,
};

pub(crate) use self::{
    hint::{exchange_hints, read_hint},
    probe::ALPN,
};

/// Attempts for such an address.
const TRIES: u32 = 3;
/// Queued probes per source. More are dropped, so that nobody can make a node dial at will.
const QUEUE_CAPACITY: usize = 4;
/// Addresses per probe.
const MAX_ADDRESSES: usize = 8;
/// Addresses that are remembered as asked.
const MAX_ASKED: NonZeroUsize = NonZeroUsize::new(256).unwrap();
/// Records of this process that are remembered.
const MAX_WRITTEN: NonZeroUsize = NonZeroUsize::new(4096).unwrap();
/// Concurrent incoming probes.
const MAX_INCOMING: usize = 8;

/// Looks for other processes with the node's key, and answers them. Cheap to clone.
#[derive(Clone)]
pub(crate) struct DuplicateKey(Arc<Inner>);

impl fmt::Debug for DuplicateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("DuplicateKey").field(&self.0.endpoint).finish()
    }
}

struct Inner {
    endpoint: SharedEndpoint,
    relays: RelayAccess,
    bind_addresses: Vec<SocketAddr>,
    instance: InstanceId,
    /// Records and peers' hints have separate queues, so that hints cannot starve records.
    by_records: mpsc::Sender<Vec<TransportAddr>>,
    by_others: mpsc::Sender<Vec<TransportAddr>>,
    asked: Mutex<LruCache<TransportAddr, Instant>>,
    /// The first bytes of the signatures of this process's records.
    written: Mutex<LruCache<[u8; 8], ()>>,
    answers: Semaphore,
    /// When another process with the key was last met.
    met: watch::Sender<Option<Instant>>,
    token: CancellationToken,
    tasks: TaskTracker,
}

impl DuplicateKey {
    /// For a node with this endpoint. Probes use the same relays and interfaces, and end with the token.
    pub(crate) fn new(
        endpoint: SharedEndpoint,
        relays: RelayAccess,
        bind_addresses: &[SocketAddr],
        token: CancellationToken,
    ) -> Self {
        let (by_records, records) = mpsc::channel(QUEUE_CAPACITY);
        let (by_others, others) = mpsc::channel(QUEUE_CAPACITY);
        let duplicate_key = Self(Arc::new(Inner {
            endpoint,
            relays,
            bind_addresses: bind_addresses.to_vec(),
            instance: random::any(),
            by_records,
            by_others,
            asked: Mutex::new(LruCache::sparse(MAX_ASKED)),
            written: Mutex::new(LruCache::sparse(MAX_WRITTEN)),
            answers: Semaphore::new(MAX_INCOMING),
            met: watch::Sender::new(None),
            token,
            tasks: TaskTracker::new(),
        }));

        task::spawn(duplicate_key.0.tasks.track_future(duplicate_key.clone().work(records, others)));
        duplicate_key
    }

    /// Notes a record that this process stores.
    pub(crate) fn wrote(&self, record: &Record) {
        self.0.written.lock().unpoisoned().put(mark(record), ());
    }

    /// A record of this node names these addresses as the node's own. If this process did not write the record, another
    /// one did: one that runs, or one that is gone.
    pub(crate) fn own_record(&self, record: &Record, addresses: impl Iterator<Item = TransportAddr>) {
        if !self.0.written.lock().unpoisoned().contains(&mark(record)) {
            // The other process may use the same relay. The relay delivers to the process that came last.
            let own = self.0.endpoint.addr().ip_addrs().copied().collect::<Vec<_>>();
            let is_foreign = |address: &TransportAddr| !matches!(address, TransportAddr::Ip(ip) if own.contains(ip));
            self.suspect(&self.0.by_records, addresses.filter(is_foreign));
        }
    }

    /// A peer reports this node's id at these addresses.
    pub(crate) fn hint(&self, addresses: impl Iterator<Item = TransportAddr>) {
        let own: Vec<_> = self.0.endpoint.addr().addrs.into_iter().map(without_token).collect();
        self.suspect(&self.0.by_others, addresses.filter(|address| !own.contains(&without_token(address.clone()))));
    }

    fn suspect(&self, queue: &mpsc::Sender<Vec<TransportAddr>>, addresses: impl Iterator<Item = TransportAddr>) {
        let relays = self.0.relays.list.map();
        let known = |address: &TransportAddr| match address {
            TransportAddr::Relay(url) => relays.contains(url),
            _ => true,
        };
        let addresses = addresses.map(|address| self.0.relays.list.for_iroh(address));
        let addresses: Vec<_> = addresses.filter(known).take(MAX_ADDRESSES).collect();
        if !addresses.is_empty() && !self.0.endpoint.mode().is_paused() {
            // If the queue is full, another record or hint comes later.
            let _ = queue.try_send(addresses);
        }
    }

    /// Probes queued addresses one at a time, and a detected process periodically.
    async fn work(
        self,
        mut records: mpsc::Receiver<Vec<TransportAddr>>,
        mut others: mpsc::Receiver<Vec<TransportAddr>>,
    ) {
        // When addresses are asked again, and how many tries are left there.
        let mut known: HashMap<Vec<TransportAddr>, (Instant, u32)> = HashMap::new();
        loop {
            let next =
                known.iter().min_by_key(|(_, again)| **again).map(|(addresses, again)| (addresses.clone(), *again));
            let (addresses, tries) = select! {
                biased;
                () = self.0.token.cancelled() => return,
                Some(addresses) = records.recv() => (self.not_asked(addresses), TRIES),
                Some(addresses) = others.recv() => (self.not_asked(addresses), 1),
                again = due(next) => again,
            };

            known.remove(&addresses);
            if addresses.is_empty() || self.0.endpoint.mode().is_paused() {
                continue;
            }

            let (delay, tries_left) = match self.detect(&addresses).await {
                Some(true) => (timers::KEY_PROBE_INTERVAL, 1),
                None if tries > 1 => (timers::KEY_PROBE_RETRY_DELAY, tries - 1),
                Some(false) | None => continue,
            };
            known.insert(addresses, (Instant::now() + delay, tries_left));
        }
    }

    /// Returns the addresses that were not probed recently, and marks them as probed.
    fn not_asked(&self, addresses: Vec<TransportAddr>) -> Vec<TransportAddr> {
        let mut asked = self.0.asked.lock().unpoisoned();
        let mut new = addresses;
        new.retain(|address| asked.peek(address).is_none_or(|at| at.elapsed() >= timers::KEY_PROBE_INTERVAL));
        for address in &new {
            asked.put(address.clone(), Instant::now());
        }
        new
    }

    /// Whether another process with the key is at one of these addresses. `None` if nobody answers.
    async fn detect(&self, addresses: &[TransportAddr]) -> Option<bool> {
        match self.ask(addresses.to_vec()).await {
            // One of them leads to this node itself. That says nothing about the others.
            Some(instance) if instance == self.0.instance && addresses.len() > 1 => {
                for address in addresses {
                    if self.ask(vec![address.clone()]).await.is_some_and(|instance| self.note(instance)) {
                        return Some(true);
                    }
                }
                Some(false)
            }
            Some(instance) => Some(self.note(instance)),
            None => None,
        }
    }

    async fn ask(&self, addresses: Vec<TransportAddr>) -> Option<InstanceId> {
        // A node without sockets opens none for a probe.
        self.0.endpoint.get()?;
        let prober =
            probe::prober(&self.0.relays, &self.0.bind_addresses, &addresses).await.inspect_err(log_failure).ok()?;
        let ask = probe::ask(&prober, self.0.endpoint.secret_key(), &self.0.instance, addresses);
        let mut mode = self.0.endpoint.mode().watch_suspended();
        let instance = select! {
            instance = self.0.token.run_until_cancelled(ask) => instance.and_then(|it| it.inspect_err(log_failure).ok()),
            _ = mode.wait_for(|is_suspended| *is_suspended) => None,
        };
        // Closing takes seconds if nobody answered.
        task::spawn(self.0.tasks.track_future(async move { prober.close().await }));
        instance
    }

    /// Records a detection if this is another process's instance id, and returns whether it is.
    fn note(&self, instance: InstanceId) -> bool {
        if instance == self.0.instance {
            return false;
        }
        if !self.is_in_use() {
            tracing::warn!(
                target: "dtt::node", id = %self.0.endpoint.id(),
                "another process uses this node's key; each node needs a key of its own"
            );
        }
        self.0.met.send_replace(Some(Instant::now()));
        true
    }

    /// Whether another process with the key was there recently.
    pub(crate) fn is_in_use(&self) -> bool {
        is_recent(&self.0.met.borrow())
    }

    /// Resolves when another process with the key is known, now or recently.
    pub(crate) fn met(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut met = self.0.met.subscribe();
        async move {
            if met.wait_for(is_recent).await.is_err() {
                std::future::pending().await
            }
        }
    }

    /// [`DuplicateKey::met`], but only after the present one has been gone for a while.
    pub(crate) fn met_again(&self) -> impl Future<Output = ()> + Send + use<> {
        let watched = self.0.met.subscribe();
        let next = self.met();
        async move {
            loop {
                let last = *watched.borrow();
                match last.filter(|_| is_recent(&last)) {
                    Some(at) => sleep_until(at + timers::DUPLICATE_KEY_TTL).await,
                    None => break,
                }
            }
            next.await
        }
    }
}

/// Waits until the addresses are to be asked again. Without any, no timer wakes the machine.
async fn due(next: Option<(Vec<TransportAddr>, (Instant, u32))>) -> (Vec<TransportAddr>, u32) {
    let Some((addresses, (at, tries))) = next else { return std::future::pending().await };
    sleep_until(at).await;
    (addresses, tries)
}

fn is_recent(met: &Option<Instant>) -> bool {
    met.is_some_and(|at| at.elapsed() < timers::DUPLICATE_KEY_TTL)
}

fn log_failure(error: &impl fmt::Display) {
    tracing::debug!(target: "dtt::node", %error, "a probe for a duplicate key failed");
}

/// Tells records of one key apart.
fn mark(record: &Record) -> [u8; 8] {
    let signature = record.signature();
    std::array::from_fn(|at| signature[at])
}

/// Answers other processes with the node's key.
impl ProtocolHandler for DuplicateKey {
    async fn accept(&self, connection: Connection) -> Result<(), AcceptError> {
        // Anyone can connect, so concurrency and time are limited.
        let Ok(_turn) = self.0.answers.try_acquire() else { return Ok(()) };
        let response = probe::respond(&connection, self.0.endpoint.secret_key(), &self.0.instance).await;
        if let Ok(instance) = response.inspect_err(log_failure) {
            // A program may close its node as soon as it is told, and that would discard a response that has not arrived yet. So the
            // program is told only after the prober has closed the connection, which the prober does when it has the response.
            let _ = timeout(timers::KEY_PROBE_TIMEOUT, connection.closed()).await;
            self.note(instance);
        }
        Ok(())
    }

    async fn shutdown(&self) {
        self.0.tasks.close();
        let _ = timeout(timers::KEY_PROBE_CLOSE_TIMEOUT, self.0.tasks.wait()).await;
    }
}
