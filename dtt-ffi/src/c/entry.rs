//! Every call begins here. This stops panics, calls in forked children, and returns into a program that has exited.

use std::{any::Any, panic::AssertUnwindSafe};

use dtt_embed::{exit, fork, mark_program_thread, runtime};

pub(super) use super::fault::{Fault, Outcome};
use super::{
    error::{dtt_error_t, report},
    handle::Out,
    status::dtt_status_t::{self, *},
};

/// Runs a call and returns its status.
pub(super) fn entry(error: *mut *mut dtt_error_t, call: impl FnOnce() -> Outcome) -> dtt_status_t {
    match guarded(call) {
        Ok(()) => DTT_OK,
        Err(fault) => {
            let status = fault.status;
            // This is no error: there is nothing yet.
            if status != DTT_EMPTY {
                report(error, fault);
            }
            status
        }
    }
}

/// Runs a call that returns no status. If it fails, in a forked child for example, it returns `otherwise`.
pub(super) fn answer<T>(otherwise: T, call: impl FnOnce() -> Outcome<T>) -> T {
    // The answer may be that something is closed.
    guarded(call).inspect(|_| exit::park_if_exiting()).unwrap_or(otherwise)
}

/// The same for a call that only reads the handle itself, without a lock. This works in a forked child, too.
pub(super) fn peek<T>(otherwise: T, call: impl FnOnce() -> Outcome<T>) -> T {
    caught(call).unwrap_or(otherwise)
}

/// Shows the caller bytes that belong to a handle, and writes their number. If the call fails, that is NULL and 0.
pub(super) fn view<'a>(length: *mut usize, call: impl FnOnce() -> Outcome<&'a [u8]>) -> *const u8 {
    let (data, size) = peek((std::ptr::null(), 0), || call().map(|bytes| (bytes.as_ptr(), bytes.len())));
    if let Ok(length) = Out::new(length, "length") {
        length.set(size);
    }
    data
}

/// Frees something. In a forked child it does nothing, since the object's threads run in the parent.
pub(super) fn release(free: impl FnOnce()) {
    let _ = guarded(|| {
        let _context = runtime::context();
        free();
        Ok(())
    });
}

fn guarded<T>(call: impl FnOnce() -> Outcome<T>) -> Outcome<T> {
    fork::check()?;
    mark_program_thread();
    // Closing at exit shows as a failure. Other calls return, since their thread may hold a lock that the exit needs.
    caught(call).inspect_err(|_| exit::park_if_exiting())
}

fn caught<T>(call: impl FnOnce() -> Outcome<T>) -> Outcome<T> {
    std::panic::catch_unwind(AssertUnwindSafe(call))
        .unwrap_or_else(|panic| Err(Fault::new(DTT_PANIC, format!("the library panicked: {}", text_of(&*panic)))))
}

fn text_of(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no text")
}
