//! Closes the nodes of a process that exits, so that their last messages and writes reach the peers, and their logs are closed.
//!
//! This runs after the program's own exit handlers and destructors, which may still use the nodes. By then the program's objects, its
//! interpreter or its virtual machine are gone, so no callback may begin. Windows ends a process's threads before it tells a library, so
//! nothing can be closed there.

use std::{
    ffi::c_void,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

use dtt_core::sync::Unpoisoned;

static HAS_BEGUN: AtomicBool = AtomicBool::new(false);
/// The addresses of the program's objects whose destructors were not called.
static UNDESTROYED: Mutex<Vec<usize>> = Mutex::new(Vec::new());

/// Whether the program's code must no longer be called.
pub(crate) fn has_begun() -> bool {
    // A linker takes the handler from the static library only if something refers to it.
    #[cfg(unix)]
    std::hint::black_box(&HANDLER);
    HAS_BEGUN.load(Ordering::Relaxed)
}

/// Keeps a pointer to an object that may no longer be destroyed. Otherwise, the program's leak checker would report that object as lost.
pub(crate) fn keep_reachable(userdata: *mut c_void) {
    UNDESTROYED.lock().unpoisoned().push(userdata.addr());
}

#[cfg(unix)]
extern "C" fn close_nodes() {
    // A forked child has neither the threads nor the nodes.
    if dtt_embed::fork::check().is_ok() {
        HAS_BEGUN.store(true, Ordering::Relaxed);
        // A panic must not cross into the C library, and the process ends either way.
        let _ = std::panic::catch_unwind(dtt_core::close_all_nodes);
    }
}

#[cfg(all(unix, not(target_vendor = "apple")))]
#[used]
#[unsafe(link_section = ".fini_array")]
static HANDLER: extern "C" fn() = close_nodes;

/// Apple's loader runs no finalizers. Exit handlers run in reverse order, so one that is registered at load time comes last.
#[cfg(target_vendor = "apple")]
#[used]
#[unsafe(link_section = "__DATA,__mod_init_func")]
static HANDLER: extern "C" fn() = register;

#[cfg(target_vendor = "apple")]
extern "C" fn register() {
    unsafe extern "C" {
        safe fn atexit(handler: extern "C" fn()) -> std::ffi::c_int;
    }
    atexit(close_nodes);
}
