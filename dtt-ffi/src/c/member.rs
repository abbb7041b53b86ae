//! What a member says of itself.

use std::{
    ffi::{CString, c_char},
    time::UNIX_EPOCH,
};

use dtt_core::Member;

use super::{
    entry::{peek, view},
    handle::{self, Opaque, Tagged},
};

/// A member of a topic. It belongs to a dtt_members_t or to an event (dtt_event_member), and is valid as long as that. It never
/// changes, and any thread may read it.
pub struct dtt_member_t {
    member: Member,
    nick: CString,
}

impl Opaque for dtt_member_t {
    const NAME: &'static str = "dtt_member_t";
}

impl dtt_member_t {
    pub(super) fn tagged(member: Member) -> Tagged<Self> {
        let nick = CString::new(member.nick.replace('\0', "\u{FFFD}")).unwrap_or_default();
        Tagged::new(Self { member, nick })
    }
}

/// The member's id: DTT_ID_LEN bytes that are valid as long as the member. NULL for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_member_id(member: *const dtt_member_t) -> *const u8 {
    peek(std::ptr::null(), || Ok(handle::borrow(member, "member")?.member.id.as_bytes().as_ptr()))
}

/// The member's name for people, in UTF-8. It is never NULL, and valid as long as the member. Several members may have the same. It is
/// an empty text if the member has set none. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_member_nick(member: *const dtt_member_t) -> *const c_char {
    peek(c"".as_ptr(), || Ok(handle::borrow(member, "member")?.nick.as_ptr()))
}

/// What the member says of itself: dtt_topic_set_status. It is valid as long as the member. `length` may be NULL. An empty status has
/// a length of 0, and its pointer may have any value. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_member_status(member: *const dtt_member_t, length: *mut usize) -> *const u8 {
    view(length, || Ok(&handle::borrow(member, "member")?.member.status))
}

/// When the member joined, by its own clock: unix time in milliseconds. 0 if the member has not told it yet. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_member_since_ms(member: *const dtt_member_t) -> u64 {
    peek(0, || {
        let since = handle::borrow(member, "member")?.member.since;
        let since = since.and_then(|since| since.duration_since(UNIX_EPOCH).ok());
        Ok(since.map_or(0, |since| since.as_millis() as u64))
    })
}
