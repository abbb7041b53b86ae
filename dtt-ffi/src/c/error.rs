//! Errors with a message.

use std::ffi::{CString, c_char};

use super::{
    fault::Fault,
    handle::{self, Opaque},
    status::dtt_status_t,
};

/// Why a call failed: a status and a message that names the argument, the limit and the value. It never has secrets in
/// it.
///
/// Every function that can fail takes a `dtt_error_t **` as its last argument. It may be NULL. If the call fails and
/// the argument is not NULL, the call writes a new error to it, without looking at the old value. The caller frees the
/// error with dtt_error_free. If the call works, it writes nothing.
pub struct dtt_error_t {
    status: dtt_status_t,
    message: CString,
    is_written: bool,
    is_log_locked: bool,
    refusal: CString,
}

impl Opaque for dtt_error_t {
    const NAME: &'static str = "dtt_error_t";
}

/// Hands a fault to the caller, if it asked for the message.
pub(super) fn report(error: *mut *mut dtt_error_t, fault: Fault) {
    if let Ok(out) = handle::Out::new(error, "error") {
        let message = CString::new(fault.message.replace('\0', "\u{FFFD}")).unwrap_or_default();
        out.give(dtt_error_t {
            status: fault.status,
            message,
            is_written: fault.is_written,
            is_log_locked: fault.is_log_locked,
            refusal: CString::new(fault.refusal.map_or("", dtt_core::Refusal::name)).unwrap_or_default(),
        });
    }
}

/// The status of the failed call. DTT_NULL or DTT_BAD_HANDLE if the argument is not an error. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_error_status(error: *const dtt_error_t) -> dtt_status_t {
    match handle::borrow(error, "error") {
        Ok(error) => error.status,
        Err(fault) => fault.status,
    }
}

/// The message in UTF-8. It is never NULL, and valid until the error is freed. For NULL it is an empty text. Any
/// thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_error_message(error: *const dtt_error_t) -> *const c_char {
    handle::borrow(error, "error").map_or(c"".as_ptr(), |error| error.message.as_ptr())
}

/// Whether dtt_topic_set or dtt_topic_delete has written although it returned DTT_TIMEOUT. Only the confirmation of the `stores` is missing
/// then, and the node goes on spreading the write. False for every other error, and for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_error_is_written(error: *const dtt_error_t) -> bool {
    handle::borrow(error, "error").is_ok_and(|error| error.is_written)
}

/// Whether a join has returned DTT_INVALID_ARGUMENT because another process has the topic's log open, or dtt_node_spawn because
/// another node runs on the `dir`. The option `log.lock_wait` lets both wait for that.
/// False for every other error, and for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_error_is_log_locked(error: *const dtt_error_t) -> bool {
    handle::borrow(error, "error").is_ok_and(|error| error.is_log_locked)
}

/// Why a call has returned DTT_REFUSED, as a fixed name such as "removed" or "invitation_expired". Later versions may have more names. It
/// is an empty text for every other error, and for NULL. It is valid until the error is freed. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_error_refusal(error: *const dtt_error_t) -> *const c_char {
    handle::borrow(error, "error").map_or(c"".as_ptr(), |error| error.refusal.as_ptr())
}

/// Frees an error. NULL is fine. Any thread, also in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_error_free(error: *mut dtt_error_t) {
    drop(handle::take(error));
}
