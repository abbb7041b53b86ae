//! The open invitations of a managed topic.

use std::{
    ffi::{CString, c_char},
    ptr::null,
};

use dtt_core::OpenInvitation;

use super::{
    access::dtt_role_t,
    entry::{entry, peek},
    error::dtt_error_t,
    handle::{self, Opaque, Out, Tagged},
    status::dtt_status_t,
    topic::dtt_topic_t,
};

/// An invitation that can still be used. It belongs to a dtt_invitations_t, and is valid as long as that. Any thread may read it.
pub struct dtt_invitation_t {
    invitation: OpenInvitation,
    handle: CString,
    name: CString,
}

impl Opaque for dtt_invitation_t {
    const NAME: &'static str = "dtt_invitation_t";
}

impl dtt_invitation_t {
    fn tagged(invitation: OpenInvitation) -> Tagged<Self> {
        let handle = CString::new(invitation.handle.as_str()).unwrap_or_default();
        let name = CString::new(invitation.name.as_deref().unwrap_or_default()).unwrap_or_default();
        Tagged::new(Self { invitation, handle, name })
    }
}

/// The open invitations at one time, the oldest first. The list never changes, and any thread may read it.
pub struct dtt_invitations_t(Vec<Tagged<dtt_invitation_t>>);

impl Opaque for dtt_invitations_t {
    const NAME: &'static str = "dtt_invitations_t";
}

/// Asks the owner for the invitations that can still be used. Free the list with dtt_invitations_free. It fails like dtt_topic_invite.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_invitations(
    topic: *mut dtt_topic_t,
    out: *mut *mut dtt_invitations_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let out = Out::new(out, "out")?;
        let open = handle::borrow(topic, "topic")?.run((), |topic| async move { topic.invitations().await })??;
        out.give(dtt_invitations_t(open.into_iter().map(dtt_invitation_t::tagged).collect()));
        Ok(())
    })
}

/// Like dtt_topic_cancel_invitation, by the text of dtt_invitation_handle.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_cancel_invitation_by_handle(
    topic: *mut dtt_topic_t,
    handle: *const c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let topic = handle::borrow(topic, "topic")?;
        let handle = handle::text(handle, "handle")?.to_owned();
        Ok(topic.run(handle.clone(), |topic| async move { topic.cancel_invitation_by_handle(&handle).await })??)
    })
}

/// The number of invitations in a list. 0 for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_invitations_count(invitations: *const dtt_invitations_t) -> usize {
    peek(0, || Ok(handle::borrow(invitations, "invitations")?.0.len()))
}

/// The invitation at this place, from 0 on. NULL after the last one. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_invitations_get(
    invitations: *const dtt_invitations_t,
    index: usize,
) -> *const dtt_invitation_t {
    peek(null(), || Ok(handle::borrow(invitations, "invitations")?.0.get(index).map_or(null(), Tagged::view)))
}

/// Frees a list with its invitations. NULL is fine. Any thread, also in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_invitations_free(invitations: *mut dtt_invitations_t) {
    drop(handle::take(invitations));
}

/// 16 hexadecimal digits for dtt_topic_cancel_invitation_by_handle. They are no secret, and admit nobody. Never NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_invitation_handle(invitation: *const dtt_invitation_t) -> *const c_char {
    peek(c"".as_ptr(), || Ok(handle::borrow(invitation, "invitation")?.handle.as_ptr()))
}

/// The dtt_role_t that its guest gets. DTT_ROLE_REMOVED for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_invitation_role(invitation: *const dtt_invitation_t) -> i32 {
    peek(dtt_role_t::DTT_ROLE_REMOVED as i32, || Ok(handle::borrow(invitation, "invitation")?.invitation.role as i32))
}

/// The name that its guest gets, in UTF-8, or an empty text. Never NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_invitation_name(invitation: *const dtt_invitation_t) -> *const c_char {
    peek(c"".as_ptr(), || Ok(handle::borrow(invitation, "invitation")?.name.as_ptr()))
}

/// The admin that has made it: DTT_ID_LEN bytes. NULL for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_invitation_issuer(invitation: *const dtt_invitation_t) -> *const u8 {
    peek(null(), || Ok(handle::borrow(invitation, "invitation")?.invitation.issuer.as_bytes().as_ptr()))
}

/// The milliseconds until it expires, as of the time of the list. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_invitation_expires_in_ms(invitation: *const dtt_invitation_t) -> u64 {
    peek(0, || Ok(handle::borrow(invitation, "invitation")?.invitation.expires_in.as_millis() as u64))
}
