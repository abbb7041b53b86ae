//! Who is in a topic, and what each member says of itself.

use std::ffi::c_char;

use dtt_core::Member;

use super::{
    entry::{entry, peek},
    error::dtt_error_t,
    events::dtt_events_t,
    handle::{self, Opaque, Out, Tagged},
    member::dtt_member_t,
    status::dtt_status_t,
    topic::dtt_topic_t,
};

/// The members of a topic at one time: dtt_topic_members. The list never changes, and any thread may read it.
pub struct dtt_members_t(Vec<Tagged<dtt_member_t>>);

impl dtt_members_t {
    pub(super) fn new(members: Vec<Member>) -> Self {
        Self(members.into_iter().map(dtt_member_t::tagged).collect())
    }
}

impl Opaque for dtt_members_t {
    const NAME: &'static str = "dtt_members_t";
}

/// Lists the other members of a version 2 topic, neighbors or not, as they are now. Free the list with dtt_members_free.
///
/// The first call asks the neighbors, who ask theirs, and takes 2 s at most. From then on, the topic follows who comes and goes, and
/// its queues get DTT_EVENT_MEMBER_JOINED, DTT_EVENT_MEMBER_CHANGED and DTT_EVENT_MEMBER_LEFT. Who leaves is gone at once. Who is
/// killed or cut off is gone within 15 s. Any thread. DTT_OK, DTT_CLOSED, DTT_INVALID_ARGUMENT on a topic of protocol version 1,
/// DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_members(
    topic: *mut dtt_topic_t,
    out: *mut *mut dtt_members_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, topic) = (Out::new(out, "out")?, handle::borrow(topic, "topic")?);
        let members = topic.run((), |topic| async move { topic.members().await })??;
        out.give(dtt_members_t::new(members));
        Ok(())
    })
}

/// Takes an event queue of who comes, changes and goes, and of nothing else. It begins with DTT_EVENT_MEMBER_JOINED for each member that is
/// there, however late it is taken, and turns on presence like dtt_topic_members. It never lags: a reader that falls behind gets the net
/// change. Free the queue with dtt_events_free. Any thread. DTT_OK, DTT_CLOSED, DTT_INVALID_ARGUMENT on a topic of protocol version 1,
/// DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_member_changes(
    topic: *mut dtt_topic_t,
    out: *mut *mut dtt_events_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, topic) = (Out::new(out, "out")?, handle::borrow(topic, "topic")?);
        out.give(dtt_events_t::of_members(&topic.topic, topic.listeners.clone())?);
        Ok(())
    })
}

/// Sets this node's name on the topic, which other members see: at most 64 bytes. Several members may have the same name. Any thread.
/// DTT_OK, DTT_INVALID_ARGUMENT (it is too long, or the topic has protocol version 1), DTT_NULL, DTT_BAD_UTF8, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_set_nick(
    topic: *mut dtt_topic_t,
    nick: *const c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (topic, nick) = (handle::borrow(topic, "topic")?, handle::text(nick, "nick")?.to_owned());
        Ok(topic.run(nick.clone(), |topic| async move { topic.set_nick(nick) })??)
    })
}

/// Sets what this node says of itself to the other members: `length` bytes, at most 1,024. Any thread. DTT_OK, DTT_INVALID_ARGUMENT
/// (it is too long, or the topic has protocol version 1), DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_set_status(
    topic: *mut dtt_topic_t,
    status: *const u8,
    length: usize,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (topic, status) = (handle::borrow(topic, "topic")?, handle::bytes(status, length, "status")?.to_vec());
        Ok(topic.run(status.clone(), |topic| async move { topic.set_status(status) })??)
    })
}

/// The number of members in a list. 0 for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_members_count(members: *const dtt_members_t) -> usize {
    peek(0, || Ok(handle::borrow(members, "members")?.0.len()))
}

/// The member at this place, from 0 on. It is valid as long as the list. NULL after the last one. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_members_get(members: *const dtt_members_t, index: usize) -> *const dtt_member_t {
    peek(std::ptr::null(), || {
        Ok(handle::borrow(members, "members")?.0.get(index).map_or(std::ptr::null(), Tagged::view))
    })
}

/// Frees a list with its members. NULL is fine. Any thread, also in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_members_free(members: *mut dtt_members_t) {
    drop(handle::take(members));
}
