//! Lets a thread wait for the callbacks that it has ended by freeing handles.
//!
//! The engine drops a callback on a thread of its own, some time after the program has freed the last handle. A C++ destructor has to
//! wait for that. So the handles share a [`Registration`] of the callback, and the thread that drops it can call [`wait_for_ended`].

use std::{
    cell::Cell,
    fmt,
    sync::{
        Arc, Condvar, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Instant,
};

use dtt_core::sync::Unpoisoned;

use crate::{
    answering::{self, Callback, wait_for},
    dispatch,
    error::Result,
    signals::Mask,
};

pub(crate) type SharedCallback = Arc<dyn Callback + Send + Sync>;

/// A callback that has ended.
struct Ended {
    callback: SharedCallback,
    /// As in [`Registration`].
    has_timed_out: Arc<AtomicBool>,
    /// The number of the thread that has ended the callback, or of a [`DeferredWait`].
    waiter: u64,
    /// When that waiter got the callback.
    at: Mark,
}

/// A thread-local list would be gone before the destructors of global objects run.
static ENDED: Mutex<Vec<Ended>> = Mutex::new(Vec::new());
static NEXT_WAITER: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static THREAD: u64 = NEXT_WAITER.fetch_add(1, Ordering::Relaxed);
    static DEFERRED_TO: Cell<Option<u64>> = const { Cell::new(None) };
    static IN_DESTRUCTOR: Cell<bool> = const { Cell::new(false) };
    static NEXT_MARK: Cell<u64> = const { Cell::new(0) };
}

/// Orders the events of one thread. A clock could give two events the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark(pub u64);

impl Mark {
    /// No event of a thread comes earlier.
    pub const FIRST: Self = Self(0);

    /// Comes after all events of this thread so far, and before all later ones.
    pub fn now() -> Self {
        Self(NEXT_MARK.replace(NEXT_MARK.get() + 1))
    }
}

/// Runs the destructor of a callback. It may free handles too, and must not wait for itself then.
pub fn run_destructor(destructor: impl FnOnce()) {
    let was_in_destructor = IN_DESTRUCTOR.replace(true);
    destructor();
    IN_DESTRUCTOR.set(was_in_destructor);
}

/// Whether freeing a handle may hold up this thread. It may not inside a callback or its destructor, or once the process exits.
pub fn may_wait() -> bool {
    !IN_DESTRUCTOR.get() && answering::may_wait()
}

/// Waits until the callbacks that this thread has ended since a mark are released. It stops them first, so that it waits only for
/// running calls and for destructors. It does not wait inside a callback or its destructor, or once the process exits. After a timeout, no
/// later call waits for the same callbacks again.
pub fn wait_for_ended(since: Mark, deadline: Instant) -> Result {
    // If freeing a handle has run this destructor, the wait that follows finds these callbacks too.
    if IN_DESTRUCTOR.get() {
        return Ok(());
    }

    let this_thread = THREAD.with(|number| *number);
    let is_awaited = |ended: &mut Ended| ended.waiter == this_thread && ended.at >= since;
    let mut awaited: Vec<_> = ENDED.lock().unpoisoned().extract_if(.., is_awaited).collect();
    awaited.retain(|ended| !ended.has_timed_out.load(Ordering::Relaxed));
    let callbacks: Vec<_> = awaited.iter().map(|ended| &*ended.callback as &dyn Callback).collect();
    for callback in &callbacks {
        callback.stop();
    }

    wait_for(&callbacks, deadline).inspect_err(|_| {
        for ended in &awaited {
            ended.has_timed_out.store(true, Ordering::Relaxed);
        }

        // The program's log function may need a lock that this thread holds, so another thread calls it.
        let warn =
            || tracing::warn!(target: "dtt::callback", "a callback is still in use, although its handles are freed");
        dispatch::submit(Mask::for_c(), Box::new(warn));
    })
}

/// Who has to wait for a callback that this thread ends now.
fn present_waiter() -> u64 {
    DEFERRED_TO.get().unwrap_or_else(|| THREAD.with(|number| *number))
}

/// Collects the callbacks that end on a thread which must not wait. The thread that drops it counts as having ended them.
#[derive(Debug)]
pub(crate) struct DeferredWait(u64);

impl Default for DeferredWait {
    fn default() -> Self {
        Self(NEXT_WAITER.fetch_add(1, Ordering::Relaxed))
    }
}

impl DeferredWait {
    /// Collects the callbacks that this thread ends until the result is dropped.
    pub(crate) fn begin(&self) -> Deferring {
        Deferring { earlier: DEFERRED_TO.replace(Some(self.0)) }
    }
}

impl Drop for DeferredWait {
    fn drop(&mut self) {
        for ended in ENDED.lock().unpoisoned().iter_mut() {
            if ended.waiter == self.0 {
                ended.waiter = present_waiter();
                ended.at = Mark::now();
            }
        }
    }
}

/// While it lives, this thread does not have to wait for the callbacks that it ends.
#[derive(Debug)]
pub struct Deferring {
    earlier: Option<u64>,
}

impl Drop for Deferring {
    fn drop(&mut self) {
        DEFERRED_TO.set(self.earlier);
    }
}

/// The program's use of a callback. Dropping it ends that use.
pub struct Registration {
    pub(crate) callback: SharedCallback,
    /// Whether a wait for the callback has timed out. All registrations of the callback share this flag.
    has_timed_out: Arc<AtomicBool>,
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registration").finish_non_exhaustive()
    }
}

impl Registration {
    pub(crate) fn new(callback: SharedCallback) -> Self {
        Self { callback, has_timed_out: Arc::default() }
    }

    /// Whether the callback's last call and its destructor have returned.
    pub fn is_released(&self) -> bool {
        is_released(&self.callback)
    }

    /// A second use of the same callback. A thread that drops either one can wait for the callback.
    pub fn another(&self) -> Self {
        Self { callback: self.callback.clone(), has_timed_out: self.has_timed_out.clone() }
    }

    /// Prevents further calls of a handler. Calls that have begun may still run.
    pub fn stop(&self) {
        self.callback.stop();
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut ended = ENDED.lock().unpoisoned();
        // A C program may never wait.
        ended.retain(|earlier| !is_released(&earlier.callback));
        ended.push(Ended {
            callback: self.callback.clone(),
            has_timed_out: self.has_timed_out.clone(),
            waiter: present_waiter(),
            at: Mark::now(),
        });
    }
}

fn is_released(callback: &SharedCallback) -> bool {
    callback.is_released_by(Instant::now())
}

/// Registers a callback that the engine simply drops when it is done with it. Drop the notice right after that callback.
pub fn register() -> (ReleaseNotice, Registration) {
    register_with_stop(|| {})
}

/// Like [`register`], for a callback that the engine may keep while it is idle. A thread that is about to wait for the callback calls
/// `stop`, which has to take the callback from the engine without waiting.
pub fn register_with_stop(stop: impl Fn() + Send + Sync + 'static) -> (ReleaseNotice, Registration) {
    let release = Arc::new(Release { is_done: Mutex::new(false), changed: Condvar::new(), stop: Box::new(stop) });
    (ReleaseNotice(release.clone()), Registration::new(release))
}

/// Its drop tells a waiting thread that a callback is released.
#[derive(Debug)]
pub struct ReleaseNotice(Arc<Release>);

impl Drop for ReleaseNotice {
    fn drop(&mut self) {
        *self.0.is_done.lock().unpoisoned() = true;
        self.0.changed.notify_all();
    }
}

struct Release {
    is_done: Mutex<bool>,
    changed: Condvar,
    stop: Box<dyn Fn() + Send + Sync>,
}

impl fmt::Debug for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Release").finish_non_exhaustive()
    }
}

impl Callback for Release {
    fn is_released_by(&self, deadline: Instant) -> bool {
        let rest = deadline.saturating_duration_since(Instant::now());
        *self.changed.wait_timeout_while(self.is_done.lock().unpoisoned(), rest, |is_done| !*is_done).unpoisoned().0
    }

    fn stop(&self) {
        (self.stop)();
    }

    /// Calls are not counted, so any time before the release may have one.
    fn is_running(&self) -> bool {
        !*self.is_done.lock().unpoisoned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_timeout_no_other_registration_waits_for_the_same_callback() {
        let (_still_in_use, first) = register();
        let second = first.another();

        drop(first);
        assert!(wait_for_ended(Mark::FIRST, Instant::now()).is_err());
        drop(second);
        assert!(wait_for_ended(Mark::FIRST, Instant::now()).is_ok());
    }
}
