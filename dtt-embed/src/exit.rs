//! Closes the nodes of a process that exits, so that their last messages and writes reach the peers, and their logs are closed.
//!
//! This runs after the program's own exit handlers and destructors. By then its objects, its interpreter or its virtual machine are gone,
//! but its other threads still run. So no callback may begin, and no call may return to such a thread: it does not expect `CLOSED`.

use std::{
    cell::Cell,
    sync::{
        Condvar, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use dtt_core::sync::Unpoisoned;

use crate::fork;

/// How long threads stay parked after the nodes have closed. With Apple's static library, the destructors of the program's globals run
/// later still, and may join such a thread.
const PARKED_AFTER_CLOSING: Duration =
    if cfg!(target_vendor = "apple") { Duration::from_secs(2) } else { Duration::MAX };

#[derive(Debug, PartialEq, Eq)]
enum Stage {
    Closing,
    Closed,
    /// The program has closed something itself afterward.
    Unparked,
}

static HAS_BEGUN: AtomicBool = AtomicBool::new(false);
/// It has a meaning only once the exit has begun.
static STAGE: Mutex<Stage> = Mutex::new(Stage::Closing);
static STAGE_CHANGED: Condvar = Condvar::new();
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
    let _ = std::panic::catch_unwind(dtt_core::close_all_nodes);
    advance(Stage::Closed);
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

/// Whether the program's threads must not be woken.
pub(crate) fn parks_threads() -> bool {
    has_begun() && *STAGE.lock().unpoisoned() != Stage::Unparked
}

/// Blocks a thread of the program while another one ends the process. The caller must hold no lock of the library.
pub fn park_if_exiting() {
    if !has_begun() || IS_EXITING_THREAD.get() {
        return;
    }
    let stage = STAGE.lock().unpoisoned();
    let stage = STAGE_CHANGED.wait_while(stage, |stage| *stage == Stage::Closing).unpoisoned();
    drop(STAGE_CHANGED.wait_timeout_while(stage, PARKED_AFTER_CLOSING, |stage| *stage == Stage::Closed));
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
