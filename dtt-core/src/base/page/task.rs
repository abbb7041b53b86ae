//! Tasks on a browser's event loop. There are no other threads.

use std::io;

use tracing::Instrument;

pub(crate) use n0_future::task::{AbortHandle, JoinHandle};

pub(crate) fn spawn<F: Future + 'static>(task: F) -> JoinHandle<F::Output> {
    // Boxed, so that the module has one copy of the code for all tasks.
    n0_future::task::spawn(futures_util::FutureExt::boxed_local(task).in_current_span())
}

#[derive(Debug, Clone)]
pub(crate) struct Spawner(tracing::Span);

impl Spawner {
    pub(crate) fn current() -> Self {
        Self(tracing::Span::current())
    }

    pub(crate) fn spawn<F: Future + 'static>(&self, task: F) -> JoinHandle<F::Output> {
        self.0.in_scope(|| spawn(task))
    }
}

pub(crate) fn parallelism() -> usize {
    1
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lane {
    Joining,
    Maintenance,
}

/// Background work is done by the gateway.
pub(crate) async fn admit(_: Lane) {}

pub(crate) fn spawn_blocking<T: 'static>(work: impl FnOnce() -> T + 'static) -> JoinHandle<T> {
    spawn(async { work() })
}

pub(crate) fn spawn_thread(_name: &str, _work: impl FnOnce()) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn on_thread<T>(_work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn id() -> usize {
    0
}

/// There is no disk.
pub(crate) async fn blocking<T>(_work: impl FnOnce() -> T) -> Option<T> {
    None
}
