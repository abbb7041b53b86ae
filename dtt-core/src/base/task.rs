//! The machine that a node runs on. All tasks and blocking work of the engine start here, so that the deterministic simulation can run
//! many nodes in one thread, each with its own clock, disk and network. Without the feature `simulation`, these are Tokio's calls.

use tokio::task::{JoinHandle, spawn_blocking};

#[cfg(feature = "simulation")]
pub(crate) use super::simulation::current as simulated;

/// Starts a task on the caller's host.
pub(crate) fn spawn<F: Future<Output: Send> + Send + 'static>(task: F) -> JoinHandle<F::Output> {
    tokio::spawn(bind(task))
}

/// Makes a future run on the caller's host, whoever polls it.
pub(crate) fn bind<F: Future + Send + 'static>(task: F) -> impl Future<Output = F::Output> + Send + use<F> {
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
        tokio::time::sleep(host.disk_latency()).await;
        return Some(work());
    }
    spawn_blocking(work).await.ok()
}
