//! What the deterministic simulation (`lab/delivery`) provides in place of a machine. No shipped build has this module.

use std::{
    cell::RefCell,
    fmt::Debug,
    future::poll_fn,
    io,
    net::IpAddr,
    path::{Path as FilePath, PathBuf},
    sync::Arc,
    task::{Poll, Waker},
    time::Duration,
};

use futures_util::future::BoxFuture;
use iroh::{EndpointAddr, EndpointId};

pub use redb::{BackendError, StorageBackend};

pub use super::congestion::Delays;
pub use super::connection::{
    Closed, Connection, Counters, Path, RecvStream, SendStream, Sink, Source, Transport, WeakTransport, WriteError,
};

/// One process on a simulated machine.
pub trait Host: Debug + Send + Sync {
    /// Tells it apart from all other processes.
    fn id(&self) -> usize;
    /// Whether its tasks may run. If not, the waker is called when they may.
    fn is_running(&self, waker: &Waker) -> bool;
    /// The wall clock.
    fn since_epoch(&self) -> Duration;
    /// The monotonic clock.
    fn since_boot(&self) -> Duration;
    /// Accepts connections for this id from now on.
    fn listen(&self, id: EndpointId) -> EndpointAddr;
    /// Dials a peer.
    fn connect(&self, peer: EndpointId) -> BoxFuture<'static, Option<Connection>>;
    /// The external IP address and whether the NAT is symmetric, if the host is behind one.
    fn outside(&self) -> Option<(IpAddr, bool)>;
    /// Sets or removes the member through which packets to a peer are tunneled.
    fn set_forwarder(&self, peer: EndpointId, forwarder: Option<EndpointId>);
    /// A peer's dial gets no answer while `admits` returns false.
    fn filter_dials(&self, admits: Box<dyn Fn() -> bool + Send + Sync>);
    /// The next connection that a peer has dialed.
    fn accept(&self) -> BoxFuture<'static, Option<Connection>>;
    /// Closes all connections, and accepts no more.
    fn close(&self);
    /// The values that the DHT has under a key, each with its sequence number.
    fn dht_get(&self, key: [u8; 32]) -> BoxFuture<'static, Vec<(Box<[u8]>, i64)>>;
    /// Stores a value in the DHT.
    fn dht_put(&self, key: [u8; 32], value: Box<[u8]>, seq: i64) -> BoxFuture<'static, ()>;
    /// Opens a file, which is made if there is none.
    fn open(&self, path: &FilePath) -> io::Result<Box<dyn StorageBackend>>;
    /// Flushes a file on a file system that has no full flush.
    fn fsync(&self, path: &FilePath) -> io::Result<()>;
    /// Deletes a file.
    fn remove(&self, path: &FilePath);
    /// The inode to which a path leads, also through symbolic links. No two files with content ever have the same one.
    fn identity(&self, path: &FilePath) -> Option<u128>;
    /// The path without symbolic links.
    fn canonical(&self, path: &FilePath) -> PathBuf;
    /// Renames a file durably, and replaces `to`. Open files stay bound to their inodes.
    fn rename(&self, from: &FilePath, to: &FilePath) -> io::Result<()>;
    /// Gives a file a second name durably.
    fn hard_link(&self, original: &FilePath, link: &FilePath) -> io::Result<()>;
    /// The paths of the files in a folder.
    fn list(&self, folder: &FilePath) -> Vec<PathBuf>;
    /// How long the next piece of work on the disk takes.
    fn disk_latency(&self) -> Duration;
    /// A piece of work on the disk sleeps for so long.
    fn sleep(&self, _time: Duration) {}

    /// The value of one of the `LIMITS`.
    fn limit(&self, _name: &'static str, default: usize) -> usize {
        default
    }
    /// The engine has taken one of the `RARE_PATHS`.
    fn reached(&self, _path: &'static str) {}

    /// Whether the process is a faulty member that ignores a rule of managed topics.
    fn ignores(&self, _rule: &'static str) -> bool {
        false
    }
}

thread_local! {
    static CURRENT: RefCell<Option<Arc<dyn Host>>> = const { RefCell::new(None) };
}

/// The host whose task is being polled.
pub(crate) fn current() -> Option<Arc<dyn Host>> {
    CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
}

/// Runs a future on a host. So do all tasks that the engine starts from it.
pub fn run_on<F: Future + Send + 'static>(host: Arc<dyn Host>, task: F) -> BoxFuture<'static, F::Output> {
    let mut task = Box::pin(task);
    Box::pin(poll_fn(move |cx| {
        if !host.is_running(cx.waker()) {
            return Poll::Pending;
        }
        let outer = CURRENT.replace(Some(host.clone()));
        let polled = task.as_mut().poll(cx);
        CURRENT.set(outer);
        polled
    }))
}
