//! The library's log, by callback.

use std::{
    ffi::{CString, c_char, c_void},
    sync::{Arc, Mutex},
};

use dtt_embed::{
    Unpoisoned,
    ending::Registration,
    in_callback,
    log::{self, LEVELS, Level, Sink},
};

use super::{
    entry::{Fault, entry},
    error::dtt_error_t,
    handle::{self, Userdata, dtt_destructor_t},
    status::dtt_status_t::{self, *},
};

/// The present callback.
static PRESENT: Mutex<Option<(Sink, Registration)>> = Mutex::new(None);

/// The levels of the log. Each includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum dtt_log_level_t {
    /// Nothing.
    DTT_LOG_OFF = 0,
    /// Something failed for good.
    DTT_LOG_ERROR = 1,
    /// Something failed, and the library tries again.
    DTT_LOG_WARN = 2,
    /// Rare events: a node starts or ends.
    DTT_LOG_INFO = 3,
    /// Frequent events: records, lookups, dials.
    DTT_LOG_DEBUG = 4,
    /// Everything.
    DTT_LOG_TRACE = 5,
}

/// The library calls this function for each log line, with its level (one of dtt_log_level_t), where it comes from
/// ("dtt::topic" for example), and the text. Both are UTF-8 and valid during the call. Several threads may call at
/// once. The function must be quick, must not throw, and must not call dtt functions that take a node, a topic, an
/// event queue or a testnet. The log never has secrets in it.
pub type dtt_log_callback_t =
    Option<extern "C" fn(userdata: *mut c_void, level: i32, target: *const c_char, message: *const c_char)>;

/// Makes the library call a function for each log line up to `level` (one of dtt_log_level_t). It applies to the whole
/// process and replaces the present function. The library's own lines come at any level, those of the libraries below
/// it only as errors and warnings. DTT_LOG_OFF or a NULL `callback` ends the log.
///
/// When the callback was replaced and its last call has returned, the library calls `destructor` (which may be NULL)
/// with `userdata`, exactly once. If this function fails, it does not call the destructor. Any thread, but not inside a
/// log callback. DTT_OK, DTT_UNKNOWN_OPTION, DTT_BUSY (the process has another subscriber of Rust's `tracing`).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_log_set_callback(
    level: i32,
    callback: dtt_log_callback_t,
    userdata: *mut c_void,
    destructor: dtt_destructor_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let level = usize::try_from(level)
            .ok()
            .filter(|level| *level <= dtt_log_level_t::DTT_LOG_TRACE as usize)
            .ok_or_else(|| Fault::unknown_option("level", level, "0 to 5"))?;
        if !log::claim() {
            return Err(Fault::new(DTT_BUSY, "the process has another subscriber of Rust's tracing already"));
        }
        let userdata = Userdata::new(userdata, destructor);
        // Without a callback, nothing uses `userdata`, so its destructor runs at once.
        let next = callback.filter(|_| level > 0).map(|callback| sink(callback, userdata));

        let mut present = PRESENT.lock().unpoisoned();
        log::set(next.as_ref().map(|(sink, _)| (level, sink.clone())));
        let replaced = std::mem::replace(&mut *present, next);
        drop(present);
        // The last step, since its destructor may set a callback again.
        drop(replaced);
        Ok(())
    })
}

/// Reports that a function of the program has failed, as a wrapper in another language does with the exception of a request
/// handler. The library logs the text as a warning, or writes it to standard error if no log callback takes warnings. Any thread, but
/// not inside the log callback. DTT_OK, DTT_NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_log_failure(text: *const c_char, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || {
        // The text of an exception may have another encoding.
        log::warn_of_callback(handle::c_text(text, "text")?.to_string_lossy());
        Ok(())
    })
}

fn sink(
    callback: extern "C" fn(*mut c_void, i32, *const c_char, *const c_char),
    mut userdata: Userdata,
) -> (Sink, Registration) {
    let registration = userdata.register();
    let userdata = Arc::new(userdata.into_foreign());
    let sink: Sink = Arc::new(move |level, target, text| {
        let [target, text] =
            [target, &text].map(|text| CString::new(text.replace('\0', "\u{FFFD}")).unwrap_or_default());
        userdata.call(move |userdata| {
            in_callback(|| callback(userdata.pointer(), number(level), target.as_ptr(), text.as_ptr()));
        });
    });
    (sink, registration)
}

fn number(level: Level) -> i32 {
    LEVELS.iter().position(|known| *known == level).map_or(0, |place| place as i32 + 1)
}
