//! Calls that do not wait, for languages whose tasks are no threads.

use std::{
    any::{Any, TypeId},
    cell::RefCell,
    fmt,
    hash::{DefaultHasher, Hash, Hasher},
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, Weak},
    task::{Context, Poll, Wake, Waker},
};

use dtt_core::sync::Unpoisoned;

use crate::{
    bell::Bell,
    ending::{self, DeferredWait, Deferring, Registration, ReleaseNotice},
    error::{Error, Result},
    foreign::Foreign,
    runtime,
};

thread_local! {
    /// Weak, so that a thread leaves a call that is freed.
    static ENTERED: RefCell<Weak<Call>> = const { RefCell::new(Weak::new()) };
}

/// What a call has begun and not ended. Its drop ends it.
#[derive(Default)]
pub struct Call {
    readiness: Arc<Readiness>,
    pending: Mutex<Option<Pending>>,
    waker: Mutex<Option<Arc<Foreign<Waker>>>>,
    tasks: Tasks,
    deferred: DeferredWait,
}

/// Lets the thread that drops a call wait for its canceled task, like for a callback.
///
/// Until the runtime has dropped that task, the task keeps its topics open. A sync that began meanwhile would find those topics, and
/// would keep them open without holding their rotations.
struct Tasks {
    /// Each task has a reference.
    notice: Arc<ReleaseNotice>,
    _registration: Registration,
}

impl Default for Tasks {
    fn default() -> Self {
        let (notice, registration) = ending::register();
        Self { notice: Arc::new(notice), _registration: registration }
    }
}

/// The waker of a call's futures. A task may wake after its result was taken, and that must not reach the event loop.
#[derive(Default)]
struct Readiness {
    bell: Bell,
    is_pending: Mutex<bool>,
}

impl Readiness {
    fn reset(&self, is_pending: bool) {
        *self.is_pending.lock().unpoisoned() = is_pending;
        self.bell.lower();
    }
}

impl Wake for Readiness {
    fn wake(self: Arc<Self>) {
        let is_pending = self.is_pending.lock().unpoisoned();
        if *is_pending {
            self.bell.ring();
        }
    }
}

/// A future whose result has not been taken.
struct Pending {
    future: Box<dyn Any + Send>,
    /// The hash of the arguments that it was made of.
    arguments: u64,
    /// The future's use of the topics that it keeps open.
    topic: Option<Box<dyn Send>>,
}

fn hash_of(arguments: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    arguments.hash(&mut hasher);
    hasher.finish()
}

impl Drop for Call {
    fn drop(&mut self) {
        // A task that has not ended yet keeps the bell.
        self.readiness.reset(false);
    }
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").finish_non_exhaustive()
    }
}

/// Until the next `enter`, or until the call is dropped, [`wait`] and [`run`] do not wait on this thread.
pub fn enter(call: Option<&Arc<Call>>) {
    // A thread that is ending enters nothing.
    let _ = ENTERED.try_with(|entered| entered.replace(call.map_or_else(Weak::new, Arc::downgrade)));
}

/// Whether this thread has entered a call.
pub fn is_entered() -> bool {
    entered().is_some()
}

/// If this thread's call is pending on a topic, that call keeps the topic open, and so counts as one of its uses.
pub fn use_topic_while_pending<U: Send + 'static>(use_topic: impl FnOnce() -> U) {
    if let Some(call) = entered()
        && let Some(pending) = &mut *call.pending.lock().unpoisoned()
    {
        pending.topic.get_or_insert_with(|| Box::new(use_topic()));
    }
}

/// For a function that can be the last holder of callbacks. If this thread has entered a call, it must not be held up. So the callbacks
/// that end while the result lives are left to the thread that drops that call.
pub fn defer_waits() -> Option<Deferring> {
    entered().map(|call| call.deferred.begin())
}

/// For a task that this thread's call starts.
fn task_guard() -> runtime::Guard {
    let call = entered()?;
    Some(call.tasks.notice.clone())
}

fn entered() -> Option<Arc<Call>> {
    ENTERED.try_with(|entered| entered.borrow().upgrade()).ok().flatten()
}

/// Waits for a future. If this thread has entered a call, it only looks whether the future is done. Then the same function has to be
/// called again with equal `arguments`, which goes on with the same future. Any other use of the call fails until then.
pub fn wait<F: Future + Send + Unpin + 'static>(
    arguments: impl Hash,
    make: impl FnOnce() -> Result<F>,
) -> Result<Poll<F::Output>> {
    match entered() {
        Some(call) => call.look(arguments, make),
        None => Ok(Poll::Ready(runtime::wait(make()?)?)),
    }
}

/// Like [`wait`], with a future that is made and runs on the runtime's threads: see [`runtime::run`].
pub fn run<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    arguments: impl Hash,
    make: impl FnOnce() -> F + Send + 'static,
) -> Result<Poll<T>> {
    // Large arguments pass several functions on the way.
    let make = Box::new(make);
    spawn(arguments, || async move { Box::pin(make()).await })
}

/// Like [`run`], but this thread makes the future, which can so take its place among a topic's writes.
pub fn spawn<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    arguments: impl Hash,
    make: impl FnOnce() -> F,
) -> Result<Poll<T>> {
    // Tasks with the same result have the same type, so the future's type tells the functions apart.
    match wait((TypeId::of::<F>(), arguments), || runtime::call_with_guard(make(), task_guard()))? {
        Poll::Ready(joined) => runtime::result(joined).map(Poll::Ready),
        Poll::Pending => Ok(Poll::Pending),
    }
}

/// Like [`spawn`], for a future that is mostly done at once. It becomes a task only if it has to wait.
pub fn try_now<T: Send + 'static, F: Future<Output = T> + Send + Unpin + 'static>(
    arguments: impl Hash,
    make: impl FnOnce() -> F,
) -> Result<Poll<T>> {
    let begin = || {
        let mut future = make();
        // Outside of `finish`, whose frames would add to the stack that the caller needs. Without a context, `finish` fails.
        let first = match runtime::context() {
            Some(_context) => Pin::new(&mut future).poll(&mut Context::from_waker(Waker::noop())),
            None => Poll::Pending,
        };
        Box::pin(async move {
            match first {
                Poll::Ready(result) => Ok(result),
                Poll::Pending => runtime::result(runtime::call_with_guard(future, task_guard())?.await),
            }
        })
    };

    // The lock keeps another thread from making the call pending after this future has begun.
    let call = entered();
    let locked = call.as_deref().map(|call| (call, call.pending.lock().unpoisoned()));
    let is_pending = locked.as_ref().is_some_and(|(_, place)| place.is_some());
    let begun = if is_pending { None } else { Some(begin()) };
    finish(locked, arguments, begun)
}

/// Like [`wait`], for a future that has just begun. Without one, it goes on with the future of the pending call.
fn finish<T, F: Future<Output = Result<T>> + Send + Unpin + 'static>(
    locked: Option<(&Call, MutexGuard<'_, Option<Pending>>)>,
    arguments: impl Hash,
    begun: Option<F>,
) -> Result<Poll<T>> {
    let take_begun = || begun.ok_or(Error::CallPending);
    let found = match locked {
        Some((call, mut place)) => call.look_in(&mut place, arguments, take_begun)?,
        None => Poll::Ready(runtime::wait(take_begun()?)?),
    };
    match found {
        Poll::Ready(result) => result.map(Poll::Ready),
        Poll::Pending => Ok(Poll::Pending),
    }
}

impl Call {
    /// A descriptor that is readable when it is worth looking again. Each call returns the same one.
    #[cfg(unix)]
    pub fn descriptor(&self) -> Result<std::os::fd::RawFd> {
        let is_pending = self.readiness.is_pending.lock().unpoisoned();
        let descriptor = self.readiness.bell.descriptor()?;
        if !*is_pending {
            self.readiness.bell.lower();
        }
        Ok(descriptor)
    }

    /// Has this waker called whenever the descriptor would become readable, from now on. It replaces an earlier one.
    pub fn set_waker(&self, waker: Foreign<Waker>) {
        let waker = Arc::new(waker);
        let earlier = self.waker.lock().unpoisoned().replace(waker.clone());
        self.readiness.bell.call(0, waker.proxy());
        // Its drop may run the application's code, so no lock is held.
        drop(earlier);
    }

    fn look<F: Future + Send + Unpin + 'static>(
        &self,
        arguments: impl Hash,
        make: impl FnOnce() -> Result<F>,
    ) -> Result<Poll<F::Output>> {
        self.look_in(&mut self.pending.lock().unpoisoned(), arguments, make)
    }

    /// `place` is this call's `pending`, which the caller has locked.
    fn look_in<F: Future + Send + Unpin + 'static>(
        &self,
        place: &mut Option<Pending>,
        arguments: impl Hash,
        make: impl FnOnce() -> Result<F>,
    ) -> Result<Poll<F::Output>> {
        let _context = runtime::handle()?.enter();
        let begun_with = place.as_ref().map(|pending| pending.arguments);
        if place.as_ref().is_some_and(|pending| !pending.future.is::<F>() || pending.arguments != hash_of(&arguments)) {
            return Err(Error::CallPending);
        }
        // The program may have freed the topic's handles since the last look, so the use cannot be taken anew.
        let (begun, topic) = place.take().map(|pending| (pending.future, pending.topic)).unzip();
        let mut future: Box<F> = match begun.map(|begun| begun.downcast()) {
            Some(Ok(begun)) => begun,
            _ => Box::new(make()?),
        };

        // Before the look, since the future may be done right after it.
        self.readiness.reset(true);
        if let Some(waker) = &*self.waker.lock().unpoisoned() {
            self.readiness.bell.call(0, waker.proxy());
        }

        let found = Pin::new(&mut future).poll(&mut Context::from_waker(&Waker::from(self.readiness.clone())));
        if found.is_pending() {
            // A call that is done at once never hashes its arguments.
            let arguments = begun_with.unwrap_or_else(|| hash_of(&arguments));
            *place = Some(Pending { future, arguments, topic: topic.flatten() });
        } else {
            self.readiness.reset(false);
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use std::{
        sync::mpsc::{Receiver, Sender, channel},
        time::{Duration, Instant},
    };

    use tokio::sync::oneshot;

    use super::*;
    use crate::ending::Mark;

    #[cfg(unix)]
    #[test]
    fn the_descriptor_is_readable_only_while_a_call_is_pending() {
        use crate::descriptor::is_raised;

        let call = Call::default();
        let descriptor = call.descriptor().unwrap();
        assert!(!is_raised(descriptor));
        let wakes_as_it_ends = std::future::poll_fn(|cx| {
            cx.waker().wake_by_ref();
            Poll::Ready(cx.waker().clone())
        });
        let Ok(Poll::Ready(late)) = call.look((), || Ok(wakes_as_it_ends)) else { panic!("it is done at once") };
        assert!(!is_raised(descriptor));
        late.wake();
        assert!(!is_raised(descriptor));
    }

    #[test]
    fn the_thread_that_drops_a_call_waits_for_its_task() {
        struct SlowDrop(Receiver<()>);
        impl Drop for SlowDrop {
            fn drop(&mut self) {
                let _ = self.0.recv();
            }
        }

        for is_released in [false, true] {
            let (release, released) = channel();
            let slow = SlowDrop(released);
            let call = Arc::new(Call::default());
            enter(Some(&call));
            let found = run((), move || async move {
                let _slow = slow;
                std::future::pending::<()>().await
            });
            assert_eq!(found, Ok(Poll::Pending));
            drop(call);

            if is_released {
                release.send(()).unwrap();
                assert_eq!(ending::wait_for_ended(Mark::FIRST, Instant::now() + Duration::from_secs(600)), Ok(()));
            } else {
                assert_eq!(ending::wait_for_ended(Mark::FIRST, Instant::now()), Err(Error::ListenerRuns));
            }
        }
    }

    #[test]
    fn a_call_that_is_entered_does_not_wait_and_ends_with_its_drop() {
        struct Ends(Sender<()>);
        impl Drop for Ends {
            fn drop(&mut self) {
                let _ = self.0.send(());
            }
        }
        let call = Arc::new(Call::default());
        let ((go, gone), (tell, ended)) = (oneshot::channel(), channel());
        let (mut gone, mut ends) = (Some(gone), Some(Ends(tell)));
        let mut look = || {
            let (gone, ends) = (gone.take(), ends.take());
            enter(Some(&call));
            let found = run((), move || async move {
                let _ends = ends;
                gone.unwrap().await.unwrap()
            });
            enter(None);
            found
        };
        assert_eq!((look(), look()), (Ok(Poll::Pending), Ok(Poll::Pending)));
        let count = call.readiness.bell.count();
        go.send(7).unwrap();
        call.readiness.bell.wait(count, None);
        assert_eq!(look(), Ok(Poll::Ready(7)));
        ended.recv().unwrap();

        let (tell, ended) = channel();
        let ends = Ends(tell);
        enter(Some(&call));
        let waits = wait((), || {
            Ok(Box::pin(async move {
                let _ends = ends;
                std::future::pending::<()>().await
            }))
        });
        assert_eq!(waits, Ok(Poll::Pending));
        assert!(ended.try_recv().is_err());
        drop(call);
        ended.recv().unwrap();
        assert_eq!(wait((), || Ok(Box::pin(async { 8 }))), Ok(Poll::Ready(8)));
    }
}
