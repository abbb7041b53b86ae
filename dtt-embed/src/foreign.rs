//! The program's objects in the hands of the engine: wakers, log functions, rotations and the data of callbacks.
//!
//! The engine's threads never call or drop such an object. They block most signals, which other runtimes need, and a virtual machine
//! that exits stops every thread that enters it.

use std::{
    fmt,
    future::poll_fn,
    pin::pin,
    sync::{
        Arc, Weak,
        mpsc::{RecvTimeoutError, sync_channel},
    },
    task::{Context, Poll, Wake, Waker},
    time::Duration,
};

use crate::{dispatch, exit, signals::Mask};

/// How often an engine thread that waits for the program's code checks whether the process exits.
const EXIT_CHECK: Duration = Duration::from_millis(50);

/// An object whose use or drop runs the program's code. Neither happens once the process exits.
pub struct Foreign<T: Send + Sync + 'static> {
    /// `None` only during the drop.
    object: Option<T>,
    mask: Mask,
}

impl<T: Send + Sync> fmt::Debug for Foreign<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Foreign").finish_non_exhaustive()
    }
}

impl<T: Send + Sync> Foreign<T> {
    /// The library's threads run the object's code with this mask.
    pub fn new(object: T, mask: Mask) -> Self {
        Self { object: Some(object), mask }
    }

    /// The mask for the object's code.
    pub fn mask(&self) -> Mask {
        self.mask
    }

    /// The object, for a thread that may run the program's code. `None` if the process exits.
    pub fn get(&self) -> Option<&T> {
        self.object.as_ref().filter(|_| !exit::has_begun())
    }

    /// Drops a reference on another thread. If it is the last one, the object's destructor cannot hold up the caller.
    pub fn release_in_background(self: Arc<Self>) {
        dispatch::submit(self.mask, Box::new(move || drop(self)));
    }

    /// Uses the object from any thread, and waits for the result. `None` if the process exits, or if the system has no thread for it.
    pub fn call<R: Send + 'static>(self: &Arc<Self>, call: impl FnOnce(&T) -> R + Send + 'static) -> Option<R> {
        let object = self.get()?;
        if dispatch::is_program_thread() {
            return Some(call(object));
        }
        let (sender, receiver) = sync_channel(1);
        let this = self.clone();
        let job = move || {
            // A caller that has stopped waiting needs no result.
            let _ = sender.send(this.get().map(call));
        };
        dispatch::submit_urgent(self.mask, Box::new(job));
        loop {
            match receiver.recv_timeout(EXIT_CHECK) {
                Err(RecvTimeoutError::Timeout) if !exit::has_begun() => {}
                result => return result.ok().flatten(),
            }
        }
    }
}

impl<T: Send + Sync> Drop for Foreign<T> {
    fn drop(&mut self) {
        let Some(object) = self.object.take() else { return };
        if exit::has_begun() {
            exit::keep_reachable(object);
        } else if !dispatch::is_program_thread() {
            let moved = Self::new(object, self.mask);
            dispatch::submit(self.mask, Box::new(move || drop(moved)));
        }
    }
}

impl Foreign<Waker> {
    /// A waker that the engine may call. It does nothing once this object is gone.
    pub(crate) fn proxy(self: &Arc<Self>) -> Waker {
        Arc::new(Proxy { waker: Arc::downgrade(self), mask: self.mask }).into()
    }
}

struct Proxy {
    waker: Weak<Foreign<Waker>>,
    mask: Mask,
}

impl Wake for Proxy {
    fn wake(self: Arc<Self>) {
        let mask = self.mask;
        let job = move || {
            if let Some(waker) = self.waker.upgrade().as_deref().and_then(Foreign::get) {
                waker.wake_by_ref();
            }
        };
        dispatch::submit(mask, Box::new(job));
    }
}

/// Awaits a future in another language's executor. It never completes once the process exits.
pub async fn in_foreign_executor<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    let mut waker = None;
    poll_fn(|cx| {
        dispatch::mark_program_thread();
        let waker = waker.insert(Arc::new(Foreign::new(cx.waker().clone(), Mask::current())));
        if exit::has_begun() {
            return Poll::Pending;
        }
        let found = future.as_mut().poll(&mut Context::from_waker(&waker.proxy()));
        if exit::has_begun() { Poll::Pending } else { found }
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::{
        sync::{
            Barrier,
            mpsc::{Sender, channel},
        },
        thread,
    };

    use super::*;
    use crate::{runtime, support_test::LIMIT};

    /// Reports the threads that wake and drop it.
    struct Reports(Sender<String>);

    impl Reports {
        fn report(&self) {
            let _ = self.0.send(thread::current().name().unwrap_or_default().to_owned());
        }
    }

    impl Wake for Reports {
        fn wake(self: Arc<Self>) {
            self.report();
        }
    }

    impl Drop for Reports {
        fn drop(&mut self) {
            self.report();
        }
    }

    #[test]
    fn a_worker_neither_calls_nor_drops_an_object() {
        let (sender, threads) = channel();
        let object = Arc::new(Foreign::new(Reports(sender.clone()), Mask::current()));
        assert_eq!(runtime::run(|| async move { object.call(Reports::report) }), Ok(Some(())));
        let unused = Foreign::new(Reports(sender), Mask::current());
        runtime::run(|| async move { drop(unused) }).unwrap();
        assert_eq!(threads.iter().collect::<Vec<_>>(), ["dtt-dispatch"; 3]);
    }

    #[test]
    fn a_worker_does_not_wake_a_foreign_executor() {
        let (sender, threads) = channel();
        let waker = Waker::from(Arc::new(Reports(sender)));
        let (finish, finished) = tokio::sync::oneshot::channel();
        let mut call = pin!(in_foreign_executor(finished));
        assert!(call.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
        runtime::run(|| async move { finish.send(7) }).unwrap().unwrap();
        assert_eq!(threads.recv_timeout(LIMIT).unwrap(), "dtt-dispatch");
        assert_eq!(call.poll(&mut Context::from_waker(&waker)), Poll::Ready(Ok(7)));
    }

    #[test]
    fn jobs_that_block_hold_up_no_other() {
        const JOBS: usize = 20;
        let all_run = Arc::new(Barrier::new(JOBS));
        let (sender, ended) = channel();
        for _ in 0..JOBS {
            let (all_run, sender) = (all_run.clone(), sender.clone());
            dispatch::submit(Mask::current(), Box::new(move || sender.send(all_run.wait()).unwrap()));
        }
        for _ in 0..JOBS {
            ended.recv_timeout(LIMIT).unwrap();
        }
    }
}
