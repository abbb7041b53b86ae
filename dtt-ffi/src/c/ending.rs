//! Waiting for callbacks that have ended.

use std::time::{Duration, Instant};

use dtt_embed::ending::{self, Mark};

use super::{
    entry::{Outcome, entry},
    error::dtt_error_t,
    status::dtt_status_t,
};

/// A longer timeout could overflow the clock.
const LONGEST_WAIT: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// Waits until the callbacks that this thread has ended, and their destructors, have returned. Call this function before you free
/// what such a callback uses, or unload its code.
///
/// A thread ends:
/// - a topic's request handlers and its rotation, by freeing the last handle, queue or watch that keeps the topic open. Options of a join
///   keep their callbacks until they are freed too. This function does not wait for the topic to close.
/// - a handler of dtt_topic_serve, by freeing that handler's handle.
/// - the present and the replaced callbacks of a dtt_call_t, by freeing that handle.
/// - the callbacks whose last holder was a join or a sync of a dtt_call_t, by freeing that handle. This function then also waits until the
///   library has stopped the handle's pending call.
/// - the log's callback, by replacing it.
///
/// For the callback of a queue, use dtt_events_close. Inside any callback or destructor, this function does not wait.
/// `timeout_ms` may be DTT_FOREVER. Any thread. DTT_OK, DTT_TIMEOUT (a callback is still in use, and later calls do not wait for it).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_callbacks_wait(timeout_ms: u64, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || wait(Mark::FIRST, timeout_ms))
}

/// Returns a mark for dtt_callbacks_wait_since. A mark has a meaning only on the thread that took it, and needs no freeing. Any thread.
#[unsafe(no_mangle)]
pub extern "C" fn dtt_callbacks_mark() -> u64 {
    Mark::now().0
}

/// Like dtt_callbacks_wait, but only for the callbacks that this thread has ended since dtt_callbacks_mark returned `mark`. Earlier ones are
/// left to a later dtt_callbacks_wait. The destructors of dtt.hpp use this function, so that each waits only for its own callbacks.
///
/// Any thread. DTT_OK, DTT_TIMEOUT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_callbacks_wait_since(
    mark: u64,
    timeout_ms: u64,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || wait(Mark(mark), timeout_ms))
}

fn wait(since: Mark, timeout_ms: u64) -> Outcome {
    let limit = Duration::from_millis(timeout_ms).min(LONGEST_WAIT);
    Ok(ending::wait_for_ended(since, Instant::now() + limit)?)
}
