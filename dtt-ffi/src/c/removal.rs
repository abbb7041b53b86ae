//! The report of a removal, and collecting a removed key's messages.

use std::ptr::null;

use dtt_core::{KeptHistory, Removal, parse};

use super::{
    access::ids_of,
    entry::{Fault, Outcome, entry, peek},
    error::dtt_error_t,
    handle::{self, Opaque, Out},
    ids::DTT_ID_LEN,
    requests::time_limit,
    status::dtt_status_t::{self, DTT_INVALID_ARGUMENT},
    topic::dtt_topic_t,
};

/// Which messages of a removed key stay valid.
#[repr(i32)]
pub enum dtt_kept_history_t {
    /// Those that the owner or a reachable keeper has.
    DTT_HISTORY_REACHABLE = 0,
    /// Only those in the owner's log. This is for a stolen key, whose thief can publish to keepers until they learn of the removal.
    DTT_HISTORY_OWNER_ONLY = 1,
}

fn history_of(number: i32) -> Outcome<KeptHistory> {
    match number {
        0 => Ok(KeptHistory::Reachable),
        1 => Ok(KeptHistory::OwnerOnly),
        _ => Err(Fault::new(DTT_INVALID_ARGUMENT, format!("history: {number}, but 0 and 1 are allowed"))),
    }
}

/// What has become of a removed key's messages. It never changes, and any thread may read it.
pub struct dtt_removal_t(Removal);

impl Opaque for dtt_removal_t {
    const NAME: &'static str = "dtt_removal_t";
}

/// Removes another key as dtt_topic_remove does, and keeps the messages that a dtt_kept_history_t names. Then it waits up to `timeout_ms`,
/// which may be DTT_FOREVER, until the owner has collected them. If the key was removed before, it starts no collection. Free the report
/// with dtt_removal_free.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_remove_with(
    topic: *mut dtt_topic_t,
    id: *const u8,
    id_len: usize,
    history: i32,
    timeout_ms: u64,
    out: *mut *mut dtt_removal_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let out = Out::new(out, "out")?;
        let topic = handle::borrow(topic, "topic")?;
        let key = parse::endpoint_id(&handle::array::<DTT_ID_LEN>(id, id_len, "id")?)?;
        let kept = history_of(history)?;
        let removal = topic.run((key, history), move |topic| async move {
            topic.remove_with(key, kept, time_limit(timeout_ms)).await
        })??;
        out.give(dtt_removal_t(removal));
        Ok(())
    })
}

/// Has the owner collect a removed key's messages again, from `count` keepers of DTT_ID_LEN bytes each, at most 8. Without any, it asks the
/// advertised ones. Whatever these keepers hold of that key becomes valid. It takes up to 30 s. Free the report with dtt_removal_free.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_collect_history(
    topic: *mut dtt_topic_t,
    id: *const u8,
    id_len: usize,
    keepers: *const u8,
    count: usize,
    out: *mut *mut dtt_removal_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let out = Out::new(out, "out")?;
        let topic = handle::borrow(topic, "topic")?;
        let key = parse::endpoint_id(&handle::array::<DTT_ID_LEN>(id, id_len, "id")?)?;
        let ids = handle::bytes(keepers, count.saturating_mul(DTT_ID_LEN), "keepers")?;
        let keepers = ids_of(ids)?;
        let removal =
            topic.run((key, ids), move |topic| async move { topic.collect_history(key, &keepers).await })??;
        out.give(dtt_removal_t(removal));
        Ok(())
    })
}

/// How many of the key's messages and values stay valid. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_removal_kept(removal: *const dtt_removal_t) -> u64 {
    peek(0, || Ok(handle::borrow(removal, "removal")?.0.kept))
}

/// Whether the owner has yet to finish collecting. It goes on by itself, also after a restart. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_removal_is_pending(removal: *const dtt_removal_t) -> bool {
    peek(false, || Ok(handle::borrow(removal, "removal")?.0.is_pending))
}

/// A keeper that did not answer, from 0 on: DTT_ID_LEN bytes that are valid as long as the report. NULL after the last one. Messages that
/// only these keepers hold are void until dtt_topic_collect_history reaches them. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_removal_unanswered(removal: *const dtt_removal_t, index: usize) -> *const u8 {
    peek(null(), || {
        Ok(handle::borrow(removal, "removal")?
            .0
            .unanswered
            .get(index)
            .map_or(null(), |keeper| keeper.as_bytes().as_ptr()))
    })
}

/// Frees a report. NULL is fine. Any thread, also in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_removal_free(removal: *mut dtt_removal_t) {
    drop(handle::take(removal));
}
