//! The engine's own thread. It belongs to no runtime, so no runtime that stops can hold it up.

use std::{
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Condvar, Mutex},
    thread::Builder,
};

use tokio::sync::oneshot;

use super::{
    error::{Error, Result},
    sync::Unpoisoned,
};

type Job = Box<dyn FnOnce() + Send>;

struct Work {
    runs: bool,
    waiting: VecDeque<Job>,
}

/// The queue of blocking jobs, which one thread per process runs in order.
static WORK: Mutex<Work> = Mutex::new(Work { runs: false, waiting: VecDeque::new() });
static MORE: Condvar = Condvar::new();

/// Starts the thread unless it runs. A node does it first, so that nothing needs a thread later. If it fails, the next call
/// tries again.
pub(crate) fn start() -> Result<()> {
    let mut work = WORK.lock().unpoisoned();
    if !work.runs {
        let started = Builder::new().name("dtt-work".into()).spawn(run);
        started.map_err(|error| Error::System(format!("no thread can be started: {error}")))?;
        work.runs = true;
    }
    Ok(())
}

fn run() {
    loop {
        let idle = MORE.wait_while(WORK.lock().unpoisoned(), |work| work.waiting.is_empty());
        let job = idle.unpoisoned().waiting.pop_front();
        // After a panic, the caller sees its channel close.
        let _ = catch_unwind(AssertUnwindSafe(|| job.map(|job| job())));
    }
}

/// Runs a slow job on the worker thread. The job is skipped if the caller has been canceled.
pub(crate) async fn call<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
    start()?;
    let (sender, receiver) = oneshot::channel();
    let job = move || {
        if !sender.is_closed() {
            let _ = sender.send(work());
        }
    };
    WORK.lock().unpoisoned().waiting.push_back(Box::new(job));
    MORE.notify_one();
    receiver.await.map_err(|_| Error::Internal("the engine's own thread panicked".into()))
}

/// Drops a value on the worker thread, ahead of queued jobs, and resolves when that is done.
///
/// An endpoint closes its sockets when it is dropped. Inside a runtime, netwatch 0.20 leaves that to `spawn_blocking`, which
/// panics if the system has no thread left. With two sockets, the second panic would end the process.
pub(crate) fn drop_on_worker<T: Send + 'static>(thing: T) -> impl Future<Output = ()> + Send {
    let (sender, receiver) = oneshot::channel::<()>();
    let job = move || {
        drop(thing);
        drop(sender);
    };
    WORK.lock().unpoisoned().waiting.push_front(Box::new(job));
    MORE.notify_one();
    async move {
        let _ = receiver.await;
    }
}

#[cfg(test)]
mod tests {
    use std::thread::current;

    use super::*;

    #[tokio::test]
    async fn it_goes_on_after_a_panic_and_drops_things_outside_of_the_runtime() {
        struct Tells(Option<oneshot::Sender<(Option<String>, bool)>>);
        impl Drop for Tells {
            fn drop(&mut self) {
                let seen = (current().name().map(str::to_owned), tokio::runtime::Handle::try_current().is_ok());
                self.0.take().map(|sender| sender.send(seen));
            }
        }
        assert!(matches!(call(|| panic!("on purpose")).await, Err(Error::Internal(_))));
        assert_eq!(call(|| 7).await.unwrap(), 7);
        let (sender, receiver) = oneshot::channel();
        drop_on_worker(Tells(Some(sender))).await;
        assert_eq!(receiver.await.unwrap(), (Some("dtt-work".into()), false));
    }
}
