//! Retained values: writing, reading and watching them.

use std::{
    collections::BTreeMap,
    ffi::{CString, c_char},
    sync::Arc,
    time::UNIX_EPOCH,
};

use dtt_core::{Error, Value};
use dtt_embed::{Watch, exit, holders::TopicUse, representable};

use super::{
    call,
    entry::{Fault, Outcome, entry, peek, release, view},
    error::dtt_error_t,
    handle::{self, Opaque, Out, Tagged},
    requests::time_limit,
    status::dtt_status_t::{self, *},
    topic::dtt_topic_t,
};

/// As `stores` of dtt_topic_set and dtt_topic_delete: the call waits for no other member to have the write.
pub const DTT_NO_STORES: i32 = -1;

/// The value of one key in a topic's table. It never changes, and any thread may read it.
pub struct dtt_value_t {
    value: Value,
    key: CString,
}

impl Opaque for dtt_value_t {
    const NAME: &'static str = "dtt_value_t";
}

impl dtt_value_t {
    fn new(value: Value) -> Self {
        Self { key: CString::new(value.key.as_str()).unwrap_or_default(), value }
    }
}

/// The values that matched a filter at one time, in the order of their keys. The list never changes, and any thread may read it.
pub struct dtt_values_t(Vec<Tagged<dtt_value_t>>);

impl Opaque for dtt_values_t {
    const NAME: &'static str = "dtt_values_t";
}

impl dtt_values_t {
    fn new(values: BTreeMap<String, Value>) -> Self {
        Self(values.into_values().map(dtt_value_t::new).map(Tagged::new).collect())
    }
}

/// The present values that match a filter, and then their changes: dtt_topic_watch. It keeps its topic open until it is closed or freed.
pub struct dtt_watch_t(Arc<Watch>, TopicUse);

impl Drop for dtt_watch_t {
    fn drop(&mut self) {
        // A pending dtt_call_t may still hold the watch, and would keep its topic open.
        self.0.discard();
    }
}

impl Opaque for dtt_watch_t {
    const NAME: &'static str = "dtt_watch_t";
}

/// Sets a key's retained value, which replaces the earlier one on every member. The `length` bytes are copied.
///
/// It returns once the write is in this node's table. With a log, that works offline unless the node is suspended, and
/// the write survives a crash of the process. Without a log, the first write waits until the node has caught up with
/// another member. Unless `stores` is DTT_NO_STORES, the call also waits for keepers, as dtt_topic_confirm does.
/// `timeout_ms` may be DTT_FOREVER. Members read the value with dtt_topic_watch or dtt_topic_values.
///
/// A key has 1 to 255 bytes of UTF-8 without NUL, `+` or `#`, and a slash separates its levels. A write wins over every
/// value of its key that this node has seen. Of concurrent writes, the same one wins everywhere: the later, if the
/// writers' clocks are right.
///
/// Any thread. Returns DTT_OK, or:
/// - DTT_INVALID_ARGUMENT: the key is invalid, or `stores` exceeds 8.
/// - DTT_TOO_LARGE: the content exceeds 64 KiB.
/// - DTT_TIMEOUT: `timeout_ms` has passed. dtt_error_is_written says whether the write has happened.
/// - DTT_REFUSED: the table would exceed `values.size`, or the topic is managed and this node may not write.
/// - DTT_SYSTEM: the log cannot be written, as on a full disk.
/// - DTT_CLOSED: the topic is closed.
/// - DTT_NULL, DTT_BAD_UTF8, DTT_BAD_LENGTH, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_set(
    topic: *mut dtt_topic_t,
    key: *const c_char,
    data: *const u8,
    length: usize,
    stores: i32,
    timeout_ms: u64,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (topic, key) = (handle::borrow(topic, "topic")?, handle::text(key, "key")?);
        if length > Value::MAX_CONTENT {
            return Err(Error::ValueTooLarge { size: length, limit: Value::MAX_CONTENT }.into());
        }
        let data = handle::bytes(data, length, "data")?;
        write(topic, key, Some(data), stores, timeout_ms)
    })
}

/// Deletes a key's value on every member. It is a write like dtt_topic_set, with the same statuses.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_delete(
    topic: *mut dtt_topic_t,
    key: *const c_char,
    stores: i32,
    timeout_ms: u64,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (topic, key) = (handle::borrow(topic, "topic")?, handle::text(key, "key")?);
        write(topic, key, None, stores, timeout_ms)
    })
}

fn write(topic: &dtt_topic_t, key: &str, content: Option<&[u8]>, stores: i32, timeout_ms: u64) -> Outcome {
    let stores = store_count(stores)?;
    topic.run_in_order((key, content, stores), |topic| {
        topic.write_in_order(key.to_owned(), content.map(<[u8]>::to_vec), stores, time_limit(timeout_ms))
    })
}

fn store_count(stores: i32) -> Outcome<Option<usize>> {
    match usize::try_from(stores) {
        Ok(stores) => Ok(Some(stores)),
        Err(_) if stores == DTT_NO_STORES => Ok(None),
        Err(_) => {
            let problem = format!("stores: {stores} is given, a count from 0 or DTT_NO_STORES is needed");
            Err(Fault::new(DTT_INVALID_ARGUMENT, problem))
        }
    }
}

/// The value that this node has for a key now. It asks no other member. If the key has no value, the call returns DTT_OK and writes NULL.
/// Free the value with dtt_value_free. Any thread. DTT_OK, DTT_CLOSED, DTT_INVALID_ARGUMENT (the key, or a topic of protocol version 1),
/// DTT_NULL, DTT_BAD_UTF8, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_get(
    topic: *const dtt_topic_t,
    key: *const c_char,
    out: *mut *mut dtt_value_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, topic) = (Out::new(out, "out")?, handle::borrow(topic, "topic")?);
        match topic.topic.get(handle::text(key, "key")?)? {
            Some(value) => out.give(dtt_value_t::new(value)),
            None => out.set(std::ptr::null_mut()),
        }
        Ok(())
    })
}

/// Catches up with the neighbors and the responding keepers, and lists the values whose keys match a filter. In a filter, `+` matches one
/// level, and a final `#` zero or more. `timeout_ms` may be DTT_FOREVER. Free the list with dtt_values_free.
///
/// Any thread. DTT_OK, DTT_TIMEOUT (also if no other member is there), DTT_REFUSED (those members have more values than this node has
/// room for), and the statuses of dtt_topic_get.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_values(
    topic: *mut dtt_topic_t,
    filter: *const c_char,
    timeout_ms: u64,
    out: *mut *mut dtt_values_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, topic) = (Out::new(out, "out")?, handle::borrow(topic, "topic")?);
        let (filter, limit) = (handle::text(filter, "filter")?.to_owned(), time_limit(timeout_ms));
        out.give(dtt_values_t::new(
            topic.run(filter.clone(), move |topic| async move { topic.values(&filter, limit).await })??,
        ));
        Ok(())
    })
}

/// Like dtt_topic_values, with what this node has now. It asks no other member, so it works offline. The statuses are those of
/// dtt_topic_get.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_local_values(
    topic: *const dtt_topic_t,
    filter: *const c_char,
    out: *mut *mut dtt_values_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, topic) = (Out::new(out, "out")?, handle::borrow(topic, "topic")?);
        out.give(dtt_values_t::new(topic.topic.local_values(handle::text(filter, "filter")?)?));
        Ok(())
    })
}

/// Follows the retained values whose keys match a filter.
///
/// In a filter, `+` matches one level of a key, and a final `#` zero or more.
///
/// The call returns at once. dtt_watch_next yields the values that this node has now, and then each change, this node's
/// own too, until the topic closes. Free the watch with dtt_watch_free.
///
/// dtt_value_is_replayed tells present values from changes. dtt_value_is_deleted marks a deletion. A slow reader skips
/// intermediate values of a key, and always gets the latest. To wait until the node has the other members' values, use
/// dtt_topic_values.
///
/// Any thread. Returns DTT_OK, or:
/// - DTT_INVALID_ARGUMENT: the filter is invalid, or `values.keys` excludes every key that it could match.
/// - DTT_REFUSED: this node was removed from the managed topic.
/// - DTT_CLOSED: the topic is closed.
/// - DTT_NULL, DTT_BAD_UTF8, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_watch(
    topic: *mut dtt_topic_t,
    filter: *const c_char,
    out: *mut *mut dtt_watch_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, topic) = (Out::new(out, "out")?, handle::borrow(topic, "topic")?);
        let watch = Watch::new(&topic.topic, handle::text(filter, "filter")?)??;
        out.give(dtt_watch_t(Arc::new(watch), topic.listeners.holders().use_topic(&topic.topic)));
        Ok(())
    })
}

/// Waits for the next value, at most `timeout_ms` milliseconds, or without a limit if that is DTT_FOREVER. Free the value with
/// dtt_value_free. An event loop calls this inside a dtt_call_t; freeing that loses no value. Several threads may call this at once.
/// dtt_watch_close, dtt_topic_close and dtt_node_close wake them. DTT_OK, DTT_TIMEOUT, DTT_CLOSED (the watch has ended), DTT_NULL,
/// DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_watch_next(
    watch: *mut dtt_watch_t,
    timeout_ms: u64,
    out: *mut *mut dtt_value_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, watch) = (Out::new(out, "out")?, handle::borrow(watch, "watch")?);
        // The caller's thread polls it. A task could take a value after the caller has given up.
        let next = call::wait(Arc::as_ptr(&watch.0), || {
            let watch = watch.0.clone();
            Box::pin(async move { tokio::time::timeout(time_limit(timeout_ms), watch.next()).await })
        })?;
        let next = next.map_err(|_| Fault::new(DTT_TIMEOUT, format!("no value came within {timeout_ms} ms")))??;
        out.give(dtt_value_t::new(next.ok_or_else(|| Fault::new(DTT_CLOSED, "the watch has ended"))?));
        Ok(())
    })
}

/// Ends a watch, and drops the values in it. Calls that wait return DTT_CLOSED. Closing twice is fine. It never waits. Any thread. DTT_OK,
/// DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_watch_close(watch: *mut dtt_watch_t, error: *mut *mut dtt_error_t) -> dtt_status_t {
    entry(error, || {
        exit::unpark();
        let watch = handle::borrow(watch, "watch")?;
        watch.0.discard();
        watch.1.end();
        Ok(())
    })
}

/// Frees a watch, and never waits. NULL is fine. Any thread. No other thread may be in a call with this watch.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_watch_free(watch: *mut dtt_watch_t) {
    release(|| drop(handle::take(watch)));
}

/// The number of values in a list. 0 for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_values_count(values: *const dtt_values_t) -> usize {
    peek(0, || Ok(handle::borrow(values, "values")?.0.len()))
}

/// The value at this place, from 0 on. It belongs to the list, and is valid as long as that. NULL after the last one. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_values_get(values: *const dtt_values_t, index: usize) -> *const dtt_value_t {
    peek(std::ptr::null(), || Ok(handle::borrow(values, "values")?.0.get(index).map_or(std::ptr::null(), Tagged::view)))
}

/// Frees a list with its values. NULL is fine. Any thread, also in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_values_free(values: *mut dtt_values_t) {
    drop(handle::take(values));
}

/// The value's key, in UTF-8. It is never NULL, and valid as long as the value. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_value_key(value: *const dtt_value_t) -> *const c_char {
    peek(c"".as_ptr(), || Ok(handle::borrow(value, "value")?.key.as_ptr()))
}

/// The value's content. It is valid as long as the value. `length` may be NULL. If the content is empty or deleted, the length is 0, and
/// the pointer may have any value. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_value_data(value: *const dtt_value_t, length: *mut usize) -> *const u8 {
    view(length, || Ok(handle::borrow(value, "value")?.value.content.as_deref().unwrap_or_default()))
}

/// Whether the key was deleted. Only a watch gives such a value. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_value_is_deleted(value: *const dtt_value_t) -> bool {
    peek(false, || Ok(handle::borrow(value, "value")?.value.content.is_none()))
}

/// Whether a watch gives it as a present value, and not as a change: this node had it when the watch began, or got it by its first catch-up
/// with another member. False outside of a watch. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_value_is_replayed(value: *const dtt_value_t) -> bool {
    peek(false, || Ok(handle::borrow(value, "value")?.value.replayed))
}

/// The member that wrote the value, as its signature proves: DTT_ID_LEN bytes that are valid as long as the value. NULL for NULL. Any
/// thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_value_author(value: *const dtt_value_t) -> *const u8 {
    peek(std::ptr::null(), || Ok(handle::borrow(value, "value")?.value.author.as_bytes().as_ptr()))
}

/// When the value was written, by its author's clock, which may be wrong: unix time in milliseconds, in the year 9999 at most. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_value_sent_at_ms(value: *const dtt_value_t) -> u64 {
    peek(0, || {
        let sent_at = representable(handle::borrow(value, "value")?.value.sent_at);
        Ok(sent_at.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64)
    })
}

/// Frees a value of dtt_topic_get or dtt_watch_next. NULL is fine. Any thread, also in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_value_free(value: *mut dtt_value_t) {
    drop(handle::take(value));
}
