//! Closes the nodes of a process that exits, so that their last messages and writes reach the peers, and their logs are closed.
//!
//! This runs after the program's own exit handlers and destructors. By then its objects, its interpreter or its virtual machine are gone,
//! but its other threads still run. So no callback may begin, and a call parks such a thread, which does not expect `CLOSED`.
//!
//! The finalizers of other libraries run later still, and may join a parked thread or need a lock that it holds. So parking has a limit.

use std::{
    cell::Cell,
    sync::{
        Condvar, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use dtt_core::sync::Unpoisoned;

use crate::{fork, log};

/// How long a thread stays parked after the nodes have closed.
const PARKING_LIMIT: Duration = Duration::from_secs(2);
/// Nobody joins a detached thread, and an exception that it does not catch would abort an exit that is only slow, or waits for another one.
const DETACHED_PARKING_LIMIT: Duration = Duration::from_secs(10);

type Wakeup = Box<dyn FnOnce() + Send>;

#[derive(Debug, PartialEq, Eq)]
enum Stage {
    Closing,
    Closed(Instant),
    /// The program has closed something itself afterward.
    Unparked,
}

static HAS_BEGUN: AtomicBool = AtomicBool::new(false);
/// It has a meaning only once the exit has begun.
static STAGE: Mutex<Stage> = Mutex::new(Stage::Closing);
static STAGE_CHANGED: Condvar = Condvar::new();
/// While there are any, one thread waits to run them.
static DEFERRED: Mutex<Vec<Wakeup>> = Mutex::new(Vec::new());
/// The program's objects whose destructors were not called.
static UNDESTROYED: Mutex<Vec<Box<dyn Send>>> = Mutex::new(Vec::new());

thread_local! {
    static IS_EXITING_THREAD: Cell<bool> = const { Cell::new(false) };
}

/// The exit handler.
pub extern "C" fn close_nodes() {
    // A forked child has neither the threads nor the nodes.
    if fork::check().is_err() {
        return;
    }
    IS_EXITING_THREAD.set(true);
    HAS_BEGUN.store(true, Ordering::SeqCst);
    // A panic must not cross into the C library, and the process ends either way.
    let errors = std::panic::catch_unwind(dtt_core::close_all_nodes).unwrap_or_default();
    // The program's log function may no longer be called.
    for error in errors {
        log::write_to_stderr(error);
    }
    advance(Stage::Closed(Instant::now()));
}

/// Registers [`close_nodes`] with the C library. Returns false if that fails, and on Windows, which ends a process's threads before it
/// runs a library's handlers.
pub fn register() -> bool {
    unsafe extern "C" {
        safe fn atexit(handler: extern "C" fn()) -> std::ffi::c_int;
    }
    cfg!(unix) && atexit(close_nodes) == 0
}

/// Whether the program's code must no longer be called.
pub fn has_begun() -> bool {
    HAS_BEGUN.load(Ordering::SeqCst)
}

/// Wakes an event loop of a process that exits, once parked threads would go on.
pub(crate) fn after_parking(wakeup: Wakeup) {
    let mut deferred = DEFERRED.lock().unpoisoned();
    deferred.push(wakeup);

    // Without a thread, the loop sleeps on, and the next wakeup tries again.
    if deferred.len() == 1 && thread::Builder::new().name("dtt-exit".into()).spawn(run_deferred).is_err() {
        deferred.clear();
    }
}

fn run_deferred() {
    park(PARKING_LIMIT);

    let deferred = std::mem::take(&mut *DEFERRED.lock().unpoisoned());
    for wakeup in deferred {
        wakeup();
    }
}

/// Blocks a thread of the program while another one ends the process. The caller must hold no lock of the library.
pub fn park_if_exiting() {
    if !has_begun() || IS_EXITING_THREAD.get() {
        return;
    }
    park(if is_detached() { DETACHED_PARKING_LIMIT } else { PARKING_LIMIT });
}

fn park(limit: Duration) {
    let stage = STAGE.lock().unpoisoned();
    let stage = STAGE_CHANGED.wait_while(stage, |stage| *stage == Stage::Closing).unpoisoned();

    if let Stage::Closed(at) = *stage {
        let rest = limit.saturating_sub(at.elapsed());
        drop(STAGE_CHANGED.wait_timeout_while(stage, rest, |stage| *stage != Stage::Unparked));
    }
}

#[cfg(any(target_os = "linux", target_os = "android"))]
fn is_detached() -> bool {
    unsafe extern "C" {
        fn pthread_attr_getdetachstate(attributes: *const libc::pthread_attr_t, state: *mut libc::c_int)
        -> libc::c_int;
    }

    let mut attributes = std::mem::MaybeUninit::uninit();
    let mut state = libc::PTHREAD_CREATE_JOINABLE;
    // SAFETY: the attributes are read and destroyed only if the first call has initialized them.
    unsafe {
        if libc::pthread_getattr_np(libc::pthread_self(), attributes.as_mut_ptr()) == 0 {
            pthread_attr_getdetachstate(attributes.as_ptr(), &raw mut state);
            libc::pthread_attr_destroy(attributes.as_mut_ptr());
        }
    }
    state == libc::PTHREAD_CREATE_DETACHED
}

/// Other systems do not tell.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn is_detached() -> bool {
    false
}

/// For an explicit close. If it comes from a finalizer that runs even later than the library's, that may join its readers next.
pub fn unpark() {
    if IS_EXITING_THREAD.get() {
        advance(Stage::Unparked);
    }
}

/// Keeps an object that may no longer be destroyed. Otherwise, the program's leak checker would report it as lost.
pub(crate) fn keep_reachable(object: impl Send + 'static) {
    UNDESTROYED.lock().unpoisoned().push(Box::new(object));
}

fn advance(next: Stage) {
    *STAGE.lock().unpoisoned() = next;
    STAGE_CHANGED.notify_all();
}
