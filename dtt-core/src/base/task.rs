//! All tasks, threads and blocking work of the engine start here. So they inherit the caller's tracing span, and the deterministic
//! simulation can run many nodes in one thread, each on its own host.

use std::{io, sync::Mutex, thread};

use tokio::runtime::{self, Handle};
pub(crate) use tokio::task::{AbortHandle, JoinHandle};
use tracing::Instrument;

use super::{sync::Unpoisoned, weak_map::WeakMap};

#[cfg(feature = "simulation")]
pub(crate) use super::simulation::current as simulated;

/// Starts a task on the current runtime.
pub(crate) fn spawn<F: Future<Output: Send> + Send + 'static>(task: F) -> JoinHandle<F::Output> {
    tokio::spawn(bind(task.in_current_span()))
}

/// The runtime and the span in which something was created, for tasks that programs start later from any thread.
#[derive(Debug, Clone)]
pub(crate) struct Spawner(Handle, tracing::Span);

impl Spawner {
    pub(crate) fn current() -> Self {
        Self(Handle::current(), tracing::Span::current())
    }

    pub(crate) fn spawn<F: Future<Output: Send> + Send + 'static>(&self, task: F) -> JoinHandle<F::Output> {
        self.0.spawn(bind(task.instrument(self.1.clone())))
    }
}

/// How many tasks the current runtime runs in parallel.
pub(crate) fn parallelism() -> usize {
    Handle::current().metrics().num_workers()
}

/// A queue of [`admit`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lane {
    /// Work for a topic without neighbors, which must not wait behind the rest.
    Joining,
    Maintenance,
}

/// Admission control for background work: of a lane's callers on this runtime, one proceeds in each round of the scheduler.
/// An idle runtime hardly delays them. On a saturated one, they share the turns of one task.
pub(crate) async fn admit(lane: Lane) {
    static QUEUES: Mutex<WeakMap<(runtime::Id, Lane), tokio::sync::Mutex<()>>> = Mutex::new(WeakMap::new());
    let queue = QUEUES.lock().unpoisoned().get_or_default((Handle::current().id(), lane));
    // In a task of its own, since a caller that is not polled for a while would block the queue.
    let turn = spawn(async move {
        let _first = queue.lock().await;
        tokio::task::yield_now().await;
    });
    // It fails only if the runtime is shutting down.
    let _ = turn.await;
}

/// Starts blocking work that is not simulated.
pub(crate) fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    let span = tracing::Span::current();
    tokio::task::spawn_blocking(move || span.in_scope(work))
}

/// Starts a thread that belongs to no runtime.
pub(crate) fn spawn_thread(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    thread::Builder::new().name(name.into()).spawn(work).map(drop)
}

/// Blocks until `work` has run on another thread, where it may start a runtime although the caller is inside one.
pub(crate) fn on_thread<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    thread::scope(|scope| {
        thread::Builder::new().spawn_scoped(scope, work)?.join().map_err(|_| io::Error::other("a thread panicked"))?
    })
}

/// Makes a future run on the caller's host, whoever polls it.
fn bind<F: Future + Send + 'static>(task: F) -> impl Future<Output = F::Output> + Send + use<F> {
    #[cfg(feature = "simulation")]
    return match simulated() {
        Some(host) => futures_util::future::Either::Left(super::simulation::run_on(host, task)),
        None => futures_util::future::Either::Right(task),
    };
    #[cfg(not(feature = "simulation"))]
    task
}

/// Tells simulated processes apart.
pub(crate) fn id() -> usize {
    #[cfg(feature = "simulation")]
    return simulated().map_or(0, |host| host.id());
    #[cfg(not(feature = "simulation"))]
    0
}

/// Does work that waits for the disk. `None` if it panicked, or if the runtime is shutting down.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    #[cfg(feature = "simulation")]
    if let Some(host) = simulated() {
        super::time::sleep(host.disk_latency()).await;
        return Some(work());
    }
    spawn_blocking(work).await.ok()
}
