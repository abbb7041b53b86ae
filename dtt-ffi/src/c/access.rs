//! Managed topics: invitations, roles and removal.

use std::{
    ffi::{c_char, c_int},
    time::Duration,
};

use dtt_core::{EndpointId, Error, KeptHistory, Role, Ticket, parse};
use dtt_embed::access;

use super::{
    entry::{Fault, Outcome, entry},
    error::dtt_error_t,
    handle::{self, Out},
    ids::DTT_ID_LEN,
    status::dtt_status_t::{self, DTT_INVALID_ARGUMENT},
    ticket,
    topic::dtt_topic_t,
};

/// What a key may do on a managed topic.
#[repr(i32)]
pub enum dtt_role_t {
    /// Receives, stores and forwards messages, and sends and answers requests.
    DTT_ROLE_READER = 0,
    /// Also publishes.
    DTT_ROLE_WRITER = 1,
    /// Also invites and removes.
    DTT_ROLE_ADMIN = 2,
    /// Only in the list of dtt_topic_access.
    DTT_ROLE_REMOVED = 3,
}

fn role_of(number: i32) -> Outcome<Role> {
    let role = [Role::Reader, Role::Writer, Role::Admin].into_iter().find(|role| *role as i32 == number);
    role.ok_or_else(|| Fault::new(DTT_INVALID_ARGUMENT, format!("role: {number}, but 0 to 2 are allowed")))
}

/// The ids that stand one after another in `bytes`.
pub(super) fn ids_of(bytes: &[u8]) -> Outcome<Vec<EndpointId>> {
    Ok(bytes.chunks(DTT_ID_LEN).map(parse::endpoint_id).collect::<Result<_, _>>()?)
}

/// The ticket of a new managed topic, which only the node with the id `owner` and those that it admits can join. Each needs a secret key of
/// its own, and `log.path` or `state_dir`; the owner needs `log.path`. Free it with dtt_string_free.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_ticket_managed(
    owner: *const u8,
    owner_len: usize,
    out: *mut *mut c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, owner) = (Out::new(out, "out")?, handle::array::<DTT_ID_LEN>(owner, owner_len, "owner")?);
        ticket::give(&Ticket::managed(parse::endpoint_id(&owner)?), out);
        Ok(())
    })
}

/// Creates an invitation: a ticket that admits one key to a managed topic, with a dtt_role_t. Free it with
/// dtt_string_free.
///
/// It returns once the owner has stored the invitation. Send it to the guest privately, since it contains the topic's
/// secret. The guest passes it to dtt_node_join_ticket while the owner is online. dtt_topic_cancel_invitation revokes
/// an unused invitation.
///
/// The owner's clock decides when the invitation expires. Only the owner and admins may invite, manage invitations,
/// grant, remove others or collect, and those calls fail in the same ways.
///
/// Any thread. Returns DTT_OK, or:
/// - DTT_INVALID_ARGUMENT: the topic is not managed, the role is invalid, or `expires_ms` is not between 1 s and 365
///   days.
/// - DTT_REFUSED: this node is neither the owner nor an admin, or the owner denies it, as when 1,024 invitations are
///   open.
/// - DTT_NOT_A_MEMBER: the owner cannot be reached.
/// - DTT_LOST: the owner's answer did not arrive. Repeating the call is safe.
/// - DTT_SYSTEM: the owner's disk is full.
/// - DTT_CLOSED: the topic is closed.
/// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_invite(
    topic: *mut dtt_topic_t,
    role: i32,
    expires_ms: u64,
    out: *mut *mut c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || invite(topic, role, expires_ms, None, out))
}

/// Like dtt_topic_invite, and the guest gets a name of at most 64 bytes, without control characters: see dtt_topic_names.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_invite_named(
    topic: *mut dtt_topic_t,
    role: i32,
    expires_ms: u64,
    name: *const c_char,
    out: *mut *mut c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || invite(topic, role, expires_ms, Some(handle::text(name, "name")?), out))
}

fn invite(topic: *mut dtt_topic_t, role: i32, expires_ms: u64, name: Option<&str>, out: *mut *mut c_char) -> Outcome {
    let out = Out::new(out, "out")?;
    let topic = handle::borrow(topic, "topic")?;
    let arguments = (role, expires_ms, name);
    let role = role_of(role)?;
    let expires = Duration::from_millis(expires_ms);
    let name = name.map(str::to_owned);
    ticket::give(&topic.run(arguments, move |topic| access::invite(topic, role, expires, name))??, out);
    Ok(())
}

/// Revokes an invitation. Fails if it has been used.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_cancel_invitation(
    topic: *mut dtt_topic_t,
    ticket: *const c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (topic, invitation) = (handle::borrow(topic, "topic")?, ticket::read(ticket)?);
        Ok(topic.run(handle::text(ticket, "ticket")?, |topic| async move {
            topic.cancel_invitation(&invitation).await
        })??)
    })
}

/// Admits `count` keys of DTT_ID_LEN bytes each, at most 256, or raises their role. They join by the topic's ticket.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_grant(
    topic: *mut dtt_topic_t,
    ids: *const u8,
    count: usize,
    role: i32,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || grant(topic, ids, count, role, None))
}

/// Like dtt_topic_grant, and each key gets a name as in dtt_topic_invite_named. An empty name deletes the present one.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_grant_named(
    topic: *mut dtt_topic_t,
    ids: *const u8,
    count: usize,
    role: i32,
    name: *const c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || grant(topic, ids, count, role, Some(handle::text(name, "name")?)))
}

fn grant(topic: *mut dtt_topic_t, ids: *const u8, count: usize, role: i32, name: Option<&str>) -> Outcome {
    let topic = handle::borrow(topic, "topic")?;
    let ids = handle::bytes(ids, count.saturating_mul(DTT_ID_LEN), "ids")?;
    let arguments = (ids, role, name);
    let keys = ids_of(ids)?;
    let role = role_of(role)?;
    let name = name.map(str::to_owned);
    Ok(topic.run(arguments, move |topic| access::grant(topic, keys, role, name))??)
}

/// Removes a key for good. Nothing that this node publishes afterward reaches it. A member leaves by removing its own key.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_remove(
    topic: *mut dtt_topic_t,
    id: *const u8,
    id_len: usize,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (topic, key) = (handle::borrow(topic, "topic")?, parse::endpoint_id(handle::bytes(id, id_len, "id")?)?);
        Ok(topic.run(key, move |topic| async move { topic.remove(key).await })??)
    })
}

/// Removes a key whose holder may be hostile. Of its messages, only those in the owner's log stay valid.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_remove_stolen(
    topic: *mut dtt_topic_t,
    id: *const u8,
    id_len: usize,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (topic, key) = (handle::borrow(topic, "topic")?, parse::endpoint_id(handle::bytes(id, id_len, "id")?)?);
        topic.run(key, move |topic| async move {
            topic.remove_with(key, KeptHistory::OwnerOnly, Duration::ZERO).await
        })??;
        Ok(())
    })
}

/// The access list, with the owner first: up to `capacity` ids of DTT_ID_LEN bytes each, and as many dtt_role_t of one byte. `count` gets
/// the length of the whole list. `has_conflict` gets 1 while the owner has yet to merge lists that contradict each other.
///
/// When this node learns that it was removed, the topic closes, and this gives DTT_REFUSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_access(
    topic: *const dtt_topic_t,
    ids: *mut u8,
    roles: *mut u8,
    capacity: usize,
    count: *mut usize,
    version: *mut u64,
    has_conflict: *mut c_int,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (topic, count) = (handle::borrow(topic, "topic")?, Out::new(count, "count")?);
        let (version, has_conflict) = (Out::new(version, "version")?, Out::new(has_conflict, "has_conflict")?);
        let ids = handle::room(ids, capacity.saturating_mul(DTT_ID_LEN), "ids")?;
        let (roles, list) = (handle::room(roles, capacity, "roles")?, topic.topic.access()?);
        let removed = list.removed.iter().map(|id| (id, dtt_role_t::DTT_ROLE_REMOVED as u8));
        let entries = list.members.iter().map(|(id, role)| (id, *role as u8)).chain(removed);
        for ((id, role), entry) in ids.as_chunks_mut::<DTT_ID_LEN>().0.iter_mut().zip(roles).zip(entries) {
            id.copy_from_slice(entry.0.as_bytes());
            *role = entry.1;
        }
        count.set(list.members.len() + list.removed.len());
        version.set(list.version);
        has_conflict.set(list.has_conflict.into());
        Ok(())
    })
}

/// Waits for an access list with a higher version. Gives DTT_TIMEOUT, DTT_CLOSED, or DTT_REFUSED once this node was removed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_wait_access(
    topic: *mut dtt_topic_t,
    version: u64,
    timeout_ms: u64,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (topic, after) = (handle::borrow(topic, "topic")?, Duration::from_millis(timeout_ms));
        Ok(topic.run(version, move |topic| async move {
            let changed = tokio::time::timeout(after, topic.access_after(version)).await;
            changed.unwrap_or(Err(Error::Timeout { what: "wait_access", after })).map(drop)
        })??)
    })
}
