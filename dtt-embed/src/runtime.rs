//! The threads behind every call: one Tokio runtime for the process. The first call that needs it starts it.

use std::{
    any::Any,
    marker::PhantomData,
    panic::resume_unwind,
    pin::Pin,
    sync::{Arc, Mutex, OnceLock, PoisonError, mpsc},
    task::{Context, Poll, ready},
    thread,
    time::Duration,
};

use tokio::{
    runtime::{Builder, EnterGuard, Handle, Runtime},
    task::JoinError,
};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    error::{Error, Result},
    fork, signals,
};

/// It is never dropped: a runtime cannot end on one of its own threads, and at the end of the process the system
/// cleans up faster.
static RUNTIME: OnceLock<Runtime> = OnceLock::new();
/// How many threads the engine needs beside the runtime's workers: for the DHT, names, files and secrets.
const OTHERS: usize = 10;
/// How long a thread of the runtime's pool stays without work, and how often one gets some.
const STAYS: Duration = Duration::from_secs(20);
const TURN: Duration = Duration::from_secs(15);
/// Held while the runtime starts.
static STARTING: Mutex<()> = Mutex::new(());

/// The runtime. This starts it if it does not run. If that fails, the next call tries again.
pub fn handle() -> Result<&'static Handle> {
    fork::guard()?;
    if let Some(runtime) = RUNTIME.get() {
        return Ok(runtime.handle());
    }
    let _starting = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
    if RUNTIME.get().is_none() {
        let started = signals::while_blocked(start);
        let runtime = started.map_err(|error| Error::System(format!("the library's threads cannot start: {error}")))?;
        let _ = RUNTIME.set(runtime);
    }
    Ok(RUNTIME.get().expect("it was set just now").handle())
}

fn start() -> std::io::Result<Runtime> {
    #[cfg(windows)]
    crate::windows::pin_library()?;

    let wanted = thread::available_parallelism().map_or(1, usize::from);
    let workers = startable(wanted + OTHERS)? - OTHERS;
    let mut builder = Builder::new_multi_thread();
    // A thread of the program can start one of the pool, which then inherits the program's mask.
    builder.worker_threads(workers).enable_all().thread_name("dtt").on_thread_start(signals::block);
    let runtime = builder.thread_keep_alive(STAYS).build()?;
    let (tell, told) = mpsc::channel();
    runtime.spawn(keep_one(tell));
    // If another thread took the last place since the trial, this ends silently, and the next node tries again.
    let _ = told.recv();
    Ok(runtime)
}

/// Keeps one thread of the pool, which saves files, resolves names and closes sockets. Without any, Tokio 1.54 panics when the
/// system has no thread left, and a socket that is dropped then would end the process. With one, the work waits for it.
async fn keep_one(tell: mpsc::Sender<()>) {
    let mut tell = Some(tell);
    loop {
        let work = async { tokio::task::spawn_blocking(|| ()).await };
        // A task of its own, so that this one outlives its panic.
        let _ = tokio::spawn(work).await;
        tell.take();
        tokio::time::sleep(TURN).await;
    }
}

/// How many threads the system allows now, up to `most`. Fails if they are too few for the engine. It is called
/// before the start, since Tokio 1.54 never returns if a worker cannot start.
fn startable(most: usize) -> std::io::Result<usize> {
    let gate = Mutex::new(());
    thread::scope(|scope| {
        let _closed = gate.lock();
        let wait = || drop(gate.lock());
        for started in 0..most {
            if let Err(error) = thread::Builder::new().spawn_scoped(scope, wait) {
                return if started > OTHERS { Ok(started) } else { Err(error) };
            }
        }
        Ok(most)
    })
}

/// Enters the runtime, if it runs: the engine's objects may need it when they are made or dropped.
///
/// Returns `None` also on a thread whose thread-locals are gone, where entering would panic. Programs free their
/// handles on such threads: in `atexit`, and in destructors of global objects. The engine's objects can be dropped
/// without the runtime there.
pub fn context() -> Option<EnterGuard<'static>> {
    let runtime = RUNTIME.get()?;
    match Handle::try_current() {
        Err(error) if error.is_thread_local_destroyed() => None,
        _ => Some(runtime.enter()),
    }
}

/// Waits for a future. This works on the runtime's own threads, too. It fails
/// on a thread whose thread-locals are gone.
pub fn wait<T>(future: impl Future<Output = T>) -> Result<T> {
    let handle = handle()?;
    match Handle::try_current() {
        Ok(_) => Ok(tokio::task::block_in_place(|| handle.block_on(future))),
        Err(error) if error.is_thread_local_destroyed() => {
            Err(Error::System("this thread is ending, so it cannot wait for the library".to_owned()))
        }
        Err(_) => Ok(handle.block_on(future)),
    }
}

/// Makes a future on the runtime's threads, and waits for its result. Otherwise this is like [`wait`]. Callers may
/// have little stack: with koffi, Node.js calls C on 128 KiB, and starting a node takes more.
pub fn run<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    make: impl FnOnce() -> F + Send + 'static,
) -> Result<T> {
    result(wait(call(async move { Box::pin(make()).await })?)?)
}

/// What a task has come to. If it has panicked, the panic goes on here.
pub fn result<T>(joined: std::result::Result<T, JoinError>) -> Result<T> {
    match joined {
        Ok(result) => Ok(result),
        Err(error) => match error.try_into_panic() {
            Ok(panic) => resume_unwind(panic),
            Err(error) => Err(Error::System(format!("the library's threads have ended: {error}"))),
        },
    }
}

/// Starts a call on the runtime's threads. The call is cancelled when the task is dropped.
pub fn call<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> Result<Task<T>> {
    call_with_guard(future, None)
}

/// Something whose drop tells that a task's future and its result are gone.
pub(crate) type Guard = Option<Arc<dyn Send + Sync>>;

/// Like [`call`]. The task drops `guard` after the future and its result, also if the call is canceled.
pub(crate) fn call_with_guard<T: Send + 'static>(
    future: impl Future<Output = T> + Send + 'static,
    guard: Guard,
) -> Result<Task<T>> {
    // The box also keeps the future off the caller's stack.
    let future = Box::pin(async move { Box::new((future.await, guard)) as Box<dyn Any + Send> });
    Ok(Task { task: spawn(future)?, result: PhantomData })
}

/// A call that was started. For the compiler all of them are one type. What a task needs is some kilobytes of code for each type.
#[derive(Debug)]
pub struct Task<T> {
    task: AbortOnDropHandle<Box<dyn Any + Send>>,
    result: PhantomData<fn() -> T>,
}

impl<T: 'static> Future for Task<T> {
    type Output = std::result::Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let joined = ready!(Pin::new(&mut self.task).poll(cx));
        Poll::Ready(joined.map(|result| result.downcast::<(T, Guard)>().expect("`call` has made the box").0))
    }
}

fn spawn(
    future: Pin<Box<dyn Future<Output = Box<dyn Any + Send>> + Send>>,
) -> Result<AbortOnDropHandle<Box<dyn Any + Send>>> {
    Ok(AbortOnDropHandle::new(handle()?.spawn(future)))
}

#[cfg(test)]
mod tests {
    use std::{future::pending, sync::mpsc};

    use super::*;

    #[test]
    fn waiting_works_on_the_runtimes_own_threads_too() {
        let (tell, told) = mpsc::channel();
        handle().unwrap().spawn(async move { tell.send(wait(async { 7 })) });
        assert_eq!((told.recv().unwrap(), wait(async { 8 })), (Ok(7), Ok(8)));
    }

    #[test]
    fn a_thread_without_its_thread_locals_is_refused_and_does_not_panic() {
        struct Last(mpsc::Sender<(bool, bool)>);
        impl Drop for Last {
            fn drop(&mut self) {
                let _ = self.0.send((context().is_none(), wait(async {}).is_err()));
            }
        }
        thread_local! {
            static LAST: std::cell::OnceCell<Last> = const { std::cell::OnceCell::new() };
        }
        let (tell, told) = mpsc::channel();
        let ends = thread::spawn(move || {
            // This thread-local exists before Tokio's, so it is dropped after them.
            LAST.with(|last| last.set(Last(tell)).is_ok()) && wait(async {}).is_ok() && context().is_some()
        });
        assert!(ends.join().unwrap());
        assert_eq!(told.recv(), Ok((true, true)));
    }

    #[test]
    fn a_call_ends_when_nobody_holds_it() {
        struct Tells(mpsc::Sender<bool>);
        impl Drop for Tells {
            fn drop(&mut self) {
                let _ = self.0.send(Handle::try_current().is_ok());
            }
        }
        let (tell, told) = mpsc::channel();
        let tells = Tells(tell);
        let held = call(async move {
            let _tells = tells;
            pending::<()>().await
        });
        drop(held.unwrap());
        assert!(told.recv().unwrap(), "it is dropped in the runtime");
        assert_eq!(wait(call(async { 9 }).unwrap()).unwrap().unwrap(), 9);
    }
}
